//! The AWS-compatible endpoint, which serves unmodified AWS clients.
//!
//! ```text
//!             gateway (one request)                        service (documents in, documents out)
//! HTTP > scope > body > sigv4 > protocol ----document---> ecs: access > schema > validate > operation/<name> > operations
//!                                  ^                      sts: GetCallerIdentity
//!                                  +--------document---------+
//! HTTP > data_channel: WebSocket > ticket from ExecuteCommand > terminal in a container
//! ```
//!
//! # Invariants
//! - Nothing in a request is trusted before its signature is verified, except the service name in its
//!   credential scope.
//! - An oversized body is rejected before it is buffered, every message is bounded, and no input causes a
//!   panic.
//! - Every operation is authorized before its input is validated. An operation without a rule is available
//!   only to administrators.
//! - Unsupported fields are rejected by name, never silently ignored.
//! - Each service maps operation errors to AWS errors in one file. The gateway's own errors are named for
//!   each protocol in [`error`].
//! - Shapes (`service/<service>/shapes.rs`) are generated, and a test compares them with their source table.
//!
//! # Not here
//! The semantics of operations and policies (`barque-operations`), consensus and state, and key storage
//! (behind [`Credentials`]).
//!
//! # Modules
//! - [`gateway`] handles one request, and [`serve()`] runs the listener.
//! - [`sigv4`] and [`credentials`] authenticate callers.
//! - [`protocol`] implements the wire formats; [`schema`] and [`validate`] check inputs as AWS does.
//! - [`service`] contains the AWS services, and [`data_channel`] the `ExecuteCommand` terminals.
//! - [`limits`] defines resource limits, and [`error`] the errors.
#![cfg_attr(doc, allow(rustdoc::private_intra_doc_links))]

mod body;
mod clock;
mod connection;
mod credentials;
mod data_channel;
mod error;
mod gateway;
mod limits;
mod protocol;
mod request_id;
mod schema;
mod serve;
mod service;
mod sigv4;
mod validate;

#[cfg(test)]
mod testing;

pub use credentials::{
    AccessKey, BadSecret, Caller, Credentials, SECRET_ACCESS_KEY_LENGTH, StaticKey, Unavailable, UserKeys,
};
pub use gateway::Gateway;
pub use limits::Limits;
pub use serve::{serve, serve_router, serve_with_monitoring};
pub use service::ecs::definition_file::{DefinitionFileError, decode_definition_file};
