//! Interfaces that belong to no task.

use super::NetworkTables;
use crate::apply::network::{free_addresses, vpc_support};
use crate::apply::security_group::DIFFERENT_VPCS;
use crate::state::State;
use alloc::format;
use alloc::vec::Vec;
use barque_model::vpc::{NetworkError, NetworkErrorCode as Code};
use barque_model::{InstanceId, InterfaceId, ManagedInterface, SecurityGroupId, SubnetId, VpcId, limits};
use core::net::Ipv4Addr;

/// An address that no interface holds.
#[derive(Clone, Copy)]
pub(super) struct FreeAddress {
    vpc: VpcId,
    subnet: SubnetId,
    address: Ipv4Addr,
}

/// Checks that an instance can host an interface.
pub(super) fn check_host(workloads: Option<&State>, id: InstanceId) -> Result<(), NetworkError> {
    let is_capable =
        |state: &State| state.instance(id).is_some_and(|host| host.has_attribute(&vpc_support()));
    if workloads.is_none_or(is_capable) {
        return Ok(());
    }
    Err(Code::InvalidParameter
        .error(format!("Container instance {id} is not registered or does not support VPCs.")))
}

impl NetworkTables {
    /// Returns the `requested` address if it is free, or the subnet's next free address for `None`.
    pub(super) fn select_address(
        &self,
        id: SubnetId,
        requested: Option<Ipv4Addr>,
        workloads: Option<&State>,
    ) -> Result<FreeAddress, NetworkError> {
        let subnet = self.network.subnet(id).ok_or_else(|| NetworkError::subnet_not_found(id))?;
        let mut free = free_addresses(&self.network, workloads, subnet, None);
        let address = match requested {
            Some(requested) => free.find(|address| *address == requested).ok_or_else(|| {
                Code::AddressInUse.error(format!("The address {requested} is not available in {id}."))
            }),
            None => free
                .next()
                .ok_or_else(|| Code::SubnetFull.error(format!("The subnet {id} has no free address."))),
        };
        Ok(FreeAddress { vpc: subnet.vpc, subnet: id, address: address? })
    }

    pub(super) fn create_interface(
        &mut self,
        id: InterfaceId,
        owner: &str,
        FreeAddress { vpc, subnet, address }: FreeAddress,
        groups: &[SecurityGroupId],
        instance: InstanceId,
    ) -> Result<(), NetworkError> {
        if self.network.interface(id).is_some() {
            return Err(NetworkError::duplicate_id(id));
        }
        if self.network.interfaces.len() >= limits::MANAGED_INTERFACES_MAX {
            return Err(
                Code::InterfaceLimit.error("The maximum number of network interfaces has been reached.")
            );
        }
        let security_groups = self.resolve_groups(vpc, groups)?;
        let interface =
            ManagedInterface { id, owner: owner.into(), vpc, subnet, address, security_groups, instance };
        let network = self.network_mut();
        network.record_allocation(subnet, address);
        network.interfaces.insert(id, interface);
        Ok(())
    }

    pub(super) fn set_interface_groups(
        &mut self,
        id: InterfaceId,
        groups: &[SecurityGroupId],
    ) -> Result<(), NetworkError> {
        let interface = self.network.interface(id).ok_or_else(|| NetworkError::interface_not_found(id))?;
        let security_groups = self.resolve_groups(interface.vpc, groups)?;
        let changed = ManagedInterface { security_groups, ..interface.clone() };
        self.network_mut().interfaces.insert(id, changed);
        Ok(())
    }

    /// Checks the groups of an interface in `vpc`.
    fn resolve_groups(
        &self,
        vpc: VpcId,
        groups: &[SecurityGroupId],
    ) -> Result<Vec<SecurityGroupId>, NetworkError> {
        if groups.len() > limits::SECURITY_GROUPS_MAX {
            return Err(Code::InvalidParameter.error("An interface can have at most 5 security groups."));
        }
        for id in groups {
            if self.find_group(*id)?.vpc != vpc {
                return Err(Code::InvalidParameter.error(DIFFERENT_VPCS));
            }
        }
        Ok(groups.to_vec())
    }
}
