//! How masters reach each other: gRPC, one lane per purpose, and who may speak on it.

mod client;
mod message;
mod network;
mod routes;
mod server;

pub(crate) use client::{Lane, Peers, never_sent};
pub(crate) use network::Network;
pub use server::RaftServer;
pub(crate) use server::raft_server;

/// Metadata key: the caller's cluster.
const CLUSTER_ID: &str = "barque-cluster-id";
/// Metadata key: the caller's node id.
const FROM_NODE: &str = "barque-from-node";
/// Metadata key: the node id the caller means.
const TO_NODE: &str = "barque-to-node";
/// Metadata key: the id of the data directory that the caller's membership records for the callee.
const TO_DIRECTORY: &str = "barque-to-directory";

/// No message is larger: the log gives at most 2 MiB and one entry at once, a snapshot chunk is 1 MiB.
const MESSAGE_BYTES_MAX: usize = 8 << 20;
/// How much of a snapshot one message carries.
const CHUNK_BYTES: usize = 1 << 20;
