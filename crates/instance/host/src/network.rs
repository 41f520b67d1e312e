//! Container networking: a bridge, one veth pair per container, and address allocation.
//!
//! A network namespace is created with a container's init process and destroyed with it, along with its
//! interfaces, so there is nothing to clean up. Published ports are forwarded by kernel NAT (`nat`).
//!
//! The containers of an `awsvpc` task share one namespace, which their shim holds. The masters assign its
//! address. It is attached to a separate bridge with all such tasks on this host, whichever agent started
//! them, and `overlay` connects that bridge to other hosts. The namespace lives as long as the shim, so a
//! stopped task is explicitly disconnected from the bridge.
//!
//! ```text
//! task --+   namespace of the bridge (`switch`)   +-- machine: uplink to the host (`outbound`)
//! task --+-- every packet between two ports ----- +
//! task --+   passes through its rules (`filter`)  +-- others: VXLAN to other hosts (`overlay`)
//! ```
//!
//! Each VPC has such a switch. The uplink of the default VPC leads to the host, which also has a port for
//! reaching tasks on other hosts (`host_access`). The uplinks of the others lead to a `router`.
//! If the installation encrypts task traffic, all overlays pass through one WireGuard interface (`tunnel`).

mod aliases;
mod bridge;
mod config;
mod exposure;
pub(crate) mod fault;
mod filter;
mod firewall;
mod host_access;
mod interface;
mod lease;
mod link_local;
mod namespace;
mod nat;
mod outbound;
mod overlay;
mod raw_netlink;
pub(crate) mod redirect;
mod router;
mod switch;
mod tasks;
mod teardown;
#[cfg(test)]
mod testing;
mod tunnel;

pub use aliases::{alias_listen_port, redirect_aliases};
pub use bridge::Bridge;

pub use config::BridgeConfig;

pub use exposure::open_to_public;
pub use filter::probe as probe_security_groups;
pub(crate) use firewall::RuleGroup;
pub use firewall::{FirewallMonitor, FirewallStatus, check_firewall};
pub use lease::Leases;
pub use link_local::{block_link_local_from_bridge, block_link_local_from_process};
pub use nat::{PortForward, PortNat, Publication};
pub use outbound::probe_masquerade;
pub use overlay::probe::{OverlayStatus, PeerReachability, check_overlay};
pub use tasks::{Attachment, TaskNetworks};
pub use teardown::{NetworkLock, remove_all};
pub use tunnel::{PORT as WIREGUARD_PORT, probe as probe_wireguard};
