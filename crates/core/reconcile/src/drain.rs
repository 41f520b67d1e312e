//! Leaving instances that are DRAINING.
//!
//! What runs there is replaced like the tasks of an old deployment, under the same bounds; what does not run yet is
//! stopped at once, as nobody would miss it. Tasks outside of services stay as they are: that is ECS's rule, and they
//! never come here.

use barque_model::{ContainerInstance, InstanceStatus};

/// Whether service tasks should leave the instance. Whatever is not ACTIVE is on its way out.
pub(crate) fn should_leave(instance: &ContainerInstance) -> bool {
    instance.status != InstanceStatus::Active
}
