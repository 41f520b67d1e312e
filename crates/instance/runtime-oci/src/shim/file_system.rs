//! Mounts the file systems of volumes that have driver options.
//!
//! The mounts are in the shim's mount namespace, so none outlives its tasks. A shim clones the mount of a
//! shared volume from another shim that has it, which lets tasks share a tmpfs.

use std::fs::{self, File};
use std::io;
use std::net::ToSocketAddrs;
use std::path::Path;

use barque_host::staging;
use nix::mount::mount;
use nix::sched::{CloneFlags, setns};
use rustix::fs::FlockOperation;
use rustix::mount::{MoveMountFlags, OpenTreeFlags, move_mount, open_tree};

use super::error::{ShimError, failed};
use super::fork;
use crate::layout::{self, VolumeMount};
use crate::local_driver::FileSystem;
use crate::process::ProcessIdentity;

/// Mounts the file system of each volume that has one, unless it is already mounted.
pub(super) fn mount_all(volumes: &[VolumeMount]) -> Result<(), ShimError> {
    for volume in volumes {
        let Some(file_system) = &volume.file_system else { continue };
        if staging::is_mounted(&volume.path) {
            continue;
        }
        let mounted = match &file_system.users {
            Some(users) => mount_shared(file_system, &volume.path, users),
            None => mount_new(file_system, &volume.path),
        };
        let FileSystem { kind, device, .. } = file_system;
        mounted
            .map_err(failed(format!("mount {device} ({kind}) for the volume at {}", volume.destination)))?;
    }
    Ok(())
}

fn mount_new(file_system: &FileSystem, path: &Path) -> io::Result<()> {
    let FileSystem { kind, device, data, .. } = file_system;
    let data = data.iter().map(|option| resolve_address(option)).collect::<io::Result<Vec<_>>>()?.join(",");
    Ok(mount(Some(device.as_str()), path, Some(kind.as_str()), file_system.flags(), Some(data.as_str()))?)
}

/// Resolves the host name in the `addr` option of NFS and CIFS, for which the kernel needs an IP address.
fn resolve_address(option: &str) -> io::Result<String> {
    let Some(host) = option.strip_prefix("addr=") else { return Ok(option.to_owned()) };
    let address = (host, 0).to_socket_addrs()?.min_by_key(std::net::SocketAddr::is_ipv6);
    Ok(format!("addr={}", address.ok_or(io::ErrorKind::NotFound)?.ip()))
}

fn mount_shared(file_system: &FileSystem, path: &Path, users: &Path) -> io::Result<()> {
    fs::create_dir_all(users)?;
    let lock = File::open(users)?;
    rustix::fs::flock(&lock, FlockOperation::LockExclusive)?;
    let mut is_mounted = false;
    for entry in fs::read_dir(users)? {
        let record = entry?.path();
        match layout::read_json::<ProcessIdentity>(&record).filter(ProcessIdentity::is_alive) {
            // The other shim may exit at any moment.
            Some(shim) => is_mounted = is_mounted || fork::in_child(|| clone_from(&shim, path)).is_ok(),
            None => fs::remove_file(record)?,
        }
    }
    if !is_mounted {
        mount_new(file_system, path)?;
    }
    let shim = ProcessIdentity::from_pid(std::process::id()).ok_or(io::ErrorKind::NotFound)?;
    layout::write_json(&users.join(shim.pid.to_string()), &shim)
}

/// Runs in a child process, because entering a mount namespace changes the root directory.
fn clone_from(shim: &ProcessIdentity, path: &Path) -> Result<(), ShimError> {
    let clone = || -> io::Result<()> {
        let source = File::open(format!("/proc/{}/root{}", shim.pid, path.display()))?;
        let target = File::open(path)?;
        let own_namespace = File::open("/proc/self/ns/mnt")?;
        setns(File::open(format!("/proc/{}/ns/mnt", shim.pid))?, CloneFlags::CLONE_NEWNS)?;
        let tree = open_tree(&source, "", OpenTreeFlags::OPEN_TREE_CLONE | OpenTreeFlags::AT_EMPTY_PATH)?;
        setns(own_namespace, CloneFlags::CLONE_NEWNS)?;
        let flags = MoveMountFlags::MOVE_MOUNT_F_EMPTY_PATH | MoveMountFlags::MOVE_MOUNT_T_EMPTY_PATH;
        Ok(move_mount(&tree, "", &target, "", flags)?)
    };
    clone().map_err(failed("clone the mount"))
}
