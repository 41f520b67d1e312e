//! Volumes whose data is on one instance, their *home*. The tasks that declare such a volume run there.
//!
//! A move or a restore never overwrites data. It fills a new *copy*, which is a shared volume of the instance's
//! runtime, and then changes the home and the generation in one command. Tasks mount only the current copy.

use crate::id::{ClusterName, InstanceId};
use crate::time::Timestamp;
use crate::volume::{DockerVolume, VolumeScope};
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use core::fmt;

/// The label that gives a shared Docker volume a home. Its value is `true` or [`EXCLUSIVE`].
pub const LABEL: &str = "barque.persistent";
/// The value of [`LABEL`] for a volume that only one task may use at a time.
pub const EXCLUSIVE: &str = "exclusive";
/// The label of a volume that stands for a directory of its home, which is the label's value.
pub const HOST_PATH_LABEL: &str = "barque.host-path";
/// The label that a record gets if a volume driver holds its data. The value is the driver.
pub const DRIVER_LABEL: &str = "barque.driver";

/// The maximum length of a name, which leaves room for the generation in a file name.
pub const NAME_LENGTH_MAX: usize = 200;
/// The maximum total size of a volume's labels.
pub const LABELS_BYTES_MAX: usize = 2048;
/// The maximum number of volumes per cluster.
pub const PER_CLUSTER_MAX: usize = 10_000;

/// The identity of a volume. Displayed as `CLUSTER/NAME`, or as the ID of the file system.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum VolumeKey {
    /// An EFS file system with local storage, by ID.
    FileSystem(String),
    /// A shared Docker volume.
    Shared {
        /// The cluster whose tasks can declare the volume.
        cluster: ClusterName,
        /// The name in task definitions.
        name: String,
    },
}

impl VolumeKey {
    /// Returns the name of the volume, or the ID of the file system.
    #[must_use]
    pub fn name(&self) -> &str {
        let (Self::Shared { name, .. } | Self::FileSystem(name)) = self;
        name
    }

    /// Returns the cluster. A file system has none.
    #[must_use]
    pub const fn cluster(&self) -> Option<&ClusterName> {
        match self {
            Self::Shared { cluster, .. } => Some(cluster),
            Self::FileSystem(_) => None,
        }
    }

    /// Returns the name of the copy of a generation. Task definitions cannot name a volume with a period, so they
    /// reach later copies and file systems only through the record.
    #[must_use]
    pub fn copy_name(&self, generation: u64) -> String {
        match (self, generation) {
            (Self::Shared { name, .. }, 0) => name.clone(),
            (Self::Shared { name, .. } | Self::FileSystem(name), _) => format!("{name}.g{generation}"),
        }
    }
}

/// Returns the volume's name and the generation for which [`VolumeKey::copy_name`] returns `copy`.
#[must_use]
pub fn parse_copy_name(copy: &str) -> (&str, u64) {
    let parsed = copy.rsplit_once(".g").and_then(|(name, generation)| Some((name, generation.parse().ok()?)));
    parsed.unwrap_or((copy, 0))
}

impl fmt::Display for VolumeKey {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Shared { cluster, name } => write!(f, "{cluster}/{name}"),
            Self::FileSystem(id) => f.write_str(id),
        }
    }
}

/// The record of a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PersistentVolume {
    /// The identity.
    pub key: VolumeKey,
    /// The instance that has the data. It may have been deregistered.
    pub home: InstanceId,
    /// The host name of that instance.
    pub home_name: String,
    /// Identifies the current copy. It is 0 until the first move or restore.
    pub generation: u64,
    /// Whether the current copy has been seen to exist. From then on, no task creates it.
    pub is_provisioned: bool,
    /// The labels with which the volume was created.
    pub labels: BTreeMap<String, String>,
    /// The move, restore or deletion that keeps new tasks from using the volume, even if it has expired.
    pub hold: Option<VolumeHold>,
}

impl PersistentVolume {
    /// Returns the name of the current copy.
    #[must_use]
    pub fn copy_name(&self) -> String {
        self.key.copy_name(self.generation)
    }

    /// Returns whether the copy contains the data, as opposed to a host directory or a volume driver.
    #[must_use]
    pub fn is_copyable(&self) -> bool {
        !self.labels.contains_key(HOST_PATH_LABEL) && !self.labels.contains_key(DRIVER_LABEL)
    }

    /// Returns the hold, unless it has expired at `now`.
    #[must_use]
    pub fn hold_at(&self, now: Timestamp) -> Option<VolumeHold> {
        self.hold.filter(|hold| now < hold.until)
    }
}

/// A lease on a volume.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct VolumeHold {
    /// Identifies the holder, and is the generation of the copy that it fills.
    pub id: u64,
    /// When the lease expires, on the state's clock.
    pub until: Timestamp,
}

impl DockerVolume {
    /// Returns whether the volume asks for a home.
    #[must_use]
    pub fn is_persistent(&self) -> bool {
        self.scope == Some(VolumeScope::Shared) && self.labels.contains_key(LABEL)
    }

    /// Returns the labels of the volume's record.
    #[must_use]
    pub fn recorded_labels(&self) -> BTreeMap<String, String> {
        let driver = if self.driver.is_empty() { "local" } else { &self.driver };

        let mut labels = self.labels.clone();
        if driver != "local" || !self.driver_options.is_empty() {
            labels.insert(DRIVER_LABEL.into(), driver.into());
        }
        labels
    }
}

/// Checks the name and the labels of a persistent volume.
///
/// # Errors
///
/// Returns `ClientException`, naming the volume and the limit.
pub fn validate(name: &str, labels: &BTreeMap<String, String>) -> Result<(), crate::Invalid> {
    let invalid = |fault: &str| Err(crate::Invalid::client(format!("Invalid volume '{name}': {fault}.")));
    let labels_bytes: usize = labels.iter().map(|(key, value)| key.len() + value.len()).sum();

    if !crate::id::is_name(name) || name.len() > NAME_LENGTH_MAX {
        return invalid("a persistent volume's name has up to 200 letters, digits, hyphens and underscores");
    }
    if name.starts_with("fs-") {
        return invalid("names that start with 'fs-' are reserved for file systems");
    }
    if labels.get(LABEL).is_some_and(|value| value != "true" && value != EXCLUSIVE) {
        return invalid("the label barque.persistent must be 'true' or 'exclusive'");
    }
    if labels_bytes > LABELS_BYTES_MAX {
        return invalid("the labels of a persistent volume can have at most 2 KiB");
    }
    Ok(())
}

/// What the persistent volumes of a task require of its placement.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct VolumeConstraint {
    /// The name of the volume that decides the instance.
    pub volume: String,
    /// The only eligible instance and its host name. If it is `None`, the first task decides.
    pub home: Option<(InstanceId, String)>,
    /// Whether a volume admits only one task.
    pub is_exclusive: bool,
    /// Why no task can start now, even at the home.
    pub obstacle: Option<String>,
}

impl VolumeConstraint {
    /// Returns whether the tasks belong on `instance`, regardless of the obstacle.
    #[must_use]
    pub fn allows(&self, instance: InstanceId) -> bool {
        self.home.as_ref().is_none_or(|(home, _)| *home == instance)
    }

    /// Returns why a task cannot start on `instance`, or `None` if it can.
    #[must_use]
    pub fn failure(&self, instance: InstanceId) -> Option<String> {
        let other_home = self.home.as_ref().filter(|_| !self.allows(instance));
        let elsewhere = || other_home.map(|(_, host)| format!("the volume {} is on {host}", self.volume));
        self.obstacle.clone().or_else(elsewhere)
    }

    /// Returns the constraint that applies after a task was placed on `instance`, whose host name is `host`.
    #[must_use]
    pub fn after_first_task(&self, instance: InstanceId, host: &str) -> Self {
        let obstacle = self
            .is_exclusive
            .then(|| "another task uses its volume, and exclusive use admits only one task".into());
        Self { home: Some((instance, host.into())), obstacle, ..self.clone() }
    }
}
