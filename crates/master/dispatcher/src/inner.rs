//! State shared by all sessions and background tasks of a dispatcher.

use crate::config::{DispatcherConfig, MISSED_HEARTBEATS_MAX};
use crate::digest_check::DigestCheck;
use crate::duplicates::Duplicates;
use crate::liveness::Liveness;
use crate::overload::OverloadProbe;
use crate::peers::Peers;
use crate::sessions::Sessions;
use crate::streams::PendingStreams;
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
    pub(crate) overload: OverloadProbe,
    pub(crate) digest_check: Mutex<DigestCheck>,
    /// When this master last sent a successful liveness report to the leader.
    pub(crate) reported_at: Mutex<Option<Instant>>,
    pub(crate) pending: PendingStreams,
    /// Permits for connections that relay a stream through another master.
    pub(crate) relays: Arc<Semaphore>,
    pub(crate) duplicates: Duplicates,
    pub(crate) peers: Peers,
    pub(crate) task_network: Mutex<LastUpdate>,
    pub(crate) names: names::Names,
    pub(crate) members: security_groups::Members,
    /// SHA-256 of the running binary, computed on first request.
    pub(crate) binary_sha256: OnceCell<String>,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl Inner {
    /// Returns the addresses at which the masters serve agents.
    pub(crate) fn master_addresses(&self) -> Vec<String> {
        let members = self.replica.consensus().status().members;
        members.into_values().map(|node| node.control_addr).filter(|address| !address.is_empty()).collect()
    }

    /// Returns whether this master's liveness reports reach the leader. Only then may it acknowledge
    /// heartbeats, because a partitioned master must not keep its agents.
    pub(crate) fn is_reaching_leader(&self) -> bool {
        let since = *self.reported_at.lock();
        let recently =
            since.is_some_and(|at| at.elapsed() <= self.config.heartbeat_interval * MISSED_HEARTBEATS_MAX);
        recently || self.replica.consensus().leader_token().is_some()
    }
}

/// The last update sent to agents, and when it was sent.
#[derive(Debug, Default)]
pub(crate) struct LastUpdate {
    pub(crate) network: TaskNetwork,
    pub(crate) at: Option<Instant>,
}
