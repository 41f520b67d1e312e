//! The HTTP data plane of load balancers and Service Connect, and the target groups of all protocols.
//!
//! The caller owns sockets, TLS termination and health probes. It keeps a [`TargetGroup`] for each group of a node,
//! compiles a [`Listener`] for each configuration, and passes accepted streams to [`serve`].
//!
//! ```text
//! client --> server (hyper) --> request (validation) --> listener (rules) --> forward (stickiness, retries)
//!                                                                                |
//! target <-- upstream (pools, HTTP/1.1, HTTP/2) <-- headers <-- group (selection, leases)
//! ```
//!
//! # Invariants
//!
//! - Every request that a target receives has passed the rules as one request. Its host and framing are written anew,
//!   and the only tunnel is a WebSocket that the target accepted.
//! - A request is sent twice only if no target has processed it, or if it is idempotent and has no body.
//! - After [`TargetGroup::update`] returns, a draining target gets no new [`Lease`], and
//!   [`TargetGroup::busy_targets`] lists it until its last lease is dropped.
//! - A pooled connection belongs to one registration. It never serves a later target at the same address.
//! - Bodies are streamed. The memory of a connection is bounded whatever its client sends or fails to read.
//! - No lock is held across I/O that can block, and requests take only read locks on a group.
//!
//! # Not here
//!
//! Listening sockets, TLS termination, TCP and UDP forwarding, and health checks (`barque-proxy`).

mod access_log;
mod body;
mod budget;
mod cookie;
mod counters;
mod error;
mod exchange;
mod forward;
mod group;
mod headers;
mod listener;
mod request;
mod server;
mod timer;
mod upstream;

pub use access_log::AccessLog;
pub use budget::{Budget, Holder, Permit};
pub use counters::{Counters, Metric, OpenConnection};
pub use error::ConfigError;
pub use group::{Lease, RETRIES_MAX, TargetGroup};
pub use listener::{Listener, NodeResources};
pub use server::{Client, TlsInfo, serve};
pub use upstream::{Connected, Connector, Peer, Stream, target_tls_config};
