//! Moves service tasks off DRAINING instances.
//!
//! Running tasks are replaced like those of an old deployment, under the same bounds. Tasks that are not
//! running yet are stopped immediately. Standalone tasks are left alone, as in ECS. So are the etcd members
//! of Kubernetes clusters, which EKS replaces one at a time.

use barque_model::{ContainerInstance, InstanceStatus};

/// Returns whether service tasks should leave the instance, which is the case unless it is ACTIVE.
pub(crate) fn is_being_drained(instance: &ContainerInstance) -> bool {
    instance.effective_status() != InstanceStatus::Active
}
