//! The stored resources of load balancing and service discovery.
//!
//! The API services write these rows, and `barque-traffic` compiles them into the proxies' configuration.
//!
//! # Invariants
//! - The tasks of ECS services are never rows. They are derived from the state whenever targets are listed.
//! - A target group or certificate cannot be deleted while a rule or listener refers to it.
//! - A certificate's private key is the row's encrypted secret, never a part of its message.
//!
//! # Not here
//! The validation of requests (`barque-elb`, `barque-acm` and `barque-cloud-map`).
#![warn(missing_docs)]

pub mod cloud_map;
pub mod elb;
pub mod service_connect;

mod workloads;

pub use workloads::Workloads;
