//! Proposals that were applied not long ago, so that one which is tried again is applied once.
//!
//! A leader that dies after proposing leaves its proposer in the dark: the entry may be committed or lost. The
//! proposer tries again with the same [`RequestId`](crate::RequestId), and if both entries end up in the log the second one changes
//! nothing and is answered like the first. Refusals are remembered too: a refusal that was already told must not turn
//! into a success behind the caller's back.
//!
//! What an answer names is kept by id and looked up again, so that the memory stays small: the second answer tells how
//! the thing is *now*.

use crate::rejection::Rejection;
use alloc::vec::Vec;
use barque_model::Timestamp;
use barque_model::id::{ClusterName, InstanceId, ServiceKey, TaskDefinitionId, TaskId};

/// A proposal that was applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestUse {
    /// The state's clock when it was applied.
    pub applied_at: Timestamp,
    /// Index of the entry that applied it.
    pub index: u64,
    /// What it gave.
    pub outcome: RequestOutcome,
}

/// The outcome of a proposal by ids.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum RequestOutcome {
    /// [`Output::Done`](crate::Output::Done).
    Done,
    /// A cluster.
    Cluster(ClusterName),
    /// A revision.
    TaskDefinition(TaskDefinitionId),
    /// An instance.
    Instance(InstanceId),
    /// A service.
    Service(ServiceKey),
    /// Tasks.
    Tasks {
        /// Accepted, in the order asked for.
        accepted: Vec<TaskId>,
        /// Refused, and why.
        refused: Vec<(TaskId, Rejection)>,
    },
    /// The whole command was refused.
    Rejected(Rejection),
}
