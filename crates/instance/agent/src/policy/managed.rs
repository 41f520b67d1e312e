//! The rules for the tasks that EKS manages. The masters enforce them too, but the host does not rely on that.

use super::{TaskPolicy, policy_violation};
use barque_model::managed::{NAME_PREFIX, is_managed_definition, is_node};
use barque_model::{ContainerDefinition, TaskDefinition};
use barque_runtime::RuntimeError;

impl TaskPolicy {
    /// Whether EKS may run Kubernetes nodes.
    pub(crate) fn allows_kubernetes_nodes(&self) -> bool {
        self.kubernetes_nodes && !self.untrusted
    }

    /// Checks that a task mounts no volume of EKS unless it is managed, and that it may run its nodes.
    pub(crate) fn admit_definition(&self, definition: &TaskDefinition) -> Result<(), RuntimeError> {
        let reserved = definition.spec.shared_volumes().find(|name| name.starts_with(NAME_PREFIX));
        if let Some(name) = reserved.filter(|_| !is_managed_definition(definition)) {
            return Err(policy_violation(&format!("only tasks of EKS may mount the volume {name}")));
        }
        let mut containers = definition.spec.containers.iter();
        containers.try_for_each(|container| self.admit_node(definition, container).map(drop))
    }

    /// Returns whether a container is a Kubernetes node, which runs privileged. Fails if this host allows none.
    pub(crate) fn admit_node(
        &self,
        definition: &TaskDefinition,
        container: &ContainerDefinition,
    ) -> Result<bool, RuntimeError> {
        let is_node =
            is_managed_definition(definition) && (is_node(container) || container.privileged == Some(true));
        if is_node && !self.allows_kubernetes_nodes() {
            return Err(policy_violation("tasks may not be Kubernetes nodes (`tasks.kubernetes_nodes`)"));
        }
        Ok(is_node)
    }
}
