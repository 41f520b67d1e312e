//! AWS Secrets Manager, API version 2017-10-17, without rotation and replication.
//!
//! # Invariants
//! - A value is stored only encrypted, no error message contains one, and every read of one is audited.
//! - A staging label names one version, which exists. A secret with versions has the label `AWSCURRENT`.
//! - A secret whose recovery window has ended does not exist for any operation, even before it is purged.
//!
//! # Not here
//! Validation against the model, authorization and throttling (`barque-service-kit`), and the delivery of secrets
//! to tasks (`barque-control`).

mod password;
mod secret;
#[rustfmt::skip]
mod shapes;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.secretsmanager.v1.rs"));
}

use barque_service_kit::{Code, Kind, Service, code as generic};
use shapes::{code, op};

pub use secret::delete::purge_expired;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the `secretsmanager` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/secretsmanager.json"))
        .with_resource_policies()
        .rename(Code::Internal, code::INTERNAL_SERVICE_ERROR)
        .rename(generic::CONFLICT, code::INTERNAL_SERVICE_ERROR)
        .rename(generic::LIMIT_EXCEEDED, code::LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::INVALID_PARAMETER)
        .rename(generic::INVALID_TOKEN, code::INVALID_NEXT_TOKEN)
        .kind(Kind::of::<stored::Secret>(DESCRIPTORS))
        .kind(Kind::of::<stored::SecretVersion>(DESCRIPTORS))
        .mutation::<op::CreateSecret>()
        .mutation::<op::UpdateSecret>()
        .mutation::<op::PutSecretValue>()
        .mutation::<op::UpdateSecretVersionStage>()
        .mutation::<op::DeleteSecret>()
        .mutation::<op::RestoreSecret>()
        .mutation::<op::PutResourcePolicy>()
        .mutation::<op::DeleteResourcePolicy>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::GetSecretValue>()
        .query::<op::BatchGetSecretValue>()
        .query::<op::DescribeSecret>()
        .query::<op::ListSecrets>()
        .query::<op::ListSecretVersionIds>()
        .query::<op::GetResourcePolicy>()
        .query::<op::GetRandomPassword>()
        .reconciler(secret::delete::Purger)
}
