//! The services, task definitions and tasks that EKS manages.
//!
//! They are recognized by the principal that created them, which no caller can choose. Callers can see them, but
//! only EKS can change, use or access them.

use crate::container_definition::ContainerDefinition;
use crate::service::Service;
use crate::task_definition::TaskDefinition;

/// The principal that creates managed resources.
pub const PRINCIPAL: &str = "barque:eks";

/// The prefix of the service names, families and shared volume names that only EKS can use.
pub const NAME_PREFIX: &str = "barque-eks-";

/// The prefix of a secret's `valueFrom` for values that EKS provides. They need no execution role.
pub const SECRET_PREFIX: &str = "barque:eks:";

/// The label of a container that runs a Kubernetes node. The agent runs such a container privileged.
pub const NODE_LABEL: &str = "barque.kubernetes.node";

/// The attribute of instances whose operator allows Kubernetes nodes.
pub const NODE_CAPABILITY: &str = "barque.capability.kubernetes-nodes";

/// The attribute of instances that may receive the keys of Kubernetes clusters.
pub const KEYS_CAPABILITY: &str = "barque.capability.kubernetes-keys";

/// Returns whether a volume is the disk of a Kubernetes node. Unlike the other volumes of EKS, it has a home, and callers
/// can back it up, restore it and move it.
#[must_use]
pub fn is_node_disk(name: &str) -> bool {
    let suffix = name.strip_prefix(NAME_PREFIX).and_then(|rest| rest.split_once('-'));
    suffix.is_some_and(|(_cluster, suffix)| suffix.starts_with("node-"))
}

/// Returns whether a container receives keys from EKS.
#[must_use]
pub fn has_keys(container: &ContainerDefinition) -> bool {
    container.secrets.iter().any(|secret| secret.value_from.starts_with(SECRET_PREFIX))
}

/// Returns whether EKS registered the definition. Only EKS can run tasks of such a definition.
#[must_use]
pub fn is_managed_definition(definition: &TaskDefinition) -> bool {
    definition.registered_by == PRINCIPAL
}

/// Returns whether EKS created the service.
#[must_use]
pub fn is_managed_service(service: &Service) -> bool {
    service.created_by == PRINCIPAL
}

/// Returns whether the tasks of a definition are managed and keep data on their instance, as etcd members do.
/// Stopping several of them can lose a quorum, so EKS moves them itself when their instance drains.
#[must_use]
pub fn is_stateful(definition: &TaskDefinition) -> bool {
    is_managed_definition(definition) && definition.spec.shared_volumes().next().is_some()
}

/// Returns whether a container is labelled as a Kubernetes node.
#[must_use]
pub fn is_node(container: &ContainerDefinition) -> bool {
    container.docker_labels.contains_key(NODE_LABEL)
}
