//! The gRPC transport between masters, with one connection per traffic class and checks of each caller's
//! identity.

mod client;
mod message;
mod network;
mod routes;
mod server;
mod unanswered;

pub(crate) use client::{Lane, Peers, never_sent};
pub(crate) use network::Network;
pub use server::RaftServer;
pub(crate) use server::raft_server;

/// Metadata key for the caller's cluster ID.
const CLUSTER_ID: &str = "barque-cluster-id";
/// Metadata key for the caller's node ID.
const FROM_NODE: &str = "barque-from-node";
/// Metadata key for the intended callee's node ID.
const TO_NODE: &str = "barque-to-node";
/// Metadata key for the data directory ID that the caller's membership records for the callee.
const TO_DIRECTORY: &str = "barque-to-directory";

/// Maximum message size. A log read returns at most 2 MiB plus one entry, and a snapshot chunk is 1 MiB.
const MESSAGE_BYTES_MAX: usize = 8 << 20;
/// Size of a snapshot chunk.
const CHUNK_BYTES: usize = 1 << 20;
