//! What this crate decides without a clock and a network, for the simulated world of `barque-testkit`: the same code as in
//! an agent, driven by virtual time. And what it answers without a network, for `barque-fuzz`.

use crate::assignment::{Fence, Verdict};
use barque_model::{Task, TaskDefinition, TaskId};
use barque_proto::agent::v1::AssignmentSet;
use std::collections::{BTreeMap, BTreeSet};

pub use crate::endpoint::ClosedDoors;

/// Lets no order pass that is older than one already followed.
#[derive(Debug, Clone)]
pub struct Gate {
    fence: Fence,
}

/// What an agent has to follow.
#[derive(Debug, Clone)]
pub struct Orders {
    /// Tasks to have, each with its generation.
    pub assigned: Vec<(u64, Task, TaskDefinition)>,
    /// Tasks that are none of the agent's business any more.
    pub removed: BTreeSet<TaskId>,
    /// Every task of the agent, if it was told all.
    pub only: Option<BTreeSet<TaskId>>,
}

impl Gate {
    /// What was followed before the agent started: the log index, and the generation of each task; and the latest generation that there
    /// is a container of.
    #[must_use]
    pub fn new(seen: u64, tasks: BTreeMap<TaskId, u64>, newest_container: u64) -> Self {
        let mut fence = Fence::new(seen, 0, tasks);
        fence.containers_tell(newest_container);
        Self { fence }
    }

    /// A session begins: its first set must be COMPLETE.
    pub fn session_began(&mut self) {
        self.fence.session_began();
    }

    /// The log index that was followed up to.
    #[must_use]
    pub fn seen(&self) -> u64 {
        self.fence.seen()
    }

    /// The agent has forgotten a task.
    pub fn forget(&mut self, task: TaskId) {
        self.fence.forget(task);
    }

    /// What to follow of a set; `None` asks for a COMPLETE one.
    pub fn judge(&mut self, set: AssignmentSet) -> Option<Orders> {
        match self.fence.judge(set) {
            Verdict::Resync(_) => None,
            Verdict::Follow(orders) => Some(Orders {
                assigned: orders
                    .assigned
                    .into_iter()
                    .map(|assigned| (assigned.generation, assigned.task, assigned.definition))
                    .collect(),
                removed: orders.removed,
                only: orders.only,
            }),
        }
    }
}
