//! Security groups. An instance's ability to enforce them is checked when a task is placed, and again when a
//! group's rules change.

use super::change::Change;
use super::vpc::NetworkTables;
use crate::command::{ChangeSecurityGroupRules, CreateSecurityGroup, DeleteSecurityGroup};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use crate::state::State;
use crate::table::SecurityGroups;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::security_group::{DEFAULT_SECURITY_GROUP, Peer, groups_of};
use barque_model::{
    Attribute, ContainerInstance, Invalid, NetworkConfiguration, SecurityGroup, SecurityGroupId, Service,
    ServiceStatus, capability, limits,
};

/// EC2's message for resources of different VPCs.
pub(super) const DIFFERENT_VPCS: &str = "You have specified two resources that belong to different networks.";

pub(super) fn create(change: &mut Change<'_>, command: &CreateSecurityGroup) -> Result<Output, Rejection> {
    let group = SecurityGroup::new(&command.name, &command.description, change.now())?;
    let groups = &mut change.state.security_groups;
    if groups.get(group.id).is_some() {
        let message = format!("The security group '{}' already exists", command.name);
        return Err(Invalid::parameter(message).into());
    }
    if groups.len() >= limits::SECURITY_GROUPS_TOTAL_MAX {
        return Err(Invalid::client("The maximum number of security groups has been reached: 2500.").into());
    }
    let id = group.id;
    groups.put(Arc::new(SecurityGroup { version: change.index, ..group }));
    change.emit(Event::SecurityGroupChanged(id));
    Ok(Output::Done)
}

pub(super) fn change_rules(
    change: &mut Change<'_>,
    command: &ChangeSecurityGroupRules,
) -> Result<Output, Rejection> {
    let before = Arc::clone(find(change.state, command.group)?);
    for rule in &command.allowed {
        if let Peer::Group(peer) = rule.peer
            && find(change.state, peer)?.vpc != before.vpc
        {
            return Err(Invalid::parameter(DIFFERENT_VPCS).into());
        }
    }
    let mut group = SecurityGroup::clone(&before);
    group
        .change_rules(&command.allowed, &command.revoked)
        .map_err(|error| Invalid::parameter(error.message))?;
    if group == *before {
        return Ok(Output::Done);
    }
    change.state.security_groups.put(Arc::new(SecurityGroup { version: change.index, ..group }));
    if let Some(message) = find_unenforceable(change.state, &change.state.security_groups, command.group) {
        change.state.security_groups.put(before);
        return Err(Invalid::client(message).into());
    }
    change.emit(Event::SecurityGroupChanged(command.group));
    Ok(Output::Done)
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeleteSecurityGroup) -> Result<Output, Rejection> {
    let group = find(change.state, command.group)?;
    if group.name == DEFAULT_SECURITY_GROUP {
        return Err(Invalid::parameter("The security group 'default' cannot be deleted.").into());
    }
    if let Some(dependent) = find_dependent(&NetworkTables::of(change.state), Some(change.state), group.id) {
        let message = format!("The security group '{}' is in use by {dependent}", group.name);
        return Err(Invalid::client(message).into());
    }
    change.state.security_groups.remove(command.group);
    change.emit(Event::SecurityGroupChanged(command.group));
    Ok(Output::Done)
}

impl State {
    /// Checks that the subnets and security groups of a configuration belong to one VPC.
    ///
    /// # Errors
    ///
    /// Returns the rejection that a task or service with this configuration would get.
    pub fn check_network(&self, network: Option<&NetworkConfiguration>) -> Result<(), Rejection> {
        check_groups_exist(self, network)
    }
}

/// Rejects a configuration that refers to a group that does not exist, or to more than one VPC.
pub(super) fn check_groups_exist(
    state: &State,
    network: Option<&NetworkConfiguration>,
) -> Result<(), Rejection> {
    let vpc = state.network.vpc_of(network);
    if state.network.allowed_subnets(network).any(|subnet| subnet.vpc != vpc) {
        return Err(Invalid::parameter("All subnets must belong to the same VPC.").into());
    }
    for id in groups_of(vpc, network) {
        if find(state, id)?.vpc != vpc {
            let message = "At least one security group does not belong to the VPC of the subnets";
            return Err(Invalid::parameter(format!("{message}: {id} is not in {vpc}.")).into());
        }
    }
    Ok(())
}

/// Checks that the instance can enforce the task's security groups, if they restrict any traffic.
pub(super) fn check_enforceable(
    state: &State,
    instance: &ContainerInstance,
    network: Option<&NetworkConfiguration>,
) -> Result<(), Rejection> {
    let attribute = Attribute { name: capability::SECURITY_GROUPS.into(), value: None };
    if !state.restricts_traffic(network) || instance.has_attribute(&attribute) {
        return Ok(());
    }
    Err(Rejection::AttributeMissing { instance: instance.id, attribute })
}

/// Describes a task of the group whose instance could not enforce `groups`, if any. This scans all tasks, which
/// is acceptable because rule changes are rare.
pub(super) fn find_unenforceable(
    state: &State,
    groups: &SecurityGroups,
    id: SecurityGroupId,
) -> Option<String> {
    let attribute = Attribute { name: capability::SECURITY_GROUPS.into(), value: None };
    state.tasks().filter(|task| !task.is_stopped()).find_map(|task| {
        let of_task = task.security_groups();
        let instance = state.instance_of(task)?;
        let is_filtered = of_task.contains(&id) && groups.restrict_traffic(&of_task);
        (is_filtered && !instance.has_attribute(&attribute)).then(|| {
            format!(
                "Task {} of the security group is on container instance {}, which cannot enforce security groups.",
                task.id, instance.id
            )
        })
    })
}

fn find(state: &State, id: SecurityGroupId) -> Result<&Arc<SecurityGroup>, Rejection> {
    let group = state.security_groups.get(id);
    group.ok_or_else(|| SecurityGroupId::not_found(&format!("{id}")).into())
}

/// Describes a resource that still uses the group, if any.
pub(super) fn find_dependent(
    tables: &NetworkTables,
    workloads: Option<&State>,
    id: SecurityGroupId,
) -> Option<String> {
    let workload =
        workloads.and_then(|state| find_workload(state, |network| network.security_groups.contains(&id)));
    if workload.is_some() {
        return workload;
    }
    if let Some(interface) = tables.network().interfaces().find(|each| each.security_groups.contains(&id)) {
        return Some(format!("the network interface {} of {}", interface.id, interface.owner));
    }
    let mut others = tables.security_groups().filter(|group| group.id != id);
    let other = others.find(|group| group.peers().any(|peer| peer == id))?;
    Some(format!("a rule of the security group '{}'", other.name))
}

/// Describes a service or task that uses a matching network configuration, if any.
pub(super) fn find_workload(
    state: &State,
    matches: impl Fn(&NetworkConfiguration) -> bool,
) -> Option<String> {
    let is_match = |network: Option<&NetworkConfiguration>| network.is_some_and(&matches);
    let is_used_by_service = |service: &Arc<Service>| {
        // The current deployments, and the revision that a failed deployment would roll back to.
        let current = service.deployments.iter().map(|deployment| deployment.id);
        let last = service.history.iter().find_map(|record| record.completed_revision());
        let mut revisions = current.chain(last).filter_map(|id| service.revision(id));
        let mut task_sets = service.deployments.iter().filter_map(|deployment| deployment.task_set.as_ref());
        service.status != ServiceStatus::Inactive
            && (is_match(service.network.as_ref())
                || task_sets.any(|task_set| is_match(task_set.network.as_ref()))
                || revisions.any(|revision| is_match(revision.network.as_ref())))
    };
    if let Some(service) = state.services().find(|service| is_used_by_service(service)) {
        return Some(format!("the service {}", service.key));
    }
    let mut tasks = state.tasks().filter(|task| !task.is_stopped() || task.held_address().is_some());
    tasks.find(|task| is_match(task.network.as_ref())).map(|task| format!("the task {}", task.id))
}
