//! Plans the leader's next commands for services, capacity and stopped tasks.
//!
//! ```text
//! (state, service, now, seed) --> census of its tasks --> start? --> stop? --> retire, complete --> Plan
//! ```
//!
//! [`plan()`] compares a service with its desired state and returns commands and a wake-up time. It is
//! level-triggered: nothing is carried between plans, so a new leader continues where the old one stopped.
//! [`Watchlist`] returns the services that events affect, [`plan_cleanup`] purges old stopped tasks,
//! [`plan_drains`] ends drains at their deadlines, and [`capacity`] places waiting tasks and sizes fleets.
//!
//! **Invariants**
//! - Once a plan's commands are applied and nothing else has changed, the next plan is empty. Convergence
//!   takes a few plans if several revisions compete for capacity or the circuit breaker trips, and more for
//!   large scale-outs.
//! - No plan takes the RUNNING tasks below `minimumHealthyPercent`, except by stopping tasks that failed a
//!   health check, and none starts a task beyond `maximumPercent`.
//! - The working revision is repaired and drained until a new one has taken over.
//! - One broken instance neither delays tasks on the others nor trips the circuit breaker.
//! - Tasks that are being replaced do not count when their replacements are spread.
//! - Every command is bounded in bytes ([`batch`]).
//! - An unbalanced service moves tasks only while each move improves the balance.
//! - A task whose agent is disconnected is replaced but not stopped, because its container may still be
//!   running.
//! - Every plan's [`Report`] states what it did and what it is waiting for, and every wait has an event or a
//!   `wake_at`.
//!
//! **Not here**: running plans and proposing their commands, and detecting disconnected agents
//! (`barque-controller`); choosing instances (`barque-placement`); and the final check (`barque-state`
//! validates every decision).
//!
//! **Modules**
//! - Planning a service: [`mod@plan`] defines a plan, `service` orders its parts, `idle` skips idle services,
//!   `service_tasks` classifies tasks, and `launch` chooses the tasks to start.
//! - Deployments: `deployment/` has the bounds of rolling deployments, the stages of the others and their
//!   completion; `traffic` the load balancer shifts; `task_set` externally controlled services; `daemon/`
//!   services with one task per instance.
//! - Failures: `failures` and `throttle` handle tasks that keep failing, `stall` explains missing progress,
//!   and `lost` replaces tasks of disconnected agents.
//! - Other concerns: `rebalance`, `drain`, `release`, `close`, `cleanup`, and `message` for service events.
//! - Support: [`view`] builds placement views, `view_cache` caches them, `workload` describes GPU demand, and
//!   `wake` and `watchlist` map events to services.
//!
//! # Examples
//! Plan a new service and apply the commands. The next plan is empty.
//!
//! ```
//! use barque_reconcile::plan;
//! use barque_state::builder::Builder;
//!
//! let mut cluster = Builder::new("default");
//! let instance = cluster.instance(1, "us-east-1a", 2048, 4096);
//! let web = cluster.definition("web", 256, 512, &[]);
//! let service = cluster.service("site", &web, 2);
//!
//! let seed = 7;
//! for command in plan(cluster.state(), &service, cluster.now(), seed).commands {
//!     cluster.accept(command);
//! }
//!
//! assert_eq!(cluster.state().assigned_to(instance).count(), 2);
//! assert!(plan(cluster.state(), &service, cluster.now(), seed).is_empty());
//! ```
#![no_std]
#![warn(missing_docs)]

extern crate alloc;

pub mod batch;
pub mod capacity;
mod cleanup;
mod close;
mod daemon;
mod deployment;
mod drain;
mod failures;
mod idle;
mod launch;
pub mod listeners;
mod lost;
mod message;
mod misfit;
pub mod plan;
mod rebalance;
mod release;
mod rng;
mod service;
mod service_tasks;
mod stall;
mod start;
mod stop;
mod task_counts;
mod task_set;
mod throttle;
mod traffic;
pub mod view;
mod view_cache;
mod wake;
mod watchlist;
mod workload;

pub use cleanup::{Retention, plan_cleanup};
pub use lost::{LOSS_WINDOW_MS, MASS_LOSS_INSTANCES_MIN, MassLoss, mass_loss};
pub use message::is_steady;
pub use misfit::misfit;
pub use plan::{Note, Plan, Report};
pub use rebalance::{Move, moves};
pub use release::{affects_drains, plan_drains};
pub use service::{plan, plan_full, plan_with};
pub use stall::report_failure;
pub use task_counts::{Reservation, TaskCounts, healthy_count, reservation, task_counts};
pub use task_set::stability;
pub use traffic::{RuleWeights, TrafficShift};
pub use view_cache::{TENTATIVE_CHARGE_MS, ViewCache};
pub use watchlist::Watchlist;
pub use workload::with_gpu_workload;
