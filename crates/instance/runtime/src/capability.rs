//! Capability attributes that a runtime advertises, named as task definitions require them (see `capability`
//! in `barque-model`). Placement relies on these attributes, so only implemented features may be listed.

use std::ops::RangeInclusive;

/// ECS capabilities that every runtime supports, without the `ecs.capability.` prefix.
const COMMON_ECS: [&str; 3] = ["container-port-range", "container-restart-policy", "docker-plugin.local"];

/// Privileged containers.
pub const PRIVILEGED: &str = "com.amazonaws.ecs.capability.privileged-container";
/// Shared PID and IPC namespaces. Sharing them within a task also requires `task-namespaces`.
pub const SHARED_NAMESPACES: &str = "ecs.capability.pid-ipc-namespace-sharing";

/// Tasks with their own network interface (`awsvpc`).
pub const TASK_INTERFACE: &str = "ecs.capability.task-eni";

/// A limit on the disk space of a task.
pub const EPHEMERAL_STORAGE: &str = "barque.capability.ephemeral-storage";
/// Task-scoped volumes of a given size.
pub const SIZED_VOLUMES: &str = "ecs.capability.storage.ebs-task-volume-attach";

/// AppArmor profiles.
pub const APPARMOR: &str = "com.amazonaws.ecs.capability.apparmor";

/// Barque-specific capabilities that every runtime supports, without the `barque.capability.` prefix.
const COMMON_BARQUE: [&str; 19] = [
    "devices",
    "disable-networking",
    "dns",
    "extra-hosts",
    "host-volumes",
    "init-process",
    "interactive",
    "kernel-capabilities",
    "links",
    "log-options",
    "no-new-privileges",
    "pseudo-terminal",
    "scratch-volumes",
    "shared-memory-size",
    "system-controls",
    "tmpfs",
    "ulimits",
    "version-consistency",
    "volumes-from",
];

/// Returns the capabilities common to all runtimes, including the Docker API versions in `api_minors`. Each
/// version stands for the task definition features that it introduced.
pub fn common_capabilities(api_minors: RangeInclusive<usize>) -> Vec<String> {
    let api = api_minors.map(|minor| format!("com.amazonaws.ecs.capability.docker-remote-api.1.{minor}"));
    let logs = ["com.amazonaws.ecs.capability.logging-driver.json-file".to_owned()];
    let ecs = COMMON_ECS.map(|name| format!("ecs.capability.{name}"));
    api.chain(logs).chain(ecs).chain(COMMON_BARQUE.map(barque)).collect()
}

/// Capabilities that depend on the host's kernel or Docker Engine.
pub const HOST_DEPENDENT: [&str; 7] =
    [BLOCKING_LOGS, "security-groups", "swap", "swappiness", "task-namespaces", "volume-options", VPCS];

/// VPCs other than the default one, and interfaces that belong to no task.
pub const VPCS: &str = "vpcs";

/// GPU containers, if the host has GPUs.
pub const GPU: &str = "gpu";

/// Containers that block while their log files are full of undelivered lines.
pub const BLOCKING_LOGS: &str = "blocking-logs";

/// Returns the attribute name of a Barque-specific capability.
pub fn barque(name: &str) -> String {
    format!("barque.capability.{name}")
}
