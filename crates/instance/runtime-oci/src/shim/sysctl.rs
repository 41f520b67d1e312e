//! Kernel parameters of a container's namespaces (`systemControls`).

use std::collections::BTreeMap;
use std::fs;

use rustix::thread::ThreadNameSpaceType;

use super::child::Child;
use super::error::{ShimError, failed};
use super::fork;
use crate::layout::Network;
use crate::protocol::CreateContainer;

/// The sysctl that selects which groups may send ICMP echo requests.
pub(super) const PING_GROUPS: &str = "net.ipv4.ping_group_range";

/// Returns the sysctls that libcontainer sets. With a private network namespace, any user in the container
/// may bind low ports and send pings.
pub(super) fn at_launch(spec: &CreateContainer) -> BTreeMap<&str, &str> {
    let mut controls = BTreeMap::new();
    if spec.record.network != Network::Host {
        controls.extend([("net.ipv4.ip_unprivileged_port_start", "0"), (PING_GROUPS, "0 2147483647")]);
        // Container networks are IPv4 only, and a link-local address would bypass their firewall rules.
        let is_chosen = spec.linux.system_controls.contains_key("net.ipv6.conf.all.disable_ipv6");
        if !is_chosen && fs::exists("/proc/sys/net/ipv6").unwrap_or(false) {
            controls.insert("net.ipv6.conf.default.disable_ipv6", "1");
        }
    }
    let requested = spec.linux.system_controls.iter().filter(|(name, _)| !is_of_interface(spec, name));
    controls.extend(requested.map(|(name, value)| (name.as_str(), value.as_str())));
    controls
}

/// Sets the sysctls of the container's interface, which exists only after the launch.
pub(super) fn apply_to_interface(spec: &CreateContainer, first_process: &Child) -> Result<(), ShimError> {
    for (name, value) in spec.linux.system_controls.iter().filter(|(name, _)| is_of_interface(spec, name)) {
        fork::in_child(|| {
            rustix::thread::move_into_thread_name_spaces(first_process.fd(), ThreadNameSpaceType::NETWORK)
                .map_err(failed("join the network namespace"))?;
            // No dot remains, so the path cannot leave `/proc/sys/net`.
            fs::write(format!("/proc/sys/{}", name.replace('.', "/")), value)
                .map_err(failed(format!("set the kernel parameter {name}")))
        })?;
    }
    Ok(())
}

fn is_of_interface(spec: &CreateContainer, name: &str) -> bool {
    spec.record.network != Network::Host && name.starts_with("net.") && name.contains(".eth0.")
}
