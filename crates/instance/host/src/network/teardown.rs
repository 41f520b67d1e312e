//! Removes the interfaces, addresses and firewall rules that agents have added to the host.

use std::fs::{File, TryLockError};
use std::net::IpAddr;
use std::time::{Duration, Instant};

use barque_runtime::METADATA_ADDR;
use futures::TryStreamExt;
use nix::net::if_::if_nameindex;

use super::firewall::forwarding;
use super::namespace::THREAD_NETNS;
use super::{BridgeConfig, filter, host_access, interface, outbound, redirect, tunnel};
use crate::NetworkError;
use crate::netns::{LOOPBACK, existing_index, netlink};

/// How long a process waits for a removal to end. Any user can take the lock, so the wait has a limit.
const REMOVAL_TIMEOUT: Duration = Duration::from_secs(10);
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// A lock on this thread's network namespace, which keeps one installation from removing the network of another.
#[derive(Debug)]
pub struct NetworkLock {
    _namespace: File,
}

impl NetworkLock {
    /// Marks the network as in use, after any removal has ended. Returns `None` if the lock is unavailable.
    pub async fn shared() -> Option<Self> {
        let namespace = File::open(THREAD_NETNS).ok()?;
        let deadline = Instant::now() + REMOVAL_TIMEOUT;

        loop {
            match namespace.try_lock_shared() {
                Ok(()) => return Some(Self { _namespace: namespace }),
                Err(TryLockError::WouldBlock) if Instant::now() < deadline => {
                    tokio::time::sleep(POLL_INTERVAL).await
                }
                Err(_) => return None,
            }
        }
    }

    /// Locks the network for its removal. Returns `None` if it is in use.
    #[must_use]
    pub fn exclusive() -> Option<Self> {
        let namespace = File::open(THREAD_NETNS).ok()?;
        namespace.try_lock().ok().map(|()| Self { _namespace: namespace })
    }
}

/// Removes the host's container networking. Call it only when no agent or container runs in this network
/// namespace. The namespaces of task networks end when the caller unmounts their files in `config.state`.
///
/// # Errors
///
/// Returns an error if the kernel rejects a request, for example without `CAP_NET_ADMIN`.
pub async fn remove_all(config: &BridgeConfig) -> Result<(), NetworkError> {
    let is_bridge = |name: &str| name == config.name || interface::network_of_bridge(name).is_some();
    let failed = |source| NetworkError::RemoveNetwork(source);
    let interfaces = if_nameindex().map_err(|errno| failed(errno.into()))?;
    let bridges: Vec<(u32, String)> = interfaces
        .iter()
        .map(|interface| (interface.index(), interface.name().to_string_lossy().into_owned()))
        .filter(|(_, name)| is_bridge(name))
        .collect();
    drop(interfaces);

    forwarding::restore(&config.state).map_err(failed)?;

    // The rules go first, because a repeated call finds them by the names of the interfaces.
    let names: Vec<String> = bridges.iter().map(|(_, name)| name.clone()).collect();
    outbound::remove_accept_rules(&names, config.subnet).map_err(failed)?;
    // A bridge's tables are named `BRIDGE` or `BRIDGE-PURPOSE`.
    let is_ours = |table: &str| {
        table == redirect::TABLE
            || table == forwarding::TABLE
            || is_bridge(table)
            || table.rsplit_once('-').is_some_and(|(bridge, _)| is_bridge(bridge))
    };
    filter::remove_tables(is_ours).map_err(failed)?;
    super::link_local::unblock();

    let handle = netlink()?;
    host_access::remove_rules(&handle).await?;
    tunnel::remove(&handle).await?;
    for (index, name) in bridges {
        let removed = handle.link().del(index).execute().await;
        removed.map_err(NetworkError::netlink(format!("remove interface {name}")))?;
    }
    let loopback = existing_index(&handle, LOOPBACK).await?;
    let metadata = IpAddr::V4(*METADATA_ADDR.ip());
    let query = handle.address().get().set_link_index_filter(loopback).set_address_filter(metadata);
    let addresses: Vec<_> =
        query.execute().try_collect().await.map_err(NetworkError::netlink("list the loopback addresses"))?;
    for address in addresses {
        let removed = handle.address().del(address).execute().await;
        removed.map_err(NetworkError::netlink(format!("remove address {metadata}")))?;
    }
    Ok(())
}
