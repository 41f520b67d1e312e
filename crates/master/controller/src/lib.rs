//! The leader's driver: wakes services when something concerns them, plans, proposes what the plan says.
//!
//! ```text
//! changes of the state --affected--> queue --plan (pure)--> commands --propose--> changes of the state ...
//! a plan's wake_at ----------------> queue
//! ```
//!
//! **Invariants**
//! - It runs only while this master holds a fresh token of leadership; what it proposes is checked again by the state, so
//!   a driver that has just lost the lead does no harm.
//! - It is level-triggered: when this master begins to lead, every service is planned once, and then after each change
//!   that concerns it. Nothing depends on having seen an event.
//! - It begins to lead with a linearizable read: nothing that an earlier leader decided is decided again because this master
//!   had not applied it yet. A command whose outcome is unknown is proposed again under the same request id before anything
//!   else is planned for its service.
//! - A plan that panics or is refused is made again after a growing pause; the other services go on.
//! - A service is planned by one plan at a time; a change meanwhile makes it planned again.
//!
//! Map: `fleet` the machines of capacity providers, `autopilot` the votes of masters, `driver` the loop, `wake_queue` who is due, `concern` whom changes
//! concern, `carry` how plans are carried out, `traffic` who directs traffic, `alarms` who knows how alarms are.
//!
//! **Not here**: what a plan says (`barque-reconcile`), where tasks go (`barque-placement`), who is alive
//! (`barque-dispatcher`).

mod alarms;
mod autopilot;
mod carry;
mod concern;
mod driver;
mod error;
mod fleet;
mod traffic;
mod wake_queue;

pub use alarms::{AlarmSource, Hearsay};
pub use autopilot::Autopilot;
pub use barque_reconcile::Retention;
pub use driver::Controller;
pub use error::ProviderError;
pub use fleet::{FleetConfig, FleetOrder, Fleets, Machines};
pub use traffic::{Headless, Traffic};
