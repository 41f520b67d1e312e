//! The kit that AWS services are built with: typed resources and serializable transactions over the resource
//! store.
//!
//! A resource kind is a protobuf message that implements [`Resource`]. An operation is a plain function of a
//! [`View`] or a [`Transaction`], which [`read`] or [`transact`] runs:
//!
//! ```text
//! transact(&master, &caller, |tx| {
//!     if tx.get::<Parameter>(name)?.is_some() {
//!         return Err(already_exists(name));
//!     }
//!     tx.put(&Parameter { name: name.into(), modified_at_ms: tx.now().0 })?;
//!     tx.set_secret::<Parameter>(name, Some(value.as_bytes()))?;
//!     Ok(())
//! })
//! .await
//! ```
//!
//! Each service compiles its own `.proto` file, with ordered maps, and lists its kinds as [`Kind`]s for the
//! [`Catalog`].
//!
//! A [`Service`] lists its operations, each a [`Query`], a [`Mutation`], an [`Action`] or [`Streaming`]. [`Service::call`] is
//! the one pipeline that throttles, validates, authorizes and audits them. [`tags`] and [`Page`] implement
//! tagging and pagination for any kind, and [`recorded`] the settings that have no effect.
//!
//! **Invariants**
//! - A restricted caller is denied unless its policies allow every [`Access`] of the operation. A `Deny` in a
//!   resource's own policy also applies to unrestricted callers, except for the actions that manage that policy.
//! - An input member that the operation does not list as supported is rejected by name.
//! - An audit record contains the action and ARNs, and no other part of the input.
//! - Transactions are serializable: every read becomes a condition of the commit.
//! - A transaction that returns an error changes nothing.
//! - A transaction runs again only if its commit was rejected, never if the outcome is unknown.
//! - A secret value is encrypted before it is proposed, and is bound to its resource.
//! - A resource is written only if every master understands it, and a stored field is never dropped.
//! - Service code runs on a snapshot, so it never blocks the state machine.
//!
//! **Not here**: the rules of the store (`barque-store`), and the services themselves.
#![warn(missing_docs)]

pub mod code;
pub mod control;
pub mod recorded;
pub mod tags;

mod access;
mod catalog;
mod guard;
mod handler;
mod input_size;
mod listed;
mod operation;
mod page;
mod pipeline;
mod references;
mod resource;
mod runner;
mod service;
mod services;
mod store_error;
mod transaction;
mod view;

pub use access::Access;
pub use barque_aws_protocol::protocol::parse_json as parse_input;
pub use barque_aws_protocol::{Code, Error};
pub use barque_store::{BASE_LEVEL, IndexEntry, Key, Reference, StoreRejection};
pub use catalog::{Catalog, CatalogError, Kind};
pub use guard::{Guard, Origin};
pub use operation::{Action, Caller, Context, Events, Mutation, Query, Streaming};
pub use page::Page;
pub use pipeline::{Output, Request};
pub use resource::{Resource, Sealed, Stored};
pub use runner::{read, transact};
pub use service::{OperationLimits, Service};
pub use services::{Dispatcher, Services};
pub use store_error::StoreError;
pub use transaction::Transaction;
pub use view::View;
