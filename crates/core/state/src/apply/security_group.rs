//! Security groups. An instance's ability to enforce them is checked when a task is placed, and again when a
//! group's rules change.

use super::change::Change;
use crate::command::{ChangeSecurityGroupRules, CreateSecurityGroup, DeleteSecurityGroup};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use crate::state::State;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::security_group::{DEFAULT_SECURITY_GROUP, Peer, groups_of};
use barque_model::{
    Attribute, ContainerInstance, Invalid, NetworkConfiguration, SecurityGroup, SecurityGroupId, Service,
    ServiceStatus, capability, limits,
};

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
    groups.put(Arc::new(group));
    change.emit(Event::SecurityGroupChanged(id));
    Ok(Output::Done)
}

pub(super) fn change_rules(
    change: &mut Change<'_>,
    command: &ChangeSecurityGroupRules,
) -> Result<Output, Rejection> {
    let before = Arc::clone(find(change.state, command.group)?);
    for rule in &command.allowed {
        if let Peer::Group(peer) = rule.peer {
            find(change.state, peer)?;
        }
    }
    let mut group = SecurityGroup::clone(&before);
    group.change_rules(&command.allowed, &command.revoked)?;
    if group == *before {
        return Ok(Output::Done);
    }
    change.state.security_groups.put(Arc::new(group));
    if let Err(rejection) = check_enforceable_for_all_tasks(change.state, command.group) {
        change.state.security_groups.put(before);
        return Err(rejection);
    }
    change.emit(Event::SecurityGroupChanged(command.group));
    Ok(Output::Done)
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeleteSecurityGroup) -> Result<Output, Rejection> {
    let group = find(change.state, command.group)?;
    if group.name == DEFAULT_SECURITY_GROUP {
        return Err(Invalid::parameter("The security group 'default' cannot be deleted.").into());
    }
    if let Some(dependent) = find_dependent(change.state, group.id) {
        let message = format!("The security group '{}' is in use by {dependent}", group.name);
        return Err(Invalid::client(message).into());
    }
    change.state.security_groups.remove(command.group);
    change.emit(Event::SecurityGroupChanged(command.group));
    Ok(Output::Done)
}

/// Rejects a configuration that refers to a group that does not exist.
pub(super) fn check_groups_exist(
    state: &State,
    network: Option<&NetworkConfiguration>,
) -> Result<(), Rejection> {
    groups_of(network).into_iter().try_for_each(|id| find(state, id).map(|_| ()))
}

/// Checks that the instance can enforce the task's security groups, if they restrict any traffic.
pub(super) fn check_enforceable(
    state: &State,
    instance: &ContainerInstance,
    network: Option<&NetworkConfiguration>,
) -> Result<(), Rejection> {
    let attribute = Attribute { name: capability::SECURITY_GROUPS.into(), value: None };
    if !state.security_groups.restrict_traffic(network) || instance.has_attribute(&attribute) {
        return Ok(());
    }
    Err(Rejection::AttributeMissing { instance: instance.id, attribute })
}

/// Checks every task in the group. This scans all tasks, which is acceptable because rule changes are rare.
fn check_enforceable_for_all_tasks(state: &State, group: SecurityGroupId) -> Result<(), Rejection> {
    for task in state.tasks().filter(|task| !task.is_stopped() && task.interface.is_some()) {
        let network = task.network.as_ref();
        if let Some(instance) = state.instance_of(task)
            && groups_of(network).contains(&group)
            && check_enforceable(state, instance, network).is_err()
        {
            return Err(Invalid::client(format!(
                "Task {} of the security group is on container instance {}, which cannot enforce security groups.",
                task.id, instance.id
            ))
            .into());
        }
    }
    Ok(())
}

fn find(state: &State, id: SecurityGroupId) -> Result<&Arc<SecurityGroup>, Rejection> {
    let group = state.security_groups.get(id);
    group.ok_or_else(|| SecurityGroupId::not_found(&format!("{id}")).into())
}

/// Describes a resource that still uses the group, if any.
fn find_dependent(state: &State, id: SecurityGroupId) -> Option<String> {
    let references_group = |network: Option<&NetworkConfiguration>| {
        network.is_some_and(|network| network.security_groups.contains(&id))
    };
    let is_used_by_service = |service: &Arc<Service>| {
        // The current deployments, and the revision that a failed deployment would roll back to.
        let current = service.deployments.iter().map(|deployment| deployment.id);
        let last = service.history.iter().find_map(|record| record.completed_revision());
        let mut revisions = current.chain(last).filter_map(|id| service.revision(id));
        let mut task_sets = service.deployments.iter().filter_map(|deployment| deployment.task_set.as_ref());
        service.status != ServiceStatus::Inactive
            && (references_group(service.network.as_ref())
                || task_sets.any(|task_set| references_group(task_set.network.as_ref()))
                || revisions.any(|revision| references_group(revision.network.as_ref())))
    };
    if let Some(service) = state.services().find(|service| is_used_by_service(service)) {
        return Some(format!("the service {}", service.key));
    }
    let mut tasks = state.tasks().filter(|task| !task.is_stopped() || task.held_address().is_some());
    if let Some(task) = tasks.find(|task| references_group(task.network.as_ref())) {
        return Some(format!("the task {}", task.id));
    }
    let mut others = state.security_groups.iter().filter(|group| group.id != id);
    let other = others.find(|group| group.peers().any(|peer| peer == id))?;
    Some(format!("a rule of the security group '{}'", other.name))
}
