//! The task network and address allocation for `awsvpc` tasks.

use super::change::Change;
use super::security_group;
use crate::command::SetNetworkRange;
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{NetworkRejection, Rejection};
use crate::routes::{self, Claimant};
use crate::state::State;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;
use barque_model::task_definition::{NetworkMode, TaskDefinitionSpec};
use barque_model::{
    Attribute, ContainerInstance, Network, NetworkConfiguration, NetworkInterface, Subnet, Task, VpcId,
    capability,
};
use barque_model::{Invalid, limits};
use barque_store::{BASE_LEVEL, Commit, Key, Row, Selector, Write};
use core::net::Ipv4Addr;

const ZONE_CLAIM_KIND: &str = "claim:zone";

pub(super) fn set_range(change: &mut Change<'_>, command: &SetNetworkRange) -> Result<Output, Rejection> {
    let network = &change.state.network;
    if network.range() == command.range {
        return Ok(Output::Done);
    }
    let changed = network.with_range(command.range)?;
    if network.subnets().iter().any(|subnet| change.state.allocated_address_count(subnet) > 0) {
        return Err(NetworkRejection::InUse.into());
    }
    change.state.network = Arc::new(changed);
    change.emit(Event::NetworkChanged);
    Ok(Output::Done)
}

/// Gives the zone of a registering instance a subnet of the default VPC, if it has none and one is left. All clusters
/// share these subnets, so each cluster but `default` keeps a claim for every one that it has added.
pub(super) fn add_zone(change: &mut Change<'_>, instance: &ContainerInstance) -> Result<(), Rejection> {
    let zone = instance.zone();
    if change.state.network.subnet_for_zone(zone).is_some() {
        return Ok(());
    }
    let mut network = Network::clone(&change.state.network);
    if !network.add_zone(zone) {
        return Ok(());
    }

    if instance.cluster.as_str() != "default" {
        let key = |zone| Key::new(ZONE_CLAIM_KIND, format!("{}/{zone}", instance.cluster));
        let count = change.state.store.select(&Selector::Prefix(key("")), None).count();
        if count >= limits::ZONES_PER_CLUSTER_MAX {
            let message =
                format!("The cluster has already added {count} availability zones. Use an existing zone.");
            return Err(Invalid::client(message).into());
        }

        let writes = vec![Write::Put { row: Arc::new(Row::new(key(zone), Vec::new())), quota: u32::MAX }];
        let claim = Commit { level: BASE_LEVEL, conditions: Vec::new(), writes };
        change.state.store.commit(change.index, &claim).map_err(Rejection::Store)?;
    }

    change.state.network = Arc::new(network);
    change.emit(Event::NetworkChanged);
    Ok(())
}

/// Returns the interface for a task on `instance`, with the next free address of a subnet in its zone, or `None`
/// if the network mode needs no interface.
pub(super) fn interface(
    state: &State,
    instance: &ContainerInstance,
    spec: &TaskDefinitionSpec,
    configuration: Option<&NetworkConfiguration>,
    claimant: Claimant<'_>,
) -> Result<Option<NetworkInterface>, Rejection> {
    if spec.network_mode != NetworkMode::Awsvpc {
        return Ok(None);
    }
    let subnets =
        || state.network.allowed_subnets(configuration).filter(|subnet| subnet.zone == instance.zone());
    let first = subnets().next().ok_or(NetworkRejection::OutsideSubnets(instance.id))?;
    let vpc = state.network.vpc(first.vpc).ok_or(NetworkRejection::OutsideSubnets(instance.id))?;
    if vpc.id != VpcId::DEFAULT && !instance.has_attribute(&vpc_support()) {
        return Err(Rejection::AttributeMissing { instance: instance.id, attribute: vpc_support() });
    }
    security_group::check_enforceable(state, instance, configuration)?;
    let interface_count = state.tasks.usage(instance.id).map_or(0, |usage| usage.interfaces);
    if interface_count >= instance.interfaces_max() {
        return Err(NetworkRejection::NoInterface(instance.id).into());
    }
    let free = subnets().find_map(|subnet| {
        Some((subnet.id, free_addresses(&state.network, Some(state), subnet, claimant).next()?))
    });
    let (subnet, address) = free.ok_or(NetworkRejection::NoAddress(first.id))?;
    Ok(Some(NetworkInterface { vpc: vpc.id, subnet, address, network: vpc.range, is_released: false }))
}

/// Returns the attribute of instances that support VPCs other than the default one.
pub(super) fn vpc_support() -> Attribute {
    Attribute { name: capability::VPCS.into(), value: None }
}

/// Returns the addresses of a subnet that neither an interface of `network` nor a task or route of `workloads` holds, in
/// allocation order.
pub(super) fn free_addresses<'a>(
    network: &Network,
    workloads: Option<&'a State>,
    subnet: &Subnet,
    claimant: Claimant<'a>,
) -> impl Iterator<Item = Ipv4Addr> + use<'a> {
    let managed = network.interfaces().filter(|interface| interface.subnet == subnet.id);
    let managed: BTreeSet<_> = managed.map(|interface| interface.address).collect();
    let vpc = subnet.vpc;
    subnet.addresses().filter(move |address| {
        !managed.contains(address)
            && !workloads.is_some_and(|state| {
                state.tasks.holds_address(vpc, *address)
                    || routes::holds_address(state, vpc, *address, claimant)
            })
    })
}

/// Records the task's address, so that allocation continues after it.
pub(super) fn record_address(change: &mut Change<'_>, task: &Task) {
    if let Some(interface) = &task.interface {
        Arc::make_mut(&mut change.state.network).record_allocation(interface.subnet, interface.address);
    }
}
