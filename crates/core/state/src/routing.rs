//! Reads the tasks that receive traffic.

use crate::state::State;
use alloc::sync::Arc;
use barque_model::{TargetGroup, Task};

impl State {
    /// Returns the tasks that have a target in the group and are not STOPPED, sorted by ID. Of these, the
    /// [registered](Task::is_registered) and the [draining](Task::drain) ones are the group's targets.
    pub fn tasks_of_target_group<'a>(
        &'a self,
        group: &TargetGroup,
    ) -> impl Iterator<Item = &'a Arc<Task>> + use<'a> {
        self.tasks.resolve(self.tasks.routing.by_group.get(group))
    }

    /// Returns the tasks that have a [routing](Task::routing) and are not STOPPED, sorted by ID.
    pub fn routed_tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.resolve(Some(&self.tasks.routing.routed))
    }

    /// Returns the tasks that have a [drain](Task::drain), sorted by ID.
    pub fn draining_tasks(&self) -> impl Iterator<Item = &Arc<Task>> {
        self.tasks.resolve(Some(&self.tasks.routing.draining))
    }
}
