//! The list of the AWS services that are built with the service kit. The binary, the fuzzer and the generic
//! tests all take their services from here.
//!
//! # Invariants
//! - Services never import each other. Only this crate imports them.
//!
//! # Not here
//! ECS, and the few operations of other services that the gateway implements itself (`barque-gateway`).

use barque_service_kit::{Catalog, Service};

/// Returns all services.
#[must_use]
pub fn all() -> Vec<Service> {
    vec![barque_ssm::service()]
}

/// Returns the resource kinds of all services.
///
/// # Panics
///
/// Panics if a kind is malformed or defined twice, which is a build defect that a test detects.
#[must_use]
pub fn catalog() -> Catalog {
    Catalog::new(all().iter().flat_map(Service::kinds).copied()).expect("the list of kinds is valid")
}
