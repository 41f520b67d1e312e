//! Names and labels of containers, and the parts of an image reference.

use std::collections::HashMap;
use std::path::PathBuf;

use barque_runtime::{
    ContainerId, Interface, NetworkMode, PortMapping, Protocol, SandboxSpec, Sharing, TaskKey,
};

pub(super) const LABEL_CLUSTER: &str = "com.amazonaws.ecs.cluster";
pub(super) const LABEL_CONTAINER: &str = "com.amazonaws.ecs.container-name";
pub(super) const LABEL_TASK_ARN: &str = "com.amazonaws.ecs.task-arn";
pub(super) const LABEL_FAMILY: &str = "com.amazonaws.ecs.task-definition-family";
pub(super) const LABEL_REVISION: &str = "com.amazonaws.ecs.task-definition-version";
/// The agent that owns the container.
pub(super) const LABEL_OWNER: &str = "dev.barque.owner";
/// The 32 digits of the task id.
pub(super) const LABEL_TASK: &str = "dev.barque.task";
/// Log index of the assignment.
pub(super) const LABEL_GENERATION: &str = "dev.barque.generation";
/// How the task is connected, so that a restarted agent can add containers to it.
pub(super) const LABEL_NETWORK: &str = "dev.barque.network-mode";

/// On a container that holds what the others of its task share.
pub(super) const LABEL_HOLDER: &str = "dev.barque.holder";
/// The interface of its task, `10.178.0.5 10.178.0.0/16`, and its security groups, with commas between.
const LABEL_INTERFACE: &str = "dev.barque.interface";
const LABEL_SECURITY_GROUPS: &str = "dev.barque.security-groups";
/// Whose processes its containers see, and whose shared memory they use, if not each its own.
const LABEL_PROCESSES: &str = "dev.barque.processes";
const LABEL_IPC: &str = "dev.barque.ipc";
/// What these two say.
const SHARED: [(&str, Sharing); 2] = [("host", Sharing::Host), ("task", Sharing::Task)];
/// Its containers ask their agent for names.
const LABEL_NAMES: &str = "dev.barque.finds-services";
const LABEL_PORT_ROWS: &str = "dev.barque.port-rows";
/// What it mounts of the machine: a container, or a volume that outlives its task.
pub(super) const LABEL_PATHS: &str = "dev.barque.paths";

/// See [`ContainerId::docker_name`].
pub(super) fn container_name(sandbox: &SandboxSpec, name: &str) -> String {
    let id = ContainerId { task: sandbox.task.clone(), name: name.to_owned() };
    id.docker_name(&sandbox.family, sandbox.revision)
}

/// Name of a volume that belongs to a task, made as those of containers are.
pub(super) fn volume_name(sandbox: &SandboxSpec, name: &str) -> String {
    container_name(sandbox, &format!("volume-{name}"))
}

/// Name of the container that holds what those of a task share. No name in a task definition has a dot.
pub(super) fn holder_name(sandbox: &SandboxSpec) -> String {
    container_name(sandbox, "task.holder")
}

/// Labels of a container; those of the user lose against ours.
pub(super) fn labels(
    owner: &str,
    sandbox: &SandboxSpec,
    name: &str,
    users: impl IntoIterator<Item = (String, String)>,
) -> HashMap<String, String> {
    let mut labels: HashMap<String, String> = users.into_iter().collect();
    labels.extend(labels_of_task(owner, sandbox));
    labels.insert(LABEL_CONTAINER.to_owned(), name.to_owned());
    labels
}

/// Labels of the container that holds what those of a task share. Without a name in the task definition it is none of them.
pub(super) fn labels_of_holder(owner: &str, sandbox: &SandboxSpec) -> HashMap<String, String> {
    let mut labels = labels_of_task(owner, sandbox);
    labels.insert(LABEL_HOLDER.to_owned(), String::new());
    labels
}

/// All that a restarted agent has to know of a task.
fn labels_of_task(owner: &str, sandbox: &SandboxSpec) -> HashMap<String, String> {
    let mut labels = HashMap::new();
    let ours = [
        (LABEL_CLUSTER, sandbox.cluster.clone()),
        (LABEL_TASK_ARN, sandbox.task_arn.clone()),
        (LABEL_FAMILY, sandbox.family.clone()),
        (LABEL_REVISION, sandbox.revision.to_string()),
        (LABEL_OWNER, owner.to_owned()),
        (LABEL_TASK, sandbox.task.0.clone()),
        (LABEL_GENERATION, sandbox.generation.to_string()),
        (LABEL_NETWORK, network_name(sandbox.network_mode).to_owned()),
    ];
    for (key, sharing) in [(LABEL_PROCESSES, sandbox.processes), (LABEL_IPC, sandbox.ipc)] {
        let told = SHARED.iter().find(|(_, known)| *known == sharing);
        labels.extend(told.map(|(word, _)| (key.to_owned(), (*word).to_owned())));
    }
    if let NetworkMode::Awsvpc(Interface { address, network, prefix }) = sandbox.network_mode {
        labels.insert(LABEL_INTERFACE.to_owned(), format!("{address} {network}/{prefix}"));
        labels.insert(LABEL_SECURITY_GROUPS.to_owned(), sandbox.security_groups.join(","));
    }
    labels.extend(sandbox.finds_services.then(|| (LABEL_NAMES.to_owned(), String::new())));
    labels.extend(ours.map(|(key, value)| (key.to_owned(), value)));
    labels
}

/// A label that says which ports are published as rows: `9000+11/tcp`, with commas between.
pub(super) fn rows(ports: &[PortMapping]) -> Option<(String, String)> {
    let row = |port: &PortMapping| {
        format!("{}+{}/{}", port.container_port, port.port_count, protocol(port.protocol))
    };
    let rows: Vec<String> = ports.iter().filter(|port| port.port_count > 1).map(row).collect();
    (!rows.is_empty()).then(|| (LABEL_PORT_ROWS.to_owned(), rows.join(",")))
}

/// The rows of ports that a container's labels tell: first port, how many, protocol.
pub(super) fn told_rows(labels: &HashMap<String, String>) -> Vec<(u16, u16, Protocol)> {
    let row = |text: &str| {
        let (ports, name) = text.split_once('/')?;
        let (first, count) = ports.split_once('+')?;
        let known = [Protocol::Tcp, Protocol::Udp].into_iter().find(|known| protocol(*known) == name)?;
        Some((first.parse().ok()?, count.parse().ok()?, known))
    };
    labels.get(LABEL_PORT_ROWS).into_iter().flat_map(|rows| rows.split(',')).filter_map(row).collect()
}

/// Says in a container's labels which paths of the machine it mounts by places of ours. Users cannot say it.
pub(super) fn tell_paths(labels: &mut HashMap<String, String>, paths: &[PathBuf]) {
    labels.remove(LABEL_PATHS);
    let told = serde_json::to_string(paths).ok().filter(|_| !paths.is_empty());
    labels.extend(told.map(|told| (LABEL_PATHS.to_owned(), told)));
}

/// The paths that a container's labels tell.
pub(super) fn told_paths(labels: &HashMap<String, String>) -> Option<Vec<PathBuf>> {
    serde_json::from_str(labels.get(LABEL_PATHS)?).ok()
}

/// Docker's name of a transport protocol.
pub(super) fn protocol(protocol: Protocol) -> &'static str {
    match protocol {
        Protocol::Tcp => "tcp",
        Protocol::Udp => "udp",
    }
}

/// The identity that a container's labels tell.
pub(super) fn identity(labels: &HashMap<String, String>) -> Option<ContainerId> {
    let task = TaskKey(labels.get(LABEL_TASK)?.clone());
    Some(ContainerId { task, name: labels.get(LABEL_CONTAINER)?.clone() })
}

/// The sandbox that a container's labels tell. Its limits are not kept there.
pub(super) fn sandbox(labels: &HashMap<String, String>) -> Option<SandboxSpec> {
    let of = |key: &str| labels.get(key).cloned();
    Some(SandboxSpec {
        task: TaskKey(of(LABEL_TASK)?),
        task_arn: of(LABEL_TASK_ARN)?,
        cluster: of(LABEL_CLUSTER)?,
        family: of(LABEL_FAMILY)?,
        revision: of(LABEL_REVISION)?.parse().ok()?,
        generation: of(LABEL_GENERATION)?.parse().ok()?,
        network_mode: network_mode(labels)?,
        // Only who makes the holder needs it, and it is there already.
        hostname: String::new(),
        processes: sharing(labels, LABEL_PROCESSES),
        ipc: sharing(labels, LABEL_IPC),
        security_groups: security_groups(labels),
        limits: barque_runtime::ResourceLimits::default(),
        finds_services: labels.contains_key(LABEL_NAMES),
    })
}

fn sharing(labels: &HashMap<String, String>, key: &str) -> Sharing {
    let told = labels.get(key).and_then(|told| SHARED.iter().find(|(word, _)| word == told));
    told.map_or(Sharing::Own, |(_, sharing)| *sharing)
}

fn security_groups(labels: &HashMap<String, String>) -> Vec<String> {
    let told = labels.get(LABEL_SECURITY_GROUPS).into_iter().flat_map(|groups| groups.split(','));
    told.filter(|group| !group.is_empty()).map(str::to_owned).collect()
}

/// Name of a network mode, which is also Docker's where it has one.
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
            address: address.parse().ok()?,
            network: network.parse().ok()?,
            prefix: prefix.parse().ok()?,
        }))
    })
}

/// What Docker is told to have a container join what the holder of its task has.
pub(super) fn with_holder(sandbox: &SandboxSpec) -> String {
    format!("container:{}", holder_name(sandbox))
}

/// Repository and tag (or digest) of a reference. Without either the Engine would fetch every tag there is.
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
    fn references_are_split_where_the_tag_begins() {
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
    fn a_name_follows_from_the_identity_and_labels_tell_the_sandbox() {
        let web = SandboxSpec {
            task: TaskKey("0123".into()),
            task_arn: "arn:aws:ecs:us-east-1:000000000000:task/default/0123".into(),
            cluster: "default".into(),
            family: "web".into(),
            revision: 3,
            generation: 41,
            network_mode: NetworkMode::Host,
            processes: Sharing::Host,
            finds_services: true,
            ..SandboxSpec::default()
        };
        assert_eq!(container_name(&web, "app"), "ecs-web-3-app-5ee10899f7997ad322df");
        let users = [(LABEL_TASK.to_owned(), "forged".to_owned()), ("tier".to_owned(), "front".to_owned())];
        let labels = labels("agent-1", &web, "app", users);
        assert_eq!(labels.get("tier").map(String::as_str), Some("front"));
        assert_eq!(identity(&labels), Some(ContainerId { task: web.task.clone(), name: "app".into() }));
        assert_eq!(sandbox(&labels), Some(web.clone()));

        let (address, network) = ("10.178.0.5".parse().unwrap(), "10.178.0.0".parse().unwrap());
        let own = SandboxSpec {
            network_mode: NetworkMode::Awsvpc(Interface { address, network, prefix: 16 }),
            security_groups: vec!["sg-1".into(), "sg-2".into()],
            processes: Sharing::Task,
            ..web
        };
        let labels = labels_of_holder("agent-1", &own);
        assert_eq!(sandbox(&labels), Some(own));
        assert_eq!(identity(&labels), None, "a holder is none of the task's containers");
    }
}
