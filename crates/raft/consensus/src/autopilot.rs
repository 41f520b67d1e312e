//! Which master should get a vote, or the vote of another, without anybody asking. Pure.
//!
//! ```text
//! a zone without a voter has a learner that has caught up  -> it gets a vote, if that makes their number odd (or begins a pair)
//! a voter is silent for too long, its zone has a learner   -> the learner gets its vote, and the silent one is out
//! ```
//! One change at a time, and none after which those who answer would be no majority.

use crate::operation::status::{Role, Status};
use std::collections::BTreeSet;
use std::time::Duration;

/// A member that has been silent longer is not given a vote.
const SILENCE_MAX: Duration = Duration::from_secs(1);
/// A learner so near to the end of the log has caught up.
const CAUGHT_UP_ENTRIES: u64 = 128;
/// More voters make nothing safer, and each write slower.
const VOTERS_MAX: usize = 7;

/// What to change next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Change {
    /// Gives this learner a vote.
    Promote(u64),
    /// Gives a learner the vote of a dead voter.
    Replace {
        /// The dead one.
        old: u64,
        /// The learner.
        new: u64,
    },
}

/// What the leader should change, as it sees the members after it has led for so long. `replace_after`: how long a voter may be silent;
/// `None` for ever.
pub fn next_change(status: &Status, led_for: Duration, replace_after: Option<Duration>) -> Option<Change> {
    if status.role != Role::Leader {
        return None;
    }
    let roster = Roster { status, led_for };
    let is_dead = |id: &u64| replace_after.is_some_and(|after| roster.silence(*id) >= after);
    // Whoever has been dead for longest comes first.
    let mut dead: Vec<u64> = status.voters.iter().copied().filter(is_dead).collect();
    dead.sort_by_key(|id| std::cmp::Reverse(roster.silence(*id)));
    for old in dead {
        let spare = roster.candidates().find(|new| roster.zone(*new) == roster.zone(old));
        if let Some(new) = spare.filter(|new| roster.is_safe(Some(old), *new)) {
            return Some(Change::Replace { old, new });
        }
    }
    // A member that is rebuilding its data gets its own vote back; promoting another meanwhile would leave one voter too many.
    if status.members.iter().any(|(id, node)| node.is_rejoining && !is_dead(id)) {
        return None;
    }
    let newcomers: Vec<u64> = roster.candidates().filter(|id| roster.is_wanted(*id)).collect();
    let makes_odd = status.voters.len().is_multiple_of(2);
    let first = newcomers.first().copied().filter(|_| makes_odd || newcomers.len() > 1)?;
    let has_room = status.voters.len() + 1 + usize::from(!makes_odd) <= VOTERS_MAX;
    (has_room && roster.is_safe(None, first)).then_some(Change::Promote(first))
}

struct Roster<'a> {
    status: &'a Status,
    led_for: Duration,
}

impl Roster<'_> {
    /// How long a member has been silent. One that this leader has never heard of: for as long as it has led.
    fn silence(&self, id: u64) -> Duration {
        if id == self.status.node_id {
            return Duration::ZERO;
        }
        let heard = self.status.silent_for.get(&id).copied().flatten();
        heard.map_or(self.led_for, |silence| silence.min(self.led_for))
    }

    fn zone(&self, id: u64) -> &str {
        self.status.members.get(&id).map_or("", |node| &node.zone)
    }

    /// Learners that could vote at once, in order of their ids.
    fn candidates(&self) -> impl Iterator<Item = u64> {
        self.status.learners.iter().copied().filter(|id| {
            let matched = self.status.replicated_index.get(id).copied().flatten();
            let has_caught_up = matched
                .is_some_and(|index| index + CAUGHT_UP_ENTRIES >= self.status.last_log_index.unwrap_or(0));
            let may_vote = self.status.members.get(id).is_some_and(|node| !node.non_voter);
            may_vote && has_caught_up && self.silence(*id) <= SILENCE_MAX
        })
    }

    /// One voter a zone is enough, and another master there is its spare. Where all are in one zone, that says nothing.
    fn is_wanted(&self, id: u64) -> bool {
        let zones: BTreeSet<&str> = self.status.members.values().map(|node| node.zone.as_str()).collect();
        zones.len() == 1 || self.status.voters.iter().all(|voter| self.zone(*voter) != self.zone(id))
    }

    /// Whether those that answer are a majority now, and still are when `new` votes, and `old` does not any more.
    fn is_safe(&self, old: Option<u64>, new: u64) -> bool {
        let now = &self.status.voters;
        let then = now.iter().copied().filter(|id| Some(*id) != old).chain([new]).collect();
        self.is_majority(now) && self.is_majority(&then)
    }

    fn is_majority(&self, voters: &BTreeSet<u64>) -> bool {
        voters.iter().filter(|id| self.silence(**id) <= SILENCE_MAX).count() > voters.len() / 2
    }
}

#[cfg(test)]
mod tests;
