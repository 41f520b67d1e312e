//! Connections to addresses that a caller, an image or a remote server chooses.
//!
//! An [`AddressPolicy`] says which addresses are allowed. [`Client`] applies it to HTTP, [`Repository`] adds the
//! authentication of OCI registries, and other protocols connect to the result of [`AddressPolicy::resolve`].
//!
//! **Invariants**
//! - A name is checked when the connection is made, so a DNS record that changes afterwards gains nothing. The
//!   exception is the operator's proxy, which resolves names itself: they are checked before the request.
//! - Every redirect and every token service is checked like the first URL.
//! - Credentials never follow a redirect to another origin.
//! - Connecting and each read have a timeout, and [`read`] buffers a bounded number of bytes.
//!
//! **Not here**: retries, and the deadline of a whole operation.
#![warn(missing_docs)]

mod client;
mod error;
mod policy;
mod proxies;
mod repository;

pub use client::{Client, read, system_roots, tls_config};
pub use error::{Error, Forbidden};
pub use ipnet::IpNet;
pub use policy::{AddressPolicy, METADATA_NETWORKS, RELAY_HOST};
pub use proxies::Proxies;
pub use repository::Repository;
