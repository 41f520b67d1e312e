//! State shared by all sessions and background tasks of a dispatcher.

use crate::agreement::Agreement;
use crate::config::{BEATS_MISSED_MAX, DispatcherConfig};
use crate::duplicates::Duplicates;
use crate::lateness::Lateness;
use crate::liveness::Liveness;
use crate::peers::Peers;
use crate::sessions::Sessions;
use crate::streams::Pending;
use crate::{names, security_groups};
use barque_proto::agent::v1::TaskNetwork;
use barque_replica::Replica;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Instant;
use tokio::sync::{OnceCell, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) config: DispatcherConfig,
    pub(crate) replica: Replica,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) liveness: Mutex<Liveness>,
    pub(crate) lateness: Lateness,
    pub(crate) agreement: Mutex<Agreement>,
    /// When this master last vouched with success: so far the leader knows what was heard here.
    pub(crate) vouched_at: Mutex<Option<Instant>>,
    pub(crate) pending: Pending,
    /// Permits for connections that relay a stream through another master.
    pub(crate) relays: Arc<Semaphore>,
    pub(crate) duplicates: Duplicates,
    pub(crate) peers: Peers,
    pub(crate) task_network: Mutex<Told>,
    pub(crate) names: names::Names,
    pub(crate) members: security_groups::Members,
    /// SHA-256 of the program that runs, once somebody has asked.
    pub(crate) program_sha256: OnceCell<String>,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl Inner {
    /// Where all masters serve agents.
    pub(crate) fn master_addresses(&self) -> Vec<String> {
        let members = self.replica.consensus().status().members;
        members.into_values().map(|node| node.control_addr).filter(|address| !address.is_empty()).collect()
    }

    /// Whether the leader hears of the agents here: only then may they rely on being heard. A master that is cut off from the
    /// others must not keep its agents.
    pub(crate) fn is_heard(&self) -> bool {
        let since = *self.vouched_at.lock();
        let recently =
            since.is_some_and(|at| at.elapsed() <= self.config.heartbeat_interval * BEATS_MISSED_MAX);
        recently || self.replica.consensus().leader_token().is_some()
    }
}

/// What agents were told last, and when.
#[derive(Debug, Default)]
pub(crate) struct Told {
    pub(crate) network: TaskNetwork,
    pub(crate) at: Option<Instant>,
}
