//! Specifications of what a runtime runs. These are plain values that the caller has fully resolved.

mod linux;
mod logs;
mod names;
mod storage;
mod traffic;

pub use linux::{Device, Gpu, LinuxSettings, NamespaceMode, Ulimit};
pub use logs::{LogSettings, parse_bytes};
pub use names::{Link, NameSettings};
pub use storage::{Mount, MountSource, Tmpfs, Volume, VolumeScope, VolumesFrom};
pub use traffic::{LocalVpc, ManagedInterface, SecurityGroups, Traffic, TrafficPeer, TrafficRule};

use std::collections::BTreeMap;
use std::fmt;
use std::net::Ipv4Addr;

use serde::{Deserialize, Serialize};
use sha2::{Digest, Sha256};

/// The ID of a task on this host: the 32 hexadecimal digits of its ECS task ID.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct TaskKey(pub String);

/// The ID of a container: its task and its name in the task definition.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub struct ContainerId {
    /// The task that the container belongs to.
    pub task: TaskKey,
    /// `containerDefinitions[].name`.
    pub name: String,
}

impl ContainerId {
    /// Returns the container's name on its host, in ECS's format: `ecs-<family>-<revision>-<container>-<20
    /// hexadecimal digits>`.
    ///
    /// The digits are derived from the ID, so any attempt to create the same container twice causes a name
    /// conflict.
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

/// The network mode of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum NetworkMode {
    /// A private network namespace attached to the host's bridge. Ports are published on the host.
    #[default]
    Bridge,
    /// The host's network namespace.
    Host,
    /// A network namespace with loopback only.
    None,
    /// A network namespace with its own interface, shared by all containers of the task.
    Awsvpc(Interface),
}

/// The network interface of an `awsvpc` task. The masters assign it a unique address.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub struct Interface {
    /// The task's address.
    pub address: Ipv4Addr,
    /// The network address of the subnet that all such tasks share and reach without a router.
    pub network: Ipv4Addr,
    /// The prefix length of the subnet.
    pub prefix: u8,
    /// The number in the ID of the VPC; `None` for the default VPC.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub vpc: Option<u64>,
}

/// The network of all `awsvpc` tasks, across hosts.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskNetwork {
    /// The network address.
    pub address: Ipv4Addr,
    /// The prefix length.
    pub prefix: u8,
    /// The addresses at which the participating hosts reach each other.
    pub hosts: Vec<Ipv4Addr>,
    /// Whether an address of the range has ever been allocated.
    pub is_used: bool,
    /// The public key of each of `hosts`, if their traffic must be encrypted.
    pub keys: Option<BTreeMap<Ipv4Addr, WireGuardKey>>,
}

/// The public key of a host's WireGuard interface.
pub type WireGuardKey = [u8; 32];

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
    /// Port on the host; 0 requests a free port from the dynamic range.
    pub host_port: u16,
    /// Number of contiguous ports, starting at `container_port` and `host_port`; at least 1.
    pub port_count: u16,
    /// Transport protocol.
    pub protocol: Protocol,
}

/// A published port.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostPort {
    /// Address on the host, `0.0.0.0` for all.
    pub bind_ip: String,
    /// Port inside the container.
    pub container_port: u16,
    /// Port on the host.
    pub host_port: u16,
    /// Number of contiguous ports, starting at `container_port` and `host_port`.
    pub port_count: u16,
    /// Transport protocol.
    pub protocol: Protocol,
}

/// Resource limits of a container, or of a whole task in a [`SandboxSpec`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ResourceLimits {
    /// Relative CPU weight in CPU units (1024 = one core); 0 means the minimum.
    pub cpu_units: u32,
    /// Hard CPU limit in thousandths of a core; 0 means none.
    pub cpu_quota_millis: u32,
    /// Hard memory limit in MiB; 0 means none. The kernel kills a process that exceeds it.
    pub memory_mib: u32,
    /// Soft memory limit in MiB; 0 means none.
    pub memory_reservation_mib: u32,
    /// Maximum number of processes and threads; 0 means no limit.
    pub pids_max: u32,
    /// Swap in MiB in addition to the hard memory limit, which must be set; `None` means no swap.
    pub swap_mib: Option<u32>,
    /// Swappiness from 0 to 100; `None` uses the host's setting.
    pub swappiness: Option<u32>,
}

/// The settings shared by the containers of one task.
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
    /// Raft log index of the task's assignment, for labels.
    pub generation: u64,
    /// The task's network mode.
    pub network_mode: NetworkMode,
    /// The hostname shared by the containers of an `awsvpc` task. If empty, each container uses its own.
    pub hostname: String,
    /// IDs of the interface's security groups ([`SecurityGroups`]). If empty, all traffic is allowed.
    pub security_groups: Vec<String>,
    /// Limits of the task as a whole.
    pub limits: ResourceLimits,
    /// The PID namespace mode.
    pub pid_mode: NamespaceMode,
    /// The IPC namespace mode (shared memory, semaphores and message queues).
    pub ipc_mode: NamespaceMode,
    /// Whether the containers use the agent for DNS ([`crate::DnsSockets`]). This applies only if an agent
    /// serves their metadata listeners and they have a network. The containers must then not listen on port
    /// 53.
    pub uses_service_discovery: bool,
    /// Whether a container in mode `bridge` must have its metadata listener before its process starts. The task
    /// must have one container and publish no ports. Only the `docker` runtime opens listeners later otherwise.
    pub needs_early_listener: bool,
    /// The disk space that the writable layers and the task-scoped volumes share, in GiB. `None` means no limit. It needs
    /// the capability [`EPHEMERAL_STORAGE`](crate::capability::EPHEMERAL_STORAGE), like the next two fields.
    pub ephemeral_storage_gib: Option<u32>,
    /// The task-scoped volumes that are file systems of their own, with their sizes in GiB.
    pub volume_sizes_gib: BTreeMap<String, u32>,
    /// Whether the containers are kept away from link-local addresses, even if the host allows them to other tasks.
    pub blocks_link_local: bool,
}

/// A container to create. The sandbox of its task must already exist.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerSpec {
    /// The container ID.
    pub id: ContainerId,
    /// Image reference as in the task definition.
    pub image: String,
    /// Replaces the image's entry point if not empty.
    pub entry_point: Vec<String>,
    /// Replaces the image's command if not empty.
    pub command: Vec<String>,
    /// Environment variables, which override the image's.
    pub environment: BTreeMap<String, String>,
    /// Names of the variables in `environment` that hold secrets. The `oci` runtime never writes their values to
    /// disk.
    pub secret_names: Vec<String>,
    /// Working directory; empty means the image's.
    pub working_directory: String,
    /// `user`, `uid`, `user:group`, `uid:gid`; empty means the image's.
    pub user: String,
    /// Hostname; empty means the short container ID.
    pub hostname: String,
    /// Whether the root file system is read-only.
    pub readonly_root_filesystem: bool,
    /// Whether the container gets all capabilities and devices of the host.
    pub privileged: bool,
    /// Labels of the container.
    pub labels: BTreeMap<String, String>,
    /// Ports to publish (`bridge` mode) or to report unchanged (`host` mode).
    pub port_mappings: Vec<PortMapping>,
    /// Host ports that must not be chosen as dynamic ports, although they may be free.
    pub excluded_host_ports: Vec<u16>,
    /// Limits of the container.
    pub limits: ResourceLimits,
    /// Volumes and host paths to mount.
    pub mounts: Vec<Mount>,
    /// Containers whose mounts are inherited. The container's own mounts take precedence.
    pub volumes_from: Vec<VolumesFrom>,
    /// tmpfs mounts.
    pub tmpfs: Vec<Tmpfs>,
    /// Linux-specific settings.
    pub linux: LinuxSettings,
    /// GPUs to expose, along with their driver libraries.
    pub gpus: Vec<Gpu>,
    /// DNS settings, extra hosts and links.
    pub names: NameSettings,
    /// Whether the container gets only loopback, regardless of the task's network mode.
    pub disable_networking: bool,
    /// Log driver settings.
    pub logs: LogSettings,
    /// Whether to keep standard input open.
    pub interactive: bool,
    /// Whether to allocate a terminal for the standard streams.
    pub pseudo_terminal: bool,
}

/// When to pull an image from its registry.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum PullBehavior {
    /// Pulls the image, and falls back to the local image if that fails.
    #[default]
    Default,
    /// Pulls the image, and fails if the pull fails.
    Always,
    /// Pulls the image only if it has not been pulled before.
    Once,
    /// Uses the local image if there is one.
    PreferCached,
}

/// An image on this host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ImageInfo {
    /// The reference by which the image was requested.
    pub reference: String,
    /// The `sha256:` digest of the image configuration.
    pub image_id: String,
    /// The `sha256:` manifest digest in the source registry, or empty if the image was not pulled.
    pub digest: String,
    /// Size of the layers in bytes.
    pub size_bytes: u64,
}

/// An image that was pulled for a task and can be pulled again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PulledImage {
    /// The image reference.
    pub reference: String,
    /// Time of last use, as Unix time in milliseconds.
    pub used_at_ms: u64,
    /// Whether a container on this host, running or exited, uses the image.
    pub is_used: bool,
    /// Size of the layers in bytes.
    pub size_bytes: u64,
}

/// The result of starting a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct StartedContainer {
    /// The runtime's native ID: the Docker ID, or 64 hexadecimal digits for `oci`.
    pub runtime_id: String,
    /// Host PID of the init process, or 0 if there is none.
    pub pid: u32,
    /// The `sha256:` digest of the image configuration.
    pub image_id: String,
    /// Published ports.
    pub ports: Vec<HostPort>,
    /// Unix time in milliseconds.
    pub started_at_ms: u64,
}

/// Selects the log lines to read.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct LogQuery {
    /// Whether to stream new lines until the container exits.
    pub follow: bool,
    /// Only lines at or after this Unix time in milliseconds; 0 means all.
    pub since_ms: u64,
    /// Only this many lines from the end; 0 means all.
    pub tail: u32,
    /// Only lines after this position; the default means all.
    pub after: LogPosition,
}

/// The position of the end of a line in a container's log. Positions increase monotonically, even across
/// agent restarts. The meaning of the numbers depends on the runtime. The default is the start of every log.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Default)]
pub struct LogPosition(pub u64, pub u64);

/// The stream that a log line was written to.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum LogSource {
    /// Standard output.
    Stdout,
    /// Standard error.
    Stderr,
}

/// One line of a container's log, without the newline. Lines longer than 16 KiB are split.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LogLine {
    /// Unix time in milliseconds.
    pub at_ms: u64,
    /// The stream that the line was written to.
    pub source: LogSource,
    /// The bytes written.
    pub bytes: Vec<u8>,
    /// Whether the line continues in the next line from the same source.
    pub is_partial: bool,
    /// The line's position in the log.
    pub position: LogPosition,
}

/// A command to run inside a container.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ExecSpec {
    /// The executable and its arguments.
    pub command: Vec<String>,
    /// Whether to allocate a terminal.
    pub tty: bool,
    /// Terminal width in characters.
    pub columns: u16,
    /// Terminal height in characters.
    pub rows: u16,
    /// Variables added to the container's environment.
    pub environment: BTreeMap<String, String>,
}
