//! Node configuration and its mapping to openraft's.

use crate::error::StartError;
use crate::timing::Timing;
use barque_buggify::buggify;
use barque_identity::Security;
use barque_seal::Sealer;
use barque_storage::{Node, Threads, Workers};
use openraft::{Config, SnapshotPolicy};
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
    /// Maximum number of entries between snapshots.
    pub snapshot_interval_entries: u64,
    /// Number of snapshotted entries that log compaction keeps for slightly lagging followers. If it is at
    /// least `snapshot_interval_entries`, the previous snapshot can replace a corrupt newest one.
    pub log_entries_kept: u64,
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
            snapshot_interval_entries: 20_000,
            log_entries_kept: 20_000,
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
        if self.snapshot_interval_entries == 0 || self.pending_proposals_max == 0 {
            return Err(StartError::Config(
                "the snapshot interval and the pending proposal limit must not be zero".to_owned(),
            ));
        }
        Ok(())
    }

    pub(crate) fn openraft(&self) -> Result<Config, StartError> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        // Stagger snapshots by up to a quarter of the interval, so that a quorum is never snapshotting at the
        // same time.
        let stagger = self.snapshot_interval_entries / 4 * (self.node_id % 256) / 256;
        let snapshot_interval =
            (self.snapshot_interval_entries - stagger).div_ceil(if buggify!(SnapshotsOften) { 8 } else { 1 });
        let config = Config {
            cluster_name: self.cluster_id.clone(),
            // This is only the heartbeat timeout; `ticker` triggers the heartbeats.
            heartbeat_interval: millis(self.timing.heartbeat_timeout()),
            enable_heartbeat: false,
            election_timeout_min: millis(self.timing.election_timeout_min()),
            election_timeout_max: millis(self.timing.election_timeout_max()),
            max_payload_entries: 1024,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_interval),
            max_in_snapshot_log_to_keep: self.log_entries_kept,
            // Send a snapshot only if the log no longer has the entries that a follower needs.
            replication_lag_threshold: self.snapshot_interval_entries + self.log_entries_kept + 1024,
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
