//! A copy of the whole state outside of a running master: what a backup holds, what a stopped master has left, and what another
//! cluster can begin with.

use crate::clock::wall_clock;
use crate::error::ReadError;
use crate::machine::{Machine, Shared};
use crate::replica::{Consistency, Replica};
use barque_codec::{SnapshotError, decode_snapshot, encode_snapshot};
use barque_consensus::{Node, Remains, StartError};
use barque_model::{InstanceStatus, ServiceStatus, Timestamp};
use barque_seal::Sealer;
use barque_state::{State, StateParts};
use barque_storage::Beginning;
use std::collections::BTreeSet;
use std::io::{self, Read, Write};
use std::path::Path;
use std::sync::Arc;

/// Indexes that a cluster has for each second of its life, before it comes near to those of the next one. No log grows as fast.
const INDEXES_PER_SECOND: u64 = 1 << 20;

/// The state as it was at one index of the log.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct StateCopy(StateParts);

/// What is in a state, for people who have to decide what to do with it.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Contents {
    /// Index of the last entry in it.
    pub index: u64,
    /// The state's clock: about when that was.
    pub at: Timestamp,
    /// Clusters.
    pub clusters: usize,
    /// Registered container instances.
    pub instances: usize,
    /// Services that are not deleted.
    pub services: usize,
    /// Tasks that have not stopped.
    pub tasks: usize,
    /// Task definitions.
    pub task_definitions: usize,
}

impl Replica {
    /// The state with every write that was acknowledged before. Cheap: values are shared.
    ///
    /// # Errors
    /// If nobody can vouch for that now.
    pub async fn copy(&self) -> Result<StateCopy, ReadError> {
        self.ready(Consistency::Linearizable).await?;
        Ok(StateCopy(self.with_state(State::to_parts)))
    }
}

impl StateCopy {
    /// Reads what [`StateCopy::write`] has written.
    ///
    /// # Errors
    /// If it is damaged, or of a later release.
    pub fn read(reader: &mut dyn Read) -> Result<Self, SnapshotError> {
        decode_snapshot(reader).map(Self)
    }

    /// Writes it as snapshots are written.
    ///
    /// # Errors
    /// What `writer` says.
    pub fn write(&self, writer: &mut dyn Write) -> io::Result<()> {
        encode(&self.0, writer)
    }

    /// What is in it.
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

    /// Begins a cluster of one master with it, in a data directory that has none. Gives its id.
    ///
    /// # Errors
    /// If the disk refuses.
    pub async fn begin(
        self,
        data_dir: &Path,
        sealer: Sealer,
        (node_id, node): (u64, Node),
        former_cluster_ids: Vec<String>,
    ) -> Result<String, StartError> {
        let cluster_id = new_cluster_id();
        let state = self.moved_on();
        let beginning = Beginning {
            node_id,
            node,
            cluster_id: cluster_id.clone(),
            former_cluster_ids,
            index: state.0.last_applied,
            term: 1,
        };
        beginning.write(data_dir, sealer, |writer| encode(&state.0, writer)).await?;
        Ok(cluster_id)
    }

    /// The same state at an index above all that any cluster before has told anybody, however much of it this one has lost: cursors
    /// of before have expired then, and no agent takes its masters for stale. The time says how high that is.
    fn moved_on(mut self) -> Self {
        let by_time = (wall_clock().0 / 1000).saturating_mul(INDEXES_PER_SECOND);
        self.0.last_applied = by_time.max(self.0.last_applied + INDEXES_PER_SECOND);
        self
    }
}

/// A stopped master, whose data nobody else can open while this lives.
#[derive(Debug)]
pub struct Survivor {
    remains: Remains,
    state: StateCopy,
}

impl Survivor {
    /// Reads the data directory of a master that does not run, to the end of its log.
    ///
    /// # Errors
    /// If a process uses it, nothing is in it, or it is damaged.
    pub async fn read(data_dir: &Path, sealer: Sealer) -> Result<Self, StartError> {
        let shared = Arc::new(Shared::default());
        let mut machine =
            Machine { shared: Arc::clone(&shared), archive: None, seen: Vec::new(), calls: None };
        let remains = Remains::read(data_dir, sealer, &mut machine).await?;
        let state = StateCopy(shared.state.read().to_parts());
        Ok(Self { remains, state })
    }

    /// The state that it has.
    #[must_use]
    pub const fn state(&self) -> &StateCopy {
        &self.state
    }

    /// Its Raft data: whose it is, who else was a member.
    #[must_use]
    pub const fn remains(&self) -> &Remains {
        &self.remains
    }

    /// Makes it the only master of a new cluster, reached as `node` says. Gives the cluster's id.
    ///
    /// # Errors
    /// If it could elect a leader with those that answer, or the disk refuses. Nothing has changed then.
    pub async fn begin(self, node: Node, answering: &BTreeSet<u64>) -> Result<String, StartError> {
        if self.remains.can_elect(answering) {
            let reason = "a majority of the old masters is there: start this one as it is";
            return Err(StartError::Recovery(reason.to_owned()));
        }
        let cluster_id = new_cluster_id();
        let state = self.state.moved_on();
        let index = state.0.last_applied;
        let encode = Box::new(move |writer: &mut dyn Write| encode(&state.0, writer));
        self.remains.begin(node, cluster_id.clone(), index, encode).await?;
        Ok(cluster_id)
    }
}

/// Writes a state as snapshots have it. Whether there was no room matters to whoever writes.
pub(crate) fn encode(state: &StateParts, writer: &mut dyn Write) -> io::Result<()> {
    encode_snapshot(state, writer)
        .map_err(|error| if let SnapshotError::Io(error) = error { error } else { io::Error::other(error) })
}

/// 16 hexadecimal digits, as the ids that follow from a list of founders.
fn new_cluster_id() -> String {
    format!("{:016x}", rand::random::<u64>())
}
