//! The long-running processes (master, agent and proxy): their configuration, credentials, startup and shutdown.
//!
//! **Invariants**
//! - A configuration file with an unknown key is rejected.
//! - Each role creates its own async runtime, so the caller must not have one.
//!
//! **Not here**: the logic of the roles, whose components this crate wires together, and the commands that install
//! or check a host.

pub mod agent;
pub mod authority;
pub mod config;
pub mod dns_standby;
pub mod error;
pub mod grant_options;
pub mod known_masters;
pub mod logging;
pub mod paths;
pub mod proxy;
pub mod registration;
pub mod secret;
pub mod self_update;
pub mod server;
pub mod shutdown;
pub mod unlock;

mod descriptors;
mod metrics;
mod otlp;
mod resources;
mod systemd;
