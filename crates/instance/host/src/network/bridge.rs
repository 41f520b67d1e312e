//! The bridge of this machine, and containers' ends of it.

use std::net::{IpAddr, Ipv4Addr};
use std::time::Duration;

use rtnetlink::packet_route::link::{InfoData, InfoKind, InfoVeth};
use rtnetlink::packet_route::route::RouteType;
use rtnetlink::{Handle, LinkBridge, LinkMessageBuilder, LinkUnspec, LinkVeth, RouteMessageBuilder};
use tokio::sync::OnceCell;

use super::Leases;
use super::filter::{Filter, Place};
use super::firewall::{self, RuleGroup};
use super::interface::{hardware_address, port_name};
use super::overlay::{self, Span};
use super::switch::{self, Switch};
use crate::NetworkError;
use crate::netns::existing_index;
use crate::netns::{self, addresses, exists_is_fine, index, netlink, set};
use crate::network::BridgeConfig;

/// Name of a container's interface, inside.
const INTERFACE: &str = "eth0";
/// What packets may have on an ordinary Ethernet.
const ETHERNET_BYTES: u32 = 1500;
/// Where clouds tell their machines of themselves.
const INSTANCE_METADATA: Ipv4Addr = Ipv4Addr::new(169, 254, 169, 254);
/// Netlink answers at once or not at all.
const DEADLINE: Duration = Duration::from_secs(10);

/// The bridge, made when it is first needed.
#[derive(Debug)]
pub struct Bridge {
    config: BridgeConfig,
    pub leases: Leases,
    /// Most that one packet of a container may have.
    mtu_bytes: u32,
    ready: OnceCell<()>,
    /// Where the bridge is, if it is not beside the machine's own interfaces. Then only one that leads to it has its name there.
    switch: Option<Switch>,
    filter: Option<Filter>,
    /// Other machines that it reaches to.
    spanned: tokio::sync::Mutex<Span>,
}

impl Bridge {
    pub fn new(config: BridgeConfig) -> Self {
        let leases = Leases::new(config.state.join(&config.name), config.subnet);
        let (ready, spanned) = (OnceCell::new(), tokio::sync::Mutex::default());
        Self { config, leases, mtu_bytes: ETHERNET_BYTES, ready, switch: None, filter: None, spanned }
    }

    /// A bridge in a place of its own, that may reach to other machines, and keeps from tasks what they should not get.
    pub(crate) fn spanning(config: BridgeConfig, filter: Option<Filter>) -> Self {
        let switch = Some(Switch::new(&config.state, &config.name));
        Self { mtu_bytes: overlay::MTU_BYTES, switch, filter, ..Self::new(config) }
    }

    /// Where the bridge is, if it has a place of its own and is there.
    fn switch(&self) -> Option<&Switch> {
        self.switch.as_ref().filter(|switch| switch.namespace().is_some())
    }

    /// Connects the network namespace of process `pid`: its loopback and, if it has an address, the bridge. `id` (a
    /// runtime id, or that of a task) names the interfaces. What is connected already stays as it is.
    pub async fn connect(&self, pid: u32, id: &str, ip: Option<Ipv4Addr>) -> Result<(), NetworkError> {
        let connect = async {
            let Some(ip) = ip else { return self.inside(pid, None).await };
            self.provide().await?;
            let (outer, mtu_bytes) = (port_name(id), self.mtu_bytes);
            match &self.switch {
                None => plug(pid, &self.config.name, &outer, (ip, mtu_bytes)).await?,
                Some(switch) => {
                    let plug =
                        move || async move { plug(pid, switch::BRIDGE, &outer, (ip, mtu_bytes)).await };
                    switch.inside(plug).await?;
                }
            }
            self.inside(pid, Some(ip)).await
        };
        within_deadline(connect).await
    }

    /// Connects the bridge with the same one of other machines. Without a bridge there is nobody who would need it yet.
    pub(crate) async fn span(&self, wanted: &Span) -> Result<(), NetworkError> {
        let span = async {
            let mut spanned = self.spanned.lock().await;
            let Some((switch, namespace)) = self.switch().and_then(|it| Some((it, it.namespace()?))) else {
                return Ok(());
            };
            let is_there = switch.inside(|| async { overlay::is_there().await }).await?;
            if (is_there && *wanted == *spanned) || (!is_there && wanted.others.is_empty()) {
                return Ok(());
            }
            if !is_there {
                overlay::make(&netlink()?, &namespace, overlay::vni(self.config.subnet)).await?;
            }
            let gone: Vec<Ipv4Addr> = spanned.others.difference(&wanted.others).copied().collect();
            let span = wanted.clone();
            switch.inside(move || async move { overlay::reach(&span, &gone).await }).await?;
            spanned.clone_from(wanted);
            Ok(())
        };
        within_deadline(span).await
    }

    /// Sees to it that nothing but what its security groups allow ever reaches a task, which is connected after this.
    pub(crate) async fn guard(&self, task: &str, place: Place) -> Result<(), NetworkError> {
        let Some(filter) = &self.filter else { return Ok(()) };
        filter.await_word(&place).await?;
        let guard = async {
            self.provide().await?;
            filter.admit(self.switch().ok_or(NetworkError::MissingSwitch)?, task, place).await
        };
        within_deadline(guard).await
    }

    /// Security groups allow something else than before.
    pub(crate) async fn follow(&self) -> Result<(), NetworkError> {
        // Without a switch there is nobody yet whom it concerns.
        let Some((filter, switch)) = self.filter.as_ref().zip(self.switch()) else { return Ok(()) };
        within_deadline(filter.follow(switch)).await
    }

    /// Takes a task off its bridge. Nothing answers at its address any more.
    pub async fn disconnect(&self, task: &str) -> Result<(), NetworkError> {
        // Where it is gone, so is all that was connected with it.
        let Some(switch) = self.switch() else {
            if let Some(filter) = &self.filter {
                filter.forget(task).await;
            }
            return Ok(());
        };
        let outer = port_name(task);
        let unplug = async {
            switch.inside(move || async move { remove(&netlink()?, &outer).await }).await?;
            match &self.filter {
                Some(filter) => filter.release(switch, task).await,
                None => Ok(()),
            }
        };
        within_deadline(unplug).await
    }

    /// Makes the bridge if it is not there (any more).
    async fn provide(&self) -> Result<(), NetworkError> {
        self.ready.get_or_try_init(|| self.make()).await?;
        let is_there = index(&netlink()?, &self.config.name).await?.is_some();
        if is_there && (self.switch.is_none() || self.switch().is_some()) {
            Ok(())
        } else {
            self.make().await
        }
    }

    async fn make(&self) -> Result<(), NetworkError> {
        let handle = netlink()?;
        let name = &self.config.name;
        // Of its own, or it would take that of whichever container came last, and lose it with it.
        let hardware = hardware_address(self.leases.gateway());
        if index(&handle, name).await?.is_none() {
            self.check_subnet(&handle).await?;
        }
        // Before the interface exists, or the firewall monitor could report the rules as missing.
        if self.config.outbound
            && let Err(err) = firewall::install(RuleGroup::outbound(name, self.config.subnet)).await
        {
            tracing::warn!(bridge = name, error = %err, "containers cannot reach the world beyond this machine");
        }
        match &self.switch {
            Some(switch) => switch.make(name, hardware.clone()).await?,
            // Another runtime of this machine may be making it, too.
            None => exists_is_fine(handle.link().add(LinkBridge::new(name).build()).execute().await)
                .map_err(NetworkError::netlink(format!("create bridge {name}")))?,
        }
        let bridge = existing_index(&handle, name).await?;
        let address = IpAddr::V4(self.leases.gateway());
        exists_is_fine(
            handle.address().add(bridge, address, self.config.subnet.prefix_len()).execute().await,
        )
        .map_err(NetworkError::netlink(format!("assign an address to bridge {name}")))?;
        set(&handle, LinkUnspec::new_with_index(bridge).address(hardware).up()).await?;
        Ok(())
    }

    /// Refuses a subnet of which this machine already has an address elsewhere.
    async fn check_subnet(&self, handle: &Handle) -> Result<(), NetworkError> {
        let subnet = self.config.subnet;
        if let Some(ip) = addresses(handle).await?.into_iter().find(|ip| subnet.contains(ip)) {
            return Err(NetworkError::SubnetConflict { address: ip, subnet });
        }
        Ok(())
    }

    /// What is to be done inside the container's network.
    async fn inside(&self, pid: u32, ip: Option<Ipv4Addr>) -> Result<(), NetworkError> {
        let (gateway, prefix) = (self.leases.gateway(), self.config.subnet.prefix_len());
        // As with ECS it is about tasks with interfaces of their own.
        let blocks_metadata = self.config.blocks_instance_metadata && self.switch.is_some() && ip.is_some();
        let work = move || async move {
            configure(ip, gateway, prefix).await?;
            if blocks_metadata { block_instance_metadata().await } else { Ok(()) }
        };
        netns::inside(pid, work).await
    }
}

async fn within_deadline(work: impl Future<Output = Result<(), NetworkError>>) -> Result<(), NetworkError> {
    let done = tokio::time::timeout(DEADLINE, work).await;
    done.unwrap_or(Err(NetworkError::Timeout(DEADLINE)))
}

async fn has_interface(pid: u32) -> Result<bool, NetworkError> {
    netns::inside(pid, || async { Ok(index(&netlink()?, INTERFACE).await?.is_some()) }).await
}

/// Removes an interface and with it its other end. One that is gone already is no error.
async fn remove(handle: &Handle, name: &str) -> Result<(), NetworkError> {
    let Some(found) = index(handle, name).await? else { return Ok(()) };
    let removed = handle.link().del(found).execute().await;
    match (removed, index(handle, name).await?) {
        (Err(err), Some(_)) => Err(NetworkError::netlink(format!("remove interface {name}"))(err)),
        (Ok(()) | Err(_), _) => Ok(()),
    }
}

/// Connects process `pid` with a bridge of this thread's namespace. What is connected stays as it is.
async fn plug(pid: u32, bridge: &str, outer: &str, of: (Ipv4Addr, u32)) -> Result<(), NetworkError> {
    let handle = netlink()?;

    let bridge = existing_index(&handle, bridge).await?;
    // One that is started again may meet its own end of before: a network ends a moment after its last process.
    if index(&handle, outer).await?.is_some() && !has_interface(pid).await? {
        remove(&handle, outer).await?;
    }
    if index(&handle, outer).await?.is_some() {
        return Ok(());
    }
    make_pair(&handle, pid, (outer, bridge), of).await
}

/// Makes a pair of interfaces at once in its places: one in the bridge, one in the network of process `pid`. One
/// message, so that there is a whole pair or none, and nothing is moved between namespaces, which takes the kernel long.
async fn make_pair(
    handle: &Handle,
    pid: u32,
    (outer, bridge): (&str, u32),
    (ip, mtu_bytes): (Ipv4Addr, u32),
) -> Result<(), NetworkError> {
    let peer = LinkUnspec::new_with_name(INTERFACE).address(hardware_address(ip)).mtu(mtu_bytes);
    let peer = peer.setns_by_pid(pid).build();
    let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
        .name(outer)
        .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)))
        .controller(bridge)
        .up();
    exists_is_fine(handle.link().add(pair.build()).execute().await)
        .map_err(NetworkError::netlink("create a veth pair"))
}

/// Runs in the container's namespace: what is sent to where clouds tell of the machine goes nowhere.
async fn block_instance_metadata() -> Result<(), NetworkError> {
    let route = RouteMessageBuilder::<Ipv4Addr>::new().destination_prefix(INSTANCE_METADATA, 32);
    let added = netlink()?.route().add(route.kind(RouteType::BlackHole).build()).execute().await;
    exists_is_fine(added).map_err(NetworkError::netlink(format!("block access to {INSTANCE_METADATA}")))
}

/// Runs in the container's namespace: loopback up; the interface addressed and up; the way out.
async fn configure(ip: Option<Ipv4Addr>, gateway: Ipv4Addr, prefix: u8) -> Result<(), NetworkError> {
    let handle = netlink()?;
    if let Some(loopback) = index(&handle, "lo").await? {
        set(&handle, LinkUnspec::new_with_index(loopback).up()).await?;
    }
    let Some(ip) = ip else { return Ok(()) };
    let own = existing_index(&handle, INTERFACE).await?;
    exists_is_fine(handle.address().add(own, IpAddr::V4(ip), prefix).execute().await)
        .map_err(NetworkError::netlink("assign the container's address"))?;
    set(&handle, LinkUnspec::new_with_index(own).up()).await?;
    // Known for good, for each machine answers at this address: asking would reach the others too.
    let known =
        handle.neighbours().add(own, IpAddr::V4(gateway)).link_layer_address(&hardware_address(gateway));
    known
        .replace()
        .execute()
        .await
        .map_err(NetworkError::netlink("add the neighbor entry of the container's gateway"))?;
    let route = RouteMessageBuilder::<Ipv4Addr>::new().gateway(gateway).build();
    exists_is_fine(handle.route().add(route).execute().await)
        .map_err(NetworkError::netlink("add the container's default route"))
}
