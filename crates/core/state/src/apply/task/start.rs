//! Starts tasks, validating each placement decision against the current state.

use super::device;
use crate::apply::change::{Change, active_cluster, task_ref};
use crate::apply::volume;
use crate::apply::{capacity_provider, instance, network, security_group, task_definition};
use crate::command::{ClientToken, CompleteCall, NewTask, StartTasks};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::{CapacityRejection, Rejection};
use crate::request::TokenRecord;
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
    InstanceStatus, Invalid, LaunchType, NetworkInterface, OnDisconnect, PlacementRules, Port, Resources,
    Routing, SchedulingStrategy, ServiceStatus, TargetHealth, Task, TaskDefinition, TaskDefinitionId,
    TaskOverride, TaskStatus, attribute, capability,
};

/// Starts the tasks in order, so later ones see the reservations of earlier ones. The client token is
/// recorded only if a task was started, so a fully rejected call can be retried.
pub(in crate::apply) fn start(change: &mut Change<'_>, command: &StartTasks) -> Result<Output, Rejection> {
    active_cluster(change.state, &command.cluster)?;
    if let Some(token) = &command.token
        && let Some(accepted) = tasks_for_token(change.state, token)?
    {
        return Ok(Output::Tasks { accepted, rejected: Vec::new() });
    }
    let mut accepted = Vec::new();
    let mut rejected = Vec::new();
    for new in &command.tasks {
        match admit(change.state, &command.cluster, new) {
            Ok(admitted) => {
                let task = Arc::new(build_task(change, &command.cluster, new, admitted));
                change.state.tasks.insert(Arc::clone(&task));
                network::record_address(change, &task);
                volume::record_homes(change, &task);
                let reference = task_ref(&task);
                if task.is_waiting() {
                    if task.launch_type == LaunchType::Fargate {
                        capacity_provider::ensure_fargate_provider(change, &task);
                    }
                    change.emit(Event::TaskQueued(reference));
                } else {
                    change.emit(Event::TaskStarted(reference));
                }
                accepted.push(task);
            }
            Err(rejection) => rejected.push((new.id, rejection)),
        }
    }
    if let Some(token) = &command.token
        && !accepted.is_empty()
    {
        let tasks = accepted.iter().map(|task| task.id).collect();
        let token_record = TokenRecord { tasks, ..TokenRecord::new(token.parameters_digest, change.now()) };
        change.state.tokens.insert(token.token.clone(), token_record);
    }
    Ok(Output::Tasks { accepted, rejected })
}

/// Records the full result of a call. Does nothing if the token has already expired.
pub(in crate::apply) fn complete_call(change: &mut Change<'_>, command: &CompleteCall) -> Output {
    if let Some(token_record) = change.state.tokens.get(&command.token) {
        let tasks = command.tasks.clone();
        let failures = command.failures.clone();
        let token_record = TokenRecord { tasks, failures, ..token_record.clone() };
        change.state.tokens.insert(command.token.clone(), token_record);
    }
    Output::Done
}

/// Returns the current state of the tasks that this token started, omitting purged ones.
fn tasks_for_token(state: &State, token: &ClientToken) -> Result<Option<Vec<Arc<Task>>>, Rejection> {
    let Some(token_record) = state.tokens.get(&token.token) else { return Ok(None) };
    if token_record.parameters_digest != token.parameters_digest {
        return Err(Rejection::TokenConflict(token_record.tasks.clone()));
    }
    Ok(Some(token_record.tasks.iter().filter_map(|id| state.tasks.get(*id).cloned()).collect()))
}

/// The definition and reservations of a task that passed admission.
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
    let is_pooled = uses_pool(state, cluster, new.launch_type, &new.definition);
    let instance = match new.instance {
        Some(id) => Some(find_available_instance(state, cluster, is_pooled, id)?),
        None if new.capacity_provider.is_some() || new.launch_type == LaunchType::Fargate => None,
        None => return Err(Invalid::parameter("An unplaced task requires a capacity provider.").into()),
    };
    let definition = match &new.service {
        None => task_definition::find_active(state, &new.definition)?,
        Some((name, deployment)) => {
            check_service_capacity(state, cluster, name, *deployment, new)?;
            task_definition::find(state, &new.definition)?
        }
    };
    validate_overrides(&definition.spec, &new.overrides)?;
    security_group::check_groups_exist(state, new.network.as_ref())?;
    let reserved = definition.spec.reserved_with(&new.overrides);
    let ports = definition.spec.static_ports();
    let mut devices = Vec::new();
    let mut interface = None;
    if let Some(instance) = instance {
        volume::check_placement(state, cluster, &definition.spec, instance.id)?;
        check_launch_type(state, instance, new.launch_type, is_pooled, reserved)?;
        check_attributes(instance, definition, &new.overrides)?;
        let group = &new.group;
        let distinct_instance = new.distinct_instance;
        check_fit(
            state,
            instance,
            &TaskRequirements { group, distinct_instance, required: reserved, ports: &ports },
        )?;
        devices = device::assign(state, instance, definition, &new.overrides)?;
        let claimant = new.service.as_ref().map(|(name, _)| (cluster, name));
        interface = network::interface(state, instance, &definition.spec, new.network.as_ref(), claimant)?;
    }
    Ok(Admitted { definition: Arc::clone(definition), reserved, ports, devices, interface })
}

/// Returns whether a task of this definition runs on the Fargate pool.
pub(super) fn uses_pool(
    state: &State,
    cluster: &ClusterName,
    launch_type: LaunchType,
    definition: &TaskDefinitionId,
) -> bool {
    let definition = state.task_definition(definition);
    let has_volumes =
        definition.is_some_and(|it| state.persistent_volumes(cluster, &it.spec).next().is_some());
    state.uses_pool_with(launch_type, has_volumes)
}

/// Checks that `FARGATE` tasks run only where their disk space is limited or on Fargate instances of their size, and
/// that other tasks do not run on those.
pub(super) fn check_launch_type(
    state: &State,
    instance: &ContainerInstance,
    launch_type: LaunchType,
    is_pooled: bool,
    size: Resources,
) -> Result<(), Rejection> {
    if is_pooled {
        let attribute = Attribute { name: capability::EPHEMERAL_STORAGE.into(), value: None };
        if instance.has_attribute(&attribute) {
            return Ok(());
        }
        return Err(Rejection::AttributeMissing { instance: instance.id, attribute });
    }

    let is_compatible = match launch_type {
        LaunchType::Fargate => {
            let provider = CapacityProviderName::new(instance.group()).ok();
            let provider = provider.and_then(|name| state.capacity_providers.get(&name));
            let machine = provider.and_then(|provider| provider.machine.as_ref());
            machine.is_some_and(|machine| {
                machine.size == size && machine.group(&instance.cluster) == instance.group()
            })
        }
        LaunchType::Ec2 | LaunchType::External => !instance.is_fargate(),
    };
    if is_compatible {
        return Ok(());
    }
    let attribute = Attribute { name: attribute::INSTANCE_GROUP.into(), value: None };
    Err(Rejection::AttributeMissing { instance: instance.id, attribute })
}

/// Checks that the instance has the attributes that the definition and the overrides require.
pub(super) fn check_attributes(
    instance: &ContainerInstance,
    definition: &TaskDefinition,
    overrides: &TaskOverride,
) -> Result<(), Rejection> {
    let from_overrides = capability::required_by_overrides(&definition.spec, overrides);
    let all = definition.requires_attributes.iter().chain(&from_overrides);
    let mut required = all.filter(|attribute| capability::must_be_advertised(attribute));
    match required.find(|attribute| !instance.has_attribute(attribute)) {
        Some(attribute) => {
            Err(Rejection::AttributeMissing { instance: instance.id, attribute: attribute.clone() })
        }
        None => Ok(()),
    }
}

/// Returns the instance if it serves such tasks of the cluster, and is ACTIVE and connected.
pub(super) fn find_available_instance<'a>(
    state: &'a State,
    cluster: &ClusterName,
    is_pooled: bool,
    id: InstanceId,
) -> Result<&'a ContainerInstance, Rejection> {
    let instance = if is_pooled {
        state
            .instance(id)
            .filter(|instance| instance.is_in_fargate_pool())
            .ok_or(Rejection::InstanceNotFound(id))?
    } else {
        instance::find(state, cluster, id)?
    };
    if instance.effective_status() != InstanceStatus::Active {
        return Err(Rejection::InstanceNotActive(id));
    }
    if !instance.connected {
        return Err(Rejection::InstanceDisconnected(id));
    }
    Ok(instance)
}

/// Checks that the service is ACTIVE, has the deployment, and is below its maximum task count.
fn check_service_capacity(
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
    let entry = service.deployments.iter().find(|entry| entry.id == deployment);
    let accepts_tasks = |status| matches!(status, DeploymentStatus::Primary | DeploymentStatus::Active);
    let Some(entry) = entry.filter(|entry| accepts_tasks(entry.status)) else {
        return Err(Rejection::DeploymentNotFound(key, deployment));
    };
    let configuration = &service.deployment_configuration;
    let is_full = match service.scheduling_strategy {
        // distinctInstance limits a daemon to one task per instance, and its count follows the fleet.
        SchedulingStrategy::Daemon => false,
        SchedulingStrategy::Replica
            if entry.task_set.is_some() || service.side_by_side_deployment().is_some() =>
        {
            state.tasks.desired_running_count(&key, deployment)
                >= configuration.total_max(entry.desired_count)
        }
        SchedulingStrategy::Replica => {
            state.tasks.counts_of_service(&key).desired_running
                >= configuration.total_max(service.desired_count)
        }
    };
    if is_full || entry.definition != new.definition {
        return Err(Rejection::ServiceChanged(key));
    }
    Ok(())
}

/// What a task requires of its instance.
pub(super) struct TaskRequirements<'a> {
    pub(super) group: &'a String,
    pub(super) distinct_instance: bool,
    pub(super) required: Resources,
    pub(super) ports: &'a [Port],
}

pub(super) fn check_fit(
    state: &State,
    instance: &ContainerInstance,
    requirements: &TaskRequirements<'_>,
) -> Result<(), Rejection> {
    let &TaskRequirements { group, distinct_instance, required, ports } = requirements;
    let usage = state.claimed_usage(instance);
    let usage = usage.as_deref();
    let has_group = usage.is_some_and(|usage| usage.groups.contains_key(group));
    if distinct_instance && has_group {
        return Err(Rejection::NotDistinct(instance.id));
    }
    let reserved = usage.map(|usage| usage.reserved).unwrap_or_default();
    // A host that shrank below its reservations has nothing free, even for a task that needs only the other
    // resource.
    let free = instance.registered.checked_sub(reserved);
    if free.and_then(|free| free.checked_sub(required)).is_none() {
        return Err(Rejection::InsufficientResources {
            instance: instance.id,
            free: free.unwrap_or_default(),
            required,
        });
    }
    let is_in_use = |port: &Port| {
        instance.reserved_ports.binary_search(port).is_ok()
            || usage.is_some_and(|usage| usage.is_port_in_use(port))
    };
    match ports.iter().find(|port| is_in_use(port)) {
        Some(&port) => Err(Rejection::PortInUse { instance: instance.id, port }),
        None => Ok(()),
    }
}

/// Returns PROVISIONING if the task needs capacity or an interface first, otherwise PENDING.
pub(super) const fn initial_status(needs_provisioning: bool) -> TaskStatus {
    if needs_provisioning { TaskStatus::Provisioning } else { TaskStatus::Pending }
}

/// Returns the fencing timeout from the service's current disconnect policy.
fn fence_after_s(state: &State, cluster: &ClusterName, new: &NewTask) -> Option<u32> {
    let (name, _) = new.service.as_ref()?;
    let key = ServiceKey { cluster: cluster.clone(), name: name.clone() };
    OnDisconnect::from_tags(&state.services.get(&key)?.tags).fence_after_s()
}

/// Returns the routing of the task's revision or task set, unless it is empty.
fn routing(state: &State, cluster: &ClusterName, new: &NewTask) -> Option<Arc<Routing>> {
    let (name, deployment) = new.service.as_ref()?;
    let key = ServiceKey { cluster: cluster.clone(), name: name.clone() };
    let routing = state.services.get(&key)?.routing_of(*deployment)?;
    (routing.receives_traffic() || routing.enabled_service_connect().is_some())
        .then(|| Arc::new(routing.clone()))
}

fn build_task(change: &Change<'_>, cluster: &ClusterName, new: &NewTask, admitted: Admitted) -> Task {
    let now = change.now();
    let is_waiting = new.instance.is_none();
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
        placement: if is_waiting { new.placement.clone() } else { PlacementRules::default() },
        tags: new.tags.clone(),
        enable_execute_command: new.enable_execute_command,
        reserved: admitted.reserved,
        ports: admitted.ports,
        devices: admitted.devices,
        desired_status: DesiredStatus::Running,
        last_status: initial_status(is_waiting || admitted.interface.is_some()),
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
        routing: routing(change.state, cluster, new),
        target_health: TargetHealth::Initial,
        drain: None,
    }
}
