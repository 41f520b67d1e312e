//! Volumes of task definitions.

use alloc::collections::BTreeMap;
use alloc::string::String;

use crate::status::wire_enum;

/// Storage that containers of a task mount by its name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Volume {
    /// Unique in its task definition.
    pub name: String,
    /// Where it comes from.
    pub source: VolumeSource,
}

/// Where a volume comes from.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub enum VolumeSource {
    /// Empty when the task starts, gone with it (`host` without a path).
    #[default]
    Scratch,
    /// A path of the machine (`host.sourcePath`), which stays.
    Host(String),
    /// A volume with a name, made by a driver.
    Docker(DockerVolume),
    /// A file system of Amazon EFS.
    Efs(EfsVolume),
    /// A share of Amazon FSx for Windows File Server.
    FsxWindows(FsxWindowsVolume),
    /// A file system over a bucket.
    S3Files(S3FilesVolume),
    /// Whoever starts the task says.
    AtLaunch,
}

/// `dockerVolumeConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DockerVolume {
    /// How long it lives; `task` if unset.
    pub scope: Option<VolumeScope>,
    /// Whether a shared one is made when it is not there.
    pub autoprovision: Option<bool>,
    /// Who makes it; empty means `local`.
    pub driver: String,
    /// The driver's own settings.
    pub driver_options: BTreeMap<String, String>,
    /// Labels of the volume.
    pub labels: BTreeMap<String, String>,
}

wire_enum!(
    /// How long a volume with a name lives.
    VolumeScope {
        /// As long as its task.
        Task = "task",
        /// Until somebody removes it.
        Shared = "shared",
    }
);

/// `efsVolumeConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct EfsVolume {
    /// Which file system.
    pub file_system_id: String,
    /// Directory that is mounted; empty means `/`.
    pub root_directory: String,
    /// Whether the way there is encrypted.
    pub transit_encryption: Option<bool>,
    /// Port for that.
    pub transit_encryption_port: Option<u32>,
    /// Access point; may be empty.
    pub access_point_id: String,
    /// Whether the task's role is asked.
    pub iam: Option<bool>,
}

/// `fsxWindowsFileServerVolumeConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct FsxWindowsVolume {
    /// Which file system.
    pub file_system_id: String,
    /// Directory that is mounted.
    pub root_directory: String,
    /// Secret or parameter with the credentials.
    pub credentials_parameter: String,
    /// Domain of Active Directory.
    pub domain: String,
}

/// `s3filesVolumeConfiguration`.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct S3FilesVolume {
    /// Which file system.
    pub file_system_arn: String,
    /// Directory that is mounted; empty means `/`.
    pub root_directory: String,
    /// Access point; may be empty.
    pub access_point_arn: String,
    /// Port for the encrypted way there.
    pub transit_encryption_port: Option<u32>,
}
