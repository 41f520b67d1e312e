//! The typed handle over consensus: commands go in, the replicated state can be read, changes can be watched.
//!
//! ```text
//! propose(Command) -> encode -> consensus -> committed -> decode -> State::apply -> Applied (to the proposer)
//!                                                                        |-> changes (to watchers)
//!                                                                        '-> what happened, and tasks that left the state (to the archive)
//! ```
//!
//! **Invariants**
//! - A proposal is answered by what *this* master's state machine made of it: whoever proposed reads his own write here.
//! - A linearizable read sees every write acknowledged before it began, whichever master answered that write.
//! - Changes come in the order of the log, without gaps, or the watcher is told that its cursor has expired.
//! - An entry that cannot be decoded halts the master: skipping it would make it differ from the others.
//! - A master that halted answers neither proposals nor reads. One reason to halt is a state whose digest differs from the
//!   majority's; comparing them is `barque-dispatcher`'s work.
//!
//! - A cluster that begins with the state of another one ([`StateCopy`], [`Survivor`]) begins above every index of that one.
//! - The views that placement keeps follow the state: a decision costs what has changed since the last one.
//!
//! **Not here**: what commands mean (`barque-state`), how they are encoded (`barque-codec`), Raft (`barque-consensus`),
//! who may propose (`barque-operations`).

mod archive;
mod clock;
mod copy;
mod digests;
mod disk;
mod error;
mod history;
mod machine;
mod masters;
mod replica;
pub mod simulation;
mod single_read;
mod views;

pub use archive::{
    Archive, ArchiveError, ArchiveLimits, ArchivePage, ArchiveSearch, PastEventPage, PastEventSearch,
};
pub use barque_consensus::{LeaderToken, MembershipError};
pub use clock::wall_clock;
pub use copy::{Contents, StateCopy, Survivor};
pub use digests::Checkpoint;
pub use disk::{DiskShortage, Disks, free_bytes_min};
pub use error::{ProposeError, ReadError};
pub use history::{Change, CursorExpired};
pub use machine::Machine;
pub use masters::MasterAction;
pub use replica::{ConsensusHandle, Consistency, Replica, ReplicaConfig};
