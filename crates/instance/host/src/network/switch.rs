//! The network namespace that contains a task network's bridge, with one port per task, one for the host and
//! one for the overlay.
//!
//! Security groups are enforced in this namespace. No task can enter it, whatever its privileges in its own
//! namespace, and the host's firewall neither applies to it nor modifies it.

use std::fs::File;
use std::os::fd::{AsRawFd, RawFd};
use std::path::Path;

use rtnetlink::packet_route::link::{InfoBridge, InfoData, InfoKind, InfoVeth};
use rtnetlink::packet_route::neighbour::{NeighbourFlags, NeighbourState};
use rtnetlink::{LinkBridge, LinkMessageBuilder, LinkUnspec, LinkVeth};

use super::namespace::{Namespace, THREAD_NETNS};
use crate::NetworkError;
use crate::netns::{existing_index, ignore_exists, link_index, netlink, set_link};

/// Name of the bridge inside the namespace.
pub(super) const BRIDGE: &str = "tasks";
/// Name of the host's port inside the namespace.
pub(super) const HOST_PORT: &str = "machine";

/// A handle to a switch namespace, which may not exist yet.
#[derive(Debug, Clone)]
pub(crate) struct Switch(Namespace);

impl Switch {
    /// Returns the handle for `name`. All processes on this host that use the same directory share the
    /// switch.
    pub(super) fn new(dir: &Path, name: &str) -> Self {
        Self(Namespace::new(dir, name))
    }

    /// Opens the namespace, if it exists.
    pub(super) fn namespace(&self) -> Option<File> {
        self.0.open()
    }

    /// Runs `work` in the namespace.
    pub(super) async fn run<T, F>(&self, work: impl FnOnce() -> F + Send + 'static) -> Result<T, NetworkError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, NetworkError>>,
    {
        self.0.run(work).await
    }

    /// Creates any missing parts of the switch. `uplink` and `mac` are the name and MAC address of the host's
    /// uplink interface.
    pub(super) async fn create(&self, uplink: &str, mac: Vec<u8>) -> Result<(), NetworkError> {
        let _locked = self.0.lock().await?;
        let handle = netlink()?;
        let existing_uplink = link_index(&handle, uplink).await?;
        if self.namespace().is_none() {
            self.0.create().await?;
            // The existing uplink leads to a previous namespace that can no longer be opened.
            if let Some(stale) = existing_uplink {
                handle
                    .link()
                    .del(stale)
                    .execute()
                    .await
                    .map_err(NetworkError::netlink(format!("remove interface {uplink}")))?;
            }
        } else if existing_uplink.is_some() {
            return Ok(());
        }
        let host_netns = File::open(THREAD_NETNS)
            .map_err(|source| NetworkError::OpenNamespace { pid: std::process::id(), source })?;
        let uplink = uplink.to_owned();
        self.run(move || async move { create_bridge(&uplink, mac, host_netns.as_raw_fd()).await }).await
    }
}

/// Creates the bridge and the veth pair that connects it to the host, whose namespace is `host_netns`.
async fn create_bridge(uplink: &str, mac: Vec<u8>, host_netns: RawFd) -> Result<(), NetworkError> {
    let handle = netlink()?;
    if let Some(loopback) = link_index(&handle, "lo").await? {
        set_link(&handle, LinkUnspec::new_with_index(loopback).up()).await?;
    }
    // Connection tracking sees only traffic that passes the IP hooks.
    let hooks = InfoData::Bridge(vec![InfoBridge::NfCallIpTables(true)]);
    ignore_exists(handle.link().add(LinkBridge::new(BRIDGE).set_info_data(hooks).build()).execute().await)
        .map_err(NetworkError::netlink("create the bridge of the task network"))?;
    let bridge = existing_index(&handle, BRIDGE).await?;
    let peer = LinkUnspec::new_with_name(uplink).address(mac.clone()).setns_by_fd(host_netns).build();
    let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
        .name(HOST_PORT.to_owned())
        .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)))
        .controller(bridge)
        .up();
    ignore_exists(handle.link().add(pair.build()).execute().await)
        .map_err(NetworkError::netlink("connect the task network to the host"))?;
    let port = existing_index(&handle, HOST_PORT).await?;
    // Every host uses this MAC address. Pin it to the local port so that frames from other hosts cannot move
    // it.
    let fdb_entry = handle.neighbours().add_bridge(port, &mac).state(NeighbourState::Noarp);
    let fdb_entry = fdb_entry.flags(NeighbourFlags::Controller | NeighbourFlags::Sticky).replace();
    fdb_entry
        .execute()
        .await
        .map_err(NetworkError::netlink("add the host's forwarding entry to the task network"))
}
