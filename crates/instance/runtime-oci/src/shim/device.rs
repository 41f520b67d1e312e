//! Devices of the machine in a container.

use std::fs;
use std::os::unix::fs::{FileTypeExt, MetadataExt};
use std::path::Path;

use barque_runtime::Device;
use serde_json::{Value, json};

use super::error::{ShimError, failed};

/// What every container has of its own below `/dev`.
const OF_CONTAINERS: [&str; 12] =
    ["console", "fd", "full", "mqueue", "null", "ptmx", "pts", "random", "shm", "tty", "urandom", "zero"];

/// A device as the kernel knows it, and where the container has it.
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

/// The devices that are asked for; those of a directory one by one.
///
/// # Errors
/// In words: what is no device.
pub(super) fn nodes(devices: &[Device]) -> Result<Vec<Node>, ShimError> {
    let mut nodes = Vec::new();
    for device in devices {
        let before = nodes.len();
        // Links lead to devices (`/dev/disk/by-id`), but not to what somebody keeps elsewhere.
        let path = fs::canonicalize(&device.host_path).ok().filter(|path| path.starts_with("/dev"));
        let path = path.ok_or_else(|| ShimError::MissingDevice(device.host_path.clone()))?;
        collect(&mut nodes, &path, &device.container_path, device)?;
        if nodes.len() == before {
            return Err(ShimError::MissingDevice(device.host_path.clone()));
        }
    }
    Ok(nodes)
}

/// The other devices of the machine, for a privileged container that has asked for some. One that goes away meanwhile is left out.
pub(super) fn others(asked: &[Node]) -> Vec<Node> {
    let mut nodes = Vec::new();
    for entry in fs::read_dir("/dev").into_iter().flatten().filter_map(Result::ok) {
        let is_link = entry.file_type().is_ok_and(|kind| kind.is_symlink());
        if is_link || OF_CONTAINERS.iter().any(|name| entry.file_name() == *name) {
            continue;
        }
        let path = entry.path().display().to_string();
        let device = Device { host_path: path.clone(), container_path: path, access: "rwm".to_owned() };
        // Nobody has asked for this one.
        let _ = collect(&mut nodes, &entry.path(), &device.container_path, &device);
    }
    nodes.retain(|node| asked.iter().all(|other| other.path != node.path));
    nodes
}

fn collect(nodes: &mut Vec<Node>, path: &Path, place: &str, device: &Device) -> Result<(), ShimError> {
    let failed = &failed(format!("inspect the device {}", path.display()));
    let metadata = fs::metadata(path).map_err(failed)?;
    if metadata.is_dir() {
        for entry in fs::read_dir(path).map_err(failed)? {
            let entry = entry.map_err(failed)?;
            // A link could lead round in a circle.
            if !entry.file_type().map_err(failed)?.is_symlink() {
                let place = format!("{place}/{}", entry.file_name().to_string_lossy());
                collect(nodes, &entry.path(), &place, device)?;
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
        path: place.to_owned(),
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
    /// Whether libcontainer can make a node of its own for it: below `/dev`, as root.
    pub(super) fn can_be_made(&self, is_root: bool) -> bool {
        is_root && self.path.starts_with("/dev/")
    }

    /// As libcontainer makes it.
    pub(super) fn node(&self) -> Value {
        json!({ "path": self.path, "type": self.kind, "major": self.major, "minor": self.minor,
            "fileMode": self.mode, "uid": self.owner.0, "gid": self.owner.1 })
    }

    /// As the machine's own node, mounted. A read-only mount protects its owner and mode, and does not restrict I/O.
    pub(super) fn mount(&self) -> Value {
        json!({ "destination": self.path, "type": "bind", "source": self.host_path, "options": ["rbind", "rprivate", "ro"] })
    }

    /// What the control group lets the container do.
    pub(super) fn permission(&self) -> Value {
        json!({ "allow": true, "type": self.kind, "major": self.major, "minor": self.minor, "access": self.access })
    }
}
