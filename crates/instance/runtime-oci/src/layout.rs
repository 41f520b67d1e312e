//! The runtime's directory layout and its persistent records.
//!
//! ```text
//! <root>/tasks/<task>/task.json           task record; updated once, through the preallocated task.room
//!                     shim.json           process ID and start time of the shim
//!                     shim.sock shim.log
//!                     logs/<container>/   log files
//!                     volumes/<volume>/   task-scoped volumes
//!                     disks/              images that the shim mounts at volumes/ or below it
//!                     mounts/             staging mounts used while a container is created
//!                     containers/<container>/record.json   container record; the container exists if this does
//!                                            request.json  create request without secrets, used to restart it
//!                                            init.json     its init process, once there is one
//!                                            started.json  start time and published ports
//!                                            exit.json     exit status; written once, through the preallocated exit.room
//!                                            etc/ upper/ work/ rootfs/ config.json state/
//! <root>/volumes/<volume>/                volumes that outlive tasks: data/ and labels.json
//! ```
//!
//! Every record is written to a temporary file and renamed, so updates are atomic.

use std::collections::BTreeMap;
use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

use barque_host::cgroup::Limits;
use barque_host::metadata_listener::ListenerOptions;
use barque_host::network::Attachment;
use barque_runtime::{HostPort, Interface, NamespaceMode, NetworkMode, PortMapping, Protocol, TaskKey};
use serde::{Deserialize, Serialize};

use super::process::ProcessIdentity;

/// The directory of one task.
#[derive(Debug, Clone)]
pub(crate) struct TaskDir(pub(crate) PathBuf);

impl TaskDir {
    pub(crate) fn record(&self) -> PathBuf {
        self.0.join("task.json")
    }
    pub(crate) fn shim(&self) -> PathBuf {
        self.0.join("shim.json")
    }
    pub(crate) fn shim_log(&self) -> PathBuf {
        self.0.join("shim.log")
    }
    pub(crate) fn containers(&self) -> PathBuf {
        self.0.join("containers")
    }
    pub(crate) fn container(&self, name: &str) -> ContainerDir {
        ContainerDir(self.containers().join(name))
    }
    pub(crate) fn log(&self, name: &str) -> PathBuf {
        self.0.join("logs").join(name)
    }
    /// Returns the directory of a task-scoped volume.
    pub(crate) fn volume(&self, name: &str) -> PathBuf {
        self.0.join("volumes").join(name)
    }
    pub(crate) fn disks(&self) -> PathBuf {
        self.0.join("disks")
    }
    /// Returns the image that is mounted at [`Self::volume`].
    pub(crate) fn disk_image(&self, volume: &str) -> PathBuf {
        self.disks().join(format!("~{volume}.img"))
    }
    /// Returns the staging path of a mount, used while the container's process is created. It is outside the
    /// directory that is removed with the container.
    pub(crate) fn staging(&self, container: &str, number: usize) -> PathBuf {
        self.0.join("mounts").join(format!("{container}-{number}"))
    }
    /// Returns the shared memory directory for containers that share the task's IPC namespace.
    pub(crate) fn shared_memory(&self) -> PathBuf {
        self.0.join("shm")
    }
    /// Returns every container that has a record.
    pub(crate) fn container_records(&self) -> Vec<(ContainerDir, ContainerRecord)> {
        let Ok(entries) = fs::read_dir(self.containers()) else { return Vec::new() };
        entries
            .filter_map(|entry| {
                let dir = ContainerDir(entry.ok()?.path());
                let record = read_json(&dir.record())?;
                Some((dir, record))
            })
            .collect()
    }
    /// Returns whether the task's shim is running.
    pub(crate) fn shim_is_alive(&self) -> bool {
        read_json::<ProcessIdentity>(&self.shim()).is_some_and(|shim| shim.is_alive())
    }
}

/// Name of a shim's socket in its task's directory.
pub(crate) const SOCKET: &str = "shim.sock";

/// The directory of one container.
#[derive(Debug, Clone)]
pub(crate) struct ContainerDir(pub(crate) PathBuf);

impl ContainerDir {
    pub(crate) fn record(&self) -> PathBuf {
        self.0.join("record.json")
    }
    pub(crate) fn request(&self) -> PathBuf {
        self.0.join("request.json")
    }
    pub(crate) fn init(&self) -> PathBuf {
        self.0.join("init.json")
    }
    pub(crate) fn started(&self) -> PathBuf {
        self.0.join("started.json")
    }
    pub(crate) fn exit(&self) -> PathBuf {
        self.0.join("exit.json")
    }
    pub(crate) fn etc(&self, file: &str) -> PathBuf {
        self.0.join("etc").join(file)
    }
    pub(crate) fn rootfs(&self) -> PathBuf {
        self.0.join("rootfs")
    }
    pub(crate) fn state(&self) -> PathBuf {
        self.0.join("state")
    }
}

/// The persistent record of a task.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct TaskRecord {
    pub(crate) task: String,
    pub(crate) task_arn: String,
    pub(crate) cluster: String,
    pub(crate) family: String,
    pub(crate) revision: u32,
    pub(crate) generation: u64,
    pub(crate) network: Network,
    pub(crate) cgroup: String,
    /// Limits of the task's cgroup, used to recreate it.
    pub(crate) limits: Limits,
    /// Relative CPU weight of the task; 0 means the sum of its containers' weights.
    pub(crate) cpu_units: u32,
    /// PID namespace mode of the containers.
    #[serde(rename = "processes")]
    pub(crate) pid_mode: NamespaceMode,
    /// IPC namespace mode of the containers.
    #[serde(rename = "ipc")]
    pub(crate) ipc_mode: NamespaceMode,
    /// The task's network interface, until it is disconnected.
    pub(crate) interface: Option<Interface>,
    /// Security groups of the interface.
    pub(crate) security_groups: Vec<String>,
    /// Whether the containers use the agent for DNS.
    #[serde(rename = "finds_services")]
    pub(crate) uses_service_discovery: bool,
    /// The size of the file system for the writable layers and the task-scoped volumes, if they are limited.
    #[serde(default)]
    pub(crate) ephemeral_storage_gib: Option<u32>,
    /// The task-scoped volumes that are file systems of their own.
    #[serde(default)]
    pub(crate) volume_sizes_gib: BTreeMap<String, u32>,
    #[serde(default)]
    pub(crate) blocks_link_local: bool,
}

impl TaskRecord {
    pub(crate) fn key(&self) -> TaskKey {
        TaskKey(self.task.clone())
    }

    /// Returns the task's `awsvpc` attachment, if it still has an interface.
    pub(crate) fn attachment(self) -> Option<Attachment> {
        Some(Attachment { interface: self.interface?, security_groups: self.security_groups })
    }

    /// Returns the metadata listener options for a container in `network`. Only bridge and `awsvpc`
    /// containers get DNS sockets.
    pub(crate) fn listener_options(&self, network: Network) -> ListenerOptions {
        let is_shared = network == Network::Task;
        ListenerOptions {
            is_shared,
            has_dns: self.uses_service_discovery && (is_shared || network == Network::Bridge),
        }
    }
}

/// The stored form of [`NetworkMode`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Network {
    Bridge,
    Host,
    None,
    /// A network namespace shared by all containers of the task (`awsvpc`).
    Task,
}

impl From<NetworkMode> for Network {
    fn from(mode: NetworkMode) -> Self {
        match mode {
            NetworkMode::Bridge => Self::Bridge,
            NetworkMode::Host => Self::Host,
            NetworkMode::None => Self::None,
            NetworkMode::Awsvpc(_) => Self::Task,
        }
    }
}

/// The persistent record of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContainerRecord {
    pub(crate) name: String,
    /// 64 hexadecimal digits.
    pub(crate) runtime_id: String,
    pub(crate) image: String,
    pub(crate) image_id: String,
    pub(crate) network: Network,
    /// The container's bridge address, or the address of its task.
    pub(crate) ip: Option<Ipv4Addr>,
    /// The cgroup path relative to each hierarchy, such as `/barque/<task>/<id>`.
    pub(crate) cgroup: String,
    /// Mounted volumes.
    pub(crate) volumes: Vec<VolumeMount>,
    /// Requested port mappings.
    pub(crate) ports: Vec<Port>,
    /// The image's stop signal; 0 means SIGTERM.
    pub(crate) stop_signal: i32,
}

/// A volume mounted in a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct VolumeMount {
    /// Path on the host.
    pub(crate) path: PathBuf,
    /// Path in the container.
    pub(crate) destination: String,
    /// See [`TaskDir::staging`].
    pub(crate) staging: PathBuf,
    pub(crate) read_only: bool,
    /// Whether to create a directory if the host path does not exist.
    #[serde(rename = "make")]
    pub(crate) create_if_missing: bool,
    /// Whether to populate an empty volume with the image's content at the destination.
    #[serde(rename = "fill")]
    pub(crate) populate: bool,
    /// Recursive mount options that restrict the mount further, such as `rnoexec`.
    pub(crate) restrictions: Vec<String>,
    /// The file system that the shim mounts at `path`, if the volume has driver options.
    pub(crate) file_system: Option<crate::local_driver::FileSystem>,
}

/// The record of a container's start.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartedRecord {
    pub(crate) pid: u32,
    pub(crate) started_at_ms: u64,
    pub(crate) ports: Vec<Port>,
}

/// The record of a container's exit.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExitRecord {
    pub(crate) exit_code: i32,
    pub(crate) oom_killed: bool,
    pub(crate) finished_at_ms: u64,
}

/// A requested port mapping (where `host_port` may be 0) or a published one.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Port {
    pub(crate) bind_ip: Ipv4Addr,
    pub(crate) container_port: u16,
    pub(crate) host_port: u16,
    /// Number of contiguous ports, starting at `container_port` and `host_port`.
    pub(crate) port_count: u16,
    pub(crate) udp: bool,
}

impl Port {
    pub(crate) fn requested(mapping: &PortMapping, bind_ip: Ipv4Addr) -> Self {
        let udp = matches!(mapping.protocol, Protocol::Udp);
        let PortMapping { container_port, host_port, port_count, .. } = *mapping;
        Self { bind_ip, container_port, host_port, port_count, udp }
    }

    pub(crate) fn published(&self) -> HostPort {
        HostPort {
            bind_ip: self.bind_ip.to_string(),
            container_port: self.container_port,
            host_port: self.host_port,
            port_count: self.port_count,
            protocol: if self.udp { Protocol::Udp } else { Protocol::Tcp },
        }
    }
}

/// Writes a record atomically. It is not durable until [`sync`] is called.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let bytes = serde_json::to_vec(value)?;
    let temporary = path.with_extension(format!("tmp-{}", std::process::id()));
    let mut file = File::create(&temporary)?;
    file.write_all(&bytes)?;
    fs::rename(&temporary, path)
}

/// Space preallocated for a record that must be writable even when the disk is full: one block, the minimum
/// for any file.
const PREALLOCATED_BYTES: usize = 4096;

/// Preallocates space for the record at `path`.
pub(crate) fn preallocate(path: &Path) -> io::Result<()> {
    // Trailing spaces are valid in JSON.
    fs::write(path.with_extension("room"), [b' '; PREALLOCATED_BYTES])
}

/// Writes a record into its preallocated file, or normally if there is none.
pub(crate) fn write_json_preallocated(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let preallocated = path.with_extension("room");
    let Ok(mut file) = OpenOptions::new().write(true).open(&preallocated) else {
        return write_json(path, value);
    };
    let mut bytes = serde_json::to_vec(value)?;
    // Overwrite the whole file, because an earlier writer may have been killed before renaming it.
    bytes.resize(bytes.len().max(PREALLOCATED_BYTES), b' ');
    file.write_all(&bytes)?;
    fs::rename(&preallocated, path)
}

/// Makes a record durable across power loss.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()?;
    path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

/// Reads a record. Returns `None` if it is missing or invalid; the runtime never leaves an invalid record.
pub(crate) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Removes a directory recursively. A missing directory is not an error.
pub(crate) fn remove_tree(path: &Path) -> io::Result<()> {
    let removed = match fs::remove_dir_all(path) {
        // Containers may remove the owner's permissions from directories, which blocks a rootless agent.
        Err(err) if err.kind() == io::ErrorKind::PermissionDenied => {
            make_directories_writable(path)?;
            fs::remove_dir_all(path)
        }
        other => other,
    };
    match removed {
        Err(err) if err.kind() != io::ErrorKind::NotFound => Err(err),
        _ => Ok(()),
    }
}

fn make_directories_writable(path: &Path) -> io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            make_directories_writable(&entry.path())?;
        }
    }
    Ok(())
}

/// Returns the disk space of the readable files below `path`. Symbolic links are not followed.
pub(crate) fn tree_bytes(path: &Path) -> u64 {
    let entries = walkdir::WalkDir::new(path).same_file_system(true).into_iter().flatten();
    entries.flat_map(|entry| entry.metadata()).map(|file| file.blocks() * 512).sum()
}

/// Returns the current Unix time in milliseconds.
pub(crate) fn now_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn preallocated_write_overwrites_interrupted_write() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("exit.json");
        let exit = |exit_code| ExitRecord { exit_code, oom_killed: false, finished_at_ms: 1 };
        preallocate(&path).unwrap();
        let mut interrupted = OpenOptions::new().write(true).open(path.with_extension("room")).unwrap();
        interrupted.write_all(&serde_json::to_vec(&exit(137)).unwrap()).unwrap();
        write_json_preallocated(&path, &exit(-1)).unwrap();
        assert_eq!(read_json(&path), Some(exit(-1)));
    }
}
