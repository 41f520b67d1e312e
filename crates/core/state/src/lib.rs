//! Replicated state of all clusters.
//!
//! [`State::apply`] is the only way to change it. Given the same entries, every master ends in the same state.
//!
//! **Invariants**
//! - No clock, no randomness, no I/O (`no_std`), ordered maps only, integers only. Time is the entry's:
//!   `now = max(now, entry.proposed_at)`.
//! - `apply` is total: any command gets an [`Output`] or a [`Rejection`], never a panic. What it rejects changes
//!   nothing but the clock, the digest and the memory of requests; what the clock makes expire may go.
//! - A request ([`RequestId`]) that is in the log twice is applied once, within [`REQUEST_KEPT_MS`] and
//!   [`REQUESTS_MAX`], and within [`REQUESTS_MIN`] whatever the clock says.
//! - A decision (a command that a controller made) is checked again here: CPU, memory, ports and devices of an instance
//!   are never oversold, `distinctInstance` never broken, and no service's scheduler leaves it fewer healthy tasks than
//!   `minimumHealthyPercent` asks for, whoever decided and however stale its view was.
//! - An address of the task network belongs to one task at most, until its agent has said that nothing of it is left.
//! - `last_status` of a task only moves up, STOPPED is final, `stopped_reason` is set once.
//! - Indexes always equal what a scan would give ([`State::check`]).
//! - The digest folds every applied entry: masters at the same index have the same digest.
//!
//! **Not here**: how an entry is encoded (`barque-codec`), who decides what to run where (`barque-placement`,
//! `barque-reconcile`), heartbeats, logs and metrics (never in the log).
//!
//! Map: [`command`] what may be asked, [`entry`] how it arrives, [`event`] what happened, [`Subject`] to what, [`rejection`] why not,
//! [`request`] what was answered before, [`health`] who counts as healthy, `apply/` one file per aggregate, `table/` the maps and their indexes,
//! [`Capture`] a state to make a snapshot of, `check` the invariants, [`clock`] how masters tell time, `digest` the fold of what was applied, [`builder`] states for tests.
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
pub mod entry;
pub mod event;
pub mod health;
pub mod rejection;
pub mod request;
mod state;
mod subject;
mod table;

pub use apply::after_step;
pub use capture::Capture;
pub use command::Command;
pub use entry::{Applied, Entry, Output, RequestId};
pub use event::Event;
pub use rejection::{AccessRejection, CapacityRejection, NetworkRejection, Rejection};
pub use request::{RequestOutcome, RequestUse, TokenUse};
pub use state::{State, StateParts};
pub use subject::Subject;
pub use table::{
    GroupUsage, INACTIVE_SERVICE_KEPT_MS, InstanceBrief, REQUEST_KEPT_MS, REQUESTS_MAX, REQUESTS_MIN,
    TOKENS_MAX, TaskBrief, Usage, zone_number,
};

/// The feature level from which unplaced tasks count for the circuit breaker, and from which `apply` enforces the lower
/// bound of a service for RUNNING tasks that are not healthy yet.
pub const SCHEDULING_LEVEL: u32 = 3;
