//! The replicated state machine for all clusters.
//!
//! [`State::apply`] is the only way to change the state. Given the same entries, every master reaches the
//! same state.
//!
//! **Invariants**
//! - No clock, no randomness, no I/O (`no_std`), ordered maps only, integers only. Time comes from the
//!   entries: `now = max(now, entry.proposed_at)`.
//! - `apply` is total: every command yields an [`Output`] or a [`Rejection`], never a panic. A rejected
//!   command changes only the clock, the digest and the request table, and expires what the new time makes
//!   due.
//! - A request ([`RequestId`]) that is in the log twice is applied once, within [`REQUEST_RETENTION_MS`] and
//!   [`REQUESTS_MAX`], and within [`REQUESTS_MIN`] regardless of the clock.
//! - Controller decisions are validated again on apply, however stale the controller's view was: an
//!   instance's CPU, memory, ports and devices are never oversubscribed, `distinctInstance` is never
//!   violated, and the scheduler never leaves a service fewer healthy tasks than `minimumHealthyPercent`
//!   requires. A stopping task's successor may be assigned before it has
//!   stopped; see [`State::claimed_usage`].
//! - An address in a VPC belongs to at most one interface. A task holds its address until its agent reports
//!   the task as fully removed.
//! - A task's `last_status` never decreases, STOPPED is final, and `stopped_reason` is set once.
//! - A request to stop a running service task that clients can
//!   find starts a drain. The task's assignment does not change until the drain ends.
//! - Indexes always match a full scan ([`State::check`]).
//! - The digest covers every applied entry: masters at the same index have the same digest.
//!
//! **Not here**: entry encoding (`barque-codec`), scheduling decisions (`barque-placement`,
//! `barque-reconcile`), and heartbeats, logs and metrics, which are never in the log.
//!
//! **Modules**
//! - Input and output: [`command`], [`entry`], [`event`] with its [`Subject`], [`rejection`], and [`request`]
//!   for deduplication. [`version`] defines what conditional commands compare.
//! - The resources of services other than ECS: [`store`], and [`iam`] for the rows of users and policies.
//! - Transitions and storage: `apply/` has one file per aggregate, and `table/` the maps and their indexes.
//! - Verification: `check` tests the invariants, and `digest` hashes the applied entries.
//! - Support: [`health`] of tasks, the masters' [`clock`], [`Capture`] for snapshots, and [`builder`] for
//!   test states.
//!
//! # Examples
//! A request that is in the log twice takes effect once.
//!
//! ```
//! use barque_model::{ClusterName, Timestamp};
//! use barque_state::command::CreateCluster;
//! use barque_state::{Command, Entry, RequestId, State};
//!
//! let name = ClusterName::new("prod").unwrap();
//! let entry = Entry {
//!     index: 1,
//!     proposed_at: Timestamp(1_000),
//!     request: RequestId(42),
//!     principal: "admin".into(),
//!     calls: Vec::new(),
//!     command: Command::CreateCluster(CreateCluster { name, tags: Vec::new() }),
//! };
//!
//! let mut state = State::default();
//! let first = state.apply(&entry);
//! assert!(first.outcome.is_ok() && !first.events.is_empty());
//!
//! let retry = state.apply(&Entry { index: 2, ..entry });
//! assert!(retry.outcome.is_ok() && retry.events.is_empty());
//! ```
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

mod apply;
pub mod builder;
mod capture;
mod check;
pub mod clock;
pub mod command;
mod digest;
mod encryption;
pub mod entry;
pub mod event;
pub mod fargate;
mod grant;
pub mod health;
pub mod iam;
pub mod rejection;
pub mod request;
pub mod routes;
mod routing;
mod state;
mod subject;
mod table;
pub mod version;
pub mod volume;

pub use apply::{NetworkTables, after_step};
pub use barque_store as store;
pub use capture::Capture;
pub use command::Command;
pub use entry::{Applied, Entry, Output, RequestId};
pub use event::Event;
pub use rejection::{CapacityRejection, NetworkRejection, Rejection};
pub use request::{RequestOutcome, RequestRecord, TokenRecord};
pub use state::{State, StateParts};
pub use subject::Subject;
pub use table::{
    GroupUsage, INACTIVE_SERVICE_RETENTION_MS, InstanceSummary, REQUEST_RETENTION_MS, REQUESTS_MAX,
    REQUESTS_MIN, TOKENS_MAX, TaskSummary, Usage, zone_key,
};
