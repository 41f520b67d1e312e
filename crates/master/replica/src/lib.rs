//! A typed handle over consensus for proposing commands, reading the replicated state and watching its
//! changes.
//!
//! ```text
//! propose(Command) -> encode -> consensus -> committed -> decode -> State::apply -> Applied (to the proposer)
//!                                                                        |-> changes (to watchers)
//!                                                                        '-> events and evicted tasks (to the archive)
//! ```
//!
//! **Invariants**
//! - A proposal's result comes from *this* master's state machine, so the proposer can read its own write
//!   here.
//! - A linearizable read sees every write acknowledged before it began, on any master.
//! - A proposal carries the time of a majority of the voters, whatever this master's clock says.
//! - Watchers receive changes in log order without gaps, or are notified that their cursor has expired.
//! - An entry that cannot be decoded halts the master, because skipping it would make its state diverge.
//! - A halted master serves neither proposals nor reads. A master also halts if its state digest differs from
//!   the majority's; `barque-dispatcher` compares the digests.
//! - A cluster created from another cluster's state ([`StateCopy`], [`Survivor`]) starts above every index of
//!   that cluster.
//! - Placement views are updated incrementally, so the cost of a decision is proportional to the changes
//!   since the last one.
//!
//! **Not here**: command semantics (`barque-state`), their encoding (`barque-codec`), Raft
//! (`barque-consensus`), authorization of proposals (`barque-context`).

mod alarms;
mod archive;
mod clock;
mod control_loops;
mod copy;
mod digests;
mod disk;
mod drill;
mod error;
mod feed;
mod health;
mod history;
mod machine;
mod masters;
mod origins;
mod read_guard;
mod replica;
pub mod simulation;
mod subscriptions;
mod views;

pub use alarms::{AlarmKind, Alarms, HealthAlarm};
pub use archive::{
    Archive, ArchiveError, ArchiveLimits, ArchivePage, ArchiveSearch, PastEventPage, PastEventSearch,
};
pub use barque_consensus::{LeaderToken, MembershipError};
pub use clock::wall_clock;
pub use control_loops::ControlLoops;
pub use copy::{Contents, StateCopy, Survivor};
pub use digests::Checkpoint;
pub use disk::{DiskShortage, Disks, free_bytes_min};
pub use drill::DrillReservation;
pub use error::{ProposeError, ReadError};
pub use feed::{FEED_SUBSCRIPTION_KIND, FeedGap, FeedItem, FeedPosition, FeedSubject};
pub use health::{BLOB_KIND, Health};
pub use history::{Change, CursorExpired};
pub use machine::Machine;
pub use masters::MasterAction;
pub use replica::{ConsensusHandle, Consistency, Replica, ReplicaConfig};
