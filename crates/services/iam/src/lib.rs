//! AWS Identity and Access Management, API version 2010-05-08.
//!
//! # Invariants
//! - Names are unique within their kind, ignoring case, and unique IDs are never reused.
//! - A call is authorized against the resource's real ARN, including its path, however the request spells it.
//! - Every stored policy document is valid, and is returned as it was submitted.
//! - A managed policy exists as long as it is attached or is a permissions boundary.
//! - A trust policy trusts the users and roles that had its ARNs when it was written, not later namesakes.
//! - The native API's users and policies are these resources.
//!
//! # Not here
//! The evaluation of policies (`barque-policy`), the authorization of calls (`barque-context`) and sessions
//! (`barque-sts`).

mod directory;
mod document;
mod entity;
mod group;
mod holder;
mod instance_profile;
mod native;
mod oidc_provider;
mod policy;
mod role;
#[rustfmt::skip]
mod shapes;
mod tags;
mod user;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.iam.v1.rs"));
}

use std::sync::Arc;

use barque_context::MasterContext;
use barque_service_kit::{Code, Service, code as generic};
use shapes::code;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the `iam` service.
#[must_use]
pub fn service() -> Service {
    let service = Service::new(include_str!("../model/iam.json"))
        .rename(Code::Internal, code::SERVICE_FAILURE)
        .rename(generic::LIMIT_EXCEEDED, code::LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::LIMIT_EXCEEDED)
        .rename(generic::INVALID_TOKEN, Code::Validation);
    let parts = [
        role::register,
        policy::register,
        holder::register,
        instance_profile::register,
        oidc_provider::register,
        tags::register,
        user::register,
        group::register,
    ];
    parts.into_iter().fold(service, |service, register| register(service))
}

/// Makes IAM's resources the principals of `master`, and the users and policies of the native API.
#[must_use]
pub fn install(master: MasterContext) -> MasterContext {
    let iam = Arc::new(directory::Iam);
    master.with_directory(Arc::clone(&iam) as _).with_user_store(iam)
}
