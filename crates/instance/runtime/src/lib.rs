//! The interface between the agent and container runtimes.
//!
//! [`Runtime`] has three implementations: `oci` (no daemon, one shim process per task; as root or rootless),
//! `docker` (a Docker Engine) and `sim` (simulated containers with seeded timings and failures, for tests and
//! large fleets). One conformance suite runs against all of them.
//!
//! **Invariants**
//! - Every call is idempotent per ID: repeating a create, start or remove succeeds.
//! - A container outlives the process that started it. After a restart, [`Runtime::list`] returns it, with
//!   its exit code if it has exited in the meantime.
//! - [`RuntimeEvent::Exited`] reports each exit at least once, and [`Runtime::list`] is authoritative.
//! - No call blocks indefinitely.
//!
//! **Not here**: the implementations (`barque-runtime-oci`, `barque-runtime-docker`, `barque-runtime-sim`),
//! the image store (`barque-image`), host networking and cgroups (`barque-host`), deciding when to start or
//! stop containers (`barque-task-engine`), and communication with the control plane (`barque-agent`).

pub mod capability;
mod disk;
mod error;
mod event;
mod event_hub;
mod file_name;
mod metadata_listener;
mod port;
pub mod registry;
pub mod resolv_conf;
mod spec;
mod stats;

pub use disk::Disk;
pub use error::{RuntimeError, RuntimeErrorKind};
pub use event::{ContainerState, ObservedContainer, RuntimeEvent};
pub use event_hub::EventHub;
pub use file_name::is_plain_name;
pub use metadata_listener::{DNS_ADDR, DnsSockets, METADATA_ADDR, MetadataListener};
pub use port::{Duplex, PortStream};
pub use registry::RegistryCredentials;
pub use spec::{
    ContainerId, ContainerSpec, Device, ExecSpec, Gpu, HostPort, ImageInfo, Interface, Link, LinuxSettings,
    LocalVpc, LogLine, LogPosition, LogQuery, LogSettings, LogSource, ManagedInterface, Mount, MountSource,
    NameSettings, NamespaceMode, NetworkMode, PortMapping, Protocol, PullBehavior, PulledImage,
    ResourceLimits, SandboxSpec, SecurityGroups, StartedContainer, TaskKey, TaskNetwork, Tmpfs, Traffic,
    TrafficPeer, TrafficRule, Ulimit, Volume, VolumeScope, VolumesFrom, WireGuardKey, parse_bytes,
};

pub use stats::{BlockCounter, ContainerStats, NetworkStats, StatsDetails};

use barque_files::{Archive, FileStat, FilesError};
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;

/// The default stop signal.
pub const SIGTERM: i32 = 15;

/// A container runtime. The trait is object safe because the agent holds an `Arc<dyn Runtime>`.
#[async_trait::async_trait]
pub trait Runtime: Send + Sync + 'static {
    /// Returns the name of the runtime: `oci`, `docker` or `sim`.
    fn name(&self) -> &'static str;

    /// Returns the capability attributes that the instance may advertise, such as
    /// `com.amazonaws.ecs.capability.docker-remote-api.1.21`. Tasks that require any other capability are not
    /// placed on the instance.
    fn capabilities(&self) -> Vec<String>;

    /// Makes `image` available locally, authenticating to its registry with `credentials` or anonymously.
    /// Failures are reported as ECS's `CannotPullContainerError`.
    async fn pull(
        &self,
        image: &str,
        behavior: PullBehavior,
        credentials: Option<&RegistryCredentials>,
    ) -> Result<ImageInfo, RuntimeError>;

    /// Returns the images that were pulled and can be pulled again. Excludes images that were loaded or built
    /// locally and, in a shared runtime, images that were not pulled for this agent's tasks.
    async fn images(&self) -> Result<Vec<PulledImage>, RuntimeError>;

    /// Returns the container paths that an image on this host declares as volumes.
    async fn image_volumes(&self, _reference: &str) -> Result<Vec<String>, RuntimeError> {
        Ok(Vec::new())
    }

    /// Removes an image reference and any content that no other reference or container uses. Removing a
    /// missing image succeeds. The error for an image that cannot be removed yet is transient.
    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError>;

    /// Returns the local disks that the runtime writes to.
    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError>;

    /// Returns the disk space that removing the `containers` of one task would free, without their logs. It can take
    /// long. The default suits a runtime without disks.
    async fn written_bytes(&self, _containers: &[ContainerId]) -> Result<u64, RuntimeError> {
        Ok(0)
    }

    /// Returns the host paths of the volumes and bind mounts to which a container can write.
    async fn writable_mounts(&self, _id: &ContainerId) -> Result<Vec<std::path::PathBuf>, RuntimeError> {
        Ok(Vec::new())
    }

    /// Creates the resources that the containers of a task share: network namespace, directories and parent
    /// cgroup.
    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError>;

    /// Creates a container without starting it.
    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError>;

    /// Starts a created container and returns its process ID and assigned host ports.
    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError>;

    /// Restarts an exited container, keeping its files, address and log. Returns the same as
    /// [`Runtime::start_container`]. A running container is left unchanged.
    async fn restart_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError>;

    /// Restarts a container for which [`Runtime::restart_container`] returned
    /// [`RuntimeErrorKind::SecretsRequired`]. `secrets` has the values of [`ContainerSpec::secret_names`].
    async fn restart_with_secrets(
        &self,
        id: &ContainerId,
        _secrets: &std::collections::BTreeMap<String, String>,
    ) -> Result<StartedContainer, RuntimeError> {
        self.restart_container(id).await
    }

    /// Sends a Linux signal to the container's init process. Succeeds if the container has already exited.
    async fn signal_container(&self, id: &ContainerId, signal: i32) -> Result<(), RuntimeError>;

    /// Sends the image's stop signal (SIGTERM by default) to the container's init process. Succeeds if the
    /// container has already exited.
    async fn stop_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        self.signal_container(id, SIGTERM).await
    }

    /// Suspends all processes of a container, and returns once none runs. They stay suspended after the agent exits.
    /// The default suits a runtime without processes.
    async fn pause_container(&self, _id: &ContainerId) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Resumes the processes of a container. Succeeds if the container is not paused, or does not exist.
    async fn resume_container(&self, _id: &ContainerId) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Removes an exited container and its writable layer. Its logs are retained until the sandbox is
    /// removed.
    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError>;

    /// Releases the namespaces that the containers of a stopped task shared. The address of the task's
    /// network interface, if any, can then be reused. The task's files and logs are retained.
    async fn disconnect(&self, _task: &TaskKey) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Ends the processes that the runtime still has for a task that will start no more containers. The logs
    /// of all containers and the exit codes of exited ones are retained until the sandbox is removed.
    /// Containers that have not exited may be removed or killed.
    async fn stop_sandbox(&self, _task: &TaskKey) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Returns the key with which this host can encrypt the traffic of `awsvpc` tasks, if it can. A call of
    /// [`Self::join_network`] may change the result.
    fn wireguard_key(&self) -> Option<WireGuardKey> {
        None
    }

    /// Configures the cross-host network for `awsvpc` tasks. Called at startup, after every change, and periodically
    /// while the network is encrypted.
    async fn join_network(&self, _network: &TaskNetwork) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Applies security group rules, and creates and removes the interfaces that belong to no task.
    ///
    /// Called at startup and after every change. The rules are in effect for
    /// running tasks when this returns; new tasks wait for the first call.
    async fn apply_security_groups(&self, _groups: Arc<SecurityGroups>) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Returns the path of the network namespace of a [`ManagedInterface`], once it is connected. The namespace
    /// outlives the agent.
    fn interface_namespace(&self, _id: &str) -> Option<std::path::PathBuf> {
        None
    }

    /// Removes all resources of a task: containers (killed if still running), network, logs and directories.
    async fn remove_sandbox(&self, task: &TaskKey) -> Result<(), RuntimeError>;

    /// Lists the volumes with the scope [`VolumeScope::Shared`], without their options.
    async fn shared_volumes(&self) -> Result<Vec<Volume>, RuntimeError> {
        Ok(Vec::new())
    }

    /// Creates an empty shared volume with the `local` driver, unless a volume of that name exists.
    async fn create_shared_volume(&self, _name: &str) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Returns the directory on this host that holds the data of an existing shared volume.
    async fn shared_volume_directory(&self, name: &str) -> Result<std::path::PathBuf, RuntimeError> {
        let message = format!("the {} runtime has no directory for the volume {name}", self.name());
        Err(RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message))
    }

    /// Removes a shared volume and its data, if it exists. The caller must have removed the containers that mount
    /// it. Returns `false` if a container that this runtime does not own still uses it.
    async fn remove_shared_volume(&self, _name: &str) -> Result<bool, RuntimeError> {
        Ok(true)
    }

    /// Lists all containers that this runtime owns, running or exited. This is the source of truth after a
    /// restart.
    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError>;

    /// Subscribes to future events. The channel is bounded: a slow receiver gets [`RuntimeEvent::Lagged`] and
    /// must call [`Runtime::list`] again.
    fn events(&self) -> mpsc::Receiver<RuntimeEvent>;

    /// Streams a container's log lines, oldest first. With `follow`, the stream continues until the container
    /// has exited and all lines have been read.
    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError>;

    /// Acknowledges that a container's log has been delivered up to `position`. See
    /// [`LogSettings::waits_for_delivery`].
    async fn acknowledge_logs(&self, _id: &ContainerId, _position: LogPosition) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Streams the containers' metadata listeners, starting with those of running containers. Only the most
    /// recent caller receives them. Returns `None` if the runtime provides no metadata listeners.
    fn metadata_listeners(&self) -> Option<mpsc::Receiver<MetadataListener>>;

    /// Returns the resource usage of a running container.
    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError>;

    /// Runs a command inside a running container.
    ///
    /// If the command is empty, the session is that of the first process of an `interactive` container that has been
    /// created but not started. The caller starts the container before it sends input. The log also gets the output.
    async fn exec(&self, id: &ContainerId, exec: ExecSpec) -> Result<ExecSession, RuntimeError>;

    /// Returns the metadata of a path in a running container, or `None` if the path does not exist. A final
    /// symlink is followed if the path ends with `/`.
    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError>;

    /// Archives a path in a running container, recursively. Entry names start with the last component of the
    /// path, or are relative to the directory if the path ends with `/.`.
    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError>;

    /// Extracts an archive into a directory of a running container, preserving the ownership recorded in the
    /// archive.
    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError>;

    /// Returns the ID of a running container's init process, as this process sees it.
    async fn process_id(&self, _id: &ContainerId) -> io::Result<u32> {
        Err(io::ErrorKind::Unsupported.into())
    }

    /// Connects to a TCP port in the network namespace of a running container, including unpublished and
    /// loopback ports. Fails with [`io::ErrorKind::ConnectionRefused`] if no process listens on the port.
    async fn connect(&self, id: &ContainerId, port: u16) -> io::Result<PortStream>;
}

/// A command running inside a container. Dropping `input` closes its standard input; dropping the session
/// kills it.
#[derive(Debug)]
pub struct ExecSession {
    /// Input for the command.
    pub input: mpsc::Sender<ExecInput>,
    /// Output of the command, ending with exactly one [`ExecOutput::Exited`].
    pub output: mpsc::Receiver<ExecOutput>,
}

/// Input for a command running in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecInput {
    /// Bytes for standard input.
    Stdin(Vec<u8>),
    /// End of standard input. Resize requests and signals may still follow.
    StdinEnd,
    /// New size of the terminal, in characters.
    Resize { columns: u16, rows: u16 },
    /// A Linux signal number.
    Signal(i32),
}

/// Output of a command running in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecOutput {
    /// Bytes from standard output. With a terminal, this includes standard error.
    Stdout(Vec<u8>),
    /// Bytes of standard error.
    Stderr(Vec<u8>),
    /// The command has exited. The exit code is 128 + n if it was terminated by signal n.
    Exited { exit_code: i32 },
}
