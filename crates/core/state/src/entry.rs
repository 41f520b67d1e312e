//! How commands arrive, and what comes back.

use crate::command::Command;
use crate::event::Event;
use crate::rejection::Rejection;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::{
    AuditRecord, Cluster, ContainerInstance, Service, Task, TaskDefinition, TaskId, Timestamp,
};

/// Identity of a proposal, drawn by its proposer. A proposal that is tried again keeps its id and is applied once.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct RequestId(pub u128);

/// One committed entry of the log.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Entry {
    /// Its index in the Raft log.
    pub index: u64,
    /// The proposer's clock.
    pub proposed_at: Timestamp,
    /// The proposal.
    pub request: RequestId,
    /// Who asked: an ARN, or `barque:controller` and the like. For the audit trail.
    pub principal: String,
    /// The calls that ask for it: in the audit trail from this entry on, unless it is rejected.
    pub calls: Vec<AuditRecord>,
    /// What is asked.
    pub command: Command,
}

/// What applying an entry gave. The same on every master.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Applied {
    /// Index of the entry.
    pub index: u64,
    /// The answer to the proposer.
    pub outcome: Result<Output, Rejection>,
    /// What changed, in order. Empty after a rejection.
    pub events: Vec<Event>,
    /// Tasks that left the state with this entry, as they were last: for whoever keeps history.
    pub forgotten: Vec<Arc<Task>>,
}

/// The answer to a command that was accepted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Output {
    /// Done, nothing to say.
    Done,
    /// The cluster as it is now.
    Cluster(Arc<Cluster>),
    /// The revision registered or deregistered.
    TaskDefinition(Arc<TaskDefinition>),
    /// The instance as it is now.
    Instance(Arc<ContainerInstance>),
    /// The service as it is now.
    Service(Arc<Service>),
    /// What became of each task of a batch.
    Tasks {
        /// Tasks as they are now, in the order asked for.
        accepted: Vec<Arc<Task>>,
        /// Tasks that were refused, and why.
        refused: Vec<(TaskId, Rejection)>,
    },
}
