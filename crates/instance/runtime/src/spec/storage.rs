//! Container mounts and volumes.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// The option that names the source for Docker's `local` driver.
const DEVICE: &str = "device";

/// A mount in a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// The volume or host path to mount.
    pub source: MountSource,
    /// The absolute path in the container.
    pub container_path: String,
    /// Whether the mount is read-only.
    pub read_only: bool,
}

/// The source of a mount.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountSource {
    /// A host path without symbolic links. A directory is created if the path does not exist.
    Host(PathBuf),
    /// A named volume. As in Docker, a new volume is populated with the image's content at the mount point.
    Volume(Volume),
}

/// A named volume.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Volume {
    /// The name. For task-scoped volumes it is unique within the task.
    pub name: String,
    /// The lifetime of the volume.
    pub scope: VolumeScope,
    /// The volume driver; empty means `local`.
    pub driver: String,
    /// Driver options.
    pub options: BTreeMap<String, String>,
    /// Labels of the volume.
    pub labels: BTreeMap<String, String>,
}

impl Volume {
    /// Returns the host path that Docker's `local` driver bind-mounts, if the options specify one:
    /// `o=bind,device=/path`.
    pub fn bound_path(&self) -> Option<&Path> {
        let is_local = matches!(self.driver.as_str(), "" | "local");
        let flags = self.options.get("o").map(|flags| flags.to_ascii_lowercase()).unwrap_or_default();
        // The kernel honours the bind flag regardless of the file system type.
        let is_bound = flags.split(',').any(|flag| matches!(flag.trim(), "bind" | "rbind"));
        self.options.get(DEVICE).filter(|_| is_local && is_bound).map(Path::new)
    }

    /// Replaces the host path that the driver bind-mounts.
    pub fn bind(&mut self, path: &Path) {
        self.options.insert(DEVICE.to_owned(), path.display().to_string());
    }
}

/// The lifetime of a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum VolumeScope {
    /// Shared by the containers of a task and removed with the task.
    #[default]
    Task,
    /// Shared by all tasks on this host that name it, and kept until it is removed explicitly.
    Shared {
        /// Whether to create the volume if it does not exist.
        autoprovision: bool,
    },
}

/// Inherits all mounts of another container of the task, at the same paths.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumesFrom {
    /// The name of the source container, which must already exist.
    pub container: String,
    /// Whether the mounts are read-only, even if they are writable in the source container.
    pub read_only: bool,
}

/// A tmpfs mount. It is part of the shim protocol, so fields may only be added, with a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tmpfs {
    /// The mount point in the container.
    pub container_path: String,
    /// Maximum size in MiB.
    pub size_mib: u32,
    /// Mount options, which override the defaults `nosuid`, `nodev` and `noexec`.
    pub options: Vec<String>,
}
