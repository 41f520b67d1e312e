//! The hosts that may send VXLAN packets to a task network.
//!
//! The list is stored in the state directory, one address per line, so that the filter can be restored before
//! a restarted agent reaches a master.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};
use std::net::Ipv4Addr;
use std::path::PathBuf;

use ipnet::Ipv4Net;
use tempfile::NamedTempFile;

use super::{RuleGroup, change};
use crate::NetworkError;
use crate::network::BridgeConfig;
use crate::network::interface;
use crate::network::router::TRANSIT;

/// The line of the file that stands for [`Senders::is_encrypted`].
const ENCRYPTED: &str = "encrypted";

/// The accepted senders of VXLAN packets.
#[derive(Debug, Clone)]
pub(crate) struct Senders {
    pub(crate) hosts: BTreeSet<Ipv4Addr>,
    /// Whether packets may pass only through the WireGuard interface.
    pub(crate) is_encrypted: bool,
}

/// Replaces the peer list and the filter of the default VPC `network` and of all other VPCs. A host needs the latter
/// even without interfaces in them, because its containers could otherwise send as this host.
pub(in crate::network) async fn update(
    config: BridgeConfig,
    network: Ipv4Net,
    peers: Senders,
) -> Result<(), NetworkError> {
    change(move || {
        [network, TRANSIT].into_iter().try_for_each(|network| {
            store(&config, network, &peers).map_err(NetworkError::write_state(&path(&config, network)))?;
            RuleGroup::VxlanPeers { network, peers: peers.clone(), bridge: config.name.clone() }.install()
        })
    })
    .await
}

/// Loads a network's filter, or returns `None` if it has no peer list.
pub(super) fn load(config: &BridgeConfig, network: Ipv4Net) -> Option<RuleGroup> {
    let text = fs::read_to_string(path(config, network)).ok()?;
    let hosts = text.lines().filter_map(|line| line.parse().ok()).collect();
    let peers = Senders { hosts, is_encrypted: text.lines().any(|line| line == ENCRYPTED) };
    Some(RuleGroup::VxlanPeers { network, peers, bridge: config.name.clone() })
}

fn store(config: &BridgeConfig, network: Ipv4Net, peers: &Senders) -> io::Result<()> {
    fs::create_dir_all(&config.state)?;
    let marker = peers.is_encrypted.then(|| ENCRYPTED.to_owned());
    let lines: Vec<String> =
        peers.hosts.iter().map(Ipv4Addr::to_string).chain(marker).map(|line| line + "\n").collect();
    let mut file = NamedTempFile::new_in(&config.state)?;
    file.write_all(lines.concat().as_bytes())?;
    file.persist(path(config, network))?;
    Ok(())
}

fn path(config: &BridgeConfig, network: Ipv4Net) -> PathBuf {
    let name = if network == TRANSIT { "vpcs".to_owned() } else { interface::bridge_name(network) };
    config.state.join(format!("{name}.peers"))
}
