//! How a node is configured, and what that means for openraft.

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

/// What a node needs to know.
#[derive(Clone, Debug)]
pub struct ConsensusConfig {
    /// Its id, never used by another node of this cluster.
    pub node_id: u64,
    /// Its name and addresses.
    pub node: Node,
    /// Its data directory.
    pub data_dir: PathBuf,
    /// The cluster it belongs to: visible ASCII.
    pub cluster_id: String,
    /// How it listens for the other members and connects to them.
    pub security: Security,
    /// Encrypts what it keeps on its disk.
    pub sealer: Sealer,
    /// How fast it notices a lost leader.
    pub timing: Timing,
    /// A snapshot is taken after so many entries at the latest.
    pub snapshot_every_entries: u64,
    /// So many entries that are in a snapshot stay in the log, for followers that are a little behind. With at least
    /// `snapshot_every_entries`, a damaged newest snapshot can be replaced by the one before it.
    pub log_entries_kept: u64,
    /// So many proposals may wait for their outcome on this node.
    pub waiting_proposals_max: usize,
    /// How long to wait for a killed process that still holds the data directory.
    pub lock_timeout: Duration,
    /// How long a sole founder with an empty directory listens for members of an existing cluster before it founds a new one.
    pub sole_founder_delay: Duration,
    /// Where it runs.
    pub workers: Arc<dyn Workers>,
}

impl ConsensusConfig {
    /// A configuration with the usual values.
    pub fn new(node_id: u64, node: Node, data_dir: PathBuf, cluster_id: String) -> Self {
        Self {
            node_id,
            node,
            data_dir,
            cluster_id,
            security: Security::plain(),
            sealer: Sealer::default(),
            timing: Timing::default(),
            snapshot_every_entries: 20_000,
            log_entries_kept: 20_000,
            waiting_proposals_max: 8192,
            lock_timeout: Duration::from_secs(10),
            sole_founder_delay: Duration::ZERO,
            workers: Arc::new(Threads),
        }
    }

    pub(crate) fn check(&self) -> Result<(), StartError> {
        let visible =
            !self.cluster_id.is_empty() && self.cluster_id.bytes().all(|byte| byte.is_ascii_graphic());
        if !visible {
            return Err(StartError::Config(format!("cluster id {:?} is not visible ASCII", self.cluster_id)));
        }
        if self.snapshot_every_entries == 0 || self.waiting_proposals_max == 0 {
            return Err(StartError::Config("a limit is zero".to_owned()));
        }
        Ok(())
    }

    pub(crate) fn openraft(&self) -> Result<Config, StartError> {
        let millis = |duration: Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        // Members write their snapshots at different times, up to a quarter sooner than they have to: while one has that to do, the
        // others are a majority that has not.
        let sooner = self.snapshot_every_entries / 4 * (self.node_id % 256) / 256;
        let snapshot_every =
            (self.snapshot_every_entries - sooner).div_ceil(if buggify!(SnapshotsOften) { 8 } else { 1 });
        let config = Config {
            cluster_name: self.cluster_id.clone(),
            // Only the deadline of a heartbeat: `pulse` triggers them.
            heartbeat_interval: millis(self.timing.heartbeat_timeout()),
            enable_heartbeat: false,
            election_timeout_min: millis(self.timing.election_timeout_min()),
            election_timeout_max: millis(self.timing.election_timeout_max()),
            max_payload_entries: 1024,
            snapshot_policy: SnapshotPolicy::LogsSinceLast(snapshot_every),
            max_in_snapshot_log_to_keep: self.log_entries_kept,
            // A follower gets entries as long as the log has them, and a snapshot only if it does not.
            replication_lag_threshold: self.snapshot_every_entries + self.log_entries_kept + 1024,
            // A node that was cut off must not depose a healthy leader when it comes back.
            enable_pre_vote: Some(true),
            // The committed index on disk may be older than what was applied: a restarted leader stands for election.
            enable_leader_restore: Some(false),
            // `membership::directory` enables elections once the membership names this node's data directory.
            enable_elect: false,
            // Replication restarts when a learner gets a new directory. `transport::Routes` withholds every other reversion.
            allow_log_reversion: Some(true),
            backoff: "20ms 40ms 80ms 160ms ..500ms".to_owned(),
            ..Config::default()
        };
        config.validate().map_err(|error| StartError::Config(error.to_string()))
    }
}
