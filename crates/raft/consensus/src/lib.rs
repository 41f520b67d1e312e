//! Barque consensus: one log, agreed on by all masters, applied by each to its own copy of the state machine.
//!
//! ```text
//! propose (any node) -> leader's log -> fsync on a majority -> committed -> apply on every node
//!         ^                                                                      |
//!         +---------------- outcome, from the asking node's own apply -----------+
//! ```
//!
//! # Invariants
//! - **Acknowledged means on disk on a majority**, and applied on the node that was asked: whoever learns an outcome
//!   can read it there.
//! - **A payload is applied at most once per [`Consensus::propose`]**: it is proposed again only after the log has
//!   proved that it never will be applied otherwise.
//! - [`Consensus::read_barrier`] is linearizable on every node and trusts no clock. [`LeaderToken`] trusts clocks to
//!   run at about the same speed, and permits only what is checked again when it is applied.
//! - Nothing is sent to, and nothing accepted from, a node of another cluster.
//! - **A vote belongs to a data directory**, not to a name: a node whose directory is not the one in the membership neither votes, nor
//!   stands for election, nor acknowledges entries.
//! - The voters change only if a majority of the old ones and of the new ones has just answered the leader.
//! - Consensus, its timers and its port run on threads of their own; log writes and apply each on one more.
//! - A node that cannot write its log, whose state machine refuses an entry, or one of whose tasks panics, stops for good and says why.
//!
//! # Not here
//! What is proposed and by whom (`replica` and above), how it is kept on disk (`storage`).
//!
//! # Map
//! `node` start to end | [`Remains`] what a stopped one has | `operation` propose, read, members, status, word to the leader | [`StateMachine`] | `waiting` for outcomes |
//! `batch` one call for many | `append` in rounds | `forwarded` once and not twice | `leadership`, `hand_over` | `slow_disk` hands it over | `transport` gRPC between masters | [`autopilot`] who should vote |
//! `membership` founding, directory identities, addresses |
//! `timing` deadlines | `pulse` heartbeats | `links` probes of peers | `readiness` | `witness` reads without heartbeats | `supervisor` tasks | `config` | `error`

mod append;
pub mod autopilot;
mod batch;
mod config;
mod core;
mod error;
mod forwarded;
mod hand_over;
mod leadership;
mod links;
mod membership;
mod node;
mod operation;
mod pulse;
mod readiness;
mod remains;
mod slow_disk;
mod state_machine;
mod supervisor;
mod timing;
mod transport;
mod waiting;
mod witness;

pub use barque_storage::{Encode, Halt, Node, OpenError};
pub use config::{ConsensusConfig, PAYLOAD_BYTES_MAX};
pub use error::{MembershipError, ProposeError, ReadError, StartError};
pub use leadership::{LeaderToken, Leadership};
pub use node::Consensus;
pub use operation::Proposed;
pub use operation::status::{Role, Status};
pub use remains::{Remains, present_cluster};
pub use state_machine::StateMachine;
pub use timing::Timing;
pub use transport::RaftServer;
