//! The served operations of EKS.

use super::{Service, Style};

pub(super) const SERVICE: Service = Service {
    name: "eks",
    table_path: "crates/services/eks/model/eks.json",
    rust_path: "crates/services/eks/src/shapes.rs",
    style: Style::Typed,
    served: &[
        "AssociateAccessPolicy",
        "CreateAccessEntry",
        "CreateCluster",
        "CreateNodegroup",
        "DeleteAccessEntry",
        "DeleteCluster",
        "DeleteNodegroup",
        "DescribeAccessEntry",
        "DescribeCluster",
        "DescribeClusterVersions",
        "DescribeNodegroup",
        "DescribeUpdate",
        "DisassociateAccessPolicy",
        "ListAccessEntries",
        "ListAccessPolicies",
        "ListAssociatedAccessPolicies",
        "ListClusters",
        "ListNodegroups",
        "ListTagsForResource",
        "ListUpdates",
        "TagResource",
        "UntagResource",
        "UpdateAccessEntry",
        "UpdateClusterConfig",
        "UpdateClusterVersion",
        "UpdateNodegroupConfig",
        "UpdateNodegroupVersion",
    ],
};
