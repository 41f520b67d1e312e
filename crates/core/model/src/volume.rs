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

/// An entry of `volumeConfigurations`: an empty file system that each task gets, and that is deleted with the task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeConfiguration {
    /// The name of the task definition's volume that has `configuredAtLaunch`.
    pub name: String,
    /// The size in GiB, from 1 to 16,384.
    pub size_gib: u32,
    /// The AWS API's `managedEBSVolume` as JSON, which it returns as given. It has no effect.
    pub verbatim: String,
}

impl VolumeConfiguration {
    /// Checks that `configurations` are valid, and belong to exactly the `volumes` that are configured at launch.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException`, naming the volume.
    pub fn validate(configurations: &[Self], volumes: &[Volume]) -> Result<(), crate::Invalid> {
        const SIZE_GIB_MAX: u32 = 16_384;
        // Each task of a service stores a copy.
        const VERBATIM_BYTES_MAX: usize = 16 * 1024;

        let invalid = |name: &str, fault: &str| {
            Err(crate::Invalid::parameter(alloc::format!("The volume '{name}' {fault}.")))
        };
        let at_launch = || volumes.iter().filter(|volume| volume.source == VolumeSource::AtLaunch);

        for Self { name, size_gib, verbatim } in configurations {
            if !at_launch().any(|volume| volume.name == *name) {
                return invalid(
                    name,
                    "is in volumeConfigurations, but the task definition does not set its configuredAtLaunch",
                );
            }
            if !(1..=SIZE_GIB_MAX).contains(size_gib) {
                return invalid(name, "needs a sizeInGiB from 1 to 16384");
            }
            if verbatim.len() > VERBATIM_BYTES_MAX {
                return invalid(name, "has a configuration of more than 16 KiB");
            }
        }

        let is_configured_once =
            |volume: &&Volume| configurations.iter().filter(|each| each.name == volume.name).count() == 1;
        match at_launch().find(|volume| !is_configured_once(volume)) {
            Some(volume) => invalid(
                &volume.name,
                "is configured at launch, so it needs one entry in volumeConfigurations",
            ),
            None => Ok(()),
        }
    }
}
