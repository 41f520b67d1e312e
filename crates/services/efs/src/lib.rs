//! Amazon Elastic File System, API version 2015-02-01.
//!
//! A file system is a directory on the operator's NFS export, or else a persistent volume on one instance.
//!
//! # Invariants
//! - A file system keeps the storage with which it was created, whatever the settings become.
//! - A task mounts a file system only through a mount target whose security groups admit it, and as its policy allows.
//! - Encryption and backups that Barque does not provide are refused, unless the operator has waived them.
//! - The row of a deleted file system remains until its data is gone, and no data is deleted while a task uses it.
//!
//! # Not here
//! The homes of local file systems (`barque-state`), and the mounts (`barque-agent`).

mod access_point;
mod backup;
mod eraser;
mod file_system;
mod mount;
mod mount_target;
mod names;
mod policy;
#[rustfmt::skip]
mod shapes;
mod tags;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.efs.v1.rs"));
}

use barque_context::MasterContext;
use barque_service_kit::{Code, Kind, Service, code as generic};
use shapes::{code, op};
use std::sync::Arc;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// The installation's settings for file systems.
#[derive(Debug, Clone, Default)]
pub struct Settings {
    /// The NFS export for new file systems, as `HOST:/PATH`.
    pub nfs_export: Option<String>,
    /// The mount options of NFS exports, separated by commas.
    pub nfs_options: String,
    /// Whether new file systems are persistent volumes if there is no export.
    pub allows_local_volumes: bool,
    /// Whether requests for encryption are accepted, although Barque encrypts neither disks nor NFS.
    pub waives_encryption: bool,
    /// Whether a backup policy is accepted for a file system on an export, which Barque does not back up.
    pub waives_backups: bool,
}

/// Applies `settings` to later calls.
pub fn configure(master: &MasterContext, settings: Settings) {
    master.set_local(settings);
}

/// Lets the tasks of `master` mount file systems.
#[must_use]
pub fn install(master: MasterContext) -> MasterContext {
    master.with_mount_authorizer(Arc::new(mount::Mounts))
}

/// Returns the `elasticfilesystem` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/efs.json"))
        .with_resource_policies()
        .rename(Code::Internal, code::INTERNAL_SERVER_ERROR)
        .rename(generic::CONFLICT, code::INTERNAL_SERVER_ERROR)
        .rename(generic::LIMIT_EXCEEDED, code::FILE_SYSTEM_LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::BAD_REQUEST)
        .rename(generic::INVALID_TOKEN, code::BAD_REQUEST)
        .kind(Kind::of::<stored::FileSystem>(DESCRIPTORS))
        .kind(Kind::of::<stored::MountTarget>(DESCRIPTORS))
        .kind(Kind::of::<stored::AccessPoint>(DESCRIPTORS))
        .action::<op::CreateFileSystem>(file_system::Creator)
        .mutation::<op::UpdateFileSystem>()
        .mutation::<op::UpdateFileSystemProtection>()
        .mutation::<op::DeleteFileSystem>()
        .query::<op::DescribeFileSystems>()
        .mutation::<op::PutLifecycleConfiguration>()
        .query::<op::DescribeLifecycleConfiguration>()
        .action::<op::PutBackupPolicy>(backup::Scheduler)
        .query::<op::DescribeBackupPolicy>()
        .mutation::<op::PutFileSystemPolicy>()
        .mutation::<op::DeleteFileSystemPolicy>()
        .query::<op::DescribeFileSystemPolicy>()
        .mutation::<op::CreateMountTarget>()
        .mutation::<op::ModifyMountTargetSecurityGroups>()
        .mutation::<op::DeleteMountTarget>()
        .query::<op::DescribeMountTargets>()
        .query::<op::DescribeMountTargetSecurityGroups>()
        .mutation::<op::CreateAccessPoint>()
        .mutation::<op::DeleteAccessPoint>()
        .query::<op::DescribeAccessPoints>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::ListTagsForResource>()
        .recorded_fields(&file_system::RECORDED)
        .recorded_fields(&mount_target::RECORDED)
        .recorded_kind(file_system::LIFECYCLE)
        .recorded_kind(file_system::PROTECTION)
        .recorded_kind(backup::WAIVED)
        .reconciler(eraser::Eraser)
}
