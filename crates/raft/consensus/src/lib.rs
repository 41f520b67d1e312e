//! Raft consensus for Barque: one log, replicated across the masters and applied by each to its own state
//! machine.
//!
//! ```text
//! propose (any node) -> leader's log -> fsync on a quorum -> committed -> apply on every node
//!         ^                                                                    |
//!         +------------- outcome, from the proposing node's own apply ---------+
//! ```
//!
//! # Invariants
//! - **An acknowledged entry is durable on a quorum** and applied on the proposing node, so the caller can
//!   read its own write there.
//! - **A payload is applied at most once per [`Consensus::propose`]**: it is retried only after the log
//!   proves that the earlier attempt can never be applied.
//! - [`Consensus::read_barrier`] (read index) is linearizable on every node and does not depend on clocks,
//!   unless that node is configured with [`ReadMode::Lease`]. [`LeaderToken`] (leader lease) assumes bounded
//!   clock drift, and guards only actions that are validated again when applied.
//! - The total size of the snapshots that a node builds is linear in the size of the entries and the state.
//! - No message is sent to or accepted from a node of another cluster.
//! - **A vote belongs to a data directory**, not to a name: a node whose directory differs from the one in
//!   the membership does not vote, campaign or acknowledge entries.
//! - The voter set changes only if quorums of both the old and the new set have just responded to the leader.
//! - Consensus, its timers and its port run on dedicated threads; log writes and apply each have one more.
//! - A node halts permanently and reports the cause if it cannot write its log, its state machine rejects an
//!   entry, or one of its tasks panics.
//!
//! # Not here
//! The content and origin of proposals (`replica` and above); on-disk storage (`storage`).
//!
//! # Modules
//! - Lifecycle: `node`, `supervisor`, `readiness`, `config`, `timing`, `error`, and [`OfflineNode`] for a
//!   stopped node's data.
//! - API: `operation` (propose, read, membership, status, messages to the leader) and [`StateMachine`].
//! - Writes: `append` (batched appends), `batch` (request coalescing), `forwarded` (deduplication), `pending`
//!   (pending outcomes), `compaction` (snapshots and log purges).
//! - Reads: `follower_read` and `lease` (reads without a heartbeat round).
//! - Leadership: `leadership`, `leadership_transfer`, `slow_disk` (transfers away from a slow disk), `ticker`
//!   (heartbeats), `links` (peer probes), `health` (reachability and lag of the members), `clocks` (their time).
//! - Membership: `membership` (bootstrap, directory identities, addresses) and [`autopilot`] (voter
//!   selection).
//! - `transport`: gRPC between masters.

mod append;
pub mod autopilot;
mod batch;
mod clocks;
mod compaction;
mod config;
mod core;
mod error;
mod follower_read;
mod forwarded;
mod health;
mod leadership;
mod leadership_transfer;
mod lease;
mod links;
mod membership;
mod node;
mod offline_node;
mod operation;
mod pending;
mod readiness;
mod slow_disk;
mod state_machine;
mod supervisor;
mod ticker;
mod timing;
mod transport;

pub use barque_storage::{Encode, Halt, Node, OpenError, Usage};
pub use clocks::Clocks;
pub use compaction::SnapshotPolicy;
pub use config::{ConsensusConfig, PAYLOAD_BYTES_MAX};
pub use error::{MembershipError, ProposeError, ReadError, StartError};
pub use health::MemberHealth;
pub use leadership::{LeaderToken, Leadership};
pub use lease::ReadMode;
pub use node::Consensus;
pub use offline_node::{OfflineNode, current_cluster_id};
pub use operation::Proposed;
pub use operation::status::{Role, Status};
pub use readiness::Unready;
pub use state_machine::StateMachine;
pub use timing::Timing;
pub use transport::RaftServer;
