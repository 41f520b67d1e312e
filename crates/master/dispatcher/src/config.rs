//! Settings and limits of the dispatcher.

use barque_identity::Security;
use barque_model::Scope;
use std::time::Duration;

/// Configuration of the dispatcher.
#[derive(Debug, Clone)]
pub struct DispatcherConfig {
    /// Raft node ID of this master.
    pub node_id: u64,
    /// ID of the Raft cluster.
    pub cluster_id: String,
    /// Region and account, which agents use to build ARNs.
    pub scope: Scope,
    /// The address in the URIs of the built-in registry, by which agents recognize its images. Empty if there is
    /// no registry.
    pub registry_address: String,
    /// Transport security for connections to other masters.
    pub security: Security,
    /// Interval of agent heartbeats and of masters' liveness reports.
    pub heartbeat_interval: Duration,
    /// Time without a heartbeat after which the leader declares an agent lost. The default of eight seconds
    /// allows the agent's tasks to be restarted elsewhere within ten seconds of a host failure.
    pub heartbeat_timeout: Duration,
    /// How long a new session may take to send its hello.
    pub hello_timeout: Duration,
    /// Outcome of this master's last binary update, or empty if there was none.
    pub last_update: String,
}

impl DispatcherConfig {
    /// Creates a configuration with default timing.
    #[must_use]
    pub fn new(node_id: u64, cluster_id: String, scope: Scope) -> Self {
        Self {
            node_id,
            cluster_id,
            scope,
            registry_address: String::new(),
            security: Security::plain(),
            heartbeat_interval: DEFAULT_HEARTBEAT_TIMEOUT / HEARTBEATS_PER_TIMEOUT,
            heartbeat_timeout: DEFAULT_HEARTBEAT_TIMEOUT,
            hello_timeout: Duration::from_secs(5),
            last_update: String::new(),
        }
    }

    /// Sets the heartbeat timeout and derives the heartbeat interval from it.
    #[must_use]
    pub fn with_heartbeat_timeout(self, heartbeat_timeout: Duration) -> Self {
        let heartbeat_interval = (heartbeat_timeout / HEARTBEATS_PER_TIMEOUT).max(HEARTBEAT_INTERVAL_MIN);
        Self { heartbeat_interval, heartbeat_timeout, ..self }
    }
}

/// Maximum decoded message size. Senders split their messages far below it.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Number of heartbeat intervals without a response from the leader after which this master stops
/// acknowledging heartbeats. An election takes less than one interval. Agents switch masters after three
/// unacknowledged heartbeats, so by default they reconnect before the heartbeat timeout expires.
pub(crate) const MISSED_HEARTBEATS_MAX: u32 = 3;

/// Heartbeat intervals per heartbeat timeout, so that seven lost heartbeats are tolerated.
pub(crate) const HEARTBEATS_PER_TIMEOUT: u32 = 8;

/// The default heartbeat timeout.
pub(crate) const DEFAULT_HEARTBEAT_TIMEOUT: Duration = Duration::from_secs(8);

/// Minimum heartbeat interval. An election can take this long and must not end agents' sessions.
pub(crate) const HEARTBEAT_INTERVAL_MIN: Duration = Duration::from_millis(500);
