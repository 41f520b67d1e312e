//! Volumes of task definitions.

use alloc::collections::BTreeMap;
use alloc::string::String;

use crate::status::wire_enum;

/// A volume that a task's containers mount by name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    /// Name, unique within the task definition.
    pub name: String,
    /// The volume's source.
    pub source: VolumeSource,
}

/// The source of a volume.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum VolumeSource {
    /// Starts empty and is removed with the task (`host` without a path).
    #[default]
    Scratch,
    /// A host path (`host.sourcePath`) that outlives the task.
    Host(String),
    /// A named volume created by a driver.
    Docker(DockerVolume),
    /// An Amazon EFS file system.
    Efs(EfsVolume),
    /// An Amazon FSx for Windows File Server share.
    FsxWindows(FsxWindowsVolume),
    /// A file system backed by a bucket.
    S3Files(S3FilesVolume),
    /// Configured when the task is started.
    AtLaunch,
}

/// `dockerVolumeConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DockerVolume {
    /// Lifetime of the volume; `task` if unset.
    pub scope: Option<VolumeScope>,
    /// Whether a shared volume is created if it does not exist.
    pub autoprovision: Option<bool>,
    /// Volume driver; empty means `local`.
    pub driver: String,
    /// Driver options.
    pub driver_options: BTreeMap<String, String>,
    /// Labels of the volume.
    pub labels: BTreeMap<String, String>,
}

wire_enum!(
    /// The lifetime of a named volume.
    VolumeScope {
        /// Removed with its task.
        Task = "task",
        /// Kept until it is removed explicitly.
        Shared = "shared",
    }
);

/// `efsVolumeConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EfsVolume {
    /// File system ID.
    pub file_system_id: String,
    /// Directory that is mounted; empty means `/`.
    pub root_directory: String,
    /// Whether traffic is encrypted in transit.
    pub transit_encryption: Option<bool>,
    /// Port for encrypted traffic.
    pub transit_encryption_port: Option<u32>,
    /// Access point; may be empty.
    pub access_point_id: String,
    /// Whether the task role is used for authorization.
    pub iam: Option<bool>,
}

/// `fsxWindowsFileServerVolumeConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FsxWindowsVolume {
    /// File system ID.
    pub file_system_id: String,
    /// Directory that is mounted.
    pub root_directory: String,
    /// Secret or parameter with the credentials.
    pub credentials_parameter: String,
    /// Active Directory domain.
    pub domain: String,
}

/// `s3filesVolumeConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct S3FilesVolume {
    /// File system ARN.
    pub file_system_arn: String,
    /// Directory that is mounted; empty means `/`.
    pub root_directory: String,
    /// Access point; may be empty.
    pub access_point_arn: String,
    /// Port for encrypted traffic.
    pub transit_encryption_port: Option<u32>,
}
