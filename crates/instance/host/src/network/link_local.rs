//! Keeps containers away from link-local addresses and from the metadata services of clouds.
//!
//! The rules are in a container's own namespace, which a reload of the host's firewall does not touch. A route would
//! not be enough, because a socket that is bound to an interface needs none. The agent's endpoints are on the
//! container's loopback interface, and stay reachable.

use barque_outbound::METADATA_NETWORKS;
use nix::net::if_::if_nametoindex;

use super::filter::Transaction;
use super::router::TRANSIT;
use crate::NetworkError;
use crate::netns::{is_current_netns, open_netns, run_in_netns};

const TABLE: &str = "barque-link-local";
const RULES: &str = "the filter of link-local addresses";

/// Filters what arrives from a bridge of this host. It is for containers that start before their namespace can be
/// entered, and applies to all containers on the bridge.
///
/// # Errors
///
/// Returns an error if the bridge does not exist or the kernel rejects the rules.
pub async fn block_link_local_from_bridge(bridge: &'static str) -> Result<(), NetworkError> {
    if_nametoindex(bridge).map_err(|_| NetworkError::MissingInterface(bridge.to_owned()))?;
    tokio::task::spawn_blocking(|| block(Some(bridge))).await?
}

/// Filters what leaves the network namespace of process `pid`, unless that is the host's.
///
/// # Errors
///
/// Returns an error if the process has exited or the kernel rejects the rules.
pub async fn block_link_local_from_process(pid: u32) -> Result<(), NetworkError> {
    let failed = |source| NetworkError::OpenNamespace { pid, source };
    let namespace = open_netns(pid).map_err(failed)?;
    if is_current_netns(&namespace).map_err(failed)? {
        return Ok(());
    }
    run_in_netns(namespace, || async { block(None) }).await
}

/// Installs the rules in the namespace of this thread.
pub(super) fn block(bridge: Option<&str>) -> Result<(), NetworkError> {
    let mut rules = Transaction::new(TABLE);
    rules.block_destinations(bridge, &METADATA_NETWORKS, TRANSIT.into());
    rules.commit().map_err(NetworkError::install_rules(RULES))
}

/// Removes the rules from the namespace of this thread.
pub(super) fn unblock() {
    let mut rules = Transaction::new(TABLE);
    rules.unblock_destinations();
    // A kernel that rejects this request has never accepted the rules.
    let _ = rules.commit();
}

#[cfg(test)]
mod tests;
