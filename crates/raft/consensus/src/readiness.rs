//! Whether this node can serve writes and linearizable reads.

use crate::core::Core;
use crate::links::LinkProblem;
use crate::node::Consensus;
use crate::state_machine::StateMachine;
use openraft::Instant as _;
use openraft::async_runtime::watch::WatchReceiver as _;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// A change of readiness is logged once it has lasted this long, so that an ordinary election logs nothing.
const LOG_AFTER: Duration = Duration::from_secs(1);

/// The reason a node cannot serve.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
pub enum Unready {
    /// The node has halted or shut down.
    #[error("it has stopped")]
    Halted,
    /// The node knows no leader.
    #[error("no leader is elected")]
    NoLeader,
    /// The node is the leader, but no quorum acknowledges its heartbeats.
    #[error("it is the leader, but is not in contact with a majority of the voters")]
    NoQuorum,
    /// The leader's heartbeats do not arrive.
    #[error("it receives no heartbeats from the leader")]
    LeaderSilent,
    /// A connection to the leader is down.
    #[error("it cannot send requests to the leader")]
    LeaderUnreachable,
    /// The leader's probe responses do not show a recent acknowledgement by a quorum.
    #[error("the leader has not confirmed that it has a quorum")]
    LeaderUnconfirmed,
    /// The node has applied no entry of the current term, and its link to the leader is slow.
    #[error("it is catching up with a new leader over a slow link")]
    CatchingUp,
}

impl<S: StateMachine> Consensus<S> {
    /// Returns whether this node is a working leader or is in contact with one.
    pub fn is_ready(&self) -> bool {
        check(&self.core).is_ok()
    }

    /// Like [`Consensus::is_ready`], with the reason.
    ///
    /// # Errors
    ///
    /// Returns the reason why this node cannot serve.
    pub fn readiness(&self) -> Result<(), Unready> {
        check(&self.core)
    }

    /// Subscribes to [`Consensus::is_ready`]. Updates lag by at most 200 ms.
    pub fn watch_ready(&self) -> watch::Receiver<bool> {
        publish(&self.core, self.is_ready());
        self.core.ready.subscribe()
    }
}

fn check(core: &Core) -> Result<(), Unready> {
    if core.halt.borrow().is_some() {
        return Err(Unready::Halted);
    }
    let leader = core.leadership.borrow().leader.ok_or(Unready::NoLeader)?;
    let timeout = core.timing.readiness_timeout();
    if leader == core.node_id {
        let has_quorum = !core.peers.is_muted() && quorum_ack_age(core).is_some_and(|age| age <= timeout);
        return if has_quorum { Ok(()) } else { Err(Unready::NoQuorum) };
    }
    if core.leader_seen_at.lock().is_none_or(|at| at.elapsed() > timeout) {
        return Err(Unready::LeaderSilent);
    }

    let is_current = has_applied_current_term(core);
    let links = core.links.lock();
    let link = links.by_member.get(&leader).filter(|link| link.outage().is_none());
    let link = link.ok_or(Unready::LeaderUnreachable)?;

    // A new leader finds the end of a follower's log by bisection, which takes many round trips.
    if !is_current && link.problem() == Some(LinkProblem::Slow) {
        return Err(Unready::CatchingUp);
    }

    let is_confirmed = link.confirmed_at.is_some_and(|at| at.elapsed() <= core.timing.confirmation_timeout());
    if is_confirmed { Ok(()) } else { Err(Unready::LeaderUnconfirmed) }
}

fn has_applied_current_term(core: &Core) -> bool {
    let metrics = core.raft.metrics();
    let metrics = metrics.borrow_watched();
    metrics.last_applied.is_some_and(|id| id.leader_id.term == metrics.current_term)
}

/// Returns the age of this leader's newest message that a quorum has acknowledged.
pub(crate) fn quorum_ack_age(core: &Core) -> Option<Duration> {
    // A sole voter holds the lease without acknowledgements.
    if let Some(token) = core.leader_token() {
        let remaining = token.valid_until.saturating_duration_since(std::time::Instant::now());
        return Some(core.timing.lease().saturating_sub(remaining));
    }
    let acknowledged = core.raft.metrics().borrow_watched().last_quorum_acked;
    acknowledged.map(|at| at.into_inner().elapsed())
}

fn publish(core: &Core, is_ready: bool) {
    core.ready.send_if_modified(|published| std::mem::replace(published, is_ready) != is_ready);
}

/// Publishes readiness, and logs one line when it is lost and one when it returns.
#[derive(Debug, Default)]
pub(crate) struct Reporter {
    has_logged_unready: bool,
    /// When readiness began to differ from what was last logged.
    differs_since: Option<Instant>,
}

impl Reporter {
    pub(crate) fn update(&mut self, core: &Core) {
        let readiness = check(core);
        publish(core, readiness.is_ok());
        if readiness.is_err() == self.has_logged_unready {
            self.differs_since = None;
        } else if self.differs_since.get_or_insert_with(Instant::now).elapsed() >= LOG_AFTER {
            *self = Self { has_logged_unready: readiness.is_err(), differs_since: None };
            match readiness {
                Ok(()) => tracing::info!("this master is ready to serve"),
                Err(cause) => {
                    tracing::warn!(%cause, links = degraded_links(core), "this master cannot serve")
                }
            }
        }
    }
}

/// Lists the members whose links have a problem.
fn degraded_links(core: &Core) -> String {
    let links = core.links.lock().by_member.clone();
    let problems: Vec<String> = links
        .iter()
        .filter_map(|(id, link)| Some(format!("{}: {}", core.member(*id)?.name, link.problem()?)))
        .collect();
    if problems.is_empty() { "no problem detected".to_owned() } else { problems.join("; ") }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::links::PROBE_INTERVAL;
    use crate::ticker::FOLLOWER_INTERVAL;
    use crate::timing::Timing;

    #[test]
    fn timeouts_detect_quorum_loss_in_two_seconds_and_tolerate_slow_links() {
        for timing in [Timing::Lan, Timing::Regional, Timing::Wan] {
            let longest = timing.readiness_timeout().max(timing.confirmation_timeout());
            assert!(longest + FOLLOWER_INTERVAL < Duration::from_secs(2), "{timing:?}");
            let oldest_ack = timing.heartbeat() + 2 * timing.round_trip_max();
            assert!(oldest_ack * 3 / 2 < timing.readiness_timeout(), "{timing:?}");
            assert!((oldest_ack + PROBE_INTERVAL) * 6 / 5 < timing.confirmation_timeout(), "{timing:?}");
        }
    }
}
