//! The AWS endpoint: what unmodified AWS clients talk to.
//!
//! ```text
//!             gateway (one request)                        service (documents in, documents out)
//! HTTP > scope > body > sigv4 > protocol ----document---> ecs: access > schema > validate > operation/<name> > operations
//!                                  ^                      sts: who am I
//!                                  +--------document---------+
//! HTTP > data_channel: WebSocket > ticket of ExecuteCommand > terminal in a container
//! ```
//!
//! # Invariants
//! - Nothing of a request is believed before its signature is verified, but for the service it says it is for.
//! - A body over the limit is refused before it is kept; every message is bounded; no input panics.
//! - Every operation is allowed by its caller's policies before it is looked at; one without a rule is for administrators only.
//! - A field that an operation does not act on is refused by name, never dropped in silence.
//! - Errors of operations become AWS's errors in one file a service, and protocols name the endpoint's own errors in one
//!   file ([`error`]).
//! - Shapes (`service/<service>/shapes.rs`) are generated; a test compares them with their table.
//!
//! # Not here
//! What operations mean and do and what policies say (`barque-operations`), consensus and state, who owns which key
//! ([`Credentials`] is asked).
//!
//! # Map
//! [`gateway`] one request; [`serve()`] the socket; [`data_channel`] terminals in containers; [`sigv4`] and [`credentials`] who asks; [`protocol`] wire formats;
//! [`schema`] and [`validate`] what AWS accepts; [`service`] the services; [`limits`] bounds; [`error`] refusals.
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
pub use serve::serve;
