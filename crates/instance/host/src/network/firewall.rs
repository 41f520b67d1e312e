//! Barque's rules in the host's firewall.
//!
//! Other programs flush and reload that firewall at any time, so a [`FirewallMonitor`] reinstalls what is
//! missing. The expected rules follow from the host alone (its bridges, and the peer lists and published
//! ports in the state directory). An agent therefore restores them without a master or a new task, agents
//! that share a host agree on them, and `barque doctor` can check them.
//!
//! The rules of security groups are in the namespace of the switch, which a reload of the host's firewall
//! does not touch.

pub(super) mod forwarding;
mod monitor;
pub(super) mod peers;

pub use monitor::FirewallMonitor;

use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::{fmt, fs, io};

use ipnet::Ipv4Net;
use nix::net::if_::if_nametoindex;
use parking_lot::Mutex;

use self::peers::Senders;
use super::filter::Transaction;
use super::router::{self, TRANSIT};
use super::{PortNat, interface, outbound, overlay, redirect};
use crate::NetworkError;

use crate::netns::LOOPBACK;
use crate::network::BridgeConfig;

/// Serializes changes within this process, so that a repair never reinstalls an outdated peer list.
static CHANGES: Mutex<()> = Mutex::new(());

/// Rules that are checked and installed together.
#[derive(Debug)]
pub(crate) enum RuleGroup {
    /// Accepts a bridge's traffic in the `filter` table of `iptables`.
    Accept { bridge: String },
    /// Masquerades a bridge's outbound traffic as the host.
    Masquerade { bridge: String, subnet: Ipv4Net },
    /// Drops what other hosts route to a bridge, unless it comes from `sources`.
    Inbound { bridge: String, sources: Vec<Ipv4Net> },
    /// IP forwarding. `state` is the state directory, or `None` in the router of a VPC.
    IpForward { state: Option<PathBuf> },
    /// Accepts the VXLAN packets of a task network only from `peers`, and never from containers such as those
    /// on `bridge`. The network [`TRANSIT`] stands for all VPCs other than the default one.
    VxlanPeers { network: Ipv4Net, peers: Senders, bridge: String },
    /// Redirects port 80 of the credentials endpoint to the agent, for tasks in network mode `host`.
    EndpointRedirect,
    /// Forwards a bridge's published ports to its containers.
    PublishedPorts(PortNat),
}

impl RuleGroup {
    /// Returns the groups that give a bridge outbound connectivity. Forwarding comes last, when it is safe.
    pub(super) fn outbound(bridge: &str, subnet: Ipv4Net, state: &Path) -> [Self; 4] {
        let state = (!bridge.starts_with(router::SWITCH_PREFIX)).then(|| state.to_owned());
        let sources = state.as_deref().map(forwarding::load_sources).unwrap_or_default();

        [
            Self::Inbound { bridge: bridge.to_owned(), sources },
            Self::Accept { bridge: bridge.to_owned() },
            Self::Masquerade { bridge: bridge.to_owned(), subnet },
            Self::IpForward { state },
        ]
    }

    fn is_installed(&self) -> io::Result<bool> {
        match self {
            Self::Accept { bridge } => outbound::is_accepted(bridge),
            Self::Masquerade { bridge, subnet } => outbound::masquerade(bridge, *subnet).is_applied(),
            Self::Inbound { bridge, sources } => forwarding::bridge_rules(bridge, sources).is_applied(),
            Self::IpForward { state } => forwarding::is_installed(state.as_deref()),
            Self::VxlanPeers { network, peers, bridge } => vxlan_peers(*network, peers, bridge).is_applied(),
            Self::EndpointRedirect => redirect::replacement().is_applied(),
            Self::PublishedPorts(nat) => nat.is_installed(),
        }
    }

    /// Installs the group idempotently. Each table is replaced in one transaction.
    fn install(&self) -> Result<(), NetworkError> {
        let installed = match self {
            Self::Accept { bridge } => outbound::accept(bridge),
            Self::Masquerade { bridge, subnet } => outbound::masquerade(bridge, *subnet).commit(),
            Self::Inbound { bridge, sources } => forwarding::bridge_rules(bridge, sources).commit(),
            Self::IpForward { state } => forwarding::install(state.as_deref()),
            Self::VxlanPeers { network, peers, bridge } => vxlan_peers(*network, peers, bridge).commit(),
            Self::EndpointRedirect => redirect::replacement().commit(),
            Self::PublishedPorts(nat) => nat.install(),
        };
        installed.map_err(NetworkError::install_rules(self))
    }
}

impl fmt::Display for RuleGroup {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Accept { bridge } => write!(f, "the forwarding rules of {bridge}"),
            Self::Masquerade { bridge, .. } => write!(f, "the masquerade rule of {bridge}"),
            Self::Inbound { bridge, .. } => write!(f, "the inbound filter of {bridge}"),
            Self::IpForward { .. } => f.write_str("IP forwarding with its filter"),
            Self::VxlanPeers { network, .. } if *network == TRANSIT => {
                f.write_str("the VXLAN sender filter of the VPCs")
            }
            Self::VxlanPeers { network, .. } => write!(f, "the VXLAN sender filter of {network}"),
            Self::EndpointRedirect => f.write_str("the redirect of the credentials endpoint"),
            Self::PublishedPorts(nat) => write!(f, "the published ports of {}", nat.bridge()),
        }
    }
}

fn vxlan_peers(network: Ipv4Net, peers: &Senders, bridge: &str) -> Transaction {
    let mut transaction = Transaction::new(&format!("{}-vxlan", interface::bridge_name(network)));
    // A container with NET_RAW can forge the source address of a peer, but not the interface that its packets
    // arrive on.
    let local_interfaces = [LOOPBACK, bridge, &format!("{}*", interface::BRIDGE_PREFIX), "docker0"];
    let vnis = if network == TRANSIT { (router::VNI_PREFIX, 12) } else { (overlay::vni(network), 24) };
    transaction.restrict_vxlan(vnis, &peers.hosts, &local_interfaces);
    if peers.is_encrypted {
        transaction.require_tunnel(vnis);
    }
    transaction
}

/// Installs the groups in order and stops at the first error.
pub(super) async fn install(groups: [RuleGroup; 4]) -> Result<(), NetworkError> {
    change(move || groups.iter().try_for_each(RuleGroup::install)).await
}

/// Runs a change on a blocking thread, since the kernel may have to load modules for it.
async fn change(
    work: impl FnOnce() -> Result<(), NetworkError> + Send + 'static,
) -> Result<(), NetworkError> {
    let changed = tokio::task::spawn_blocking(|| {
        let _guard = CHANGES.lock();
        work()
    });
    changed.await?
}

/// Returns the rules that the bridges and task networks of this host need.
pub(super) fn expected(config: &BridgeConfig) -> Vec<RuleGroup> {
    // Each task network has files in the state directory that are named after its bridge.
    let entries = fs::read_dir(&config.state).into_iter().flatten().flatten();
    let networks: BTreeSet<Ipv4Net> = entries
        .filter_map(|entry| interface::network_of_bridge(entry.path().file_stem()?.to_str()?))
        .chain([TRANSIT])
        .collect();
    let mut groups: Vec<_> = networks.iter().filter_map(|network| peers::load(config, *network)).collect();
    let bridges = networks.iter().map(|network| (interface::bridge_name(*network), *network));
    for (bridge, subnet) in bridges.chain([(config.name.clone(), config.subnet)]) {
        if config.outbound && if_nametoindex(bridge.as_str()).is_ok() {
            groups.extend(RuleGroup::outbound(&bridge, subnet, &config.state));
        }
    }
    groups.extend(PortNat::new(config).filter(PortNat::is_in_use).map(RuleGroup::PublishedPorts));
    groups
}

/// The result of [`check_firewall`]: descriptions of rules, such as `the masquerade rule of barque0`.
#[derive(Debug, Default, PartialEq, Eq)]
pub struct FirewallStatus {
    /// Rules that the host needs and has.
    pub installed: BTreeSet<String>,
    /// Rules that the host needs, but that are missing or were changed.
    pub missing: BTreeSet<String>,
}

/// Compares the host's firewall with the rules that its containers need, without changing it.
///
/// # Errors
///
/// Fails if the ruleset cannot be read, for example without `CAP_NET_ADMIN`.
pub fn check_firewall(config: &BridgeConfig) -> io::Result<FirewallStatus> {
    let redirect = redirect::is_served().then_some(RuleGroup::EndpointRedirect);
    let mut status = FirewallStatus::default();
    for group in expected(config).into_iter().chain(redirect) {
        let list = if group.is_installed()? { &mut status.installed } else { &mut status.missing };
        list.insert(group.to_string());
    }
    Ok(status)
}

#[cfg(test)]
mod tests;
