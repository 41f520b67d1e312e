//! Container networking in rootless mode. A child of the shim does the setup inside the task's network
//! namespace, in place of the agent.

use std::os::fd::AsFd;
use std::path::PathBuf;

use barque_host::network::{Bridge, BridgeConfig};
use nix::sched::{CloneFlags, setns};

use super::error::{ShimError, failed};
use super::fork;
use super::userns::Rootless;
use crate::protocol::CreateContainer;

/// Sets up the network of a container's init process `pid`: loopback and, if it has an address, the task's
/// bridge.
///
/// # Errors
///
/// Returns an error if the namespace cannot be entered or configured.
pub(super) fn connect(rootless: &Rootless, spec: &CreateContainer, pid: u32) -> Result<(), ShimError> {
    let subnet = spec.subnet.parse().unwrap_or(BridgeConfig::default().subnet);
    // The agent has already leased the address, so no state is needed. The uplink would reach a cloud's metadata service.
    let config = BridgeConfig {
        subnet,
        state: PathBuf::new(),
        blocks_link_local: rootless.has_netfilter,
        ..BridgeConfig::default()
    };
    fork::in_child(|| {
        if let Some(network) = &rootless.network {
            setns(network.as_fd(), CloneFlags::CLONE_NEWNET)
                .map_err(failed("enter the task's network namespace"))?;
            // The namespace has only the bridge and the uplink, so all forwarding is wanted.
            std::fs::write("/proc/sys/net/ipv4/ip_forward", "1").map_err(failed("enable IP forwarding"))?;
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let bridge = Bridge::new(config);
        let connect = bridge.connect(pid, &spec.record.runtime_id, spec.record.ip);
        Ok(runtime.map_err(failed("start an async runtime"))?.block_on(connect)?)
    })
}
