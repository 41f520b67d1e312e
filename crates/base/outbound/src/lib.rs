//! HTTP clients for URLs that a caller or a remote server chooses.
//!
//! Each purpose, such as API destinations or upstream registries, has its own [`AddressPolicy`]. Build the client with
//! [`AddressPolicy::client_builder`], and pass each URL to [`AddressPolicy::check`] before requesting it.
//!
//! **Invariants**
//! - A name is checked when the connection is made, so a DNS record that changes afterwards gains nothing.
//! - A client with a restricted policy uses no proxy, because a proxy would resolve names itself.
//! - A client follows no redirect by default. [`AddressPolicy::redirects`] checks each one.
//!
//! **Not here**: credentials, timeouts and limits on the size of responses.
#![warn(missing_docs)]

mod client;
mod policy;

pub use client::system_roots;
pub use policy::{AddressPolicy, Forbidden};
