//! What is mounted into a container.

use std::collections::BTreeMap;
use std::path::{Path, PathBuf};

use serde::{Deserialize, Serialize};

/// What Docker's own driver mounts.
const DEVICE: &str = "device";

/// Storage at a path of a container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Mount {
    /// What is there.
    pub source: MountSource,
    /// Where; absolute.
    pub container_path: String,
    /// No writes.
    pub read_only: bool,
}

/// What is mounted.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum MountSource {
    /// A path of this machine, named without symbolic links. A directory is made if nothing is there.
    Host(PathBuf),
    /// A volume with a name. A new one gets what the image has where it is mounted, as with Docker.
    Volume(Volume),
}

/// A volume with a name.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct Volume {
    /// Its name; for those of a task, unique in the task.
    pub name: String,
    /// How long it lives.
    pub scope: VolumeScope,
    /// Who makes it; empty means `local`.
    pub driver: String,
    /// The driver's own settings.
    pub options: BTreeMap<String, String>,
    /// Labels of the volume.
    pub labels: BTreeMap<String, String>,
}

impl Volume {
    /// The path of the machine that Docker's own driver binds, if its options say so: `o=bind,device=/path`.
    pub fn bound_path(&self) -> Option<&Path> {
        let is_local = matches!(self.driver.as_str(), "" | "local");
        let flags = self.options.get("o").map(|flags| flags.to_ascii_lowercase()).unwrap_or_default();
        // The kernel takes this flag at its word, whatever the type.
        let is_bound = flags.split(',').any(|flag| matches!(flag.trim(), "bind" | "rbind"));
        self.options.get(DEVICE).filter(|_| is_local && is_bound).map(Path::new)
    }

    /// Another path for the driver to bind.
    pub fn bind(&mut self, path: &Path) {
        self.options.insert(DEVICE.to_owned(), path.display().to_string());
    }
}

/// How long a volume lives.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub enum VolumeScope {
    /// As long as its task, whose containers share it.
    #[default]
    Task,
    /// Until somebody removes it; all tasks of this machine that name it share it.
    Shared {
        /// Make it if it is not there.
        autoprovision: bool,
    },
}

/// All mounts of another container of the task, at the same places.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumesFrom {
    /// The other's name. It has been created already.
    pub container: String,
    /// No writes, whatever the other may do.
    pub read_only: bool,
}

/// A file system in memory. Also what shims are told: fields are only added, with a default.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
pub struct Tmpfs {
    /// Where it is mounted.
    pub container_path: String,
    /// Most it can hold, in MiB.
    pub size_mib: u32,
    /// Options of `mount`, over `nosuid`, `nodev` and `noexec`.
    pub options: Vec<String>,
}
