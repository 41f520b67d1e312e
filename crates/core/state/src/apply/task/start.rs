//! Starting tasks: the decision of placement is checked against the true state, task by task.

use super::device;
use crate::apply::change::{Change, active_cluster, task_ref};
use crate::apply::{capacity_provider, instance, network, security_group, task_definition};
use crate::command::{ClientToken, CompleteCall, NewTask, StartTasks};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{CapacityRejection, Rejection};
use crate::request::TokenUse;
use crate::state::State;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::device::DeviceShare;
use barque_model::id::{
    CapacityProviderName, ClusterName, DeploymentId, InstanceId, ServiceKey, ServiceName,
};
use barque_model::task::TaskTimes;
use barque_model::task_definition::validate_overrides;
use barque_model::{
    Attribute, ContainerInstance, ContainerState, DeploymentStatus, DesiredStatus, HealthStatus,
    InstanceStatus, Invalid, LaunchType, NetworkInterface, OnDisconnect, PlacementWish, Port, Resources,
    SchedulingStrategy, ServiceStatus, Task, TaskDefinition, TaskOverride, TaskStatus, attribute, capability,
};

/// Later tasks of a batch see the earlier ones. A token is remembered if anything was started: what was refused as a
/// whole may be asked for again.
pub(in crate::apply) fn start(change: &mut Change<'_>, command: &StartTasks) -> Result<Output, Rejection> {
    active_cluster(change.state, &command.cluster)?;
    if let Some(token) = &command.token
        && let Some(accepted) = started_before(change.state, token)?
    {
        return Ok(Output::Tasks { accepted, refused: Vec::new() });
    }
    let mut accepted = Vec::new();
    let mut refused = Vec::new();
    for new in &command.tasks {
        match admit(change.state, &command.cluster, new) {
            Ok(admitted) => {
                let task = Arc::new(make(change, &command.cluster, new, admitted));
                change.state.tasks.insert(Arc::clone(&task));
                network::note(change, &task);
                let reference = task_ref(&task);
                if task.is_waiting() {
                    if task.launch_type == LaunchType::Fargate {
                        capacity_provider::provide(change, &task);
                    }
                    change.tell(Event::TaskQueued(reference));
                } else {
                    change.tell(Event::TaskStarted(reference));
                }
                accepted.push(task);
            }
            Err(rejection) => refused.push((new.id, rejection)),
        }
    }
    if let Some(token) = &command.token
        && !accepted.is_empty()
    {
        let tasks = accepted.iter().map(|task| task.id).collect();
        let used = TokenUse { tasks, ..TokenUse::new(token.parameters_digest, change.now()) };
        change.state.tokens.insert(token.token.clone(), used);
    }
    Ok(Output::Tasks { accepted, refused })
}

/// A token that is forgotten already needs no answer.
pub(in crate::apply) fn complete_call(change: &mut Change<'_>, command: &CompleteCall) -> Output {
    if let Some(used) = change.state.tokens.get(&command.token) {
        let (tasks, failures) = (command.tasks.clone(), command.failures.clone());
        let used = TokenUse { tasks, failures, ..used.clone() };
        change.state.tokens.insert(command.token.clone(), used);
    }
    Output::Done
}

/// The tasks that this token started, as they are now; those forgotten meanwhile are left out.
fn started_before(state: &State, token: &ClientToken) -> Result<Option<Vec<Arc<Task>>>, Rejection> {
    let Some(used) = state.tokens.get(&token.token) else { return Ok(None) };
    if used.parameters_digest != token.parameters_digest {
        return Err(Rejection::TokenConflict(used.tasks.clone()));
    }
    Ok(Some(used.tasks.iter().filter_map(|id| state.tasks.get(*id).cloned()).collect()))
}

/// What a task that may start runs and takes.
struct Admitted {
    definition: Arc<TaskDefinition>,
    reserved: Resources,
    ports: Vec<Port>,
    devices: Vec<DeviceShare>,
    interface: Option<NetworkInterface>,
}

fn admit(state: &State, cluster: &ClusterName, new: &NewTask) -> Result<Admitted, Rejection> {
    if state.tasks.get(new.id).is_some() {
        return Err(Rejection::TaskExists(new.id));
    }
    if let Some(provider) = &new.capacity_provider {
        let cluster = state.clusters.get(cluster);
        if cluster.is_none_or(|cluster| !cluster.settings.capacity.providers.contains(provider)) {
            return Err(CapacityRejection::ProviderNotFound(provider.clone()).into());
        }
    }
    let instance = match new.instance {
        Some(id) => Some(taking(state, cluster, id)?),
        None if new.capacity_provider.is_some() || new.launch_type == LaunchType::Fargate => None,
        None => return Err(Invalid::parameter("A task on no instance needs a capacity provider.").into()),
    };
    let definition = match &new.service {
        None => task_definition::find_active(state, &new.definition)?,
        Some((name, deployment)) => {
            wanted_by_service(state, cluster, name, *deployment, new)?;
            task_definition::find(state, &new.definition)?
        }
    };
    validate_overrides(&definition.spec, &new.overrides)?;
    security_group::known(state, new.network.as_ref())?;
    let reserved = definition.spec.reserved_with(&new.overrides);
    let ports = definition.spec.static_ports();
    let mut devices = Vec::new();
    let mut interface = None;
    if let Some(instance) = instance {
        is_for(state, instance, new.launch_type, reserved)?;
        able(instance, definition, &new.overrides)?;
        let (group, distinct_instance) = (&new.group, new.distinct_instance);
        fits(state, instance, &Place { group, distinct_instance, wanted: reserved, ports: &ports })?;
        devices = device::assign(state, instance, definition, &new.overrides)?;
        interface = network::interface(state, instance, &definition.spec, new.network.as_ref())?;
    }
    Ok(Admitted { definition: Arc::clone(definition), reserved, ports, devices, interface })
}

/// Instances that Barque provides are for tasks of launch type `FARGATE` and of their size, and the others are not.
pub(super) fn is_for(
    state: &State,
    instance: &ContainerInstance,
    launch_type: LaunchType,
    size: Resources,
) -> Result<(), Rejection> {
    let is_wanted = match launch_type {
        LaunchType::Fargate => {
            let provider = CapacityProviderName::new(instance.group()).ok();
            let provider = provider.and_then(|name| state.capacity_providers.get(&name));
            let machine = provider.and_then(|provider| provider.machine.as_ref());
            machine.is_some_and(|machine| {
                machine.size == size && machine.group(&instance.cluster) == instance.group()
            })
        }
        LaunchType::Ec2 | LaunchType::External => !instance.is_provided(),
    };
    if is_wanted {
        return Ok(());
    }
    let attribute = Attribute { name: attribute::INSTANCE_GROUP.into(), value: None };
    Err(Rejection::AttributeMissing { instance: instance.id, attribute })
}

/// The instance can do what the definition and the overrides ask of it.
pub(super) fn able(
    instance: &ContainerInstance,
    definition: &TaskDefinition,
    overrides: &TaskOverride,
) -> Result<(), Rejection> {
    let more = capability::required_by_overrides(&definition.spec, overrides);
    let all = definition.requires_attributes.iter().chain(&more);
    let mut required = all.filter(|it| capability::must_be_advertised(it));
    match required.find(|wanted| !instance.has(wanted)) {
        Some(attribute) => {
            Err(Rejection::AttributeMissing { instance: instance.id, attribute: attribute.clone() })
        }
        None => Ok(()),
    }
}

/// The instance, if it takes tasks.
pub(super) fn taking<'a>(
    state: &'a State,
    cluster: &ClusterName,
    id: InstanceId,
) -> Result<&'a ContainerInstance, Rejection> {
    let instance = instance::find(state, cluster, id)?;
    if instance.status != InstanceStatus::Active {
        return Err(Rejection::InstanceNotActive(id));
    }
    if !instance.connected {
        return Err(Rejection::InstanceDisconnected(id));
    }
    Ok(instance)
}

/// The service is ACTIVE, has the deployment, and has room for one more task.
fn wanted_by_service(
    state: &State,
    cluster: &ClusterName,
    name: &ServiceName,
    deployment: DeploymentId,
    new: &NewTask,
) -> Result<(), Rejection> {
    let key = ServiceKey { cluster: cluster.clone(), name: name.clone() };
    let Some(service) = state.services.get(&key) else {
        return Err(Rejection::ServiceNotFound(key));
    };
    if service.status != ServiceStatus::Active {
        return Err(Rejection::ServiceNotActive(key));
    }
    let known = service.deployments.iter().find(|known| known.id == deployment);
    let takes_tasks = |status| matches!(status, DeploymentStatus::Primary | DeploymentStatus::Active);
    let Some(known) = known.filter(|known| takes_tasks(known.status)) else {
        return Err(Rejection::DeploymentNotFound(key, deployment));
    };
    let configuration = &service.deployment_configuration;
    let is_full = match service.scheduling_strategy {
        // A daemon has one task per instance, which distinctInstance bounds; its count follows the fleet.
        SchedulingStrategy::Daemon => false,
        SchedulingStrategy::Replica if known.task_set.is_some() || service.apart().is_some() => {
            state.tasks.wanted_of(&key, deployment) >= configuration.total_max(known.desired_count)
        }
        SchedulingStrategy::Replica => {
            state.tasks.counts_of_service(&key).wanted >= configuration.total_max(service.desired_count)
        }
    };
    if is_full || known.definition != new.definition {
        return Err(Rejection::ServiceChanged(key));
    }
    Ok(())
}

/// What a task needs of the instance that it goes to.
pub(super) struct Place<'a> {
    pub(super) group: &'a String,
    pub(super) distinct_instance: bool,
    pub(super) wanted: Resources,
    pub(super) ports: &'a [Port],
}

pub(super) fn fits(state: &State, instance: &ContainerInstance, place: &Place<'_>) -> Result<(), Rejection> {
    let &Place { group, distinct_instance, wanted, ports } = place;
    let usage = state.tasks.usage(instance.id);
    let is_there = usage.is_some_and(|usage| usage.groups.contains_key(group));
    if distinct_instance && is_there {
        return Err(Rejection::NotDistinct(instance.id));
    }
    let taken = usage.map(|usage| usage.reserved).unwrap_or_default();
    // A machine that shrank below what is taken has nothing free, not even for a task that asks for the other amount.
    let free = instance.registered.minus(taken);
    if free.and_then(|free| free.minus(wanted)).is_none() {
        return Err(Rejection::NoRoom { instance: instance.id, free: free.unwrap_or_default(), wanted });
    }
    let is_taken = |port: &Port| {
        instance.reserved_ports.binary_search(port).is_ok()
            || usage.is_some_and(|usage| usage.has_taken(port))
    };
    match ports.iter().find(|port| is_taken(port)) {
        Some(&port) => Err(Rejection::PortTaken { instance: instance.id, port }),
        None => Ok(()),
    }
}

/// Where a task begins: something is to be made for it first, capacity or an interface, or nothing is.
pub(super) const fn first_status(is_to_be_provided: bool) -> TaskStatus {
    if is_to_be_provided { TaskStatus::Provisioning } else { TaskStatus::Pending }
}

/// After which silence its agent stops it, as its service wants it now.
fn fence_after_s(state: &State, cluster: &ClusterName, new: &NewTask) -> Option<u32> {
    let (name, _) = new.service.as_ref()?;
    let key = ServiceKey { cluster: cluster.clone(), name: name.clone() };
    OnDisconnect::of(&state.services.get(&key)?.tags).fence_after_s()
}

fn make(change: &Change<'_>, cluster: &ClusterName, new: &NewTask, admitted: Admitted) -> Task {
    let now = change.now();
    let waits = new.instance.is_none();
    let containers = admitted.definition.spec.containers.iter().map(|container| ContainerState {
        name: container.name.clone(),
        image: container.image.clone(),
        image_digest: String::new(),
        runtime_id: String::new(),
        last_status: TaskStatus::Pending,
        exit_code: None,
        reason: String::new(),
        health: HealthStatus::Unknown,
        network_bindings: Vec::new(),
        restart_count: 0,
    });
    Task {
        id: new.id,
        cluster: cluster.clone(),
        instance: new.instance,
        definition: new.definition.clone(),
        overrides: new.overrides.clone(),
        group: new.group.clone(),
        started_by: new.started_by.clone(),
        service: new.service.clone(),
        launch_type: new.launch_type,
        capacity_provider: new.capacity_provider.clone(),
        placement: if waits { new.placement.clone() } else { PlacementWish::default() },
        tags: new.tags.clone(),
        enable_execute_command: new.enable_execute_command,
        reserved: admitted.reserved,
        ports: admitted.ports,
        devices: admitted.devices,
        desired_status: DesiredStatus::Running,
        last_status: first_status(waits || admitted.interface.is_some()),
        health: HealthStatus::Unknown,
        health_changed_at: now,
        containers: containers.collect(),
        generation: change.index,
        version: 1,
        stop_code: None,
        stopped_reason: String::new(),
        times: TaskTimes { created_at: now, ..TaskTimes::default() },
        protected_until: None,
        fence_after_s: fence_after_s(change.state, cluster, new),
        network: new.network.clone(),
        interface: admitted.interface,
    }
}
