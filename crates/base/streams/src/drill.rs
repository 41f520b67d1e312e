//! The request and the handle of a failover drill.

use barque_model::{InstanceId, TaskId};
use barque_proto::types::v1::TaskFault;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use thiserror::Error;
use tokio::sync::oneshot;

/// The fault that a drill injects.
#[derive(Debug, Clone, PartialEq)]
pub struct DrillFault {
    /// Raft node IDs of the affected masters.
    pub masters: BTreeSet<u64>,
    /// Whether the affected masters stay reachable for clients and agents.
    pub is_partition: bool,
    /// The affected instances, each with the tasks that suffer `task_fault`.
    pub instances: BTreeMap<InstanceId, Vec<TaskId>>,
    /// The fault of the tasks. Without one, the instances are cut off.
    pub task_fault: Option<TaskFault>,
    /// Duration of the fault.
    pub duration: Duration,
}

/// A fault in effect. It yields when the fault has ended, with the reason if it ended early. Dropping it ends
/// the fault.
pub type RunningDrill = oneshot::Receiver<Option<String>>;

/// The reason that a drill was not started.
#[derive(Debug, Clone, PartialEq, Eq, Error)]
pub enum DrillError {
    /// Too few healthy voters would remain.
    #[error(
        "The drill would break quorum: {remaining} of {voters} voters would remain healthy and connected, and \
         {} are needed. `barque status` shows the masters.",
        voters / 2 + 1
    )]
    BreaksQuorum {
        /// Number of voters.
        voters: usize,
        /// Number of voters that would remain.
        remaining: usize,
    },
    /// Another drill holds a reservation.
    #[error(
        "Another drill is in progress. Wait until it has ended, which can take until 20 s after its deadline if its \
         coordinating master has failed."
    )]
    InProgress,
    /// A master or an agent cannot take part.
    #[error("The drill cannot start, because {0}.")]
    Unavailable(String),
}
