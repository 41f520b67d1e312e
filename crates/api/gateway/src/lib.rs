//! The AWS-compatible endpoint, which serves unmodified AWS clients.
//!
//! ```text
//! HTTP > scope > body > sigv4 > protocol <--documents--> Service
//! HTTP > Channel, such as the WebSockets of ExecuteCommand
//! ```
//!
//! # Invariants
//! - Nothing in a request is trusted before its signature is verified, except the service name in its
//!   credential scope. An unsigned request reaches only an operation that authenticates the sender by its input.
//! - An oversized body is rejected before it is buffered, every message is bounded, and no input causes a
//!   panic.
//! - An operation or service that is not implemented gets a 4xx error in the caller's protocol that names the
//!   operation.
//!
//! # Not here
//! Wire formats and validation (`barque-aws-protocol`), the services, policies
//! (`barque-context`), consensus and state, and key storage (behind [`Credentials`]).
//!
//! # Modules
//! - [`gateway`] handles one request, and [`serve()`] runs the listener.
//! - [`sigv4`] and [`credentials`] authenticate callers.
//! - [`service`] routes calls.
//! - [`limits`] defines resource limits, and [`admission`] enforces them.
#![cfg_attr(doc, allow(rustdoc::private_intra_doc_links))]

mod admission;
mod body;
mod clock;
mod config;
mod connection;
mod credentials;
mod event_stream;
mod gateway;
mod limits;
mod presigned;
mod query_string;
mod reference;
mod serve;
mod service;
mod signing_key;
mod sigv4;

#[cfg(test)]
mod testing;

use barque_aws_protocol::{protocol, schema};

pub use barque_service_kit::Caller;
pub use clock::Clock;
pub use config::Config;
pub use connection::OverTls;
pub use credentials::{
    AccessKey, BadSecret, Credentials, SECRET_ACCESS_KEY_LENGTH, Signer, StaticKey, Unavailable, UserKeys,
};
pub use gateway::{Gateway, Signed};
pub use limits::Limits;
pub use reference::services_reference;
pub use serve::{serve, serve_router, serve_with_monitoring};
pub use service::{Channel, Reply, Service, kit_services};
