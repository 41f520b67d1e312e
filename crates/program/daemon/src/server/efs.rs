//! The settings for EFS file systems.

use barque_services::EfsSettings;
use serde::{Deserialize, Serialize};

/// The `[efs]` table of the master configuration file.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct EfsConfig {
    /// The NFS export in which new file systems get a directory, as `HOST:/PATH`. Every instance must be able to mount
    /// it as root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nfs_export: Option<NfsExport>,
    /// The kernel's mount options for NFS. If unset, they are `vers=4.1`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nfs_options: Option<String>,
    /// Whether, without `nfs_export`, a new file system is a volume on one instance's disk, where all its tasks run.
    pub local_volumes: bool,
    /// Whether `Encrypted` and `transitEncryption` are accepted, although Barque encrypts neither disks nor NFS.
    pub waive_encryption: bool,
    /// Whether a backup policy is accepted for a file system on an NFS export, which Barque does not back up.
    pub waive_backups: bool,
}

/// An export of the form `HOST:/PATH`.
#[derive(Debug, Clone, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String")]
pub struct NfsExport(String);

/// The value of `efs.nfs_export` is malformed.
#[derive(Debug, thiserror::Error)]
#[error("{0:?} is not an NFS export, which has the form HOST:/PATH")]
pub struct InvalidExport(String);

impl TryFrom<String> for NfsExport {
    type Error = InvalidExport;

    fn try_from(text: String) -> Result<Self, InvalidExport> {
        let has_host =
            text.split_once(":/").is_some_and(|(host, path)| !host.is_empty() && !path.starts_with('/'));
        if has_host { Ok(Self(text)) } else { Err(InvalidExport(text)) }
    }
}

impl EfsConfig {
    pub(crate) fn settings(&self) -> EfsSettings {
        EfsSettings {
            nfs_export: self.nfs_export.clone().map(|export| export.0),
            nfs_options: self.nfs_options.clone().unwrap_or_else(|| "vers=4.1".to_owned()),
            allows_local_volumes: self.local_volumes,
            waives_encryption: self.waive_encryption,
            waives_backups: self.waive_backups,
        }
    }
}
