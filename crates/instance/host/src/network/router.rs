//! The routers of VPCs other than the default one.
//!
//! A router is a network namespace that has the VPC's gateway address, so the host has no address or route in the
//! VPC, and ranges may overlap each other and the host's networks. The router masquerades outbound traffic onto
//! the transit bridge, which the host treats like a bridge of containers. Whether an interface may send such
//! traffic is decided earlier, on the switch (`filter`).
//!
//! ```text
//! task -- switch -- router --+
//! task -- switch -- router --+-- transit bridge -- host
//! ```

use std::fs::File;
use std::net::Ipv4Addr;

use ipnet::Ipv4Net;
use nix::net::if_::if_nameindex;

use super::interface::{PORT_PREFIX, bridge_name};
use super::namespace::{self, Namespace};
use super::{Bridge, BridgeConfig, bridge, overlay};
use crate::NetworkError;

/// The subnet of the transit bridge. A VPC cannot use link-local addresses.
pub(super) const TRANSIT: Ipv4Net = Ipv4Net::new_assert(Ipv4Addr::new(169, 254, 192, 0), 20);
/// The upper 12 bits of the VXLAN IDs that the masters allocate. The lower 12 are the host part of the router's
/// transit address.
pub(super) const VNI_PREFIX: u32 = 0x00_b000;
/// Prefix of the names of the switches.
pub(super) const SWITCH_PREFIX: &str = "bqv";
/// Suffix that turns the name of a switch into that of its router.
const ROUTER_SUFFIX: &str = "-router";

/// Returns the name of a VPC's switch, which is also that of the uplink in its router.
pub(super) fn switch_name(vpc: u64) -> String {
    format!("{SWITCH_PREFIX}{:012x}", vpc & 0xffff_ffff_ffff)
}

/// Returns the router of the switch `name`.
pub(super) fn namespace(config: &BridgeConfig, name: &str) -> Namespace {
    Namespace::new(&config.state, &format!("{name}{ROUTER_SUFFIX}"))
}

/// Returns the transit bridge, which is created on first use.
pub(super) fn transit_bridge(config: &BridgeConfig) -> Bridge {
    Bridge::new(BridgeConfig { name: bridge_name(TRANSIT), subnet: TRANSIT, ..config.clone() })
}

/// Connects the router of a VPC to the transit bridge. The call is idempotent.
pub(super) async fn connect(
    config: &BridgeConfig,
    transit: &Bridge,
    vpc: u64,
    vni: u32,
) -> Result<(), NetworkError> {
    let name = switch_name(vpc);
    let router = namespace(config, &name).open().ok_or(NetworkError::MissingSwitch)?;
    let address = TRANSIT.network() | (Ipv4Addr::from_bits(vni) & TRANSIT.hostmask());
    transit.connect_namespace(router, name.trim_start_matches(SWITCH_PREFIX), Some(address)).await
}

/// Keeps all agents on this host from removing switches and routers until the returned file is dropped.
pub(super) async fn retain(config: &BridgeConfig) -> Result<File, NetworkError> {
    lock(config, File::lock_shared).await
}

/// Keeps all agents on this host from connecting interfaces to VPCs until the returned file is dropped.
pub(super) async fn exclude(config: &BridgeConfig) -> Result<File, NetworkError> {
    lock(config, File::lock).await
}

async fn lock(
    config: &BridgeConfig,
    acquire: fn(&File) -> std::io::Result<()>,
) -> Result<File, NetworkError> {
    let path = config.state.join("vpcs.lock");
    namespace::lock(path.clone(), acquire).await.map_err(NetworkError::write_state(&path))
}

/// Returns the names of the switches that have a router.
pub(super) fn list(config: &BridgeConfig) -> Vec<String> {
    let names = Namespace::list(&config.state).into_iter();
    names.filter_map(|name| name.strip_suffix(ROUTER_SUFFIX).map(str::to_owned)).collect()
}

/// Removes the switch `name` and its router, unless an interface of any agent is connected to it. The caller
/// holds the lock of [`exclude`].
pub(super) async fn remove_if_unused(config: &BridgeConfig, name: &str) -> Result<(), NetworkError> {
    let switch = Namespace::new(&config.state, name);
    let has_ports = || async {
        let interfaces = if_nameindex().map_err(|errno| NetworkError::RemoveNetwork(errno.into()))?;
        Ok(interfaces.iter().any(|interface| interface.name().to_bytes().starts_with(PORT_PREFIX.as_bytes())))
    };
    if switch.open().is_some() && switch.run(has_ports).await? {
        return Ok(());
    }
    switch.remove(overlay::INTERFACE).await?;
    namespace(config, name).remove(bridge::INTERFACE).await
}
