//! Where the runtime keeps what, and the small records that survive every process.
//!
//! ```text
//! <root>/tasks/<task>/task.json           what the task is; changed once, into the room of task.room
//!                     shim.json           its shim: process id and start time
//!                     shim.sock shim.log
//!                     logs/<container>/   log files
//!                     volumes/<volume>/   storage that its containers share
//!                     mounts/             where volumes are while a container is made
//!                     containers/<container>/record.json   what it is; there = the container is
//!                                            request.json  all that was asked, to make it anew
//!                                            init.json     its first process, once there is one
//!                                            started.json  when it was started, and its ports
//!                                            exit.json     how it ended; written once, into the room of exit.room
//!                                            etc/ upper/ work/ rootfs/ config.json state/
//! <root>/volumes/<volume>/                volumes that outlive tasks: data/ and labels.json
//! ```
//!
//! Every record is written beside and renamed: it is there whole or not at all.

use std::fs::{self, File, OpenOptions};
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::os::unix::fs::PermissionsExt;
use std::path::{Path, PathBuf};

use barque_host::cgroup::Limits;
use barque_host::door::Ways;
use barque_host::network::Attachment;
use barque_runtime::{HostPort, Interface, NetworkMode, PortMapping, Protocol, Sharing, TaskKey};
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
    /// Where a volume of the task is.
    pub(crate) fn volume(&self, name: &str) -> PathBuf {
        self.0.join("volumes").join(name)
    }
    /// Where a mount of a container is while its process is made: outside of what is removed with the container.
    pub(crate) fn staging(&self, container: &str, number: usize) -> PathBuf {
        self.0.join("mounts").join(format!("{container}-{number}"))
    }
    /// Shared memory of containers that have it together.
    pub(crate) fn shared_memory(&self) -> PathBuf {
        self.0.join("shm")
    }
    /// Every container that has a record.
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
    /// Whether its shim runs.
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

/// What a task is.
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
    /// Of that group, which can be made anew with them. Earlier releases did not write them down.
    #[serde(default)]
    pub(crate) limits: Option<Limits>,
    /// Relative CPU weight of the task as a whole; 0 if it is that of its containers together.
    #[serde(default)]
    pub(crate) cpu_units: u32,
    /// Whose processes its containers see.
    #[serde(default)]
    pub(crate) processes: Sharing,
    /// Whose shared memory its containers use.
    #[serde(default)]
    pub(crate) ipc: Sharing,
    /// Its own interface, as long as it has one.
    #[serde(default)]
    pub(crate) interface: Option<Interface>,
    /// Those of its interface.
    #[serde(default)]
    pub(crate) security_groups: Vec<String>,
    /// Its containers ask their agent for names.
    #[serde(default)]
    pub(crate) finds_services: bool,
}

impl TaskRecord {
    pub(crate) fn key(&self) -> TaskKey {
        TaskKey(self.task.clone())
    }

    /// What it has in the network of such tasks, as long as it has an interface of its own.
    pub(crate) fn attachment(self) -> Option<Attachment> {
        Some(Attachment { interface: self.interface?, security_groups: self.security_groups })
    }

    /// What the door of a container in this network is to be. Who can reach nobody has no use for names.
    pub(crate) fn ways(&self, network: Network) -> Ways {
        let is_shared = network == Network::Task;
        Ways { is_shared, has_names: self.finds_services && (is_shared || network == Network::Bridge) }
    }
}

/// [`NetworkMode`] as it is stored.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Network {
    Bridge,
    Host,
    None,
    /// One that all containers of the task share.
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

/// What a container is.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ContainerRecord {
    pub(crate) name: String,
    /// 64 hexadecimal digits.
    pub(crate) runtime_id: String,
    pub(crate) image: String,
    pub(crate) image_id: String,
    pub(crate) network: Network,
    /// Its address behind the bridge, or that of its task.
    pub(crate) ip: Option<Ipv4Addr>,
    /// Below every hierarchy, such as `/barque/<task>/<id>`.
    pub(crate) cgroup: String,
    /// Volumes that it has.
    #[serde(default)]
    pub(crate) volumes: Vec<Mounted>,
    /// Ports that it was asked to publish.
    #[serde(default)]
    pub(crate) ports: Vec<Port>,
    /// Asks it to end, as its image says; 0 means SIGTERM.
    #[serde(default)]
    pub(crate) stop_signal: i32,
}

/// A volume of a container.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Mounted {
    /// Where it is on this machine.
    pub(crate) path: PathBuf,
    /// Where it is in the container.
    pub(crate) destination: String,
    /// See [`TaskDir::staging`].
    pub(crate) staging: PathBuf,
    pub(crate) read_only: bool,
    /// Make a directory if nothing is there.
    pub(crate) make: bool,
    /// If it is empty, it gets what the image has in its place.
    pub(crate) fill: bool,
}

/// That a container was started.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct StartedRecord {
    pub(crate) pid: u32,
    pub(crate) started_at_ms: u64,
    pub(crate) ports: Vec<Port>,
}

/// How a container ended.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct ExitRecord {
    pub(crate) exit_code: i32,
    pub(crate) oom_killed: bool,
    pub(crate) finished_at_ms: u64,
}

/// A port, asked for (`host_port` may be 0) or published.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Port {
    pub(crate) bind_ip: Ipv4Addr,
    pub(crate) container_port: u16,
    pub(crate) host_port: u16,
    /// So many in a row, of which those are the first.
    #[serde(default = "one")]
    pub(crate) port_count: u16,
    pub(crate) udp: bool,
}

fn one() -> u16 {
    1
}

impl Port {
    pub(crate) fn asked(mapping: &PortMapping, bind_ip: Ipv4Addr) -> Self {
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

/// Writes a record so that it is there whole or not at all, to every process. Not yet proof against a power cut.
pub(crate) fn write_json(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let bytes = serde_json::to_vec(value)?;
    let temporary = path.with_extension(format!("tmp-{}", std::process::id()));
    let mut file = File::create(&temporary)?;
    file.write_all(&bytes)?;
    fs::rename(&temporary, path)
}

/// What the room for a record takes that has to be written even if the disk is full by then: a block, which any file has.
const ROOM_BYTES: usize = 4096;

/// Takes the room for such a record.
pub(crate) fn keep_room(path: &Path) -> io::Result<()> {
    // Spaces, which may stand after JSON.
    fs::write(path.with_extension("room"), [b' '; ROOM_BYTES])
}

/// Writes a record into the room that was kept for it, if it was.
pub(crate) fn write_json_in_room(path: &Path, value: &impl Serialize) -> io::Result<()> {
    let room = path.with_extension("room");
    let Ok(mut file) = OpenOptions::new().write(true).open(&room) else { return write_json(path, value) };
    let mut bytes = serde_json::to_vec(value)?;
    // Over all of it: somebody may have been killed before he had renamed what he wrote there.
    bytes.resize(bytes.len().max(ROOM_BYTES), b' ');
    file.write_all(&bytes)?;
    fs::rename(&room, path)
}

/// Makes a record proof against a power cut.
pub(crate) fn sync(path: &Path) -> io::Result<()> {
    File::open(path)?.sync_all()?;
    path.parent().map_or(Ok(()), |parent| File::open(parent)?.sync_all())
}

/// A record, or `None` if it is not there (or is none: then it was not written by us).
pub(crate) fn read_json<T: serde::de::DeserializeOwned>(path: &Path) -> Option<T> {
    serde_json::from_slice(&fs::read(path).ok()?).ok()
}

/// Removes a directory with all it holds. One that is not there is no error.
pub(crate) fn remove_tree(path: &Path) -> io::Result<()> {
    let removed = match fs::remove_dir_all(path) {
        // Containers close directories to their owner, which keeps out whoever is not root.
        Err(err) if err.kind() == io::ErrorKind::PermissionDenied => {
            open_directories(path)?;
            fs::remove_dir_all(path)
        }
        other => other,
    };
    match removed {
        Err(err) if err.kind() != io::ErrorKind::NotFound => Err(err),
        _ => Ok(()),
    }
}

fn open_directories(path: &Path) -> io::Result<()> {
    fs::set_permissions(path, fs::Permissions::from_mode(0o700))?;
    for entry in fs::read_dir(path)? {
        let entry = entry?;
        if entry.file_type()?.is_dir() {
            open_directories(&entry.path())?;
        }
    }
    Ok(())
}

/// Now, as Unix time in milliseconds.
pub(crate) fn now_ms() -> u64 {
    let since = std::time::SystemTime::now().duration_since(std::time::UNIX_EPOCH).unwrap_or_default();
    u64::try_from(since.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_record_is_whole_although_somebody_began_to_write_another_into_its_room() {
        let dir = tempfile::tempdir().unwrap();
        let path = dir.path().join("exit.json");
        let exit = |exit_code| ExitRecord { exit_code, oom_killed: false, finished_at_ms: 1 };
        keep_room(&path).unwrap();
        let mut half_way = OpenOptions::new().write(true).open(path.with_extension("room")).unwrap();
        half_way.write_all(&serde_json::to_vec(&exit(137)).unwrap()).unwrap();
        write_json_in_room(&path, &exit(-1)).unwrap();
        assert_eq!(read_json(&path), Some(exit(-1)));
    }
}
