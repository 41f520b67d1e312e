//! Elastic Load Balancing: the ELBv2 API (version 2015-12-01) and the Classic API (version 2012-06-01). They share a
//! signing name and the rows of `barque-routing`.
//!
//! # Invariants
//! - Only settings that the proxy enforces are stored. Any other is refused by name, unless it is AWS's default.
//! - Every stored rule is valid for its listener, and every listener has exactly one default rule.
//! - A target group is used by at most one load balancer, which is in the group's VPC.
//! - Neither API shows or changes the resources of the other.
//!
//! # Not here
//! Nodes, health checks and the proxies' configuration (`barque-traffic`), and certificates (`barque-acm`).

mod access;
mod attributes;
mod balancer;
mod classic;
mod targets;
mod tls;
mod v2;

use std::collections::BTreeSet;

use barque_aws_protocol::protocol::shorten;
use barque_routing::elb::{LoadBalancer, Node, TargetGroup};
use barque_service_kit::{Error, Service, View};
use v2::code;

/// Returns the ELBv2 API of the `elasticloadbalancing` service.
#[must_use]
pub fn service() -> Service {
    v2::service()
        .recorded_settings(attributes::recorded::<LoadBalancer>)
        .recorded_settings(attributes::recorded::<TargetGroup>)
}

/// Returns the Classic API of the `elasticloadbalancing` service.
#[must_use]
pub fn classic_service() -> Service {
    classic::service()
}

/// Returns the names of the load balancers in the state `active_impaired`.
#[must_use]
pub fn impaired_load_balancers(view: &View<'_>) -> BTreeSet<String> {
    let impaired = view.list::<Node>("", None).flatten().filter(|node| !node.errors.is_empty());
    impaired
        .filter_map(|node| Some(view.get::<LoadBalancer>(&node.load_balancer).ok()??.value.name))
        .collect()
}

/// Checks a path that becomes the request target of health checks.
fn check_health_check_path(path: &str) -> Result<(), Error> {
    let is_allowed = |byte: u8| byte.is_ascii_graphic() && !b"#<>\"`\\".contains(&byte);
    if path.starts_with('/') && path.len() <= 1024 && path.bytes().all(is_allowed) {
        return Ok(());
    }
    Err(Error::invalid(format!(
        "Health check path '{}' must begin with a '/' character and can only contain the characters of a URL",
        shorten(path)
    )))
}

/// Returns a list member, which is empty if it is unset.
fn list<T>(member: &Option<Vec<T>>) -> &[T] {
    member.as_deref().unwrap_or_default()
}

fn non_empty(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}
