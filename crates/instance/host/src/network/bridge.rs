//! The host's bridge and the veth pairs that connect containers to it.

use std::fs::File;
use std::net::{IpAddr, Ipv4Addr};
use std::os::fd::AsRawFd;
use std::time::Duration;

use futures::TryStreamExt;
use rtnetlink::packet_route::link::{InfoData, InfoKind, InfoVeth};
use rtnetlink::packet_route::route::{RouteAttribute, RouteFlags, RouteMetric, RouteScope, RouteType};
use rtnetlink::{
    Handle, LinkBridge, LinkBridgePort, LinkMessageBuilder, LinkUnspec, LinkVeth, RouteMessageBuilder,
};
use tokio::sync::OnceCell;

use super::filter::{Filter, TaskEndpoint};
use super::firewall::{self, RuleGroup};
use super::interface::{mac_address, port_name};
use super::namespace::Namespace;
use super::overlay::{self, OverlayPeers};
use super::switch::{self, Switch};
use super::{Leases, host_access, link_local};
use crate::NetworkError;
use crate::netns::existing_index;
use crate::netns::{self, addresses, ignore_exists, link_index, netlink, remove_link, set_link};
use crate::network::BridgeConfig;

/// Name of the interface inside a container.
pub(super) const INTERFACE: &str = "eth0";
/// The standard Ethernet MTU.
const ETHERNET_MTU_BYTES: u32 = 1500;
/// Address of the cloud instance metadata service.
const INSTANCE_METADATA: Ipv4Addr = Ipv4Addr::new(169, 254, 169, 254);
/// Timeout for netlink operations, which normally complete immediately.
const NETLINK_TIMEOUT: Duration = Duration::from_secs(10);

/// A bridge, created on first use.
#[derive(Debug)]
pub struct Bridge {
    config: BridgeConfig,
    pub leases: Leases,
    /// MTU of container interfaces.
    mtu_bytes: u32,
    ready: OnceCell<()>,
    /// The dedicated namespace that contains the bridge, if any. In that case, the host interface with the
    /// bridge's name is only the uplink to it.
    switch: Option<Switch>,
    /// The namespace that has the uplink and the gateway address instead of the host, if any.
    router: Option<Namespace>,
    filter: Option<Filter>,
    /// The other hosts that the overlay currently reaches.
    peers: tokio::sync::Mutex<OverlayPeers>,
}

impl Bridge {
    pub fn new(config: BridgeConfig) -> Self {
        let leases = Leases::new(config.state.join(&config.name), config.subnet);
        let ready = OnceCell::new();
        let peers = tokio::sync::Mutex::default();
        Self {
            config,
            leases,
            mtu_bytes: ETHERNET_MTU_BYTES,
            ready,
            switch: None,
            router: None,
            filter: None,
            peers,
        }
    }

    /// Creates a bridge in a dedicated namespace, which can span hosts through an overlay and enforce
    /// security groups.
    pub(crate) fn with_overlay(config: BridgeConfig, filter: Option<Filter>) -> Self {
        let switch = Some(Switch::new(&config.state, &config.name));
        Self { mtu_bytes: overlay::MTU_BYTES, switch, filter, ..Self::new(config) }
    }

    /// Puts the gateway into the namespace `router`, so that the subnet may overlap any network of the host.
    pub(super) fn behind(self, router: Namespace) -> Self {
        Self { router: Some(router), ..self }
    }

    /// Returns the bridge's dedicated namespace, if it has one and that namespace exists.
    fn switch(&self) -> Option<&Switch> {
        self.switch.as_ref().filter(|switch| switch.namespace().is_some())
    }

    /// Sets up the network namespace of process `pid`: brings up loopback and, given an address, connects it
    /// to the bridge. The interface name is derived from `id`, a runtime ID or task ID. The call is
    /// idempotent.
    pub async fn connect(&self, pid: u32, id: &str, ip: Option<Ipv4Addr>) -> Result<(), NetworkError> {
        let namespace =
            netns::open_netns(pid).map_err(|source| NetworkError::OpenNamespace { pid, source })?;
        self.connect_namespace(namespace, id, ip).await
    }

    /// Like [`Self::connect`], for an open network namespace.
    pub(super) async fn connect_namespace(
        &self,
        namespace: File,
        id: &str,
        ip: Option<Ipv4Addr>,
    ) -> Result<(), NetworkError> {
        let connect = async {
            let Some(ip) = ip else { return self.configure_container(namespace, None).await };
            self.ensure().await?;
            let port = port_name(id);
            let settings = (ip, self.mtu_bytes);
            let target = duplicate(&namespace)?;
            match &self.switch {
                None => attach(&target, &self.config.name, &port, settings).await?,
                Some(switch) => {
                    switch
                        .run(move || async move { attach(&target, switch::BRIDGE, &port, settings).await })
                        .await?;
                }
            }
            self.configure_container(namespace, Some(ip)).await
        };
        with_timeout(connect).await
    }

    /// Lets the bridge send a frame back to the connected container that it came from. With `br_netfilter`,
    /// that is how a container reaches its own published ports.
    pub async fn enable_hairpin(&self, id: &str) -> Result<(), NetworkError> {
        let enable = async {
            let handle = netlink()?;
            let port = LinkBridgePort::new(existing_index(&handle, &port_name(id)).await?).hairpin(true);
            let enabled = handle.link().set_port(port.build()).execute().await;
            enabled.map_err(NetworkError::netlink("enable hairpin mode on a bridge port"))
        };
        with_timeout(enable).await
    }

    /// Connects the bridge to its peers on other hosts. Does nothing if the bridge does not exist yet.
    pub(crate) async fn span(&self, desired: &OverlayPeers, vni: u32) -> Result<(), NetworkError> {
        let span = async {
            let mut peers = self.peers.lock().await;
            let Some((switch, namespace)) =
                self.switch().and_then(|switch| Some((switch, switch.namespace()?)))
            else {
                return Ok(());
            };
            let exists = switch.run(|| async { overlay::exists().await }).await?;
            if (exists && *desired == *peers) || (!exists && desired.hosts.is_empty()) {
                return Ok(());
            }
            if !exists {
                overlay::create(&netlink()?, &namespace, vni).await?;
            }
            let removed: Vec<Ipv4Addr> = peers.hosts.difference(&desired.hosts).copied().collect();
            let span = desired.clone();
            switch.run(move || async move { overlay::update_peers(&span, &removed).await }).await?;
            peers.clone_from(desired);
            Ok(())
        };
        with_timeout(span).await
    }

    /// Installs a task's security group rules. Call this before connecting the task, so that it is never
    /// reachable unfiltered.
    pub(crate) async fn install_rules(&self, task: &str, endpoint: TaskEndpoint) -> Result<(), NetworkError> {
        let Some(filter) = &self.filter else { return Ok(()) };
        filter.wait_for_security_groups(&endpoint).await?;
        let guard = async {
            self.ensure().await?;
            filter.add_task(self.switch().ok_or(NetworkError::MissingSwitch)?, task, endpoint).await
        };
        with_timeout(guard).await
    }

    /// Applies changed security group rules.
    pub(crate) async fn update_rules(&self) -> Result<(), NetworkError> {
        // Without the namespace there are no tasks to update.
        let Some((filter, switch)) = self.filter.as_ref().zip(self.switch()) else { return Ok(()) };
        with_timeout(filter.update(switch)).await
    }

    /// Disconnects a task from the bridge, making its address unreachable.
    pub async fn disconnect(&self, task: &str) -> Result<(), NetworkError> {
        // If the namespace is gone, so are all interfaces in it.
        let Some(switch) = self.switch() else {
            if let Some(filter) = &self.filter {
                filter.discard_task(task).await;
            }
            return Ok(());
        };
        let port = port_name(task);
        let detach = async {
            switch.run(move || async move { remove_link(&netlink()?, &port).await }).await?;
            match &self.filter {
                Some(filter) => filter.remove_task(switch, task).await,
                None => Ok(()),
            }
        };
        with_timeout(detach).await
    }

    /// Creates the bridge if it does not exist or has been removed.
    pub(super) async fn ensure(&self) -> Result<(), NetworkError> {
        if let Some(router) = &self.router {
            if !self.ready.initialized() || router.open().is_none() || self.switch().is_none() {
                let bridge = Self::with_overlay(self.config.clone(), None);
                let create = move || async move { bridge.create().await };
                netns::run_in_netns(router.open_or_create().await?, create).await?;
                // A concurrent call may have set it.
                let _ = self.ready.set(());
            }
            return Ok(());
        }
        self.ready.get_or_try_init(|| self.create()).await?;
        let exists = link_index(&netlink()?, &self.config.name).await?.is_some();
        if exists && (self.switch.is_none() || self.switch().is_some()) {
            Ok(())
        } else {
            self.create().await
        }
    }

    /// Creates the bridge, or the uplink to it, in this thread's namespace.
    async fn create(&self) -> Result<(), NetworkError> {
        let handle = netlink()?;
        let name = &self.config.name;
        // Use a fixed MAC address. Otherwise the bridge would adopt a container's address and lose it when
        // that container exits.
        let mac = mac_address(self.leases.gateway());
        if link_index(&handle, name).await?.is_none() {
            self.check_subnet(&handle).await?;
        }
        // Install the rules before the interface exists, or the firewall monitor could report them as
        // missing.
        if self.config.outbound
            && let Err(err) =
                firewall::install(RuleGroup::outbound(name, self.config.subnet, &self.config.state)).await
        {
            tracing::warn!(bridge = name, error = %err, "failed to install outbound rules; containers cannot reach destinations beyond this host");
        }
        match &self.switch {
            Some(switch) => switch.create(name, mac.clone()).await?,
            // Another runtime on this host may be creating it concurrently.
            None => ignore_exists(handle.link().add(LinkBridge::new(name).build()).execute().await)
                .map_err(NetworkError::netlink(format!("create bridge {name}")))?,
        }
        let bridge = existing_index(&handle, name).await?;
        let address = IpAddr::V4(self.leases.gateway());
        ignore_exists(handle.address().add(bridge, address, self.config.subnet.prefix_len()).execute().await)
            .map_err(NetworkError::netlink(format!("assign an address to bridge {name}")))?;
        set_link(&handle, LinkUnspec::new_with_index(bridge).address(mac).up()).await?;
        Ok(())
    }

    /// Rejects the subnet if this host already has an address in it on another interface.
    async fn check_subnet(&self, handle: &Handle) -> Result<(), NetworkError> {
        let subnet = self.config.subnet;
        if let Some(ip) = addresses(handle).await?.into_iter().find(|ip| subnet.contains(ip)) {
            return Err(NetworkError::SubnetConflict { address: ip, subnet });
        }
        Ok(())
    }

    /// Configures the container's side of the network.
    async fn configure_container(&self, namespace: File, ip: Option<Ipv4Addr>) -> Result<(), NetworkError> {
        let gateway = self.leases.gateway();
        let prefix = self.config.subnet.prefix_len();
        // As in ECS, this setting applies only to `awsvpc` tasks.
        let blocks_metadata = self.config.blocks_instance_metadata && self.switch.is_some() && ip.is_some();
        let is_in_default_vpc = self.switch.is_some() && self.router.is_none() && ip.is_some();
        let blocks_link_local = self.config.blocks_link_local && ip.is_some();
        let work = move || async move {
            if blocks_link_local {
                link_local::block(None)?;
            }
            configure(ip, gateway, prefix).await?;
            if is_in_default_vpc {
                route_to_hosts().await?;
            }
            if blocks_metadata { block_instance_metadata().await } else { Ok(()) }
        };
        netns::run_in_netns(namespace, work).await
    }
}

pub(super) async fn with_timeout<T>(
    work: impl Future<Output = Result<T, NetworkError>>,
) -> Result<T, NetworkError> {
    let result = tokio::time::timeout(NETLINK_TIMEOUT, work).await;
    result.unwrap_or(Err(NetworkError::Timeout(NETLINK_TIMEOUT)))
}

pub(super) fn duplicate(namespace: &File) -> Result<File, NetworkError> {
    namespace.try_clone().map_err(|source| NetworkError::OpenNamespace { pid: std::process::id(), source })
}

async fn has_interface(namespace: &File) -> Result<bool, NetworkError> {
    let exists = || async { Ok(link_index(&netlink()?, INTERFACE).await?.is_some()) };
    netns::run_in_netns(duplicate(namespace)?, exists).await
}

/// Connects `namespace` to a bridge in this thread's namespace, unless it is already connected.
async fn attach(
    namespace: &File,
    bridge: &str,
    port: &str,
    settings: (Ipv4Addr, u32),
) -> Result<(), NetworkError> {
    let handle = netlink()?;

    let bridge = existing_index(&handle, bridge).await?;
    // A restarted container may find its previous veth end, because a network namespace is destroyed shortly
    // after its last process exits.
    if link_index(&handle, port).await?.is_some() && !has_interface(namespace).await? {
        remove_link(&handle, port).await?;
    }
    if link_index(&handle, port).await?.is_some() {
        return Ok(());
    }
    create_veth_pair(&handle, namespace, (port, bridge), settings).await
}

/// Creates a veth pair with one end in the bridge and the other in `namespace`. A single
/// netlink message makes this atomic and avoids moving an interface between namespaces, which is slow.
async fn create_veth_pair(
    handle: &Handle,
    namespace: &File,
    (port, bridge): (&str, u32),
    (ip, mtu_bytes): (Ipv4Addr, u32),
) -> Result<(), NetworkError> {
    let peer = LinkUnspec::new_with_name(INTERFACE).address(mac_address(ip)).mtu(mtu_bytes);
    let peer = peer.setns_by_fd(namespace.as_raw_fd()).build();
    let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
        .name(port)
        .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)))
        .controller(bridge)
        .up();
    ignore_exists(handle.link().add(pair.build()).execute().await)
        .map_err(NetworkError::netlink("create a veth pair"))
}

/// Makes the hosts' addresses on the overlay reachable without the gateway. Must run in the container's
/// namespace.
async fn route_to_hosts() -> Result<(), NetworkError> {
    let handle = netlink()?;
    let hosts = host_access::ADDRESSES;
    let route =
        RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(hosts.network(), hosts.prefix_len());
    let route = route.output_interface(existing_index(&handle, INTERFACE).await?).scope(RouteScope::Link);
    ignore_exists(handle.route().add(route.build()).execute().await)
        .map_err(NetworkError::netlink("add the container's route to the hosts"))
}

/// Limits the packets that a container sends. Its interface still accepts the larger ones of containers that were
/// connected under another limit. Must run in the container's namespace.
pub(super) async fn limit_routes(mtu_bytes: u32) -> Result<(), NetworkError> {
    let failed = || NetworkError::netlink("set the MTU of the container's routes");
    let handle = netlink()?;
    let query = RouteMessageBuilder::<Ipv4Addr>::new().build();
    let routes: Vec<_> = handle.route().get(query).execute().try_collect().await.map_err(failed())?;

    for mut route in routes.into_iter().filter(|route| route.header.kind == RouteType::Unicast) {
        // The kernel reports flags, such as that of a link without carrier, that it does not accept.
        route.header.flags = RouteFlags::empty();
        route.attributes.retain(|attribute| !matches!(attribute, RouteAttribute::Metrics(_)));
        route.attributes.push(RouteAttribute::Metrics(vec![RouteMetric::Mtu(mtu_bytes)]));
        handle.route().add(route).replace().execute().await.map_err(failed())?;
    }
    Ok(())
}

/// Adds a blackhole route for the instance metadata service. Must run in the container's namespace.
async fn block_instance_metadata() -> Result<(), NetworkError> {
    let route = RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(INSTANCE_METADATA, 32);
    let added = netlink()?.route().add(route.kind(RouteType::BlackHole).build()).execute().await;
    ignore_exists(added).map_err(NetworkError::netlink(format!("block access to {INSTANCE_METADATA}")))
}

/// Brings up loopback and, given an address, configures the interface and default route. Must run in the
/// container's namespace.
async fn configure(ip: Option<Ipv4Addr>, gateway: Ipv4Addr, prefix: u8) -> Result<(), NetworkError> {
    let handle = netlink()?;
    if let Some(loopback) = link_index(&handle, "lo").await? {
        set_link(&handle, LinkUnspec::new_with_index(loopback).up()).await?;
    }
    let Some(ip) = ip else { return Ok(()) };
    let interface = existing_index(&handle, INTERFACE).await?;
    ignore_exists(handle.address().add(interface, IpAddr::V4(ip), prefix).execute().await)
        .map_err(NetworkError::netlink("assign the container's address"))?;
    set_link(&handle, LinkUnspec::new_with_index(interface).up()).await?;
    // Add a permanent neighbour entry. Every host uses the same gateway address, so an ARP request would also
    // reach the other hosts.
    let neighbour =
        handle.neighbours().add(interface, IpAddr::V4(gateway)).link_layer_address(&mac_address(gateway));
    neighbour
        .replace()
        .execute()
        .await
        .map_err(NetworkError::netlink("add the neighbor entry of the container's gateway"))?;
    let route = RouteMessageBuilder::<Ipv4Addr>::new().gateway(gateway).build();
    ignore_exists(handle.route().add(route).execute().await)
        .map_err(NetworkError::netlink("add the container's default route"))
}
