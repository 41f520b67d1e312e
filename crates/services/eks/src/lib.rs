//! Amazon EKS, API version 2017-11-01: upstream Kubernetes and etcd, which run as ECS tasks.
//!
//! ```text
//! API --> rows <--> the leader's loop --> ECS services, load balancers, Kubernetes and etcd
//!          ^
//!          '-- TokenReview and SubjectAccessReview <-- agent <-- kube-apiserver
//! ```
//!
//! # Invariants
//! - The API only validates and records intent. The leader does the work and records its progress in rows, so the
//!   next leader resumes it.
//! - A cluster or a node group has at most one update in progress.
//! - Only the control-plane tasks of a cluster can have its tokens and requests reviewed.
//! - A pod gets credentials only for its own token, and only through its own node.
//! - A token is verified in place; its URL is never fetched.
//!
//! # Not here
//! The protection of its tasks (`barque-context`), the routing of pod addresses (`barque-host`), and the images
//! (`deploy/kubernetes`).

mod addons;
mod api;
mod auth;
mod control_plane;
mod driver;
mod files;
mod instance_type;
mod kubernetes;
mod load_balancer;
mod nodes;
mod pki;
mod rows;
mod settings;
mod snapshot_api;
mod tunnel;
#[rustfmt::skip]
mod shapes;
mod version;

/// The stored resources. They are public so that tests of the API can stand in for the leader.
pub mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.eks.v1.rs"));
}

pub use settings::{Settings, configure};
pub use snapshot_api::service as snapshot_service;

use barque_context::MasterContext;
use barque_service_kit::{Code, Kind, Service, code as generic};
use shapes::{code as errors, op};
use std::sync::Arc;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the `eks` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/eks.json"))
        .rename(Code::Internal, errors::SERVER)
        .rename(Code::Validation, errors::INVALID_PARAMETER)
        .rename(generic::CONFLICT, errors::RESOURCE_IN_USE)
        .rename(generic::INVALID_TOKEN, errors::INVALID_PARAMETER)
        .rename(generic::LIMIT_EXCEEDED, errors::RESOURCE_LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, errors::BAD_REQUEST)
        .kind(Kind::of::<stored::Cluster>(DESCRIPTORS))
        .kind(Kind::of::<stored::Nodegroup>(DESCRIPTORS))
        .kind(Kind::of::<stored::Update>(DESCRIPTORS))
        .kind(Kind::of::<stored::AccessEntry>(DESCRIPTORS))
        .kind(Kind::of::<stored::Addon>(DESCRIPTORS))
        .kind(Kind::of::<stored::PodIdentityAssociation>(DESCRIPTORS))
        .kind(Kind::of::<stored::ControlPlane>(DESCRIPTORS))
        .kind(Kind::of::<stored::ServiceLoadBalancer>(DESCRIPTORS))
        .reconciler_with_services(driver::Clusters::new)
        .mutation::<op::CreateCluster>()
        .mutation::<op::UpdateClusterConfig>()
        .mutation::<op::UpdateClusterVersion>()
        .mutation::<op::DeleteCluster>()
        .mutation::<op::CreateNodegroup>()
        .mutation::<op::UpdateNodegroupConfig>()
        .mutation::<op::UpdateNodegroupVersion>()
        .mutation::<op::DeleteNodegroup>()
        .mutation::<op::CreateAccessEntry>()
        .mutation::<op::UpdateAccessEntry>()
        .mutation::<op::DeleteAccessEntry>()
        .mutation::<op::AssociateAccessPolicy>()
        .mutation::<op::DisassociateAccessPolicy>()
        .mutation::<op::CreateAddon>()
        .mutation::<op::UpdateAddon>()
        .mutation::<op::DeleteAddon>()
        .mutation::<op::CreatePodIdentityAssociation>()
        .mutation::<op::UpdatePodIdentityAssociation>()
        .mutation::<op::DeletePodIdentityAssociation>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::DescribeCluster>()
        .query::<op::DescribeClusterVersions>()
        .query::<op::DescribeNodegroup>()
        .query::<op::DescribeUpdate>()
        .query::<op::DescribeAccessEntry>()
        .query::<op::ListClusters>()
        .query::<op::ListNodegroups>()
        .query::<op::ListUpdates>()
        .query::<op::ListAccessEntries>()
        .query::<op::ListAccessPolicies>()
        .query::<op::ListAssociatedAccessPolicies>()
        .query::<op::DescribeAddon>()
        .query::<op::DescribeAddonVersions>()
        .query::<op::ListAddons>()
        .query::<op::DescribePodIdentityAssociation>()
        .query::<op::ListPodIdentityAssociations>()
        .query::<op::ListTagsForResource>()
        .recorded_fields(&api::recorded::ADDON)
        .recorded_fields(&api::recorded::CLUSTER)
        .recorded_fields(&api::recorded::NODEGROUP)
}

/// Lets the agents of `master` serve the tasks of Kubernetes clusters.
#[must_use]
pub fn install(master: MasterContext) -> MasterContext {
    master.with_reviewer(Arc::new(auth::Webhooks)).with_secret_source(Arc::new(files::Files))
}
