//! Detects that the agent's data directory is a copy.
//!
//! The file `origin` records properties that a copy does not preserve: its own creation time or inode, and
//! the host's hardware ID. A disk image on a host without a hardware ID preserves all of them and is
//! indistinguishable from a reboot; masters detect that case by the agent's incarnation.

use crate::checkpoint::StateLocation;
use crate::config::AgentConfig;
use crate::error::AgentError;
use barque_model::InstanceId;
use std::collections::BTreeMap;
use std::fs::{self, File, Metadata};
use std::io::{self, Write};
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::time::UNIX_EPOCH;

const FILE: &str = "origin";

/// Returns the value of the `barque.incarnation` attribute, which identifies the boot and the data directory
/// within that boot.
pub(crate) fn incarnation(config: &AgentConfig) -> String {
    let directory = directory(config).and_then(|dir| fs::metadata(dir).ok());
    let (device, inode) = directory.map_or((0, 0), |metadata| (metadata.dev(), metadata.ino()));
    format!("{}:{device}:{inode}", config.host.boot_id)
}

fn directory(config: &AgentConfig) -> Option<&Path> {
    match &config.state {
        StateLocation::Directory(dir) => Some(dir),
        StateLocation::Memory(_) => None,
    }
}

/// The `origin` file of a data directory. For an agent without a directory every method does nothing.
#[derive(Debug, Clone)]
pub(crate) struct Origin {
    path: Option<PathBuf>,
    hardware_id: String,
}

impl Origin {
    pub(crate) fn new(config: &AgentConfig) -> Self {
        Self {
            path: directory(config).map(|dir| dir.join(FILE)),
            hardware_id: config.host.hardware_id.clone(),
        }
    }

    /// Returns the ID of the original instance if this directory is a copy.
    pub(crate) fn copied_from(&self) -> Option<InstanceId> {
        let path = self.path.as_ref()?;
        let recorded = read(path);
        let actual = self.fingerprint(&fs::metadata(path).ok()?);
        let differs = |key: &str| Some(recorded.get(key)? != actual.get(key)?);
        // Some file systems renumber inodes on every mount, so prefer the creation time when it is available.
        let is_other_file = differs("created_ns").or_else(|| differs("inode")) == Some(true);
        let is_copy =
            is_other_file || differs("hardware_id") == Some(true) || recorded.contains_key("duplicate");
        recorded.get("instance").filter(|_| is_copy)?.parse().ok()
    }

    /// Binds the directory to `instance`, unless it is bound already.
    pub(crate) async fn record(&self, instance: InstanceId) {
        if self.path.as_ref().is_some_and(|path| read(path).get("instance") != Some(&instance.to_string())) {
            self.write(format!("instance={instance}\n")).await;
        }
    }

    /// Records that the masters rejected this directory, so that it cannot take over the instance while the
    /// original is down.
    pub(crate) async fn mark_duplicate(&self, instance: InstanceId) {
        self.write(format!("instance={instance}\nduplicate=true\n")).await;
    }

    /// Returns the error with which a duplicate agent exits.
    pub(crate) fn error(&self, instance: InstanceId) -> AgentError {
        AgentError::Duplicate { instance, origin_file: self.path.clone().unwrap_or_else(|| FILE.into()) }
    }

    /// Writes the file. A failure is only logged, because an agent must start on a full disk; the next
    /// session retries.
    async fn write(&self, mut text: String) {
        let Some(path) = self.path.clone() else { return };
        let origin = self.clone();
        let write = move || {
            // A rename keeps the inode and the creation time.
            let temporary = path.with_extension("new");
            let mut file = File::create(&temporary)?;
            for (key, value) in origin.fingerprint(&file.metadata()?) {
                text += &format!("{key}={value}\n");
            }
            file.write_all(text.as_bytes())?;
            file.sync_all()?;
            fs::rename(&temporary, &path)?;
            path.parent().map_or(Ok(()), |dir| File::open(dir)?.sync_all())
        };
        let written =
            tokio::task::spawn_blocking(write).await.unwrap_or_else(|error| Err(io::Error::other(error)));
        if let Err(error) = written {
            tracing::warn!(%error, path = ?self.path, "failed to record the origin of the data directory");
        }
    }

    fn fingerprint(&self, file: &Metadata) -> BTreeMap<&'static str, String> {
        let created = file.created().ok().and_then(|at| at.duration_since(UNIX_EPOCH).ok());
        let mut facts = BTreeMap::from([("inode", file.ino().to_string())]);
        facts.extend(created.filter(|at| !at.is_zero()).map(|at| ("created_ns", at.as_nanos().to_string())));
        facts.extend((!self.hardware_id.is_empty()).then(|| ("hardware_id", self.hardware_id.clone())));
        facts
    }
}

fn read(path: &Path) -> BTreeMap<String, String> {
    let text = fs::read_to_string(path).unwrap_or_default();
    let pairs = text.lines().filter_map(|line| line.split_once('='));
    pairs.map(|(key, value)| (key.to_owned(), value.to_owned())).collect()
}
