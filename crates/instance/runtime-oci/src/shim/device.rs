//! Host devices in containers.

use std::os::unix::fs::{FileTypeExt, MetadataExt, PermissionsExt};
use std::path::Path;
use std::{fs, io};

use barque_runtime::Device;
use serde_json::{Value, json};

use super::error::{ShimError, failed};

/// Entries in `/dev` that the runtime provides separately for every container.
const PER_CONTAINER_DEVICES: [&str; 12] =
    ["console", "fd", "full", "mqueue", "null", "ptmx", "pts", "random", "shm", "tty", "urandom", "zero"];

/// A host device node and its path in the container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Node {
    host_path: String,
    path: String,
    /// `c` or `b`.
    kind: &'static str,
    major: u32,
    minor: u32,
    mode: u32,
    owner: (u32, u32),
    access: String,
}

/// Resolves the requested devices, expanding directories recursively.
///
/// # Errors
///
/// Returns an error if a path is not a device or cannot be inspected.
pub(super) fn nodes(devices: &[Device]) -> Result<Vec<Node>, ShimError> {
    let mut nodes = Vec::new();
    for device in devices {
        let before = nodes.len();
        // Follow symlinks such as those in `/dev/disk/by-id`, but only if they stay within `/dev`.
        let path = fs::canonicalize(&device.host_path).ok().filter(|path| path.starts_with("/dev"));
        let path = path.ok_or_else(|| ShimError::MissingDevice(device.host_path.clone()))?;
        collect(&mut nodes, &path, &device.container_path, device)?;
        if nodes.len() == before {
            return Err(ShimError::MissingDevice(device.host_path.clone()));
        }
    }
    Ok(nodes)
}

/// Returns the remaining host devices, for a privileged container. Devices that disappear during the scan are
/// skipped.
pub(super) fn remaining_host_devices(requested: &[Node]) -> Vec<Node> {
    let mut nodes = Vec::new();
    for entry in fs::read_dir("/dev").into_iter().flatten().filter_map(Result::ok) {
        let is_link = entry.file_type().is_ok_and(|kind| kind.is_symlink());
        if is_link || PER_CONTAINER_DEVICES.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        let path = entry.path().display().to_string();
        let device = Device { host_path: path.clone(), container_path: path, access: "rwm".to_owned() };
        // This device was not requested explicitly, so errors are ignored.
        let _ = collect(&mut nodes, &entry.path(), &device.container_path, &device);
    }
    nodes.retain(|node| requested.iter().all(|other| other.path != node.path));
    nodes
}

/// Corrects two mistakes of libcontainer in the container's `/dev`: the name of the link `core`, and the
/// world-writable directories that it creates for device nodes. Runs in the container's first process.
pub(super) fn repair_dev() -> io::Result<()> {
    // The link is absent if the kernel lacks its target.
    let _ = fs::rename("/dev/kcore", "/dev/core");
    let file_system = fs::metadata("/dev")?.dev();
    let mut pending = vec![Path::new("/dev").to_owned()];
    while let Some(directory) = pending.pop() {
        for entry in fs::read_dir(directory)? {
            let entry = entry?;
            if entry.file_type()?.is_dir() && entry.metadata()?.dev() == file_system {
                fs::set_permissions(entry.path(), fs::Permissions::from_mode(0o755))?;
                pending.push(entry.path());
            }
        }
    }
    Ok(())
}

fn collect(
    nodes: &mut Vec<Node>,
    path: &Path,
    container_path: &str,
    device: &Device,
) -> Result<(), ShimError> {
    let failed = &failed(format!("inspect the device {}", path.display()));
    let metadata = fs::metadata(path).map_err(failed)?;
    if metadata.is_dir() {
        for entry in fs::read_dir(path).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            // Skip symlinks, which could form a cycle.
            if !entry.file_type().map_err(failed)?.is_symlink() {
                let container_path = format!("{container_path}/{}", entry.file_name().to_string_lossy());
                collect(nodes, &entry.path(), &container_path, device)?;
            }
        }
        return Ok(());
    }
    let kind = metadata.file_type();
    let kind = match (kind.is_char_device(), kind.is_block_device()) {
        (true, _) => "c",
        (_, true) => "b",
        _ => return Ok(()),
    };
    nodes.push(Node {
        host_path: path.display().to_string(),
        path: container_path.to_owned(),
        kind,
        major: rustix::fs::major(metadata.rdev()),
        minor: rustix::fs::minor(metadata.rdev()),
        mode: metadata.mode() & 0o777,
        owner: (metadata.uid(), metadata.gid()),
        access: device.access.clone(),
    });
    Ok(())
}

impl Node {
    /// Returns whether libcontainer can create the node, which requires root and a path under `/dev`.
    pub(super) fn can_be_created(&self, is_root: bool) -> bool {
        is_root && self.path.starts_with("/dev/")
    }

    /// Returns the OCI device entry from which libcontainer creates the node.
    pub(super) fn node(&self) -> Value {
        json!({ "path": self.path, "type": self.kind, "major": self.major, "minor": self.minor,
            "fileMode": self.mode, "uid": self.owner.0, "gid": self.owner.1 })
    }

    /// Returns a bind mount of the host's node. A read-only mount protects its owner and mode without
    /// restricting I/O.
    pub(super) fn mount(&self) -> Value {
        json!({ "destination": self.path, "type": "bind", "source": self.host_path, "options": ["rbind", "rprivate", "ro"] })
    }

    /// Returns the device cgroup rule for this node.
    pub(super) fn permission(&self) -> Value {
        json!({ "allow": true, "type": self.kind, "major": self.major, "minor": self.minor, "access": self.access })
    }
}
