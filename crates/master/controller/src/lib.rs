//! The driver of the leader's control loops, and the loops of ECS.
//!
//! ```text
//! state changes --affected--> queue --reconcile--> proposals --> state changes ...
//! a pass's timer -----------> queue
//! ```
//!
//! **Invariants**
//! - A pass starts only while this master holds the leader lease, and ends with its term. The state validates
//!   proposals again, so a pass that has just lost leadership does no harm.
//! - Loops are level-triggered: a new leader reconciles every key once, and again after each change that affects it.
//! - A new leader starts with a linearizable read, so it never repeats a decision of an earlier leader that
//!   it has not applied yet. A command with an unknown outcome is retried under the same request ID before
//!   anything else is planned for its key.
//! - A pass that fails or panics is retried with backoff, without affecting other keys. A panic, or a minute of
//!   failures, raises an alarm that names the key. So does a row that a pass over many rows has to `skip`.
//! - Each key has at most one pass in progress. A change during that pass triggers another.
//! - An unused loop has no timer, and entries that do not concern a loop do not wake it.
//!
//! **Modules**
//! - `reconciler` and `periodic` are what a loop implements. `driver` runs it, with a `wake_queue` of its due keys.
//! - `scheduler` makes the plans of ECS, and `execute` executes them.
//! - `traffic` shifts traffic and `alarms` polls alarm states during deployments.
//! - `fleet` manages the machines of capacity providers, and `autopilot` promotes and replaces masters.
//!
//! **Not here**: the contents of plans (`barque-reconcile`), task placement (`barque-placement`), agent
//! liveness (`barque-dispatcher`).

mod alarms;
mod autopilot;
mod controller;
mod driver;
mod error;
mod execute;
mod fleet;
mod follower;
mod launch;
mod periodic;
mod reconciler;
mod scheduler;
mod skip;
mod traffic;
mod wake_queue;

pub use alarms::{AlarmSource, FetchAlarms, NoAlarms};
pub use autopilot::Autopilot;
pub use barque_reconcile::Retention;
pub use controller::Controller;
pub use driver::{Loop, drive};
pub use error::{Panic, ProviderError, contain};
pub use fleet::{FleetOrder, Fleets, MachineProvisioner};
pub use follower::follow_leader;
pub use launch::{Credentials, Launch};
pub use periodic::{EVERYTHING, Periodic, repeat};
pub use reconciler::{Leader, PassResult, Reconciler};
pub use skip::{contain_row, skip_row};
pub use traffic::{NoLoadBalancer, Traffic};
