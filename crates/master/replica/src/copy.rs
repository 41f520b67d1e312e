//! A copy of the whole state outside a running master: the contents of a backup or of a stopped master, from
//! which a new cluster can be created.

use crate::clock::wall_clock;
use crate::error::ReadError;
use crate::machine::{Machine, Shared};
use crate::replica::{Consistency, Replica};
use barque_codec::{SnapshotError, decode_snapshot, encode_snapshot};
use barque_consensus::{Node, OfflineNode, StartError};
use barque_identity::lineage;
use barque_model::{InstanceStatus, ServiceStatus, Timestamp};
use barque_seal::Sealer;
use barque_state::store::Row;
use barque_state::{State, StateParts};
use barque_storage::ClusterSeed;
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

/// Log indexes reserved per second of wall clock time, which separate a cluster from its successor. No log
/// grows this fast.
const INDEXES_PER_SECOND: u64 = 1 << 20;

/// The state at one log index.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StateCopy(StateParts);

/// A summary of a state, shown to operators.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Contents {
    /// Index of the last applied entry.
    pub index: u64,
    /// The state's clock, which approximates when that entry was applied.
    pub at: Timestamp,
    /// Number of active clusters.
    pub clusters: usize,
    /// Number of registered container instances.
    pub instances: usize,
    /// Number of services that have not been deleted.
    pub services: usize,
    /// Number of tasks that have not stopped.
    pub tasks: usize,
    /// Number of task definitions.
    pub task_definitions: usize,
}

impl Replica {
    /// Returns a linearizable copy of the state. This is cheap, because values are shared.
    ///
    /// # Errors
    ///
    /// Returns a [`ReadError`] if a linearizable read is not currently possible.
    pub async fn copy(&self) -> Result<StateCopy, ReadError> {
        self.ready(Consistency::Linearizable).await?;
        Ok(StateCopy(self.with_state(State::to_parts)))
    }
}

impl StateCopy {
    /// Reads a state written by [`StateCopy::write`].
    ///
    /// # Errors
    ///
    /// Returns an error if the data is corrupt or from a later release.
    pub fn read(reader: &mut dyn Read) -> Result<Self, SnapshotError> {
        decode_snapshot(reader).map(Self)
    }

    /// Returns the resource store's rows of one kind.
    pub fn rows<'a>(&'a self, kind: &'a str) -> impl Iterator<Item = &'a Row> {
        self.0.rows.iter().map(|found| &*found.row).filter(move |row| row.key.kind == kind)
    }

    /// Writes the state in the snapshot encoding.
    ///
    /// # Errors
    ///
    /// Returns any error from `writer`.
    pub fn write(&self, writer: &mut dyn Write) -> io::Result<()> {
        encode(&self.0, writer)
    }

    /// Returns a summary of the state.
    #[must_use]
    pub fn contents(&self) -> Contents {
        let StateParts { clusters, instances, services, tasks, task_definitions, .. } = &self.0;
        Contents {
            index: self.0.last_applied,
            at: self.0.now,
            clusters: clusters.iter().filter(|cluster| cluster.active).count(),
            instances: instances
                .iter()
                .filter(|instance| instance.status != InstanceStatus::Inactive)
                .count(),
            services: services.iter().filter(|service| service.status != ServiceStatus::Inactive).count(),
            tasks: tasks.iter().filter(|task| !task.is_stopped()).count(),
            task_definitions: task_definitions.len(),
        }
    }

    /// Creates a single-master cluster from this state in an empty data directory, and returns the cluster
    /// ID.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be written.
    pub async fn create_cluster(
        self,
        data_dir: &Path,
        sealer: Sealer,
        (node_id, node): (u64, Node),
        former_cluster_ids: Vec<String>,
    ) -> Result<String, StartError> {
        let cluster_id = new_cluster_id(&former_cluster_ids);
        let state = self.with_advanced_index();
        let seed = ClusterSeed {
            node_id,
            node,
            cluster_id: cluster_id.clone(),
            former_cluster_ids,
            index: state.0.last_applied,
            term: 1,
        };
        seed.write(data_dir, sealer, |writer| encode(&state.0, writer)).await?;
        Ok(cluster_id)
    }

    /// Advances the index above any that a former cluster can have exposed, however many entries this copy
    /// lacks. Old cursors then expire, and no agent considers the new masters stale. The new index is derived
    /// from the wall clock.
    fn with_advanced_index(mut self) -> Self {
        let by_time = (wall_clock().0 / 1000).saturating_mul(INDEXES_PER_SECOND);
        self.0.last_applied = by_time.max(self.0.last_applied + INDEXES_PER_SECOND);
        self
    }
}

/// A stopped master's data. Holds the directory lock until dropped.
#[derive(Debug)]
pub struct Survivor {
    offline_node: OfflineNode,
    state: StateCopy,
}

impl Survivor {
    /// Opens the data directory of a stopped master and replays its whole log.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory is in use, empty or corrupt.
    pub async fn read(data_dir: &Path, sealer: Sealer) -> Result<Self, StartError> {
        let shared = Arc::new(Shared::default());
        let mut machine =
            Machine { shared: Arc::clone(&shared), archive: None, observed: Vec::new(), calls: None };
        let offline_node = OfflineNode::open(data_dir, sealer, &mut machine).await?;
        let state = StateCopy(shared.state.read().to_parts());
        Ok(Self { offline_node, state })
    }

    /// Returns the recovered state.
    #[must_use]
    pub const fn state(&self) -> &StateCopy {
        &self.state
    }

    /// Returns the Raft data, including the owner and the other members.
    #[must_use]
    pub const fn offline_node(&self) -> &OfflineNode {
        &self.offline_node
    }

    /// Makes this master the only member of a new cluster, with the addresses in `node`. Returns the cluster
    /// ID.
    ///
    /// # Errors
    ///
    /// Returns an error, without changing anything, if the responsive members could still elect a leader or
    /// the directory cannot be written.
    pub async fn create_cluster(self, node: Node, responsive: &BTreeSet<u64>) -> Result<String, StartError> {
        if self.offline_node.can_elect(responsive) {
            let reason = "a majority of the old masters is available: start this master normally";
            return Err(StartError::Recovery(reason.to_owned()));
        }
        let cluster_id = new_cluster_id(self.offline_node.lineage());
        let state = self.state.with_advanced_index();
        let index = state.0.last_applied;
        let encode = Box::new(move |writer: &mut dyn Write| encode(&state.0, writer));
        self.offline_node.create_cluster(node, cluster_id.clone(), index, encode).await?;
        Ok(cluster_id)
    }
}

/// Writes a state in the snapshot encoding, preserving I/O errors so that the caller can detect a full disk.
pub(crate) fn encode(state: &StateParts, writer: &mut dyn Write) -> io::Result<()> {
    encode_snapshot(state, writer)
        .map_err(|error| if let SnapshotError::Io(error) = error { error } else { io::Error::other(error) })
}

fn new_cluster_id(former_ids: &[String]) -> String {
    lineage::successor_id(former_ids, wall_clock().0, rand::random())
}
