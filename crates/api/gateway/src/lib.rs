//! The AWS-compatible endpoint, which serves unmodified AWS clients.
//!
//! ```text
//!             gateway (one request)                        service (documents in, documents out)
//! HTTP > scope > body > sigv4 > protocol ----document---> ecs: access > schema > validate > operation/<name> > operations
//!                                  ^                      others: the pipeline of barque-service-kit
//!                                  +--------document---------+
//! HTTP > data_channel: WebSocket > ticket from ExecuteCommand > terminal in a container
//! ```
//!
//! # Invariants
//! - Nothing in a request is trusted before its signature is verified, except the service name in its
//!   credential scope. An unsigned request reaches only an operation that authenticates the sender by its input.
//! - An oversized body is rejected before it is buffered, every message is bounded, and no input causes a
//!   panic.
//! - Every ECS operation is authorized before its input is validated. An operation without a rule is available
//!   only to administrators.
//! - An operation or service that is not implemented gets a 4xx error in the caller's protocol that names the
//!   operation.
//! - Unsupported fields are rejected by name, never silently ignored.
//! - ECS maps operation errors to AWS errors in one file.
//! - Shapes (`service/<service>/shapes.rs`) are generated, and a test compares them with their source table.
//!
//! # Not here
//! Wire formats and validation (`barque-aws-protocol`), the semantics of operations and policies
//! (`barque-operations`), consensus and state, and key storage (behind [`Credentials`]).
//!
//! # Modules
//! - [`gateway`] handles one request, and [`serve()`] runs the listener.
//! - [`sigv4`] and [`credentials`] authenticate callers.
//! - [`service`] routes calls and contains ECS, and [`data_channel`] the `ExecuteCommand` terminals.
//! - [`limits`] defines resource limits, [`admission`] enforces them, and [`error`] defines the errors.
#![cfg_attr(doc, allow(rustdoc::private_intra_doc_links))]

mod admission;
mod body;
mod clock;
mod connection;
mod credentials;
mod data_channel;
mod error;
mod event_stream;
mod gateway;
mod limits;
mod presigned;
mod query_string;
mod reference;
mod request_id;
mod serve;
mod service;
mod signing_key;
mod sigv4;

#[cfg(test)]
mod testing;

use barque_aws_protocol::{protocol, schema, validate};

pub use barque_service_kit::Caller;
pub use credentials::{
    AccessKey, BadSecret, Credentials, SECRET_ACCESS_KEY_LENGTH, StaticKey, Unavailable, UserKeys,
};
pub use gateway::{Gateway, Signed};
pub use limits::Limits;
pub use reference::services_reference;
pub use serve::{serve, serve_router, serve_with_monitoring};
pub use service::ecs::definition_file::{DefinitionFileError, decode_definition_file};
pub use service::ecs::internal::install;
