//! Decides automatically which learner to promote or which voter to replace. Pure.
//!
//! ```text
//! a zone without a voter has a caught-up learner          -> promote it, if that makes the voter count odd (or starts a pair)
//! there are fewer than three voters                       -> promote caught-up learners of any zone in the same way
//! a voter is silent for too long, its zone has a learner  -> promote the learner and remove the voter
//! ```
//! Makes one change at a time, and never one that would leave the responsive voters without a quorum.

use crate::operation::status::{Role, Status};
use std::collections::BTreeSet;
use std::time::Duration;

/// A member that has been silent for longer is not promoted.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// A learner within this many entries of the end of the log counts as caught up.
const CAUGHT_UP_ENTRIES: u64 = 128;
/// The fewest voters that tolerate a failure.
const FAULT_TOLERANT_VOTERS: usize = 3;
/// Maximum number of voters. More would slow every write without a useful gain in safety.
const VOTERS_MAX: usize = 7;

/// A membership change.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Promotes this learner to voter.
    Promote(u64),
    /// Replaces a dead voter with a learner.
    Replace {
        /// The dead voter.
        old: u64,
        /// The learner.
        new: u64,
    },
}

/// Returns the next membership change for a leader that has led for `led_for`. `replace_after` is how long a
/// voter may be silent before it is replaced; `None` disables replacement.
pub fn next_change(status: &Status, led_for: Duration, replace_after: Option<Duration>) -> Option<Change> {
    if status.role != Role::Leader {
        return None;
    }
    let roster = Roster { status, led_for };
    let is_dead = |id: &u64| replace_after.is_some_and(|after| roster.silence(*id) >= after);
    // Replace the longest-dead voter first.
    let mut dead: Vec<u64> = status.voters.iter().copied().filter(is_dead).collect();
    dead.sort_by_key(|id| std::cmp::Reverse(roster.silence(*id)));
    for old in dead {
        let spare = roster.candidates().find(|new| roster.zone(*new) == roster.zone(old));
        if let Some(new) = spare.filter(|new| roster.is_safe(Some(old), *new)) {
            return Some(Change::Replace { old, new });
        }
    }
    // A member that is rebuilding its data regains its vote. Promoting another in the meantime would leave
    // one voter too many.
    if status.members.iter().any(|(id, node)| node.is_rejoining && !is_dead(id)) {
        return None;
    }
    let (mut newcomers, spares): (Vec<u64>, Vec<u64>) =
        roster.candidates().partition(|id| roster.needs_promotion(*id));
    // A spare is useless while no failure is tolerated, because no quorum would remain to promote it.
    if status.voters.len() < FAULT_TOLERANT_VOTERS {
        newcomers.extend(spares);
    }
    let makes_odd = status.voters.len().is_multiple_of(2);
    let first = newcomers.first().copied().filter(|_| makes_odd || newcomers.len() > 1)?;
    let is_within_limit = status.voters.len() + 1 + usize::from(!makes_odd) <= VOTERS_MAX;
    (is_within_limit && roster.is_safe(None, first)).then_some(Change::Promote(first))
}

struct Roster<'a> {
    status: &'a Status,
    led_for: Duration,
}

impl Roster<'_> {
    /// Returns how long a member has been silent, at most as long as this node has been the leader.
    fn silence(&self, id: u64) -> Duration {
        if id == self.status.node_id {
            return Duration::ZERO;
        }
        let reported = self.status.silent_for.get(&id).copied().flatten();
        reported.map_or(self.led_for, |silence| silence.min(self.led_for))
    }

    fn zone(&self, id: u64) -> &str {
        self.status.members.get(&id).map_or("", |node| &node.zone)
    }

    /// Returns the learners that could be promoted now, in ID order.
    fn candidates(&self) -> impl Iterator<Item = u64> {
        self.status.learners.iter().copied().filter(|id| {
            let matched = self.status.replicated_index.get(id).copied().flatten();
            let has_caught_up = matched
                .is_some_and(|index| index + CAUGHT_UP_ENTRIES >= self.status.last_log_index.unwrap_or(0));
            let may_vote = self.status.members.get(id).is_some_and(|node| !node.non_voter);
            may_vote && has_caught_up && self.silence(*id) <= SILENCE_MAX
        })
    }

    /// Returns whether a learner should become a voter. Each zone needs one voter and its other masters are
    /// spares, unless all masters share one zone.
    fn needs_promotion(&self, id: u64) -> bool {
        let zones: BTreeSet<&str> = self.status.members.values().map(|node| node.zone.as_str()).collect();
        zones.len() == 1 || self.status.voters.iter().all(|voter| self.zone(*voter) != self.zone(id))
    }

    /// Returns whether the responsive voters form a quorum both now and after `new` is promoted and `old` is
    /// removed.
    fn is_safe(&self, old: Option<u64>, new: u64) -> bool {
        let current = &self.status.voters;
        let proposed = current.iter().copied().filter(|id| Some(*id) != old).chain([new]).collect();
        self.has_live_quorum(current) && self.has_live_quorum(&proposed)
    }

    fn has_live_quorum(&self, voters: &BTreeSet<u64>) -> bool {
        voters.iter().filter(|id| self.silence(**id) <= SILENCE_MAX).count() > voters.len() / 2
    }
}

#[cfg(test)]
mod tests;
