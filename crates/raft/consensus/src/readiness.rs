//! Whether this node can serve writes and linearizable reads.

use crate::core::Core;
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
enum Unready {
    #[error("it has stopped")]
    Halted,
    #[error("no leader is elected")]
    NoLeader,
    #[error("it is the leader, but is not in contact with a majority of the voters")]
    NoQuorum,
    #[error("it receives no heartbeats from the leader")]
    LeaderSilent,
    #[error("it cannot send requests to the leader")]
    LeaderUnreachable,
}

impl<S: StateMachine> Consensus<S> {
    /// Returns whether this node is a working leader or is in contact with one.
    pub fn is_ready(&self) -> bool {
        check(&self.core).is_ok()
    }

    /// Subscribes to [`Consensus::is_ready`]. Updates lag by at most a few heartbeat intervals.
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
    let silence_max = core.timing.silence_max();
    if leader == core.node_id {
        let acknowledged = core.raft.metrics().borrow_watched().last_quorum_acked;
        let is_recent = acknowledged.is_some_and(|at| at.into_inner().elapsed() <= silence_max);
        // A sole voter holds the lease without acknowledgements.
        let has_quorum = !core.peers.is_muted() && (is_recent || core.leader_token().is_some());
        return if has_quorum { Ok(()) } else { Err(Unready::NoQuorum) };
    }
    if core.leader_seen_at.lock().is_none_or(|at| at.elapsed() > silence_max) {
        return Err(Unready::LeaderSilent);
    }
    let is_reachable = core.links.lock().by_member.get(&leader).is_some_and(|link| link.outage().is_none());
    if is_reachable { Ok(()) } else { Err(Unready::LeaderUnreachable) }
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
