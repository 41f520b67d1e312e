//! Container names and labels, and image reference parsing.

use std::collections::HashMap;
use std::path::PathBuf;

use barque_runtime::{
    ContainerId, Interface, NamespaceMode, NetworkMode, PortMapping, Protocol, SandboxSpec, TaskKey,
};

pub(super) const LABEL_CLUSTER: &str = "com.amazonaws.ecs.cluster";
pub(super) const LABEL_CONTAINER: &str = "com.amazonaws.ecs.container-name";
pub(super) const LABEL_TASK_ARN: &str = "com.amazonaws.ecs.task-arn";
pub(super) const LABEL_FAMILY: &str = "com.amazonaws.ecs.task-definition-family";
pub(super) const LABEL_REVISION: &str = "com.amazonaws.ecs.task-definition-version";
/// The agent that owns the container.
pub(super) const LABEL_OWNER: &str = "dev.barque.owner";
/// The 32-digit task ID.
pub(super) const LABEL_TASK: &str = "dev.barque.task";
/// Raft log index of the assignment.
pub(super) const LABEL_GENERATION: &str = "dev.barque.generation";
/// The task's network mode, which a restarted agent needs to add containers to the task.
pub(super) const LABEL_NETWORK: &str = "dev.barque.network-mode";

/// Marks a pause container.
pub(super) const LABEL_PAUSE: &str = "dev.barque.holder";
/// The task's network interface (`10.178.0.5 10.178.0.0/16`) and its comma-separated security groups.
const LABEL_INTERFACE: &str = "dev.barque.interface";
const LABEL_SECURITY_GROUPS: &str = "dev.barque.security-groups";
/// Marks a task whose container joins the bridge network through a pause container.
const LABEL_EARLY_LISTENER: &str = "dev.barque.early-listener";
/// The VPC ID of an `awsvpc` task; absent for the default VPC.
const LABEL_VPC: &str = "dev.barque.vpc";
/// The task's PID and IPC namespace modes, if they are not private to each container.
const LABEL_PID_MODE: &str = "dev.barque.processes";
const LABEL_IPC_MODE: &str = "dev.barque.ipc";
/// Values of the PID and IPC mode labels.
const SHARING_VALUES: [(&str, NamespaceMode); 2] =
    [("host", NamespaceMode::Host), ("task", NamespaceMode::Task)];
/// Marks a task whose containers use the agent for DNS.
const LABEL_SERVICE_DISCOVERY: &str = "dev.barque.finds-services";
const LABEL_PORT_RANGES: &str = "dev.barque.port-rows";
/// The host paths mounted by a container, or by a volume that outlives its task.
pub(super) const LABEL_PATHS: &str = "dev.barque.paths";

/// See [`ContainerId::docker_name`].
pub(super) fn container_name(sandbox: &SandboxSpec, name: &str) -> String {
    let id = ContainerId { task: sandbox.task.clone(), name: name.to_owned() };
    id.docker_name(&sandbox.family, sandbox.revision)
}

/// Returns the name of a task-scoped volume, derived in the same way as container names.
pub(super) fn volume_name(sandbox: &SandboxSpec, name: &str) -> String {
    container_name(sandbox, &format!("volume-{name}"))
}

/// Returns the name of a task's pause container. It cannot collide, because container names in task
/// definitions contain no dots.
pub(super) fn pause_name(sandbox: &SandboxSpec) -> String {
    container_name(sandbox, "task.holder")
}

/// Returns the labels of a container. Reserved labels override the user's.
pub(super) fn labels(
    owner: &str,
    sandbox: &SandboxSpec,
    name: &str,
    user_labels: impl IntoIterator<Item = (String, String)>,
) -> HashMap<String, String> {
    let mut labels: HashMap<String, String> = user_labels.into_iter().collect();
    labels.remove(LABEL_EARLY_LISTENER);
    labels.extend(task_labels(owner, sandbox));
    labels.insert(LABEL_CONTAINER.to_owned(), name.to_owned());
    labels
}

/// Returns the labels of a pause container. It has no container name label, so it is not listed among the
/// task's containers.
pub(super) fn pause_labels(owner: &str, sandbox: &SandboxSpec) -> HashMap<String, String> {
    let mut labels = task_labels(owner, sandbox);
    labels.insert(LABEL_PAUSE.to_owned(), String::new());
    labels
}

/// Returns the labels from which a restarted agent recovers the task's sandbox.
fn task_labels(owner: &str, sandbox: &SandboxSpec) -> HashMap<String, String> {
    let mut labels = HashMap::new();
    let reserved = [
        (LABEL_CLUSTER, sandbox.cluster.clone()),
        (LABEL_TASK_ARN, sandbox.task_arn.clone()),
        (LABEL_FAMILY, sandbox.family.clone()),
        (LABEL_REVISION, sandbox.revision.to_string()),
        (LABEL_OWNER, owner.to_owned()),
        (LABEL_TASK, sandbox.task.0.clone()),
        (LABEL_GENERATION, sandbox.generation.to_string()),
        (LABEL_NETWORK, network_name(sandbox.network_mode).to_owned()),
    ];
    for (key, sharing) in [(LABEL_PID_MODE, sandbox.pid_mode), (LABEL_IPC_MODE, sandbox.ipc_mode)] {
        let value = SHARING_VALUES.iter().find(|(_, candidate)| *candidate == sharing);
        labels.extend(value.map(|(text, _)| (key.to_owned(), (*text).to_owned())));
    }
    if let NetworkMode::Awsvpc(Interface { address, network, prefix, vpc }) = sandbox.network_mode {
        labels.insert(LABEL_INTERFACE.to_owned(), format!("{address} {network}/{prefix}"));
        labels.extend(vpc.map(|vpc| (LABEL_VPC.to_owned(), format!("vpc-{vpc:017x}"))));
        labels.insert(LABEL_SECURITY_GROUPS.to_owned(), sandbox.security_groups.join(","));
    }
    labels
        .extend(sandbox.uses_service_discovery.then(|| (LABEL_SERVICE_DISCOVERY.to_owned(), String::new())));
    labels.extend(sandbox.needs_early_listener.then(|| (LABEL_EARLY_LISTENER.to_owned(), String::new())));
    labels.extend(reserved.map(|(key, value)| (key.to_owned(), value)));
    labels
}

/// Returns the label that lists the published port ranges, comma-separated, such as `9000+11/tcp`.
pub(super) fn port_ranges(ports: &[PortMapping]) -> Option<(String, String)> {
    let range = |port: &PortMapping| {
        format!("{}+{}/{}", port.container_port, port.port_count, protocol(port.protocol))
    };
    let rows: Vec<String> = ports.iter().filter(|port| port.port_count > 1).map(range).collect();
    (!rows.is_empty()).then(|| (LABEL_PORT_RANGES.to_owned(), rows.join(",")))
}

/// Parses the port ranges in a container's labels as (first port, count, protocol).
pub(super) fn parse_port_ranges(labels: &HashMap<String, String>) -> Vec<(u16, u16, Protocol)> {
    let range = |text: &str| {
        let (ports, name) = text.split_once('/')?;
        let (first, count) = ports.split_once('+')?;
        let candidate =
            [Protocol::Tcp, Protocol::Udp].into_iter().find(|candidate| protocol(*candidate) == name)?;
        Some((first.parse().ok()?, count.parse().ok()?, candidate))
    };
    labels.get(LABEL_PORT_RANGES).into_iter().flat_map(|ranges| ranges.split(',')).filter_map(range).collect()
}

/// Records in a container's labels which host paths it mounts through staging paths. Any user-supplied value
/// is removed.
pub(super) fn set_host_paths(labels: &mut HashMap<String, String>, paths: &[PathBuf]) {
    labels.remove(LABEL_PATHS);
    let value = serde_json::to_string(paths).ok().filter(|_| !paths.is_empty());
    labels.extend(value.map(|value| (LABEL_PATHS.to_owned(), value)));
}

/// Parses the host paths in a container's labels.
pub(super) fn parse_host_paths(labels: &HashMap<String, String>) -> Option<Vec<PathBuf>> {
    serde_json::from_str(labels.get(LABEL_PATHS)?).ok()
}

/// Returns Docker's name for a transport protocol.
pub(super) fn protocol(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Tcp => "tcp",
        Protocol::Udp => "udp",
    }
}

/// Parses the container ID from a container's labels.
pub(super) fn container_id(labels: &HashMap<String, String>) -> Option<ContainerId> {
    let task = TaskKey(labels.get(LABEL_TASK)?.clone());
    Some(ContainerId { task, name: labels.get(LABEL_CONTAINER)?.clone() })
}

/// Recovers the sandbox from a container's labels. Resource limits are not stored in labels.
pub(super) fn sandbox(labels: &HashMap<String, String>) -> Option<SandboxSpec> {
    let label = |key: &str| labels.get(key).cloned();
    Some(SandboxSpec {
        task: TaskKey(label(LABEL_TASK)?),
        task_arn: label(LABEL_TASK_ARN)?,
        cluster: label(LABEL_CLUSTER)?,
        family: label(LABEL_FAMILY)?,
        revision: label(LABEL_REVISION)?.parse().ok()?,
        generation: label(LABEL_GENERATION)?.parse().ok()?,
        network_mode: network_mode(labels)?,
        // The hostname is needed only to create the pause container, which already exists.
        hostname: String::new(),
        pid_mode: sharing(labels, LABEL_PID_MODE),
        ipc_mode: sharing(labels, LABEL_IPC_MODE),
        security_groups: security_groups(labels),
        limits: barque_runtime::ResourceLimits::default(),
        uses_service_discovery: labels.contains_key(LABEL_SERVICE_DISCOVERY),
        needs_early_listener: labels.contains_key(LABEL_EARLY_LISTENER),
        ..SandboxSpec::default()
    })
}

fn sharing(labels: &HashMap<String, String>, key: &str) -> NamespaceMode {
    let value = labels.get(key).and_then(|value| SHARING_VALUES.iter().find(|(text, _)| text == value));
    value.map_or(NamespaceMode::Private, |(_, sharing)| *sharing)
}

fn security_groups(labels: &HashMap<String, String>) -> Vec<String> {
    let value = labels.get(LABEL_SECURITY_GROUPS).into_iter().flat_map(|groups| groups.split(','));
    value.filter(|group| !group.is_empty()).map(str::to_owned).collect()
}

/// Returns the name of a network mode, which matches Docker's name where Docker has one.
pub(super) fn network_name(mode: NetworkMode) -> &'static str {
    match mode {
        NetworkMode::Bridge => "bridge",
        NetworkMode::Host => "host",
        NetworkMode::None => "none",
        NetworkMode::Awsvpc(_) => "awsvpc",
    }
}

fn network_mode(labels: &HashMap<String, String>) -> Option<NetworkMode> {
    let name = labels.get(LABEL_NETWORK)?;
    let plain = [NetworkMode::Bridge, NetworkMode::Host, NetworkMode::None];
    plain.into_iter().find(|mode| network_name(*mode) == name).or_else(|| {
        let (address, range) = labels.get(LABEL_INTERFACE)?.split_once(' ')?;
        let (network, prefix) = range.split_once('/')?;
        Some(NetworkMode::Awsvpc(Interface {
            vpc: labels.get(LABEL_VPC).and_then(|id| u64::from_str_radix(id.strip_prefix("vpc-")?, 16).ok()),
            address: address.parse().ok()?,
            network: network.parse().ok()?,
            prefix: prefix.parse().ok()?,
        }))
    })
}

/// Returns the Docker namespace mode that joins the task's pause container.
pub(super) fn join_pause(sandbox: &SandboxSpec) -> String {
    format!("container:{}", pause_name(sandbox))
}

/// Splits a reference into repository and tag (or digest). The tag defaults to `latest`, because the Docker
/// Engine would otherwise pull every tag.
pub(super) fn split_reference(reference: &str) -> (&str, &str) {
    if let Some((repository, digest)) = reference.split_once('@') {
        return (repository, digest);
    }
    let name_at = reference.rfind('/').map_or(0, |slash| slash + 1);
    match reference[name_at..].rfind(':') {
        Some(colon) => (&reference[..name_at + colon], &reference[name_at + colon + 1..]),
        None => (reference, "latest"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn splits_reference_at_tag_or_digest() {
        for (reference, repository, tag) in [
            ("nginx", "nginx", "latest"),
            ("nginx:1.27", "nginx", "1.27"),
            ("localhost:5000/web", "localhost:5000/web", "latest"),
            ("localhost:5000/web:2", "localhost:5000/web", "2"),
            ("r.example/a/b@sha256:12", "r.example/a/b", "sha256:12"),
        ] {
            assert_eq!(split_reference(reference), (repository, tag), "{reference}");
        }
    }

    #[test]
    fn name_is_derived_from_id_and_labels_round_trip() {
        let web = SandboxSpec {
            task: TaskKey("0123".into()),
            task_arn: "arn:aws:ecs:us-east-1:000000000000:task/default/0123".into(),
            cluster: "default".into(),
            family: "web".into(),
            revision: 3,
            generation: 41,
            network_mode: NetworkMode::Host,
            pid_mode: NamespaceMode::Host,
            uses_service_discovery: true,
            ..SandboxSpec::default()
        };
        assert_eq!(container_name(&web, "app"), "ecs-web-3-app-5ee10899f7997ad322df");
        let user_labels =
            [(LABEL_TASK.to_owned(), "forged".to_owned()), ("tier".to_owned(), "front".to_owned())];
        let labels = labels("agent-1", &web, "app", user_labels);
        assert_eq!(labels.get("tier").map(String::as_str), Some("front"));
        assert_eq!(container_id(&labels), Some(ContainerId { task: web.task.clone(), name: "app".into() }));
        assert_eq!(sandbox(&labels), Some(web.clone()));

        let address = "10.178.0.5".parse().unwrap();
        let network = "10.178.0.0".parse().unwrap();
        let awsvpc = SandboxSpec {
            network_mode: NetworkMode::Awsvpc(Interface { address, network, prefix: 16, vpc: Some(0xab) }),
            security_groups: vec!["sg-1".into(), "sg-2".into()],
            pid_mode: NamespaceMode::Task,
            ..web
        };
        let labels = pause_labels("agent-1", &awsvpc);
        assert_eq!(sandbox(&labels), Some(awsvpc));
        assert_eq!(container_id(&labels), None, "the pause container is not a task container");
    }
}
