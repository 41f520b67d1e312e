//! What is mounted into a container, in the order in which libcontainer is to do it: kernel file systems, the files of its
//! network, volumes, file systems in memory.

use std::collections::BTreeMap;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use barque_host::cgroup::Setup;
use barque_runtime::{Sharing, Tmpfs};
use libcontainer::syscall::linux::{AT_EMPTY_PATH, AT_RECURSIVE, MOUNT_ATTR_NOSYMFOLLOW, MountAttr};
use libcontainer::syscall::syscall::create_syscall;
use rustix::fs::{Mode, OFlags, ResolveFlags};
use rustix::mount::MountAttrFlags;
use serde_json::{Value, json};

use super::error::{ShimError, failed};
use super::mount_point::Tree;
use super::together::Together;
use crate::layout::ContainerDir;
use crate::protocol::CreateContainer;

/// Size of `/dev/shm` in MiB if nobody says: Docker's.
pub(super) const SHARED_MEMORY_MIB: u32 = 64;
/// Options of `mount` that make something else of a file system in memory.
const NO_OPTIONS_OF_TMPFS: [&str; 9] =
    ["remount", "bind", "rbind", "shared", "rshared", "slave", "rslave", "unbindable", "runbindable"];

const CGROUPS: &str = "/sys/fs/cgroup";
/// Source of the tmpfs that holds an unprivileged container's version 1 hierarchies.
const CGROUP_TMPFS: &str = "cgroup-root";
/// Version 1 controllers in which libcontainer gives a container its own cgroup.
const CONTROLLERS: [&str; 12] = [
    "blkio",
    "cpu",
    "cpuacct",
    "cpuset",
    "devices",
    "freezer",
    "hugetlb",
    "memory",
    "net_cls",
    "net_prio",
    "perf_event",
    "pids",
];
/// Option of mounts that other containers can write to: see [`super::mount_point`].
const NO_SYMLINKS: &str = "rnosymfollow";

/// The mounts of a container, `devices` among them. What its volumes cover is left out.
///
/// # Errors
/// In words: what cannot be mounted.
pub(super) fn all(
    dir: &ContainerDir,
    spec: &CreateContainer,
    setup: &Setup,
    together: &Together,
    devices: impl Iterator<Item = Value>,
) -> Result<Vec<Value>, ShimError> {
    // Each with the host path of its contents, if those may include symbolic links.
    let mut asked: Vec<(Value, Option<&Path>)> = Vec::new();
    for volume in &spec.record.volumes {
        let access = if volume.read_only { "rro" } else { "rw" };
        let mount = json!({ "destination": volume.destination, "type": "bind", "source": volume.staging,
            "options": ["rbind", "rprivate", access, NO_SYMLINKS] });
        asked.push((mount, Some(&volume.path)));
    }
    for tmpfs in &spec.tmpfs {
        asked.push((in_memory(tmpfs)?, None));
    }
    let of_gpus = spec.of_gpus.mounts.iter().map(|mount| {
        let options: Vec<&str> = mount.options.iter().map(String::as_str).chain(["rbind"]).collect();
        json!({ "destination": mount.container_path, "type": "bind", "source": mount.host_path, "options": options })
    });
    asked.extend(of_gpus.chain(devices).map(|mount| (mount, None)));
    for file in ["hosts", "hostname", "resolv.conf"] {
        let mount = json!({ "destination": format!("/etc/{file}"), "type": "bind", "source": dir.etc(file),
            "options": ["rbind", "rprivate", "rw"] });
        if !asked.iter().any(|(other, _)| place(other) == place(&mount)) {
            asked.insert(0, (mount, None));
        }
    }
    asked.sort_by_key(|(mount, _)| depth(mount));
    let mut tree = Tree::new(&dir.rootfs())?;
    for (mount, contents) in &mut asked {
        mount["destination"] = json!(tree.mount(place(mount).unwrap_or_default(), *contents)?);
    }
    let is_covered = |path: Option<&str>| asked.iter().any(|(other, _)| place(other) == path);
    let mut mounts = usual(spec, together);
    if !is_covered(Some(CGROUPS)) {
        mounts.extend(cgroups(spec, setup, together));
    }
    mounts.retain(|mount| !is_covered(place(mount)));
    mounts.extend(asked.into_iter().map(|(mount, _)| mount));
    // What lies below something is mounted after it.
    mounts.sort_by_key(depth);
    Ok(mounts)
}

/// The container's view of its cgroups, which is read-only unless it is privileged.
fn cgroups(spec: &CreateContainer, setup: &Setup, together: &Together) -> Vec<Value> {
    let access = if spec.privileged { "rw" } else { "ro" };
    let hierarchies = match setup {
        Setup::Absent => return Vec::new(),
        // libcontainer mounts version 1 read-write whatever the options are, and fails to in a shared PID namespace.
        Setup::V1(hierarchies) if !spec.privileged || together.first_process.is_some() => hierarchies,
        Setup::V1(_) | Setup::V2 => {
            return vec![json!({ "destination": CGROUPS, "type": "cgroup", "source": "cgroup",
                "options": ["nosuid", "noexec", "nodev", "relatime", access] })];
        }
    };
    let mut sources = BTreeMap::new();
    for (controller, hierarchy) in hierarchies.iter().filter(|(name, _)| CONTROLLERS.contains(&name.as_str()))
    {
        // Controllers that share a hierarchy appear under both names: `cpu` and `cpu,cpuacct`.
        for destination in [Path::new(CGROUPS).join(controller), hierarchy.clone()] {
            sources.insert(destination, setup.dir(controller, &spec.record.cgroup));
        }
    }
    let root = json!({ "destination": CGROUPS, "type": "tmpfs", "source": CGROUP_TMPFS,
        "options": ["nosuid", "noexec", "nodev", "mode=755"] });
    let binds = sources.into_iter().map(|(destination, source)| {
        json!({ "destination": destination, "type": "bind", "source": source,
            "options": ["bind", "nosuid", "noexec", "nodev", access] })
    });
    std::iter::once(root).chain(binds).collect()
}

/// Changes of mount attributes that have to wait until all mount points exist.
#[derive(Debug, Clone)]
pub(super) struct Finish(Vec<(PathBuf, Change)>);

#[derive(Debug, Clone, Copy)]
enum Change {
    FollowSymlinks,
    ReadOnly,
}

impl Finish {
    /// The changes for the `mounts` of an OCI configuration.
    pub(super) fn of(mounts: &Value) -> Self {
        let changes = mounts.as_array().into_iter().flatten().filter_map(|mount| {
            let is_guarded = mount["options"].as_array()?.iter().any(|option| option == NO_SYMLINKS);
            let read_only = (mount["source"] == CGROUP_TMPFS).then_some(Change::ReadOnly);
            Some((PathBuf::from(place(mount)?), is_guarded.then_some(Change::FollowSymlinks).or(read_only)?))
        });
        Self(changes.collect())
    }

    /// Applies the changes. The process must be privileged, and have the container's root directory.
    pub(super) fn apply(&self) -> Result<(), ShimError> {
        for (path, change) in &self.0 {
            let operation = format!("finish the mount at {}", path.display());
            let (attr_set, attr_clr, flags) = match change {
                Change::FollowSymlinks => (0, MOUNT_ATTR_NOSYMFOLLOW, AT_EMPTY_PATH | AT_RECURSIVE),
                Change::ReadOnly => (MountAttrFlags::MOUNT_ATTR_RDONLY.bits().into(), 0, AT_EMPTY_PATH),
            };
            let (open, resolve) = (OFlags::PATH | OFlags::CLOEXEC, ResolveFlags::NO_MAGICLINKS);
            let mount = rustix::fs::openat2(rustix::fs::CWD, path, open, Mode::empty(), resolve)
                .map_err(failed(&operation))?;
            let attributes = MountAttr { attr_set, attr_clr, propagation: 0, userns_fd: 0 };
            create_syscall()
                .mount_setattr(mount.as_fd(), Path::new(""), flags, &attributes, size_of::<MountAttr>())
                .map_err(failed(&operation))?;
        }
        Ok(())
    }
}

fn depth(mount: &Value) -> usize {
    place(mount).map_or(0, |path| Path::new(path).components().count())
}

/// Where something is mounted.
fn place(mount: &Value) -> Option<&str> {
    mount["destination"].as_str()
}

fn in_memory(tmpfs: &Tmpfs) -> Result<Value, ShimError> {
    let known = |option: &&String| !NO_OPTIONS_OF_TMPFS.contains(&option.as_str());
    if let Some(option) = tmpfs.options.iter().find(|option| !known(option)) {
        return Err(ShimError::UnsupportedTmpfsOption {
            option: option.clone(),
            path: tmpfs.container_path.clone(),
        });
    }
    let mut options = vec!["nosuid".to_owned(), "nodev".to_owned(), "noexec".to_owned()];
    options.extend(tmpfs.options.iter().cloned());
    options.push(format!("size={}m", tmpfs.size_mib));
    let path = match tmpfs.container_path.trim_end_matches('/') {
        "" => "/",
        path => path,
    };
    Ok(json!({ "destination": path, "type": "tmpfs", "source": "tmpfs", "options": options }))
}

fn usual(spec: &CreateContainer, together: &Together) -> Vec<Value> {
    let sys = if spec.privileged { "rw" } else { "ro" };
    let bind = |source: &Path| {
        json!({ "destination": "/dev/shm", "type": "bind", "source": source,
        "options": ["rbind", "rw", NO_SYMLINKS] })
    };
    let own_size = format!("size={}m", size_of_shared_memory(spec));
    let shm = match together.record.ipc {
        Sharing::Own => json!({ "destination": "/dev/shm", "type": "tmpfs", "source": "shm",
            "options": ["nosuid", "noexec", "nodev", "mode=1777", own_size] }),
        Sharing::Task => bind(&together.task.shared_memory()),
        Sharing::Host => bind(Path::new("/dev/shm")),
    };
    vec![
        json!({ "destination": "/proc", "type": "proc", "source": "proc", "options": ["nosuid", "noexec", "nodev"] }),
        json!({ "destination": "/dev", "type": "tmpfs", "source": "tmpfs",
            "options": ["nosuid", "strictatime", "mode=755", "size=65536k"] }),
        json!({ "destination": "/dev/pts", "type": "devpts", "source": "devpts",
            "options": ["nosuid", "noexec", "newinstance", "ptmxmode=0666", "mode=0620", "gid=5"] }),
        shm,
        json!({ "destination": "/dev/mqueue", "type": "mqueue", "source": "mqueue",
            "options": ["nosuid", "noexec", "nodev"] }),
        json!({ "destination": "/sys", "type": "sysfs", "source": "sysfs",
            "options": ["nosuid", "noexec", "nodev", sys] }),
    ]
}

/// Size of a container's shared memory in MiB.
fn size_of_shared_memory(spec: &CreateContainer) -> u32 {
    match spec.linux.shared_memory_mib {
        0 => SHARED_MEMORY_MIB,
        mib => mib,
    }
}
