//! What a runtime lets its instance advertise: attributes by the names that task definitions need them by
//! (`barque-model`'s `capability`). What is not advertised is never placed here, so nothing stands here that is not done.

use std::ops::RangeInclusive;

/// What every runtime does, with `ecs.capability.` before it.
const OF_ECS: [&str; 3] = ["container-port-range", "container-restart-policy", "docker-plugin.local"];

/// Containers with all rights.
pub const PRIVILEGED: &str = "com.amazonaws.ecs.capability.privileged-container";
/// Containers that see processes, or use shared memory, of others. Those of their task need `task-namespaces` beside it.
pub const SHARED_NAMESPACES: &str = "ecs.capability.pid-ipc-namespace-sharing";

/// Tasks with a network interface of their own (`awsvpc`).
pub const TASK_INTERFACE: &str = "ecs.capability.task-eni";

/// Profiles of AppArmor.
pub const APPARMOR: &str = "com.amazonaws.ecs.capability.apparmor";

/// What every runtime does and ECS has no name for, with `barque.capability.` before it.
const OF_BARQUE: [&str; 19] = [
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

/// What every runtime does, for an interface of Docker in these versions, which stand for what came with them as far as tasks
/// can ask for it.
pub fn everywhere(api_minors: RangeInclusive<usize>) -> Vec<String> {
    let api = api_minors.map(|minor| format!("com.amazonaws.ecs.capability.docker-remote-api.1.{minor}"));
    let logs = ["com.amazonaws.ecs.capability.logging-driver.json-file".to_owned()];
    let ecs = OF_ECS.map(|name| format!("ecs.capability.{name}"));
    api.chain(logs).chain(ecs).chain(OF_BARQUE.map(barque)).collect()
}

/// What the kernel or the Engine of a machine may lack.
pub const OF_SOME: [&str; 6] =
    [WAITING_LOGS, "security-groups", "swap", "swappiness", "task-namespaces", "volume-options"];

/// Containers with GPUs, if the machine has any.
pub const GPU: &str = "gpu";

/// Containers that wait while their log files are full of lines that were not delivered.
pub const WAITING_LOGS: &str = "blocking-logs";

/// An ability that ECS has no name for.
pub fn barque(name: &str) -> String {
    format!("barque.capability.{name}")
}
