//! The leader's reconciliation driver: wakes services when a change affects them, plans, and proposes the
//! resulting commands.
//!
//! ```text
//! state changes --affected--> queue --plan (pure)--> commands --propose--> state changes ...
//! a plan's wake_at ---------> queue
//! ```
//!
//! **Invariants**
//! - The driver runs only while this master holds the leader lease. The state validates its proposals again,
//!   so a driver that has just lost leadership does no harm.
//! - It is level-triggered: a new leader plans every service once, and again after each change that affects
//!   it. Correctness never depends on having seen an event.
//! - A new leader starts with a linearizable read, so it never repeats a decision of an earlier leader that
//!   it has not applied yet. A command with an unknown outcome is retried under the same request ID before
//!   anything else is planned for its service.
//! - A plan that panics or is rejected is retried with exponential backoff, without affecting other services.
//! - Each service has at most one plan in progress. A change during that plan triggers another.
//!
//! **Modules**
//! - `driver` is the main loop, `wake_queue` holds the due jobs, and `execute` executes plans.
//! - `traffic` shifts traffic and `alarms` polls alarm states during deployments.
//! - `fleet` manages the machines of capacity providers, and `autopilot` promotes and replaces masters.
//!
//! **Not here**: the contents of plans (`barque-reconcile`), task placement (`barque-placement`), agent
//! liveness (`barque-dispatcher`).

mod alarms;
mod autopilot;
mod driver;
mod error;
mod execute;
mod fleet;
mod launch;
mod traffic;
mod wake_queue;

pub use alarms::{AlarmSource, FetchAlarms, NoAlarms};
pub use autopilot::Autopilot;
pub use barque_reconcile::Retention;
pub use driver::Controller;
pub use error::ProviderError;
pub use fleet::{FleetConfig, FleetOrder, Fleets, MachineProvisioner};
pub use launch::{Credentials, Launch};
pub use traffic::{NoLoadBalancer, Traffic};
