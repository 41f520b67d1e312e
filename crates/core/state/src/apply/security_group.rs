//! Security groups. Whether an instance can keep them is checked when a task goes there, and again when a group closes.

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
    change.tell(Event::SecurityGroupChanged(id));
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
    group.change(&command.allowed, &command.revoked)?;
    if group == *before {
        return Ok(Output::Done);
    }
    change.state.security_groups.put(Arc::new(group));
    if let Err(rejection) = everywhere_kept(change.state, command.group) {
        change.state.security_groups.put(before);
        return Err(rejection);
    }
    change.tell(Event::SecurityGroupChanged(command.group));
    Ok(Output::Done)
}

pub(super) fn delete(change: &mut Change<'_>, command: &DeleteSecurityGroup) -> Result<Output, Rejection> {
    let group = find(change.state, command.group)?;
    if group.name == DEFAULT_SECURITY_GROUP {
        return Err(Invalid::parameter("The security group 'default' cannot be deleted.").into());
    }
    if let Some(user) = user_of(change.state, group.id) {
        let message = format!("The security group '{}' is in use by {user}", group.name);
        return Err(Invalid::client(message).into());
    }
    change.state.security_groups.remove(command.group);
    change.tell(Event::SecurityGroupChanged(command.group));
    Ok(Output::Done)
}

/// Refuses a configuration that names a group which is not there.
pub(super) fn known(state: &State, network: Option<&NetworkConfiguration>) -> Result<(), Rejection> {
    groups_of(network).into_iter().try_for_each(|id| find(state, id).map(|_| ()))
}

/// The instance can keep from a task what its groups do not allow.
pub(super) fn kept(
    state: &State,
    instance: &ContainerInstance,
    network: Option<&NetworkConfiguration>,
) -> Result<(), Rejection> {
    let attribute = Attribute { name: capability::SECURITY_GROUPS.into(), value: None };
    if !state.security_groups.are_closed(network) || instance.has(&attribute) {
        return Ok(());
    }
    Err(Rejection::AttributeMissing { instance: instance.id, attribute })
}

/// Costs a look at every task: people change rules, and seldom.
fn everywhere_kept(state: &State, group: SecurityGroupId) -> Result<(), Rejection> {
    for task in state.tasks().filter(|task| !task.is_stopped() && task.interface.is_some()) {
        let network = task.network.as_ref();
        if let Some(instance) = state.instance_of(task)
            && groups_of(network).contains(&group)
            && kept(state, instance, network).is_err()
        {
            return Err(Invalid::client(format!(
                "Task {} of the security group is on container instance {}, which cannot filter what reaches it.",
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

/// Who needs a group, in words.
fn user_of(state: &State, id: SecurityGroupId) -> Option<String> {
    let names = |network: Option<&NetworkConfiguration>| {
        network.is_some_and(|network| network.security_groups.contains(&id))
    };
    let of_service = |service: &Arc<Service>| {
        // Those that are there, and the one that a deployment which fails would go back to.
        let kept = service.deployments.iter().map(|deployment| deployment.id);
        let last = service.history.iter().find_map(|record| record.reached());
        let mut revisions = kept.chain(last).filter_map(|id| service.revision(id));
        let mut task_sets = service.deployments.iter().filter_map(|known| known.task_set.as_ref());
        service.status != ServiceStatus::Inactive
            && (names(service.network.as_ref())
                || task_sets.any(|task_set| names(task_set.network.as_ref()))
                || revisions.any(|revision| names(revision.network.as_ref())))
    };
    if let Some(service) = state.services().find(|service| of_service(service)) {
        return Some(format!("the service {}", service.key));
    }
    let mut tasks = state.tasks().filter(|task| !task.is_stopped() || task.held_address().is_some());
    if let Some(task) = tasks.find(|task| names(task.network.as_ref())) {
        return Some(format!("the task {}", task.id));
    }
    let mut others = state.security_groups.iter().filter(|group| group.id != id);
    let other = others.find(|group| group.peers().any(|peer| peer == id))?;
    Some(format!("a rule of the security group '{}'", other.name))
}
