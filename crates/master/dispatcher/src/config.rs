//! Settings and limits of the dispatcher.

use barque_identity::Security;
use barque_model::Scope;
use std::time::Duration;

/// How agents are served.
#[derive(Debug, Clone)]
pub struct DispatcherConfig {
    /// Raft id of this master.
    pub node_id: u64,
    /// Id of the Raft cluster.
    pub cluster_id: String,
    /// Region and account, for agents that build ARNs.
    pub scope: Scope,
    /// How this master connects to the others.
    pub security: Security,
    /// How often agents send heartbeats, and masters vouch.
    pub heartbeat_interval: Duration,
    /// Silence after which an agent is lost. Eight seconds by default, which leaves a second to have the tasks run elsewhere within
    /// ten of a machine's death.
    pub lost_after: Duration,
    /// How long a new session may take to say hello.
    pub hello_timeout: Duration,
    /// How the last update ended by which this master changed its program; empty if there was none.
    pub last_update: String,
}

impl DispatcherConfig {
    /// The defaults for a master.
    #[must_use]
    pub fn new(node_id: u64, cluster_id: String, scope: Scope) -> Self {
        Self {
            node_id,
            cluster_id,
            scope,
            security: Security::plain(),
            heartbeat_interval: LOST_AFTER / BEATS_TO_BE_LOST,
            lost_after: LOST_AFTER,
            hello_timeout: Duration::from_secs(5),
            last_update: String::new(),
        }
    }

    /// Calls agents lost after so long a silence, and has them speak as often as that asks for.
    #[must_use]
    pub fn losing_after(self, lost_after: Duration) -> Self {
        let heartbeat_interval = (lost_after / BEATS_TO_BE_LOST).max(INTERVAL_MIN);
        Self { heartbeat_interval, lost_after, ..self }
    }
}

/// Limit for decoding. Senders split what they send far below it, but those of earlier releases do not.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Beats that may pass without a word from the leader before this master stops to acknowledge heartbeats: an election takes
/// less than one. Three more, and its agents look for another master; together that is less than `lost_after` by default.
pub(crate) const BEATS_MISSED_MAX: u32 = 3;

/// Heartbeats in the silence after which an agent is lost: seven lost ones are forgiven.
pub(crate) const BEATS_TO_BE_LOST: u32 = 8;

/// That silence by default.
pub(crate) const LOST_AFTER: Duration = Duration::from_secs(8);

/// The shortest time between two: an election may take as long, and must not cost agents their sessions.
pub(crate) const INTERVAL_MIN: Duration = Duration::from_millis(500);
