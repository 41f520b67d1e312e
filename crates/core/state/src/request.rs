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
use barque_model::id::{ClusterName, InstanceId, ServiceKey, TaskDefinitionId, TaskId};
use barque_model::{Failure, Timestamp};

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

/// What a client token stands for.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenUse {
    /// Digest of the parameters it came with.
    pub parameters_digest: u128,
    /// When it was used.
    pub used_at: Timestamp,
    /// The tasks it started; empty for a service.
    pub tasks: Vec<TaskId>,
    /// Why it started no more.
    pub failures: Vec<Failure>,
}

impl TokenUse {
    /// Of a call that started no tasks.
    pub(crate) const fn new(parameters_digest: u128, used_at: Timestamp) -> Self {
        Self { parameters_digest, used_at, tasks: Vec::new(), failures: Vec::new() }
    }
}
