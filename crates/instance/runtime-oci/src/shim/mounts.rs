//! A container's mounts, in the order in which libcontainer applies them: kernel file systems, network files,
//! volumes and tmpfs mounts.

use std::collections::BTreeMap;
use std::fs::File;
use std::os::fd::AsFd;
use std::path::{Path, PathBuf};

use barque_files::open_in_root;
use barque_host::cgroup::CgroupLayout;
use barque_runtime::{NamespaceMode, Tmpfs};
use libcontainer::syscall::linux::{AT_EMPTY_PATH, AT_RECURSIVE, MOUNT_ATTR_NOSYMFOLLOW, MountAttr};
use libcontainer::syscall::syscall::create_syscall;
use rustix::fs::{Mode, OFlags, ResolveFlags};
use rustix::mount::MountAttrFlags;
use serde_json::{Value, json};

use super::error::{ShimError, failed};
use super::mount_point::Tree;
use super::root_files::NETWORK_FILES;
use super::shared::SharedResources;
use crate::layout::ContainerDir;
use crate::local_driver::PROPAGATION_OPTIONS;
use crate::protocol::CreateContainer;

/// Default size of `/dev/shm` in MiB, as in Docker.
pub(super) const SHARED_MEMORY_MIB: u32 = 64;
/// Mount options that are rejected for tmpfs because they change the kind of mount.
const FORBIDDEN_TMPFS_OPTIONS: [&str; 3] = ["remount", "bind", "rbind"];

const CGROUPS: &str = "/sys/fs/cgroup";
/// Source name of the tmpfs that holds an unprivileged container's cgroup v1 hierarchies.
const CGROUP_TMPFS: &str = "cgroup-root";
/// cgroup v1 controllers in which libcontainer gives a container its own cgroup.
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
/// Option for mounts that other containers can write to; see [`super::mount_point`].
const NO_SYMLINKS: &str = "rnosymfollow";

/// Returns all mounts of a container, including `devices`. Default mounts that a volume replaces are omitted.
///
/// # Errors
///
/// Returns an error if a destination or a tmpfs option is not allowed.
pub(super) fn all(
    dir: &ContainerDir,
    spec: &CreateContainer,
    cgroups: &CgroupLayout,
    shared: &SharedResources,
    devices: impl Iterator<Item = Value>,
) -> Result<Vec<Value>, ShimError> {
    // Each mount is paired with the host path of its contents, if those may include symbolic links.
    let mut requested: Vec<(Value, Option<&Path>)> = Vec::new();
    for volume in &spec.record.volumes {
        let access = if volume.read_only { "rro" } else { "rw" };
        let mut options = vec!["rbind", "rprivate", access, NO_SYMLINKS];
        options.extend(volume.restrictions.iter().map(String::as_str));
        let mount = json!({ "destination": volume.destination, "type": "bind", "source": volume.staging,
            "options": options });
        requested.push((mount, Some(&volume.path)));
    }
    for tmpfs in &spec.tmpfs {
        requested.push((tmpfs_mount(tmpfs, &dir.rootfs())?, None));
    }
    let gpu_mounts = spec.gpu_edits.mounts.iter().map(|mount| {
        let options: Vec<&str> = mount.options.iter().map(String::as_str).chain(["rbind"]).collect();
        json!({ "destination": mount.container_path, "type": "bind", "source": mount.host_path, "options": options })
    });
    requested.extend(gpu_mounts.chain(devices).map(|mount| (mount, None)));
    for file in NETWORK_FILES {
        let mount = json!({ "destination": format!("/etc/{file}"), "type": "bind", "source": shared.writable(&spec.record).etc(file),
            "options": ["rbind", "rprivate", if spec.readonly_root { "ro" } else { "rw" }] });
        if !requested.iter().any(|(other, _)| destination_of(other) == destination_of(&mount)) {
            requested.insert(0, (mount, None));
        }
    }
    requested.sort_by_key(|(mount, _)| depth(mount));
    let mut tree = Tree::new(&dir.rootfs())?;
    for (mount, contents) in &mut requested {
        mount["destination"] = json!(tree.mount(destination_of(mount).unwrap_or_default(), *contents)?);
    }
    let is_covered = |path: Option<&str>| requested.iter().any(|(other, _)| destination_of(other) == path);
    let mut mounts = default_mounts(spec, shared);
    if !is_covered(Some(CGROUPS)) {
        mounts.extend(cgroup_mounts(spec, cgroups, shared));
    }
    mounts.retain(|mount| !is_covered(destination_of(mount)));
    mounts.extend(requested.into_iter().map(|(mount, _)| mount));
    // Mount parents before their children.
    mounts.sort_by_key(depth);
    Ok(mounts)
}

/// Returns the mounts for the container's view of its cgroups, which is read-only unless it is privileged.
fn cgroup_mounts(spec: &CreateContainer, cgroups: &CgroupLayout, shared: &SharedResources) -> Vec<Value> {
    let access = if spec.privileged { "rw" } else { "ro" };
    let hierarchies = match cgroups {
        CgroupLayout::Unavailable => return Vec::new(),
        // libcontainer mounts cgroup v1 read-write regardless of the options, and fails to mount it in a
        // shared PID namespace.
        CgroupLayout::V1(hierarchies) if !spec.privileged || shared.pause_pid.is_some() => hierarchies,
        CgroupLayout::V1(_) | CgroupLayout::V2 => {
            return vec![json!({ "destination": CGROUPS, "type": "cgroup", "source": "cgroup",
                "options": ["nosuid", "noexec", "nodev", "relatime", access] })];
        }
    };
    let mut sources = BTreeMap::new();
    for (controller, hierarchy) in hierarchies.iter().filter(|(name, _)| CONTROLLERS.contains(&name.as_str()))
    {
        // Controllers that share a hierarchy appear under both names: `cpu` and `cpu,cpuacct`.
        for destination in [Path::new(CGROUPS).join(controller), hierarchy.clone()] {
            sources.insert(destination, cgroups.dir(controller, &spec.record.cgroup));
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

/// Mount attribute changes that are deferred until all mount points exist.
#[derive(Debug, Clone)]
pub(super) struct DeferredChanges(Vec<(PathBuf, Change)>);

#[derive(Debug, Clone, Copy)]
enum Change {
    FollowSymlinks,
    ReadOnly,
}

impl DeferredChanges {
    /// Collects the deferred changes for the `mounts` of an OCI configuration.
    pub(super) fn from_mounts(mounts: &Value) -> Self {
        let changes = mounts.as_array().into_iter().flatten().filter_map(|mount| {
            let is_guarded = mount["options"].as_array()?.iter().any(|option| option == NO_SYMLINKS);
            let read_only = (mount["source"] == CGROUP_TMPFS).then_some(Change::ReadOnly);
            Some((
                PathBuf::from(destination_of(mount)?),
                is_guarded.then_some(Change::FollowSymlinks).or(read_only)?,
            ))
        });
        Self(changes.collect())
    }

    /// Applies the changes. The process must be privileged and have the container's root directory.
    pub(super) fn apply(&self) -> Result<(), ShimError> {
        for (path, change) in &self.0 {
            let operation = format!("finish the mount at {}", path.display());
            let (attr_set, attr_clr, flags) = match change {
                Change::FollowSymlinks => (0, MOUNT_ATTR_NOSYMFOLLOW, AT_EMPTY_PATH | AT_RECURSIVE),
                Change::ReadOnly => (MountAttrFlags::MOUNT_ATTR_RDONLY.bits().into(), 0, AT_EMPTY_PATH),
            };
            let open = OFlags::PATH | OFlags::CLOEXEC;
            let resolve = ResolveFlags::NO_MAGICLINKS;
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
    destination_of(mount).map_or(0, |path| Path::new(path).components().count())
}

/// Returns the destination of a mount.
fn destination_of(mount: &Value) -> Option<&str> {
    mount["destination"].as_str()
}

fn tmpfs_mount(tmpfs: &Tmpfs, rootfs: &Path) -> Result<Value, ShimError> {
    let is_allowed = |option: &&String| !FORBIDDEN_TMPFS_OPTIONS.contains(&option.as_str());
    if let Some(option) = tmpfs.options.iter().find(|option| !is_allowed(option)) {
        return Err(ShimError::UnsupportedTmpfsOption {
            option: option.clone(),
            path: tmpfs.container_path.clone(),
        });
    }
    let mut options = vec!["nosuid".to_owned(), "nodev".to_owned(), "noexec".to_owned()];
    // As in runc, the default mode is that of the image's directory.
    let covered = File::open(rootfs).ok().and_then(|root| {
        open_in_root(&root.into(), Path::new(&tmpfs.container_path)).and_then(rustix::fs::fstat).ok()
    });
    options.extend(covered.map(|stat| format!("mode={:o}", stat.st_mode & 0o7777)));
    options.extend(
        tmpfs.options.iter().filter(|option| !PROPAGATION_OPTIONS.contains(&option.as_str())).cloned(),
    );
    options.push(format!("size={}m", tmpfs.size_mib));
    let path = match tmpfs.container_path.trim_end_matches('/') {
        "" => "/",
        path => path,
    };
    Ok(json!({ "destination": path, "type": "tmpfs", "source": "tmpfs", "options": options }))
}

fn default_mounts(spec: &CreateContainer, shared: &SharedResources) -> Vec<Value> {
    let sys = if spec.privileged { "rw" } else { "ro" };
    let bind = |source: &Path| {
        json!({ "destination": "/dev/shm", "type": "bind", "source": source,
        "options": ["rbind", "rw", NO_SYMLINKS] })
    };
    let own_size = format!("size={}m", shm_size_mib(spec));
    let shm = match shared.record.ipc_mode {
        NamespaceMode::Private => json!({ "destination": "/dev/shm", "type": "tmpfs", "source": "shm",
            "options": ["nosuid", "noexec", "nodev", "mode=1777", own_size] }),
        NamespaceMode::Task => bind(&shared.task.shared_memory()),
        NamespaceMode::Host => bind(Path::new("/dev/shm")),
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

/// Returns the size of a container's shared memory in MiB.
fn shm_size_mib(spec: &CreateContainer) -> u32 {
    match spec.linux.shared_memory_mib {
        0 => SHARED_MEMORY_MIB,
        mib => mib,
    }
}
