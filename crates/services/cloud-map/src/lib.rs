//! AWS Cloud Map, API version 2017-03-14, and the DNS zones that agents answer from.
//!
//! # Invariants
//! - The instances of ECS services are derived from their tasks, so they are never out of date.
//! - A change is atomic, so its operation has succeeded by the time the caller learns its ID.
//! - A namespace with services and a service with instances cannot be deleted.
//! - The records of a private namespace are only in the zone of its VPC.
//!
//! # Not here
//! The rows and the validation of ECS's `serviceRegistries` (`barque-routing`), the DNS protocol (`barque-agent`),
//! public namespaces and Route 53 health checks.

mod filter;
mod instance;
mod integrity;
mod namespace;
mod operation;
mod service;
#[rustfmt::skip]
mod shapes;
mod tagging;
mod zones;

pub use operation::purge_operations;
pub use zones::ZoneServer;

use barque_routing::cloud_map::{self as stored, DESCRIPTORS};
use barque_service_kit::{Code, Error, Kind, Service, Transaction, code as generic};
use shapes::{code, op};

/// Returns the `servicediscovery` service.
#[must_use]
pub fn service() -> Service {
    Service::new(include_str!("../model/cloud-map.json"))
        .rename(Code::Validation, code::INVALID_INPUT)
        .rename(generic::CONFLICT, code::DUPLICATE_REQUEST)
        .rename(generic::INVALID_TOKEN, code::INVALID_INPUT)
        .rename(generic::LIMIT_EXCEEDED, code::RESOURCE_LIMIT_EXCEEDED)
        .rename(generic::TOO_MANY_TAGS, code::TOO_MANY_TAGS)
        .kind(Kind::of::<stored::Namespace>(DESCRIPTORS))
        .kind(Kind::of::<stored::Service>(DESCRIPTORS))
        .kind(Kind::of::<stored::Instance>(DESCRIPTORS))
        .kind(Kind::of::<stored::Operation>(DESCRIPTORS))
        .mutation::<op::CreateHttpNamespace>()
        .mutation::<op::CreatePrivateDnsNamespace>()
        .mutation::<op::UpdateHttpNamespace>()
        .mutation::<op::UpdatePrivateDnsNamespace>()
        .mutation::<op::DeleteNamespace>()
        .query::<op::GetNamespace>()
        .query::<op::ListNamespaces>()
        .mutation::<op::CreateService>()
        .mutation::<op::UpdateService>()
        .mutation::<op::DeleteService>()
        .query::<op::GetService>()
        .query::<op::ListServices>()
        .mutation::<op::UpdateServiceAttributes>()
        .mutation::<op::DeleteServiceAttributes>()
        .query::<op::GetServiceAttributes>()
        .mutation::<op::RegisterInstance>()
        .mutation::<op::DeregisterInstance>()
        .mutation::<op::UpdateInstanceCustomHealthStatus>()
        .query::<op::GetInstance>()
        .query::<op::ListInstances>()
        .query::<op::GetInstancesHealthStatus>()
        .query::<op::DiscoverInstances>()
        .query::<op::GetOperation>()
        .query::<op::ListOperations>()
        .mutation::<op::TagResource>()
        .mutation::<op::UntagResource>()
        .query::<op::ListTagsForResource>()
        .periodic(operation::Purger)
        .reconciler(integrity::IntegrityCheck)
}

/// The default and maximum number of items in a page.
const PAGE_SIZE: i32 = 100;

/// Generates the random part of an ID.
fn random_id(tx: &mut Transaction<'_>) -> String {
    tx.random_string(b"abcdefghijklmnopqrstuvwxyz234567", 16)
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Returns whether `name` consists of DNS labels. Underscores are allowed, as SRV names need them.
fn is_dns_name(name: &str) -> bool {
    let is_label = |label: &str| {
        (1..=63).contains(&label.len())
            && !label.starts_with('-')
            && !label.ends_with('-')
            && label.bytes().all(|byte| byte.is_ascii_alphanumeric() || b"-_".contains(&byte))
    };
    name.len() <= 253 && name.split('.').all(is_label)
}

/// Converts a TTL, whose range the model has checked.
fn ttl_s(ttl: i64) -> Result<u32, Error> {
    u32::try_from(ttl).map_err(|_| Error::invalid("The TTL is out of range."))
}
