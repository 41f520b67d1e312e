//! Elastic File System.

use super::{Service, Style};

pub(super) const SERVICE: Service = Service {
    name: "efs",
    table_path: "crates/services/efs/model/efs.json",
    rust_path: "crates/services/efs/src/shapes.rs",
    style: Style::Typed,
    served: &[
        "CreateAccessPoint",
        "CreateFileSystem",
        "CreateMountTarget",
        "DeleteAccessPoint",
        "DeleteFileSystem",
        "DeleteFileSystemPolicy",
        "DeleteMountTarget",
        "DescribeAccessPoints",
        "DescribeBackupPolicy",
        "DescribeFileSystemPolicy",
        "DescribeFileSystems",
        "DescribeLifecycleConfiguration",
        "DescribeMountTargetSecurityGroups",
        "DescribeMountTargets",
        "ListTagsForResource",
        "ModifyMountTargetSecurityGroups",
        "PutBackupPolicy",
        "PutFileSystemPolicy",
        "PutLifecycleConfiguration",
        "TagResource",
        "UntagResource",
        "UpdateFileSystem",
        "UpdateFileSystemProtection",
    ],
};
