//! The life of one task on its machine, as a pure step function.
//!
//! ```text
//! facts --observe--> TaskRun --step(now)--> actions + when to look again
//!                       \--report()--> what the masters are told
//! ```
//!
//! The agent keeps one [`TaskRun`] for each task. It carries out the actions of a [`Step`], tells the engine what became of
//! them as [`Fact`]s, and steps again at the latest at `wake_at`. What of a run must survive the agent is its [`Progress`]:
//! plain data. After a restart [`TaskRun::resume`] makes a run of it and [`TaskRun::adopt`] compares it with what the
//! runtime has.
//!
//! ```text
//! sandbox, pulls (all at once) -> create -> start (dependsOn) -> RUNNING
//!      any failure -> Task failed to start \            / an essential container ends, or a stop is wanted
//!                                           v          v
//!            STOPPING: SIGTERM in reverse order, stop time-out, SIGKILL -> (DEPROVISIONING) -> STOPPED -> cleaned up
//! ```
//!
//! **Invariants**
//! - No container is started twice: not by a second step, not by a second fact, not after a restart.
//! - STOPPED is final, and status never moves back.
//! - An action under way is not issued again; every action has a deadline, so a hanging runtime is reported.
//! - A task is STOPPED only when none of its containers can be running. What cannot be killed stays STOPPING, and says why.
//! - The same facts at the same times give the same steps.
//!
//! **Not here**: Docker, clocks, disks and the network (`barque-agent`); which tasks there should be (`barque-state`).
//!
//! Map: [`run`] the memory of one task, [`fact`] and [`action`] its two sides, `observe` and `adopt` what facts change,
//! `step` what to do next with `graph`, `health`, `restart`, `stop` and `retry`, `report` what is told, [`settings`] the numbers.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

pub mod action;
mod adopt;
pub mod fact;
mod graph;
mod health;
mod observe;
mod report;
mod restart;
mod retry;
pub mod run;
pub mod settings;
mod step;
mod stop;

pub use action::{Action, Step};
pub use fact::{Fact, Failure, FailureKind, Observed, ObservedState, Started};
pub use run::{ContainerProgress, Phase, Progress, StopCause, TaskRun};
pub use settings::Settings;
