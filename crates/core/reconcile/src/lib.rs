//! What the leader does next about services and stopped tasks, as commands.
//!
//! ```text
//! (state, service, now, seed) --> census of its tasks --> start? --> stop? --> retire, complete --> Plan
//! ```
//!
//! [`plan()`] looks at the state, says what is missing and when to look again. It is level-triggered: nothing is
//! remembered between plans, so a new leader carries on where the old one fell. [`affected`] names the services that an
//! event concerns, [`plan_cleanup`] lets old stopped tasks go, [`capacity`] places tasks that wait and sizes fleets.
//!
//! **Invariants**
//! - A second plan on the same state, once the commands of the first are applied and nothing else happened, is empty. If
//!   several revisions share the room or the circuit breaker trips, it takes a few plans to get there. Large starts take more.
//! - No plan takes the RUNNING tasks below `minimumHealthyPercent`, except by stopping tasks that failed a health check,
//!   and none starts a task beyond `maximumPercent`.
//! - The working revision is healed and drained until a new one has taken over.
//! - One broken instance neither delays tasks on the others nor trips the circuit breaker.
//! - Tasks that are being replaced do not count when their replacements are spread.
//! - Every command is bounded in bytes ([`batch`]).
//! - A service that stands unevenly moves tasks only as long as each move makes it more even.
//! - A task whose agent is silent is replaced but not stopped for it: silence says nothing about the container.
//! - Every plan says in its [`Report`] what it did and what it waits for; whatever it waits for has an event or a
//!   `wake_at`.
//!
//! **Not here**: who runs plans and proposes their commands (`barque-controller`), who decides that an agent is silent
//! (also there), which instance is best (`barque-placement`), and the last word (`barque-state` checks every decision).
//!
//! Map: [`mod@plan`] what a plan is, `rest` who needs none, `service` the order of its parts, `census` how the tasks stand,
//! `deployment/` the bounds of a rolling deployment, the stages of the others and the end of both, `traffic` what they ask of a
//! load balancer, `daemon/` services of one task per instance, `task_set` those that somebody else steers, `rebalance` tasks that
//! move to where fewer are, `launch` which tasks start, `failures` and `throttle` tasks that keep failing,
//! `stall` why a service makes no progress, `lost`, `drain`, `close` and `cleanup` one concern each, `message` what users read,
//! [`view`] the state as placement sees it, `kept` the same for many decisions, `workload` what GPUs are kept usable for, `wake`
//! who is concerned by an event.
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

pub mod batch;
pub mod capacity;
mod census;
mod cleanup;
mod close;
mod daemon;
mod deployment;
mod drain;
mod draw;
mod failures;
mod kept;
mod launch;
mod lost;
mod message;
pub mod plan;
mod rebalance;
mod rest;
mod service;
mod stall;
mod start;
mod stop;
mod tally;
mod task_set;
mod throttle;
mod traffic;
pub mod view;
mod wake;
mod workload;

pub use cleanup::{Retention, plan_cleanup};
pub use kept::{KeptViews, PROMISE_MS};
pub use lost::{LOSS_WINDOW_MS, MASS_LOSS_INSTANCES_MIN};
pub use plan::{Note, Plan, Report};
pub use rebalance::{Move, moves};
pub use service::{plan, plan_thoroughly, plan_with};
pub use stall::report_failure;
pub use tally::{Reservation, Tally, reservation, tally};
pub use task_set::stability;
pub use traffic::TrafficShift;
pub use wake::affected;
pub use workload::packing_gpus;
