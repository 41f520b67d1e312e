//! AWS Systems Manager, API version 2014-11-06: Parameter Store.
//!
//! # Invariants
//! - The value of a `SecureString` is stored only encrypted, and no error message contains a parameter's value.
//! - A parameter always has its latest version, at most 99 earlier ones, and labels only on versions that exist.
//! - The names `a` and `/a` denote the same parameter, because they have the same ARN.
//!
//! # Not here
//! Validation against the model, authorization, audit and throttling (`barque-service-kit`), and the sessions of
//! `ExecuteCommand` (`barque-ecs`).

mod parameter;
#[rustfmt::skip]
mod shapes;

#[allow(unreachable_pub, reason = "prost generates public items")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.ssm.v1.rs"));
}

use barque_service_kit::{Code, Kind, Service, code as generic};
use shapes::{code, op};

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Returns the `ssm` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/ssm.json"))
        .rename(Code::Internal, code::INTERNAL_SERVER_ERROR)
        .rename(generic::CONFLICT, code::TOO_MANY_UPDATES)
        .rename(generic::LIMIT_EXCEEDED, code::PARAMETER_LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::TOO_MANY_TAGS_ERROR)
        .rename(generic::UNDECRYPTABLE, code::INVALID_KEY_ID)
        .kind(Kind::of::<stored::Parameter>(DESCRIPTORS))
        .kind(Kind::of::<stored::ParameterVersion>(DESCRIPTORS))
        .mutation::<op::PutParameter>()
        .mutation::<op::DeleteParameter>()
        .mutation::<op::DeleteParameters>()
        .mutation::<op::LabelParameterVersion>()
        .mutation::<op::UnlabelParameterVersion>()
        .mutation::<op::AddTagsToResource>()
        .mutation::<op::RemoveTagsFromResource>()
        .action::<op::GetParameter>(parameter::read::Reader)
        .action::<op::GetParameters>(parameter::read::Reader)
        .query::<op::GetParameterHistory>()
        .query::<op::GetParametersByPath>()
        .query::<op::DescribeParameters>()
        .query::<op::ListTagsForResource>()
        .recorded_fields(&parameter::RECORDED)
}
