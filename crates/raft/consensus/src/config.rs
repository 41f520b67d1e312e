//! Node configuration and its mapping to openraft's.

use crate::compaction::SnapshotPolicy;
use crate::error::StartError;
use crate::lease::ReadMode;
use crate::timing::Timing;
use barque_identity::Security;
use barque_seal::Sealer;
use barque_storage::{Node, Threads, Workers};
use openraft::Config;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// The largest payload that can be proposed, in bytes.
pub const PAYLOAD_BYTES_MAX: usize = 1 << 20;

/// Configuration of a Raft node.
#[derive(Clone, Debug)]
pub struct ConsensusConfig {
    /// Node ID, which is never reused within the cluster.
    pub node_id: u64,
    /// The node's name and addresses.
    pub node: Node,
    /// Path of the data directory.
    pub data_dir: PathBuf,
    /// Cluster ID, in visible ASCII characters.
    pub cluster_id: String,
    /// Transport security for connections to and from other members.
    pub security: Security,
    /// Encrypts the log and snapshots on disk.
    pub sealer: Sealer,
    /// Heartbeat and election timing.
    pub timing: Timing,
    /// How the leader is confirmed for the linearizable reads that this node serves.
    pub read_mode: ReadMode,
    /// When snapshots are taken.
    pub snapshots: SnapshotPolicy,
    /// Maximum number of pending proposals on this node.
    pub pending_proposals_max: usize,
    /// How long to wait for a killed process that still holds the data directory.
    pub lock_timeout: Duration,
    /// How long a sole founder with an empty directory listens for members of an existing cluster before it
    /// bootstraps a new one.
    pub sole_founder_delay: Duration,
    /// Provides the node's threads and runtimes.
    pub workers: Arc<dyn Workers>,
}

impl ConsensusConfig {
    /// Creates a configuration with default limits and timing.
    pub fn new(node_id: u64, node: Node, data_dir: PathBuf, cluster_id: String) -> Self {
        Self {
            node_id,
            node,
            data_dir,
            cluster_id,
            security: Security::plain(),
            sealer: Sealer::default(),
            timing: Timing::default(),
            read_mode: ReadMode::default(),
            snapshots: SnapshotPolicy::default(),
            pending_proposals_max: 8192,
            lock_timeout: Duration::from_secs(10),
            sole_founder_delay: Duration::ZERO,
            workers: Arc::new(Threads),
        }
    }

    pub(crate) fn check(&self) -> Result<(), StartError> {
        let visible =
            !self.cluster_id.is_empty() && self.cluster_id.bytes().all(|byte| byte.is_ascii_graphic());
        if !visible {
            return Err(StartError::Config(format!(
                "cluster ID {:?} must consist of visible ASCII characters",
                self.cluster_id
            )));
        }
        if self.pending_proposals_max == 0 {
            return Err(StartError::Config("the pending proposal limit must not be zero".to_owned()));
        }
        Ok(())
    }

    pub(crate) fn openraft(&self) -> Result<Config, StartError> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        let config = Config {
            cluster_name: self.cluster_id.clone(),
            // This is only the heartbeat timeout; `ticker` triggers the heartbeats.
            heartbeat_interval: millis(self.timing.heartbeat_timeout()),
            enable_heartbeat: false,
            election_timeout_min: millis(self.timing.election_timeout_min()),
            election_timeout_max: millis(self.timing.election_timeout_max()),
            max_payload_entries: 1024,
            // `compaction` triggers snapshots and purges the log.
            snapshot_policy: openraft::SnapshotPolicy::Never,
            max_in_snapshot_log_to_keep: u64::MAX,
            // A node that rejoins after a partition must not depose a healthy leader.
            enable_pre_vote: Some(true),
            // The committed index on disk may lag behind what was applied, so a restarted leader must win a
            // new election.
            enable_leader_restore: Some(false),
            // `membership::directory` enables elections once the membership names this node's data directory.
            enable_elect: false,
            // Replication restarts when a learner gets a new directory. `transport::Routes` suppresses every
            // other log reversion.
            allow_log_reversion: Some(true),
            backoff: "20ms 40ms 80ms 160ms ..500ms".to_owned(),
            ..Config::default()
        };
        config.validate().map_err(|error| StartError::Config(error.to_string()))
    }
}
