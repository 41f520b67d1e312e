//! Changes to VPCs, subnets and their security groups and interfaces. They are made on a copy of the tables,
//! which replaces the original once the whole command has succeeded.

mod interface;

use super::change::Change;
use super::security_group::{DIFFERENT_VPCS, find_dependent, find_unenforceable, find_workload};
use super::store;
use crate::command::{ChangeNetwork, NetworkChange};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{NetworkRejection, Rejection};
use crate::state::State;
use crate::table::SecurityGroups;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::ToString;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::security_group::{DEFAULT_SECURITY_GROUP, Peer, RuleDetails};
use barque_model::vpc::{NetworkError, NetworkErrorCode as Code};
use barque_model::{
    Network, SecurityGroup, SecurityGroupId, SecurityGroupRule, Subnet, SubnetId, Timestamp, VpcId, limits,
};
use barque_store::StoreRejection;

pub(super) fn change(change: &mut Change<'_>, command: &ChangeNetwork) -> Result<Output, Rejection> {
    let before = NetworkTables::of(change.state);
    if command.version.is_some_and(|version| version != before.network.version) {
        return Err(Rejection::Store(StoreRejection::Conflict));
    }
    let mut tables = before.clone();
    for step in &command.changes {
        tables.apply(step, Some(change.state), change.now()).map_err(NetworkRejection::Change)?;
    }
    store::commit(change, &command.commit)?;

    if tables.network != before.network {
        change.emit(Event::NetworkChanged);
    }
    let groups: BTreeSet<_> =
        before.security_groups().chain(tables.security_groups()).map(|group| group.id).collect();
    let changed = Vec::from_iter(
        groups.into_iter().filter(|id| before.security_group(*id) != tables.security_group(*id)),
    );
    for id in changed {
        if let Some(mut group) = tables.security_groups.get(id).cloned() {
            Arc::make_mut(&mut group).version = change.index;
            tables.security_groups.put(group);
        }
        change.emit(Event::SecurityGroupChanged(id));
    }
    if !command.changes.is_empty() {
        Arc::make_mut(&mut tables.network).version += 1;
    }
    (change.state.network, change.state.security_groups) = (tables.network, tables.security_groups);
    Ok(Output::Done)
}

/// A snapshot of the VPCs and security groups, on which changes can be tried with the state machine's rules.
#[derive(Debug, Clone)]
pub struct NetworkTables {
    network: Arc<Network>,
    security_groups: SecurityGroups,
}

impl NetworkTables {
    /// Takes a snapshot in constant time.
    #[must_use]
    pub fn of(state: &State) -> Self {
        Self { network: Arc::clone(&state.network), security_groups: state.security_groups.clone() }
    }

    /// Returns the VPCs.
    #[must_use]
    pub fn network(&self) -> &Network {
        &self.network
    }

    /// Returns a security group.
    #[must_use]
    pub fn security_group(&self, id: SecurityGroupId) -> Option<&Arc<SecurityGroup>> {
        self.security_groups.get(id)
    }

    /// Returns the security groups of all VPCs, sorted by ID.
    pub fn security_groups(&self) -> impl Iterator<Item = &Arc<SecurityGroup>> {
        self.security_groups.iter()
    }

    /// Applies a change to this snapshot. `workloads` supplies the tasks, services and instances; without it,
    /// the checks that concern them are skipped.
    ///
    /// # Errors
    ///
    /// Returns EC2's error for an invalid change, which has no effect.
    pub fn apply(
        &mut self,
        change: &NetworkChange,
        workloads: Option<&State>,
        now: Timestamp,
    ) -> Result<(), NetworkError> {
        match change {
            NetworkChange::CreateVpc { id, range } => {
                let group = SecurityGroup::default_of(*id, now);
                self.check_new_group(&group)?;
                self.network_mut().create_vpc(*id, *range)?;
                self.security_groups.put(Arc::new(group));
            }
            NetworkChange::DeleteVpc(id) => self.delete_vpc(*id)?,
            NetworkChange::CreateSubnet { id, vpc, zone, range, egress } => {
                self.network_mut().create_subnet(Subnet::new(*id, *vpc, zone, *range, *egress))?;
            }
            NetworkChange::SetSubnetEgress { subnet, egress } => {
                let changed =
                    Subnet { egress: *egress, ..self.network.find_created_subnet(*subnet)?.clone() };
                self.network_mut().created_subnets.insert(*subnet, changed);
            }
            NetworkChange::DeleteSubnet(id) => self.delete_subnet(*id, workloads)?,
            NetworkChange::CreateSecurityGroup { vpc, name, description } => {
                self.network.vpc(*vpc).ok_or_else(|| NetworkError::vpc_not_found(*vpc))?;
                let group = SecurityGroup::new(name, description, now);
                let group =
                    group.map_err(|error| Code::InvalidParameter.error(error.to_string()))?.in_vpc(*vpc);
                self.check_new_group(&group)?;
                self.security_groups.put(Arc::new(group));
            }
            NetworkChange::ChangeRules { group, revoked, allowed } => {
                self.change_rules(*group, revoked, allowed, workloads)?;
            }
            NetworkChange::DeleteSecurityGroup(id) => self.delete_group(*id, workloads)?,
            NetworkChange::CreateInterface { id, owner, subnet, security_groups, instance, address } => {
                interface::check_host(workloads, *instance)?;
                let address = self.select_address(*subnet, *address, workloads)?;
                self.create_interface(*id, owner, address, security_groups, *instance)?;
            }
            NetworkChange::SetInterfaceGroups { id, security_groups } => {
                self.set_interface_groups(*id, security_groups)?;
            }
            NetworkChange::DeleteInterface(id) => {
                self.network_mut()
                    .interfaces
                    .remove(id)
                    .ok_or_else(|| NetworkError::interface_not_found(*id))?;
            }
        }
        Ok(())
    }

    fn network_mut(&mut self) -> &mut Network {
        Arc::make_mut(&mut self.network)
    }

    fn find_group(&self, id: SecurityGroupId) -> Result<&Arc<SecurityGroup>, NetworkError> {
        self.security_group(id).ok_or_else(|| NetworkError::group_not_found(id))
    }

    fn delete_vpc(&mut self, id: VpcId) -> Result<(), NetworkError> {
        self.network.find_created_vpc(id)?;
        let default_group = SecurityGroupId::in_vpc(id, DEFAULT_SECURITY_GROUP);
        if self.network.subnets_of(id).next().is_some()
            || self.security_groups().any(|group| group.vpc == id && group.id != default_group)
        {
            let message = format!("The vpc '{id}' has dependencies and cannot be deleted.");
            return Err(Code::DependencyViolation.error(message));
        }
        self.security_groups.remove(default_group);
        self.network_mut().created_vpcs.remove(&id);
        Ok(())
    }

    fn delete_subnet(&mut self, id: SubnetId, workloads: Option<&State>) -> Result<(), NetworkError> {
        self.network.find_created_subnet(id)?;
        let interface = self.network.interfaces().find(|interface| interface.subnet == id);
        let dependent = interface
            .map(|interface| format!("the network interface {} of {}", interface.id, interface.owner))
            .or_else(|| find_workload(workloads?, |network| network.subnets.contains(&id)));
        if let Some(dependent) = dependent {
            let message = format!("The subnet '{id}' has dependencies and cannot be deleted: {dependent}.");
            return Err(Code::DependencyViolation.error(message));
        }
        self.network_mut().created_subnets.remove(&id);
        Ok(())
    }

    fn check_new_group(&self, group: &SecurityGroup) -> Result<(), NetworkError> {
        if self.security_group(group.id).is_some() {
            let message =
                format!("The security group '{}' already exists for VPC '{}'", group.name, group.vpc);
            return Err(Code::GroupDuplicate.error(message));
        }
        if self.security_groups.len() >= limits::SECURITY_GROUPS_TOTAL_MAX {
            return Err(Code::GroupLimit.error("The maximum number of security groups has been reached."));
        }
        Ok(())
    }

    fn change_rules(
        &mut self,
        id: SecurityGroupId,
        revoked: &[SecurityGroupRule],
        allowed: &[(SecurityGroupRule, RuleDetails)],
        workloads: Option<&State>,
    ) -> Result<(), NetworkError> {
        let mut group = SecurityGroup::clone(self.find_group(id)?);
        for (rule, details) in allowed {
            if let Peer::Group(peer) = rule.peer
                && self.find_group(peer)?.vpc != group.vpc
            {
                return Err(Code::GroupNotFound.error(DIFFERENT_VPCS));
            }
            if details.description.len() > limits::SECURITY_GROUP_NAME_LENGTH_MAX {
                return Err(
                    Code::InvalidParameter.error("A rule description can have at most 255 characters.")
                );
            }
        }
        group.change_rules(&allowed.iter().map(|(rule, _)| *rule).collect::<Vec<_>>(), revoked)?;
        group.details.extend(allowed.iter().cloned());
        let mut groups = self.security_groups.clone();
        groups.put(Arc::new(group));
        if let Some(message) = workloads.and_then(|state| find_unenforceable(state, &groups, id)) {
            return Err(Code::NotPermitted.error(message));
        }
        self.security_groups = groups;
        Ok(())
    }

    fn delete_group(&mut self, id: SecurityGroupId, workloads: Option<&State>) -> Result<(), NetworkError> {
        if self.find_group(id)?.name == DEFAULT_SECURITY_GROUP {
            let message =
                format!("the specified group: \"{id}\" name: \"default\" cannot be deleted by a user");
            return Err(Code::CannotDelete.error(message));
        }
        if let Some(dependent) = find_dependent(self, workloads, id) {
            let message = format!("resource {id} has a dependent object: {dependent}");
            return Err(Code::DependencyViolation.error(message));
        }
        self.security_groups.remove(id);
        Ok(())
    }
}
