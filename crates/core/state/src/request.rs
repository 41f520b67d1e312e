//! Recently applied proposals, kept so that a retry is applied only once.
//!
//! If a leader fails after a proposal, the proposer cannot know whether the entry was committed. It retries
//! with the same [`RequestId`](crate::RequestId); if both entries reach the log, the second changes nothing
//! and gets the first one's result. Rejections are recorded too, so that a rejection already returned to a
//! caller cannot turn into a success.
//!
//! Results refer to resources by ID to keep the table small, so a repeated response shows the resource's
//! *current* state.

use crate::rejection::Rejection;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{ClusterName, InstanceId, ServiceKey, TaskDefinitionId, TaskId};
use barque_model::{Failure, Timestamp};

/// The record of an applied proposal.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RequestRecord {
    /// The state's clock when the proposal was applied.
    pub applied_at: Timestamp,
    /// Index of the entry that applied it.
    pub index: u64,
    /// The outcome.
    pub outcome: RequestOutcome,
}

/// The outcome of a proposal, with resources referenced by ID.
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
        /// Accepted tasks, in request order.
        accepted: Vec<TaskId>,
        /// Rejected tasks, with the reasons.
        rejected: Vec<(TaskId, Rejection)>,
    },
    /// The whole command was rejected.
    Rejected(Rejection),
}

/// The recorded result of a call with a client token.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TokenRecord {
    /// Digest of the call's parameters.
    pub parameters_digest: u128,
    /// When the token was used.
    pub used_at: Timestamp,
    /// The tasks that the call started; empty for a service.
    pub tasks: Vec<TaskId>,
    /// Reasons why the remaining tasks were not started.
    pub failures: Vec<Failure>,
    /// ID of the resource that the call created, if its request does not name it.
    pub resource: String,
}

impl TokenRecord {
    /// Creates the record of a call that started no tasks.
    pub(crate) const fn new(parameters_digest: u128, used_at: Timestamp) -> Self {
        Self { parameters_digest, used_at, tasks: Vec::new(), failures: Vec::new(), resource: String::new() }
    }
}
