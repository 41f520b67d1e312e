//! Amazon ECR, API version 2015-09-21, and the OCI distribution registry that serves its images.
//!
//! The resource store holds repositories, tags and references. The blob store holds layers and manifests, in
//! immutable objects with random names.
//!
//! ```text
//! ImageTag --> Image --> Link --> Blob --> objects <-- Upload
//!                +-- manifest ---->+
//! ```
//!
//! # Invariants
//! - An object is durable before a row names it, and a blob's digest is verified before it is recorded.
//! - A pushed image is recorded only if all its blobs and children are in its repository, and they stay as long as it
//!   does.
//! - A blob is visible only in the repositories that it is linked to.
//! - A name in the blob store is never reused, so a late delete cannot affect a new upload of the same content.
//! - A lifecycle policy never deletes an image that a task, a deployment, a task set or a rollback needs.
//! - The memory of a transfer does not depend on its size.
//!
//! # Not here
//! Replication of objects (`barque-blobs`), and pulls by agents (`barque-image`).

pub mod registry;

mod api;
mod blob;
mod error;
mod image;
mod lifecycle;
mod maintenance;
mod manifest;
mod name;
mod object;
mod pull_through;
mod repository;
#[rustfmt::skip]
mod shapes;
mod token;
mod upload;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.ecr.v1.rs"));
}

use barque_service_kit::{Code, Kind, Service, code as generic};

use api::{Api, Rules};
pub use error::EcrError;
pub use lifecycle::{LifecycleError, LifecycleRules};
pub use maintenance::Maintenance;
pub use manifest::{Manifest, ManifestError};
use shapes::{code, op};

const HOUR_MS: u64 = 3_600_000;
const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the `ecr` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/ecr.json"))
        .with_resource_policies()
        .rename(Code::Internal, code::SERVER)
        .rename(Code::Validation, code::INVALID_PARAMETER)
        .rename(generic::CONFLICT, code::SERVER)
        .rename(generic::INVALID_TOKEN, code::INVALID_PARAMETER)
        .rename(generic::LIMIT_EXCEEDED, code::LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::TOO_MANY_TAGS)
        .complete_input(api::check_registry_id)
        .periodic(maintenance::Maintainer)
        .kind(Kind::of::<stored::Repository>(DESCRIPTORS))
        .kind(Kind::of::<stored::Blob>(DESCRIPTORS))
        .kind(Kind::of::<stored::Link>(DESCRIPTORS))
        .kind(Kind::of::<stored::Upload>(DESCRIPTORS))
        .kind(Kind::of::<stored::Image>(DESCRIPTORS))
        .kind(Kind::of::<stored::ImageTag>(DESCRIPTORS))
        .kind(Kind::of::<stored::LifecyclePolicy>(DESCRIPTORS))
        .kind(Kind::of::<stored::LifecyclePreview>(DESCRIPTORS))
        .kind(Kind::of::<stored::PullThroughRule>(DESCRIPTORS))
        .mutation::<op::CreateRepository>()
        .mutation::<op::DeleteRepository>()
        .mutation::<op::PutImageTagMutability>()
        .mutation::<op::PutImageScanningConfiguration>()
        .mutation::<op::PutRegistryScanningConfiguration>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .mutation::<op::SetRepositoryPolicy>()
        .mutation::<op::DeleteRepositoryPolicy>()
        .mutation::<op::InitiateLayerUpload>()
        .mutation::<op::BatchDeleteImage>()
        .mutation::<op::PutLifecyclePolicy>()
        .mutation::<op::DeleteLifecyclePolicy>()
        .mutation::<op::StartLifecyclePolicyPreview>()
        .mutation::<op::DeletePullThroughCacheRule>()
        .query::<op::DescribeRegistry>()
        .query::<op::DescribeRepositories>()
        .query::<op::DescribeImageScanFindings>()
        .query::<op::GetRegistryScanningConfiguration>()
        .query::<op::ListTagsForResource>()
        .query::<op::GetRepositoryPolicy>()
        .query::<op::ListImages>()
        .query::<op::DescribeImages>()
        .query::<op::GetLifecyclePolicy>()
        .query::<op::DescribePullThroughCacheRules>()
        .action::<op::GetAuthorizationToken>(Api)
        .action::<op::BatchCheckLayerAvailability>(Api)
        .action::<op::UploadLayerPart>(Api)
        .action::<op::CompleteLayerUpload>(Api)
        .action::<op::GetDownloadUrlForLayer>(Api)
        .action::<op::PutImage>(Api)
        .action::<op::BatchGetImage>(Api)
        .action::<op::GetLifecyclePolicyPreview>(Api)
        .action::<op::CreatePullThroughCacheRule>(Rules)
        .action::<op::UpdatePullThroughCacheRule>(Rules)
        .recorded_fields(&api::scanning::REPOSITORY_SCANNING)
        .recorded_kind(api::scanning::REGISTRY_SCANNING)
}
