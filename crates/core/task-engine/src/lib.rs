//! The lifecycle of one task on its host, as a pure state machine.
//!
//! ```text
//! facts --observe--> TaskRun --step(now)--> actions + next wake-up time
//!                       \--report()--> status report for the masters
//! ```
//!
//! The agent keeps one [`TaskRun`] per task. It executes the actions of a [`Step`], passes their results to
//! the engine as [`Fact`]s, and steps again no later than `wake_at`. [`Progress`] is the part of a run that
//! the agent persists. After a restart, [`TaskRun::resume`] rebuilds the run from it and [`TaskRun::adopt`]
//! reconciles the run with the runtime's containers.
//!
//! ```text
//! sandbox, pulls (concurrent) -> create -> start (dependsOn) -> RUNNING
//!    any failure -> Task failed to start \            / an essential container exits, or a stop is requested
//!                                         v          v
//!    STOPPING: SIGTERM in reverse order, stop timeout, SIGKILL -> (DEPROVISIONING) -> STOPPED -> cleaned up
//! ```
//!
//! **Invariants**
//! - No container is started twice, despite repeated steps, duplicate facts or agent restarts.
//! - STOPPED is final, and the status never regresses.
//! - An action in flight is not issued again. Every action has a deadline, so a hanging runtime is reported.
//! - A task is STOPPED only when none of its containers can be running. A task with a container that cannot
//!   be killed stays STOPPING and reports the reason.
//! - A task starts only when it fits beside the host's other tasks, including stopping ones ([`Reservations`]).
//! - The same facts at the same times give the same steps.
//!
//! **Not here**: Docker, clocks, disks and the network (`barque-agent`); the desired state (`barque-state`).
//!
//! **Modules**
//! - State, input and output: [`run`], [`settings`], [`fact`], [`action`], `report`.
//! - Applying facts: `observe`, `adopt`.
//! - Choosing actions: `step`, using `graph`, `health`, `restart`, `stop` and `retry`.
//!
//! # Examples
//! A container is created once its sandbox and its image are ready.
//!
//! ```
//! use barque_model::{ContainerDefinition, TaskId, Timestamp};
//! use barque_task_engine::{Action, Fact, Settings, TaskRun};
//!
//! let web = ContainerDefinition { name: "web".into(), image: "nginx".into(), ..Default::default() };
//! let mut run = TaskRun::new(TaskId(1), vec![web], Settings::default());
//! let now = Timestamp(0);
//! assert_eq!(run.step(now).actions, [Action::CreateSandbox, Action::Pull { image: "nginx".into() }]);
//!
//! run.observe(Fact::SandboxCreated, now);
//! let image_digest = "sha256:4c0f".into();
//! run.observe(Fact::Pulled { image: "nginx".into(), image_digest, is_from_registry: true }, now);
//! assert_eq!(run.step(now).actions, [Action::Create { container: "web".into() }]);
//! ```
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
mod reservations;
mod restart;
mod retry;
pub mod run;
pub mod settings;
mod step;
mod stop;

pub use action::{Action, Step};
pub use fact::{Fact, Failure, FailureKind, Observed, ObservedState, Started};
pub use reservations::Reservations;
pub use run::{ContainerProgress, Phase, Progress, StopCause, TaskRun};
pub use settings::Settings;
