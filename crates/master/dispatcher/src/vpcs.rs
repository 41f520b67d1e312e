//! An instance's part of the VPCs: its interfaces that belong to no task, and which of its interfaces may connect
//! to outside addresses. It is sent with the security groups, and so before the tasks that depend on it.

use barque_model::{Attribute, ContainerInstance, SubnetId, Task, VpcId, capability};
use barque_model_codec::ToProto;
use barque_proto::agent::v1::{LocalVpc, LocalVpcs};
use barque_state::State;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;

/// Returns the instance's part of the VPCs, or `None` if it does not support them.
pub(crate) fn local_vpcs(state: &State, instance: &ContainerInstance) -> Option<LocalVpcs> {
    if !instance.has_attribute(&Attribute { name: capability::VPCS.into(), value: None }) {
        return None;
    }
    let network = state.network();
    let mut vpcs: BTreeMap<VpcId, LocalVpc> = BTreeMap::new();
    let mut add = |subnet: SubnetId, address: Ipv4Addr, is_public: bool| {
        let Some(subnet) = network.subnet(subnet) else { return };
        let vpc = vpcs.entry(subnet.vpc).or_insert_with(|| LocalVpc {
            vpc: network.vpc(subnet.vpc).map(|vpc| vpc.to_proto()),
            ..LocalVpc::default()
        });
        let addresses = if subnet.egress.allows(is_public) { &mut vpc.routed } else { &mut vpc.isolated };
        addresses.push(address.to_bits());
    };
    let mut interfaces = Vec::new();
    for interface in network.interfaces().filter(|interface| interface.instance == instance.id) {
        add(interface.subnet, interface.address, true);
        interfaces.push(interface.to_proto());
    }
    // This runs for every task change on the instance, so tasks are loaded only if they may be in such a VPC.
    let assigned = state.assigned_to(instance.id).take_while(|_| !network.created_vpcs.is_empty());
    for task in assigned.filter_map(|(id, _)| state.task(id)) {
        if let Some(interface) = task.interface.filter(|interface| interface.vpc != VpcId::DEFAULT) {
            add(interface.subnet, interface.address, has_public_address(task));
        }
    }
    Some(LocalVpcs { vpcs: vpcs.into_values().collect(), interfaces })
}

fn has_public_address(task: &Task) -> bool {
    task.network.as_ref().is_some_and(|network| network.assign_public_ip)
}
