//! Indexes of the tasks that are not STOPPED and have a routing configuration or a drain.

use alloc::collections::{BTreeMap, BTreeSet};
use barque_model::{TargetGroup, Task, TaskId};

#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct RoutingIndex {
    pub(crate) routed: BTreeSet<TaskId>,
    pub(crate) by_group: BTreeMap<TargetGroup, BTreeSet<TaskId>>,
    pub(crate) draining: BTreeSet<TaskId>,
}

impl RoutingIndex {
    pub(super) fn insert(&mut self, task: &Task) {
        if task.routing.is_some() && !task.is_stopped() {
            self.routed.insert(task.id);
            for target in task.targets() {
                self.by_group.entry(target.group).or_default().insert(task.id);
            }
        }
        self.update(task);
    }

    /// Follows a change of the task's status or drain. Its routing never changes.
    pub(super) fn update(&mut self, task: &Task) {
        if task.is_stopped() {
            self.remove(task);
        } else if task.drain.is_some() {
            self.draining.insert(task.id);
        } else {
            self.draining.remove(&task.id);
        }
    }

    pub(super) fn remove(&mut self, task: &Task) {
        self.draining.remove(&task.id);
        self.routed.remove(&task.id);
        for target in task.targets() {
            let Some(tasks) = self.by_group.get_mut(&target.group) else { continue };
            tasks.remove(&task.id);
            if tasks.is_empty() {
                self.by_group.remove(&target.group);
            }
        }
    }
}
