//! Decides which commands would change or use a managed resource.
//!
//! The local state may lag behind the log. A name that the state does not know is therefore treated as managed if
//! it has the reserved prefix.

use super::{check_service, check_task, definition_of, denied, unreserved};
use crate::OperationError;
use barque_model::capability::SECRET_FILES;
use barque_model::fargate::POOL_ATTRIBUTE;
use barque_model::id::ServiceKey;
use barque_model::managed::{self, NAME_PREFIX, NODE_CAPABILITY, NODE_LABEL, SECRET_PREFIX};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{InstanceId, ServiceStatus, TaggedResource, TaskDefinitionId, TaskId};
use barque_state::command::{
    AdvanceDeployment, CreateService, CreateTaskSet, DeleteService, DeleteTaskDefinition, DeleteTaskSet,
    DeregisterTaskDefinition, PromoteTaskSet, ProtectTasks, RegisterInstance, ScaleTaskSet, StopTasks,
};
use barque_state::{Command, State};

type Checked = Result<(), OperationError>;

/// Checks a command of EKS. Only the prefix keeps other tasks from mounting its volumes.
pub(super) fn check_owner(command: &Command) -> Checked {
    let Command::RegisterTaskDefinition(register) = command else { return Ok(()) };
    let exposed = register.spec.shared_volumes().find(|name| !name.starts_with(NAME_PREFIX));
    exposed.map_or(Ok(()), |name| {
        Err(OperationError::invalid(format!("The shared volume '{name}' must start with '{NAME_PREFIX}'.")))
    })
}

/// Checks a command of any other caller.
#[expect(
    clippy::wildcard_enum_match_arm,
    reason = "callers name no service, definition or task in the others"
)]
pub(super) fn check(state: &State, command: &Command) -> Checked {
    match command {
        Command::RegisterTaskDefinition(register) => new_definition(state, &register.spec),
        Command::DeregisterTaskDefinition(DeregisterTaskDefinition { id })
        | Command::DeleteTaskDefinition(DeleteTaskDefinition { id }) => definition(state, id),
        Command::StartTasks(start) => {
            start.tasks.iter().try_for_each(|new| definition(state, &new.definition))
        }
        Command::StopTasks(StopTasks { tasks, .. }) | Command::ProtectTasks(ProtectTasks { tasks, .. }) => {
            tasks.iter().try_for_each(|id| task(state, *id))
        }
        Command::ReportTasks(report) => report.reports.iter().try_for_each(|report| task(state, report.task)),
        Command::CreateService(CreateService { key, definition: id, .. }) => {
            unreserved("service name", key.name.as_str())?;
            id.iter().try_for_each(|id| definition(state, id))
        }
        Command::UpdateService(update) => {
            service(state, &update.key)?;
            update.changes.definition.iter().try_for_each(|id| definition(state, id))
        }
        Command::CreateTaskSet(CreateTaskSet { key, definition: id, .. }) => {
            service(state, key).and_then(|()| definition(state, id))
        }
        Command::DeleteService(DeleteService { key, .. })
        | Command::AdvanceDeployment(AdvanceDeployment { key, .. })
        | Command::ScaleTaskSet(ScaleTaskSet { key, .. })
        | Command::PromoteTaskSet(PromoteTaskSet { key, .. })
        | Command::DeleteTaskSet(DeleteTaskSet { key, .. }) => service(state, key),
        Command::ChangeTags(change) => match &change.resource {
            TaggedResource::Service(key) | TaggedResource::TaskSet(key, _) => service(state, key),
            TaggedResource::Task(_, id) => task(state, *id),
            TaggedResource::TaskDefinition(id) => definition(state, id),
            TaggedResource::Cluster(_)
            | TaggedResource::Instance(..)
            | TaggedResource::CapacityProvider(_) => Ok(()),
        },
        Command::CreateSecurityGroup(group) => unreserved("security group name", &group.name),
        Command::RegisterInstance(register) => registration(state, register),
        Command::DeregisterInstance(deregister) => deregistration(state, deregister.instance),
        _ => Ok(()),
    }
}

fn service(state: &State, key: &ServiceKey) -> Checked {
    match state.service(key).filter(|service| service.status != ServiceStatus::Inactive) {
        Some(service) => check_service(service),
        None => unreserved("service name", key.name.as_str()),
    }
}

fn definition(state: &State, id: &TaskDefinitionId) -> Checked {
    match state.task_definition(id) {
        Some(definition) if managed::is_managed_definition(definition) => Err(denied("task definition", id)),
        Some(_) => Ok(()),
        None => unreserved("family", id.family.as_str()),
    }
}

fn task(state: &State, id: TaskId) -> Checked {
    state.task(id).map_or(Ok(()), |task| check_task(state, task))
}

fn new_definition(state: &State, spec: &TaskDefinitionSpec) -> Checked {
    unreserved("family", spec.family.as_str())?;
    state.latest_task_definition(&spec.family).map_or(Ok(()), |latest| definition(state, &latest.id))?;
    spec.shared_volumes().try_for_each(|name| unreserved("shared volume name", name))?;
    for container in &spec.containers {
        let options = container.log_configuration.iter().flat_map(|log| &log.secret_options);
        let mut references = container.secrets.iter().chain(options).map(|secret| &secret.value_from);
        if let Some(reference) = references.find(|reference| reference.starts_with(SECRET_PREFIX)) {
            return Err(denied("secret", reference));
        }
        if managed::is_node(container) {
            return Err(OperationError::invalid(format!("The label '{NODE_LABEL}' is reserved for EKS.")));
        }
    }
    Ok(())
}

/// Checks a registration through the AWS API. It must neither attract the tasks of EKS or of other clusters, nor
/// redefine their instance.
fn registration(state: &State, register: &RegisterInstance) -> Checked {
    let mut names = register.attributes.iter().map(|attribute| attribute.name.as_str());
    if let Some(name) =
        names.find(|name| [managed::KEYS_CAPABILITY, NODE_CAPABILITY, SECRET_FILES].contains(name))
    {
        return Err(OperationError::invalid(format!("Only Barque's agent can set the attribute '{name}'.")));
    }
    // Only a caller that may grant the role can claim the attribute.
    let claims_pool = register.attributes.iter().any(|attribute| attribute.name == POOL_ATTRIBUTE);
    if !claims_pool && state.instance(register.id).is_some_and(|instance| instance.is_in_fargate_pool()) {
        return Err(OperationError::invalid(
            "The container instance belongs to the Fargate pool. Only its agent can register it.",
        ));
    }
    state.tasks_on(register.id).filter(|task| !task.is_stopped()).try_for_each(|task| check_task(state, task))
}

/// A lost instance can always be deregistered, but a working one must not take an etcd member with it.
fn deregistration(state: &State, id: InstanceId) -> Checked {
    let is_connected = state.instance(id).is_some_and(|instance| instance.connected);
    let mut tasks = state.tasks_on(id).filter(|task| is_connected && !task.is_stopped());
    let member =
        tasks.find(|task| definition_of(state, task).is_some_and(|found| managed::is_stateful(found)));
    member.map_or(Ok(()), |task| {
        Err(OperationError::invalid(format!(
            "The container instance runs the task {}, which holds data of a Kubernetes cluster. Drain the instance \
             and wait until EKS has replaced the task, or stop the agent first.",
            task.id
        )))
    })
}
