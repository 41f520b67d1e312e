//! What a runtime is asked to run. Plain values: everything is decided before it gets here.

mod linux;
mod logs;
mod names;
mod storage;
mod traffic;

pub use linux::{Device, Gpu, LinuxSettings, Sharing, Ulimit};
pub use logs::{LogSettings, parse_bytes};
pub use names::{Link, NameSettings};
pub use storage::{Mount, MountSource, Tmpfs, Volume, VolumeScope, VolumesFrom};
pub use traffic::{SecurityGroups, Traffic, TrafficPeer, TrafficRule};

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// Identity of a task on this machine: the 32 hexadecimal digits of its task id.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct TaskKey(pub String);

/// Identity of a container: its task and its name in the task definition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ContainerId {
    /// The task it belongs to.
    pub task: TaskKey,
    /// `containerDefinitions[].name`.
    pub name: String,
}

impl ContainerId {
    /// What it is called on its machine, as with ECS: `ecs-<family>-<revision>-<container>-<20 hexadecimal digits>`.
    ///
    /// The digits follow from the identity: creating the same container twice meets its own name, whoever asks.
    #[must_use]
    pub fn docker_name(&self, family: &str, revision: u32) -> String {
        let digest = Sha256::digest(self.to_string());
        format!("ecs-{family}-{revision}-{}-{}", self.name, hex::encode(&digest[..10]))
    }
}

impl fmt::Display for ContainerId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}/{}", self.task.0, self.name)
    }
}

/// How a task is connected.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NetworkMode {
    /// A network namespace of its own behind the bridge of this machine; ports are published on the host.
    #[default]
    Bridge,
    /// The host's network namespace.
    Host,
    /// A network namespace with loopback only.
    None,
    /// A network namespace that all containers of the task share, with an interface of its own.
    Awsvpc(Interface),
}

/// The interface of a task that has one for itself. The masters choose its address, and give it to nobody else.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Interface {
    /// Its address.
    pub address: Ipv4Addr,
    /// First address of the network of all such tasks, which it reaches without a router.
    pub network: Ipv4Addr,
    /// How many bits the addresses of that network share.
    pub prefix: u8,
}

/// The network of all tasks with an interface of their own, on this machine and on others.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskNetwork {
    /// Its first address.
    pub first: Ipv4Addr,
    /// How many bits its addresses share.
    pub prefix: u8,
    /// Where the machines that have part in it reach each other.
    pub machines: Vec<Ipv4Addr>,
}

/// Transport protocol of a port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Protocol {
    /// Transmission Control Protocol.
    Tcp,
    /// User Datagram Protocol.
    Udp,
}

/// A port to publish.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct PortMapping {
    /// Port inside the container.
    pub container_port: u16,
    /// Port on the host; 0 asks for a free one of the dynamic range.
    pub host_port: u16,
    /// So many ports in a row, of which those are the first; at least 1.
    pub port_count: u16,
    /// Transport protocol.
    pub protocol: Protocol,
}

/// A published port, as it came to be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPort {
    /// Address on the host, `0.0.0.0` for all.
    pub bind_ip: String,
    /// Port inside the container.
    pub container_port: u16,
    /// Port on the host.
    pub host_port: u16,
    /// So many ports in a row, of which those are the first.
    pub port_count: u16,
    /// Transport protocol.
    pub protocol: Protocol,
}

/// Bounds of one container (or of a task: the sandbox's).
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceLimits {
    /// Relative CPU weight in CPU units (1024 = one core); 0 means the least.
    pub cpu_units: u32,
    /// Hard CPU limit in thousandths of a core; 0 means none.
    pub cpu_quota_millis: u32,
    /// Hard memory limit in MiB; 0 means none. Beyond it the kernel kills the process.
    pub memory_mib: u32,
    /// Soft memory limit in MiB; 0 means none.
    pub memory_reservation_mib: u32,
    /// Most processes and threads; 0 means the runtime's default.
    pub pids_max: u32,
    /// Swap in MiB beyond the hard memory limit, which must be there for it; `None` means none.
    pub swap_mib: Option<u32>,
    /// How readily it is swapped out, 0 to 100; `None` means as the machine.
    pub swappiness: Option<u32>,
}

/// What the containers of one task share.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct SandboxSpec {
    /// The task.
    pub task: TaskKey,
    /// Full ARN of the task, for labels.
    pub task_arn: String,
    /// Cluster name, for labels.
    pub cluster: String,
    /// Task definition family, for names and labels.
    pub family: String,
    /// Task definition revision.
    pub revision: u32,
    /// Log index of the assignment that asked for it, for labels.
    pub generation: u64,
    /// How the task is connected.
    pub network_mode: NetworkMode,
    /// What its containers know themselves by if it has an interface of its own; empty means each by its own name.
    pub hostname: String,
    /// Ids of the security groups of its own interface ([`SecurityGroups`]); none lets everything through.
    pub security_groups: Vec<String>,
    /// Limits of the task as a whole.
    pub limits: ResourceLimits,
    /// Whose processes its containers see.
    pub processes: Sharing,
    /// Whose shared memory, semaphores and queues its containers use.
    pub ipc: Sharing,
    /// Its containers ask their agent for names ([`crate::NameSockets`]), where one serves their doors and they have a network to
    /// reach somebody by. None of them may then serve on port 53.
    pub finds_services: bool,
}

/// One container to create. The sandbox of its task exists already.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerSpec {
    /// Identity.
    pub id: ContainerId,
    /// Image reference as in the task definition.
    pub image: String,
    /// Replaces the image's entry point if not empty.
    pub entry_point: Vec<String>,
    /// Replaces the image's command if not empty.
    pub command: Vec<String>,
    /// Environment, over the image's.
    pub environment: BTreeMap<String, String>,
    /// Working directory; empty means the image's.
    pub working_directory: String,
    /// `user`, `uid`, `user:group`, `uid:gid`; empty means the image's.
    pub user: String,
    /// Host name; empty means the short container id.
    pub hostname: String,
    /// No writes to the root file system.
    pub readonly_root_filesystem: bool,
    /// All capabilities and devices of the host.
    pub privileged: bool,
    /// Labels of the container.
    pub labels: BTreeMap<String, String>,
    /// Ports to publish (bridge), or to report as they are (host).
    pub port_mappings: Vec<PortMapping>,
    /// Limits of the container.
    pub limits: ResourceLimits,
    /// Storage at paths of the container.
    pub mounts: Vec<Mount>,
    /// Containers whose mounts it has, too; its own come first.
    pub volumes_from: Vec<VolumesFrom>,
    /// File systems in memory.
    pub tmpfs: Vec<Tmpfs>,
    /// What it asks of the kernel.
    pub linux: LinuxSettings,
    /// GPUs that it has, with all that programs need to use them.
    pub gpus: Vec<Gpu>,
    /// Whom it finds by name.
    pub names: NameSettings,
    /// No network but loopback, whatever its task has.
    pub disable_networking: bool,
    /// Where its output goes.
    pub logs: LogSettings,
    /// Its standard input stays open.
    pub interactive: bool,
    /// Its standard streams are a terminal.
    pub pseudo_terminal: bool,
}

/// When to look at the registry for an image.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PullBehavior {
    /// Ask the registry; use the local image when that fails.
    #[default]
    Default,
    /// Ask the registry; its failure is final.
    Always,
    /// Ask only if no local image of this name was ever pulled.
    Once,
    /// Use a local image if there is one.
    PreferCached,
}

/// An image on this machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageInfo {
    /// The reference it was asked for by.
    pub reference: String,
    /// `sha256:...` of its configuration.
    pub image_id: String,
    /// `sha256:...` by which the registry knows it that it came from; empty if it came from none.
    pub digest: String,
    /// Size of its layers in bytes.
    pub size_bytes: u64,
}

/// An image that a task's pull has brought here, and that could be pulled again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct KeptImage {
    /// Its name.
    pub reference: String,
    /// When it was asked for last: Unix time in milliseconds.
    pub used_at_ms: u64,
    /// A container of this machine has it, running or ended.
    pub is_used: bool,
    /// Size of its layers in bytes.
    pub size_bytes: u64,
}

/// What starting a container gave.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartedContainer {
    /// The runtime's own id of the container (Docker's id; a 64-digit hexadecimal one for `oci`).
    pub runtime_id: String,
    /// Process id of its first process on the host; 0 where there is none.
    pub pid: u32,
    /// `sha256:...` of the image's configuration.
    pub image_id: String,
    /// Published ports.
    pub ports: Vec<HostPort>,
    /// Unix time in milliseconds.
    pub started_at_ms: u64,
}

/// Which log lines to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogQuery {
    /// Go on with new lines until the container ends.
    pub follow: bool,
    /// Only lines at or after this Unix time in milliseconds; 0 means all.
    pub since_ms: u64,
    /// Only the last so many lines; 0 means all.
    pub tail: u32,
    /// Only lines after this one; the default means all.
    pub after: LogPosition,
}

/// Where a line ends in the log of its container: later lines have greater ones, also across restarts of the agent. What the
/// numbers count is the runtime's own. The default is the beginning of every log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct LogPosition(pub u64, pub u64);

/// Where a log line came from.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogSource {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// One line of a container's log, without its line end. Lines over 16 KiB come in parts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// Unix time in milliseconds.
    pub at_ms: u64,
    /// Where it came from.
    pub source: LogSource,
    /// The bytes written.
    pub bytes: Vec<u8>,
    /// The line goes on with the next one of its source.
    pub is_partial: bool,
    /// Where it stands in its log.
    pub position: LogPosition,
}

/// A command to run inside a container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ExecSpec {
    /// Program and arguments.
    pub command: Vec<String>,
    /// Give it a terminal.
    pub tty: bool,
    /// Size of that terminal in characters.
    pub columns: u16,
    /// Size of that terminal in characters.
    pub rows: u16,
    /// Added to the container's environment.
    pub environment: BTreeMap<String, String>,
}
