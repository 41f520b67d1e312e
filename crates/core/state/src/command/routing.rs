//! Commands that report what load balancers know about tasks. Both are idempotent,
//! and skip the tasks they do not apply to.

use alloc::vec::Vec;
use barque_model::{TargetHealth, TaskId};

/// Records that no proxy sends traffic to these draining tasks any more, so that their agents may stop them. A
/// drain that is younger than [`NAME_DRAIN_MS`](barque_model::routing::NAME_DRAIN_MS) only stops waiting for
/// proxies, and the controller releases it again at that age.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ReleaseDrain {
    /// The tasks.
    pub tasks: Vec<TaskId>,
}

/// Records the results of load balancer health checks for registered tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct SetTargetHealth {
    /// The tasks, each with the result over all its targets.
    pub tasks: Vec<(TaskId, TargetHealth)>,
}
