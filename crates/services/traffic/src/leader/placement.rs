//! Chooses the instances that host each load balancer, and manages the nodes' network interfaces.
//!
//! A node stays on an instance that is draining or disconnected, because clients may still reach it there. It no
//! longer counts, so another is added.

use std::collections::{BTreeMap, BTreeSet};
use std::net::Ipv4Addr;

use barque_model::{InstanceId, InterfaceId, SecurityGroupId};
use barque_routing::elb::{LoadBalancer, Node};
use barque_service_kit::{Resource, StoreError, Transaction};
use barque_state::command::NetworkChange;

use super::Pass;
use crate::model::{Balancer, INTERFACE_OWNER_PREFIX, Ingress, Model};

/// The number of nodes that a load balancer has at least, if there are enough instances.
const NODES_MIN: usize = 2;

enum Change<'a> {
    AddNode {
        balancer: &'a str,
        instance: InstanceId,
        ingress: &'a Ingress,
        zone: &'a str,
    },
    RemoveNode(&'a Node),
    Network(NetworkChange),
    /// Updates the own addresses of the load balancer with this ID.
    RefreshAddresses(&'a str),
}

/// Commits each change by itself, so that a full subnet does not block other load balancers.
pub(super) async fn place(pass: Pass) -> Result<(), StoreError> {
    let mut outcome = Ok(());
    for change in plan(&pass.model) {
        outcome = outcome.and(pass.traffic.transact(|tx| apply(tx, &change)).await);
    }
    outcome
}

fn plan(model: &Model) -> Vec<Change<'_>> {
    let mut load = BTreeMap::<InstanceId, usize>::new();
    let mut interfaces_in_use = BTreeSet::new();
    for (instance, node) in model.balancers.values().flat_map(|balancer| &balancer.nodes) {
        *load.entry(*instance).or_default() += 1;
        interfaces_in_use.insert(&node.interface);
    }
    let unused = model.interfaces.iter().filter(|(id, _)| !interfaces_in_use.contains(id));
    let mut changes: Vec<_> =
        unused.map(|(_, it)| Change::Network(NetworkChange::DeleteInterface(it.id))).collect();
    let available = Available::of(model);
    let addresses = Vec::from_iter(model.ingress.values().map(|ingress| &ingress.addresses));
    for (id, balancer) in &model.balancers {
        let own = &balancer.row.own_addresses;
        if !own.is_empty()
            && balancer.row.wanted_addresses(&addresses, model.balancers.values().map(|it| &it.row)) != *own
        {
            changes.push(Change::RefreshAddresses(id));
        }

        let mut hosts = BTreeMap::new();
        for (instance, node) in &balancer.nodes {
            if is_valid(model, balancer, *instance, node) {
                hosts.insert(*instance, node.zone.as_str());
                changes.extend(update_groups(model, balancer, node));
            } else {
                changes.push(Change::RemoveNode(node));
            }
        }
        while let Some((instance, ingress, zone)) = next_host(model, &available, balancer, &hosts, &load) {
            hosts.insert(instance, zone);
            *load.entry(instance).or_default() += 1;
            changes.push(Change::AddNode { balancer: id, instance, ingress, zone });
        }
    }
    changes
}

fn is_valid(model: &Model, balancer: &Balancer, instance: InstanceId, node: &Node) -> bool {
    let zone = balancer.row.zones.iter().find(|zone| zone.name == node.zone);
    let (Some(ingress), Some(zone)) = (model.ingress.get(&instance), zone) else { return false };
    match model.interfaces.get(&node.interface) {
        Some(interface) => ingress.has_interfaces && interface.subnet.to_string() == zone.subnet,
        None => {
            let is_allowed = ingress.addresses.ingress.is_loopback() || !needs_interfaces(model, balancer);
            !ingress.has_interfaces && node.interface.is_empty() && is_allowed
        }
    }
}

/// A node without an interface listens on its ingress address, which would expose an internal load balancer, and
/// cannot reach `ip` targets.
fn needs_interfaces(model: &Model, balancer: &Balancer) -> bool {
    let mut groups = balancer.template.target_groups().into_iter().filter_map(|id| model.groups.get(id));
    balancer.row.is_internal || groups.any(|group| !group.settings.uses_host_network)
}

fn update_groups<'a>(model: &Model, balancer: &Balancer, node: &Node) -> Option<Change<'a>> {
    let interface = model.interfaces.get(&node.interface)?;
    let security_groups = groups_of(&balancer.row);
    let is_same = BTreeSet::from_iter(&security_groups) == BTreeSet::from_iter(&interface.security_groups);
    (!is_same)
        .then_some(Change::Network(NetworkChange::SetInterfaceGroups { id: interface.id, security_groups }))
}

fn groups_of(balancer: &LoadBalancer) -> Vec<SecurityGroupId> {
    balancer.security_groups.iter().filter_map(|id| id.parse().ok()).collect()
}

/// The instances that can take a node, grouped so that a load balancer examines only those that it may need.
#[derive(Default)]
struct Available<'a> {
    by_zone: BTreeMap<&'a str, Vec<(&'a InstanceId, &'a Ingress)>>,
    on_localhost: Vec<(&'a InstanceId, &'a Ingress)>,
    /// The instances with further addresses. One that is draining can still hold a floating address.
    with_addresses: Vec<(&'a InstanceId, &'a Ingress)>,
}

impl<'a> Available<'a> {
    fn of(model: &'a Model) -> Self {
        let mut available = Self::default();
        for (id, ingress) in model.ingress.iter().filter(|(_, ingress)| ingress.is_available()) {
            available.by_zone.entry(&ingress.zone).or_default().push((id, ingress));
            available
                .on_localhost
                .extend((ingress.addresses.ingress == Ipv4Addr::LOCALHOST).then_some((id, ingress)));
        }

        let has_addresses =
            |it: &Ingress| !it.addresses.further.extra.is_empty() || it.addresses.spare().next().is_some();
        available.with_addresses =
            model.ingress.iter().filter(|(_, it)| it.is_connected && has_addresses(it)).collect();
        available
    }

    /// Returns the instances that may add to the `serving` nodes, some of them twice.
    fn wanted_by(
        &self,
        balancer: &LoadBalancer,
        serving: &[(&Ingress, &str)],
    ) -> impl Iterator<Item = (&'a InstanceId, &'a Ingress)> {
        let zones = self
            .by_zone
            .iter()
            .filter(move |(zone, _)| serving.len() < NODES_MIN || fills_zone(balancer, serving, zone));
        let on_localhost = self.on_localhost.iter().take_while(move |_| needs_localhost(balancer, serving));
        let holders = self.with_addresses.iter().filter(|(_, it)| {
            it.addresses.extra_for(balancer).chain(it.addresses.own_for(balancer)).next().is_some()
        });
        zones.flat_map(|(_, instances)| instances).chain(on_localhost).chain(holders).copied()
    }
}

/// Returns whether the zone is enabled for the load balancer and has no serving node.
fn fills_zone(balancer: &LoadBalancer, serving: &[(&Ingress, &str)], zone: &str) -> bool {
    balancer.zones.iter().any(|it| it.name == zone) && serving.iter().all(|(other, _)| other.zone != zone)
}

/// Names below `localhost` resolve to its address, whatever the nodes are.
fn needs_localhost(balancer: &LoadBalancer, serving: &[(&Ingress, &str)]) -> bool {
    balancer.is_on_localhost()
        && serving.iter().all(|(other, _)| other.addresses.ingress != Ipv4Addr::LOCALHOST)
}

/// Returns the instance and zone of a further node, if the load balancer needs one. `hosts` has the zone of each
/// existing node.
fn next_host<'a>(
    model: &'a Model,
    available: &Available<'a>,
    balancer: &'a Balancer,
    hosts: &BTreeMap<InstanceId, &str>,
    load: &BTreeMap<InstanceId, usize>,
) -> Option<(InstanceId, &'a Ingress, &'a str)> {
    let serving = hosts.iter().filter_map(|(id, zone)| Some((model.ingress.get(id)?, *zone)));
    let serving: Vec<_> = serving.filter(|(ingress, _)| ingress.is_available()).collect();
    let own_zone = |ingress: &Ingress| balancer.row.zones.iter().find(|zone| zone.name == ingress.zone);
    let is_localhost = |it: &Ingress| {
        it.addresses.ingress == Ipv4Addr::LOCALHOST && needs_localhost(&balancer.row, &serving)
    };
    let needs_interfaces = needs_interfaces(model, balancer);
    let (id, ingress) = available
        .wanted_by(&balancer.row, &serving)
        .filter(|(id, _)| !hosts.contains_key(id))
        .filter(|(_, it)| it.has_interfaces || it.addresses.ingress.is_loopback() || !needs_interfaces)
        .min_by_key(|(id, it)| {
            let fills_zone = fills_zone(&balancer.row, &serving, &it.zone);
            (!is_localhost(it), !fills_zone, own_zone(it).is_none(), load.get(id), **id)
        })?;
    let nodes_in = |name: &str| serving.iter().filter(|(_, zone)| *zone == name).count();
    let zone =
        own_zone(ingress).or_else(|| balancer.row.zones.iter().min_by_key(|zone| nodes_in(&zone.name)))?;
    Some((*id, ingress, &zone.name))
}

fn apply(tx: &mut Transaction<'_>, change: &Change<'_>) -> Result<(), StoreError> {
    match change {
        Change::AddNode { balancer, instance, ingress, zone } => {
            add_node(tx, balancer, *instance, ingress, zone)
        }
        // The next pass deletes the interface, as it does after the deletion of a load balancer.
        Change::RemoveNode(node) => tx.delete::<Node>(&node.id()).map(drop),
        Change::Network(change) => tx.change_network(change.clone()),
        Change::RefreshAddresses(id) => {
            let Some(mut row) = tx.get::<LoadBalancer>(id)?.map(|row| row.value) else { return Ok(()) };
            if row.refresh_own_addresses(tx)? { tx.put(&row) } else { Ok(()) }
        }
    }
}

fn add_node(
    tx: &mut Transaction<'_>,
    balancer: &str,
    instance: InstanceId,
    ingress: &Ingress,
    zone: &str,
) -> Result<(), StoreError> {
    let Some(row) = tx.get::<LoadBalancer>(balancer)? else { return Ok(()) };
    let subnet = row.zones.iter().find(|it| it.name == zone).and_then(|zone| zone.subnet.parse().ok());
    let mut node = Node {
        load_balancer: balancer.to_owned(),
        instance: instance.to_string(),
        zone: zone.to_owned(),
        ..Node::default()
    };
    let (Some(subnet), None) = (subnet, tx.get::<Node>(&node.id())?) else { return Ok(()) };
    ingress.addresses.assign(&row, &mut node);
    if ingress.has_interfaces {
        let id = InterfaceId::of(&tx.uuid());
        let owner = format!("{INTERFACE_OWNER_PREFIX}{balancer}");
        let security_groups = groups_of(&row);
        tx.change_network(NetworkChange::CreateInterface {
            id,
            owner,
            subnet,
            security_groups,
            instance,
            address: None,
        })?;
        node.interface = id.to_string();
    }
    tx.put(&node)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn load_balancer_examines_only_zones_that_lack_a_node() {
        let ingress = |number: u8| Ingress {
            addresses: barque_routing::elb::HostAddresses {
                ingress: Ipv4Addr::new(192, 0, 2, number),
                further: Default::default(),
            },
            zone: (number % 3).to_string(),
            is_connected: true,
            is_active: true,
            has_interfaces: true,
        };
        let fleet: BTreeMap<_, _> =
            (0..30).map(|number: u8| (InstanceId(number.into()), ingress(number))).collect();
        let model = Model { ingress: fleet.into(), ..Model::default() };
        let mut balancer = LoadBalancer::default();
        balancer.zones.resize_with(3, Default::default);
        balancer.zones.iter_mut().zip(0_u8..).for_each(|(zone, number)| zone.name = number.to_string());
        let available = Available::of(&model);
        let hosts = [0, 1, 2].map(ingress);
        let serving: Vec<_> = hosts.iter().map(|host| (host, host.zone.as_str())).collect();
        let examined = [1, 2, 3].map(|nodes| available.wanted_by(&balancer, &serving[..nodes]).count());
        assert_eq!(examined, [30, 10, 0]);
    }
}
