//! Container runtimes: what it takes to run the containers of a task on this machine.
//!
//! [`Runtime`] is the one door. Three implementations stand behind it: `oci` (no daemon, one small shim process
//! per task; as root, or without in user namespaces), `docker` (a Docker Engine) and `sim` (no containers at all: seeded timings and failures, for
//! fleets of thousands and for tests). One conformance suite runs against all of them.
//!
//! **Invariants**
//! - Every call is idempotent per identity: creating, starting or removing what already is so succeeds.
//! - A container outlives the process that started it: after a restart [`Runtime::list`] finds it again, with its
//!   exit code if it has ended meanwhile.
//! - An exit is reported by [`RuntimeEvent::Exited`] at least once, and [`Runtime::list`] always tells the truth.
//! - No call waits without a bound.
//!
//! **Not here**: the implementations (`barque-runtime-oci`, `barque-runtime-docker`, `barque-runtime-sim`), the image store
//! (`barque-image`), host networking and cgroups (`barque-host`), when to start or stop anything (`barque-task-engine`), what the control plane knows
//! (`barque-agent`).

pub mod ability;
mod disk;
mod door;
mod error;
mod event;
mod event_hub;
mod file_name;
mod port;
pub mod registry;
pub mod resolv_conf;
mod spec;
mod stats;

pub use disk::Disk;
pub use door::{DOOR, Door, NAMES, NameSockets};
pub use error::{RuntimeError, RuntimeErrorKind};
pub use event::{ContainerState, ObservedContainer, RuntimeEvent};
pub use event_hub::EventHub;
pub use file_name::is_plain_name;
pub use port::{Duplex, PortStream};
pub use registry::RegistryCredentials;
pub use spec::{
    ContainerId, ContainerSpec, Device, ExecSpec, Gpu, HostPort, ImageInfo, Interface, KeptImage, Link,
    LinuxSettings, LogLine, LogPosition, LogQuery, LogSettings, LogSource, Mount, MountSource, NameSettings,
    NetworkMode, PortMapping, Protocol, PullBehavior, ResourceLimits, SandboxSpec, SecurityGroups, Sharing,
    StartedContainer, TaskKey, TaskNetwork, Tmpfs, Traffic, TrafficPeer, TrafficRule, Ulimit, Volume,
    VolumeScope, VolumesFrom, parse_bytes,
};

pub use stats::{ContainerStats, NetworkStats};

use barque_files::{Archive, FileStat, FilesError};
use std::io;
use std::sync::Arc;
use tokio::sync::mpsc;

/// Asks a process to end.
pub const SIGTERM: i32 = 15;

/// Runs containers. Object safe: the agent holds an `Arc<dyn Runtime>`.
#[async_trait::async_trait]
pub trait Runtime: Send + Sync + 'static {
    /// `oci`, `docker` or `sim`.
    fn name(&self) -> &'static str;

    /// Attributes that this runtime lets an instance advertise, such as
    /// `com.amazonaws.ecs.capability.docker-remote-api.1.21`. What is not advertised is never placed here.
    fn capabilities(&self) -> Vec<String>;

    /// Makes `image` available locally; asks its registry as the user of `credentials`, or as nobody. Reported errors use ECS's
    /// `CannotPullContainerError`.
    async fn pull(
        &self,
        image: &str,
        behavior: PullBehavior,
        credentials: Option<&RegistryCredentials>,
    ) -> Result<ImageInfo, RuntimeError>;

    /// Images that pulls have brought here and that could be pulled again. What a person loaded or made here is none of them, nor
    /// is what others than tasks of ours have put into a shared runtime.
    async fn images(&self) -> Result<Vec<KeptImage>, RuntimeError>;

    /// Takes an image's name away, and all that no other name and no container needs. One that is not there is no error; one
    /// that cannot be removed now is a transient one.
    async fn remove_image(&self, reference: &str) -> Result<(), RuntimeError>;

    /// The disks that it fills, as far as they are of this machine.
    async fn disks(&self) -> Result<Vec<Disk>, RuntimeError>;

    /// Prepares what the containers of one task share (network namespace, directories, cgroup parent).
    async fn create_sandbox(&self, sandbox: &SandboxSpec) -> Result<(), RuntimeError>;

    /// Creates a container, not started.
    async fn create_container(&self, container: &ContainerSpec) -> Result<(), RuntimeError>;

    /// Starts a created container; answers with its process id and the host ports it got.
    async fn start_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError>;

    /// Starts an ended container again, with its files, its address and its log; answers as [`Runtime::start_container`] does.
    /// One that runs is left as it is.
    async fn restart_container(&self, id: &ContainerId) -> Result<StartedContainer, RuntimeError>;

    /// Sends a signal (a Linux number) to the container's first process. A container that has ended is no error.
    async fn signal_container(&self, id: &ContainerId, signal: i32) -> Result<(), RuntimeError>;

    /// Asks the container's first process to end: by the signal that its image names, else SIGTERM. A container that has
    /// ended is no error.
    async fn stop_container(&self, id: &ContainerId) -> Result<(), RuntimeError> {
        self.signal_container(id, SIGTERM).await
    }

    /// Removes an ended container and its writable layer. Its logs stay until the sandbox is removed.
    async fn remove_container(&self, id: &ContainerId) -> Result<(), RuntimeError>;

    /// Lets go of what the containers of a task that has ended had together. If that was an interface of its own, others may get its
    /// address then. What the task left is still kept.
    async fn disconnect(&self, _task: &TaskKey) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Tells of the network that tasks with an interface of their own share with those of other machines: now, and
    /// whenever it has changed.
    async fn join(&self, _network: &TaskNetwork) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Tells what security groups allow: now, and whenever it has changed. It holds for tasks that run as soon as this is done;
    /// those that come wait for the first word of it.
    async fn secure(&self, _groups: Arc<SecurityGroups>) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// Removes everything a task left: containers (killed if they still run), network, logs, directories.
    async fn remove_sandbox(&self, task: &TaskKey) -> Result<(), RuntimeError>;

    /// Every container of ours on this machine, running or ended. The truth after a restart.
    async fn list(&self) -> Result<Vec<ObservedContainer>, RuntimeError>;

    /// Opens the stream of events from now on. Bounded; a receiver that lags is told by [`RuntimeEvent::Lagged`]
    /// and reads [`Runtime::list`] again.
    fn events(&self) -> mpsc::Receiver<RuntimeEvent>;

    /// Log lines of a container, oldest first; with `follow`, new ones until the container has ended and all is read.
    async fn logs(&self, id: &ContainerId, query: LogQuery) -> Result<mpsc::Receiver<LogLine>, RuntimeError>;

    /// Hears that the lines of a container's log up to `position` are where they should be, for
    /// [`LogSettings::waits_for_delivery`].
    async fn log_delivered(&self, _id: &ContainerId, _position: LogPosition) -> Result<(), RuntimeError> {
        Ok(())
    }

    /// The doors of containers to their agent, those that run already first. Whoever asks last serves them. `None` where
    /// containers have none.
    fn doors(&self) -> Option<mpsc::Receiver<Door>>;

    /// What a running container uses.
    async fn stats(&self, id: &ContainerId) -> Result<ContainerStats, RuntimeError>;

    /// Runs a command inside a running container.
    async fn exec(&self, id: &ContainerId, exec: ExecSpec) -> Result<ExecSession, RuntimeError>;

    /// What stands at a path of a running container; `None` if nothing does. A link at its end is followed if `/` comes after it.
    async fn stat_file(&self, id: &ContainerId, path: &str) -> Result<Option<FileStat>, FilesError>;

    /// What stands at a path of a running container, with all that is below. Names in the archive begin with the last one of the path,
    /// or below the directory if the path ends with `/.`.
    async fn read_files(&self, id: &ContainerId, path: &str) -> Result<Archive, FilesError>;

    /// Unpacks an archive into a directory of a running container. Owners are as the archive says.
    async fn write_files(
        &self,
        id: &ContainerId,
        directory: &str,
        archive: Archive,
    ) -> Result<(), FilesError>;

    /// Connects to a TCP port in the network of a running container, published or not, on its loopback too.
    /// [`io::ErrorKind::ConnectionRefused`] says that nobody listens there.
    async fn connect(&self, id: &ContainerId, port: u16) -> io::Result<PortStream>;
}

/// A command running inside a container. Dropping `input` closes its standard input; dropping the session kills it.
#[derive(Debug)]
pub struct ExecSession {
    /// To the command.
    pub input: mpsc::Sender<ExecInput>,
    /// From the command, ending with exactly one [`ExecOutput::Exited`].
    pub output: mpsc::Receiver<ExecOutput>,
}

/// What goes to a command inside a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecInput {
    /// Bytes for standard input.
    Stdin(Vec<u8>),
    /// No more of them; sizes and signals may still come.
    StdinEnd,
    /// New size of the terminal, in characters.
    Resize { columns: u16, rows: u16 },
    /// A Linux signal number.
    Signal(i32),
}

/// What comes from a command inside a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum ExecOutput {
    /// Bytes of standard output (of both, with a terminal).
    Stdout(Vec<u8>),
    /// Bytes of standard error.
    Stderr(Vec<u8>),
    /// The command has ended; 128 + n when signal n ended it.
    Exited { exit_code: i32 },
}
