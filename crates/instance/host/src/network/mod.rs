//! How containers are connected: a bridge, a pair of virtual interfaces per container, addresses.
//!
//! A network namespace is made with a container's first process and ends with it, and its interfaces with it, so
//! nothing is left to clean up. Ports come in through the shim's carrier (`shim::proxy`).
//!
//! Containers of a task in mode `awsvpc` share one that their shim holds. Its address was chosen by the masters, and it is
//! in a bridge of its own with all such tasks on this machine, whichever agent started them, and through `overlay` with
//! those of other machines. As the namespace stays for as
//! long as the shim does, the task is taken off that bridge when it has ended.
//!
//! ```text
//! task --+   namespace of the bridge (`switch`)   +-- machine: the way out (`outbound`)
//! task --+-- every packet between any two of ---- +
//! task --+   these passes its rules (`filter`)    +-- others: VXLAN to other machines (`overlay`)
//! ```

mod bridge;
mod config;
mod filter;
mod firewall;
mod interface;
mod lease;
mod outbound;
mod overlay;
pub(crate) mod redirect;
#[cfg(test)]
mod stage;
mod switch;
mod tasks;

pub use bridge::Bridge;

pub use config::BridgeConfig;

pub use filter::probe as guards;
pub(crate) use firewall::RuleGroup;
pub use firewall::{FirewallMonitor, FirewallStatus, check_firewall};
pub use lease::Leases;
pub use outbound::masquerades;
pub use tasks::{Attachment, TaskNetworks};
