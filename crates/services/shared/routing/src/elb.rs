//! Load balancers, listeners, rules, target groups, targets, nodes and certificates.
//!
//! A resource's ID is the end of its ARN; see [`Arn`]. A Classic load balancer uses the same rows as the others:
//! each of its listeners has a default rule that forwards to a target group of its own.

pub mod attribute;
pub mod ssl_policy;

mod arn;
mod exposure;
mod host;
mod queries;
mod resources;
mod targets;

#[allow(missing_docs, clippy::all, clippy::pedantic, reason = "prost generates this module")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.elb.v1.rs"));
}

pub use arn::Arn;
pub use attribute::Attributes;
pub use barque_reconcile::listeners::NODES_BY_PORT;
pub use exposure::{ListenerChange, PortConflict, SITE_TAG};
pub use host::HostAddresses;
pub use queries::{Status, users_of_security_group, users_of_subnet};
pub use resources::{BY_NAME, NODES_BY_INSTANCE, WITH_CHALLENGES};
pub use stored::rule::Action;
pub use stored::*;
pub use targets::{Member, TargetState, find_instance};

/// The encoded descriptors of the messages, for [`Kind::of`](barque_service_kit::Kind::of).
pub const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/elb.bin"));
