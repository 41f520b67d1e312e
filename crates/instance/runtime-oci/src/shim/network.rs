//! Connects containers without root: what the agent does for root, done by a child of the shim inside the task's network.

use std::os::fd::AsFd;
use std::path::PathBuf;

use barque_host::network::{Bridge, BridgeConfig};
use nix::sched::{CloneFlags, setns};

use super::error::{ShimError, failed};
use super::fork;
use super::userns::Rootless;
use crate::protocol::CreateContainer;

/// Connects the network of process `pid`, a container's first: loopback, and the task's bridge if it has an address.
///
/// # Errors
/// In words.
pub(super) fn connect(rootless: &Rootless, spec: &CreateContainer, pid: u32) -> Result<(), ShimError> {
    let subnet = spec.subnet.parse().unwrap_or(BridgeConfig::default().subnet);
    // Addresses were taken by the agent, so there is no state here; nor is there a world outside.
    let config = BridgeConfig { subnet, state: PathBuf::new(), outbound: false, ..BridgeConfig::default() };
    fork::in_child(|| {
        if let Some(network) = &rootless.network {
            setns(network.as_fd(), CloneFlags::CLONE_NEWNET)
                .map_err(failed("enter the task's network namespace"))?;
        }
        let runtime = tokio::runtime::Builder::new_current_thread().enable_all().build();
        let bridge = Bridge::new(config);
        let connect = bridge.connect(pid, &spec.record.runtime_id, spec.record.ip);
        Ok(runtime.map_err(failed("start an async runtime"))?.block_on(connect)?)
    })
}
