//! The data plane of load balancers and Service Connect: one process per agent, and its supervisor.
//!
//! ```text
//! agent --ProxyLink--> Supervisor --Unix socket--> process --> Proxy --> Node --> Group --> targets
//!                          '--> sealed configuration on disk     '--> Ports --> HTTP, TCP and UDP clients
//! ```
//!
//! **Invariants**
//! - A node changes as a whole. If its configuration is invalid, its previous version keeps serving and the
//!   other nodes are unaffected.
//! - A listening socket stays open for as long as a listener needs it, also across an upgrade.
//! - A client from outside the VPC reaches only listeners whose allowed sources include it.
//! - A node that has a namespace connects from the machine's own only to host ports.
//! - A draining target is reported as idle only if no proxy process has anything in flight to it.
//! - The number of connections and flows is bounded, each has a timeout, and no node, listener, client or target can
//!   take all of them.
//! - The process that serves traffic can enter no namespace and, under root, sees only its own directory.
//! - A port or host name stays with the listener that claimed it first.
//!
//! **Not here**: HTTP and the selection of targets (`barque-proxy-http`), the compilation of configurations
//! (`barque-traffic`), and the creation of namespaces (`barque-host`).
//!
//! **Modules**
//! - Configuration: `proxy`, `catalog`, `node`, `group`, `service`, `certificate`.
//! - Traffic: `ports`, `routes`, `accept`, `tcp`, `udp`, `activity`, `proxy_protocol`, `network`,
//!   `target_stream`, `health`.
//! - Processes: `process`, `confine`, `broker`, `control`, `handover`, `supervisor`.

mod accept;
mod activity;
mod broker;
mod catalog;
mod certificate;
mod confine;
mod control;
mod error;
mod group;
mod handover;
mod health;
mod network;
mod node;
mod ports;
mod process;
mod proxy;
mod proxy_protocol;
mod routes;
mod service;
mod supervisor;
mod target_stream;
mod tcp;
mod udp;

pub use confine::confine;
pub use process::serve;
pub use proxy::Proxy;
pub use supervisor::{Launcher, Supervisor, is_serving, stop};
