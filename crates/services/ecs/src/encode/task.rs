//! Encodes tasks and their containers.

use std::cmp::Ordering;
use std::collections::BTreeMap;
use std::sync::Arc;

use barque_model::container_definition::{PortRange, ResourceType};
use barque_model::task::{ContainerOverride, NetworkBinding};
use barque_model::task_definition::TrustedExecution;
use barque_model::{
    Connectivity, ContainerDefinition, ContainerState, LaunchType, Scope, Task, TaskDefinition,
    TaskDefinitionId, TaskOverride, TaskStatus, Timestamp, attribute, fargate,
};
use barque_operations::Operations;
use barque_operations::task::TaskView;

use super::container_definition::{environment, environment_file, non_empty_list, requirement};
use super::network;
use super::scalar::{count, tags, text, texts, time, version};
use crate::shapes;
use crate::verbatim::restore;

/// Encodes tasks for `DescribeTasks` and similar responses, adding details from their definitions and
/// instances.
pub(crate) fn tasks(operations: &Operations, views: &[TaskView], include_tags: bool) -> Vec<shapes::Task> {
    let mut definitions: BTreeMap<&TaskDefinitionId, Option<Arc<TaskDefinition>>> = BTreeMap::new();
    operations.replica().with_state(|state| {
        let shape = |view: &TaskView, definition: Option<&Arc<TaskDefinition>>| {
            let instance = state.instance_of(&view.task);
            let context = TaskContext {
                scope: operations.scope(),
                definition: definition.map(AsRef::as_ref),
                connectivity_changed_at: instance.map(|instance| instance.connectivity_changed_at),
                architecture: instance.and_then(|instance| instance.attribute(attribute::CPU_ARCHITECTURE)),
            };
            context.task(view, include_tags)
        };
        let mut shapes = Vec::with_capacity(views.len());
        for view in views {
            let id = &view.task.definition;
            let definition = definitions.entry(id).or_insert_with(|| state.task_definition(id).cloned());
            shapes.push(shape(view, definition.as_ref()));
        }
        shapes
    })
}

/// The data outside a task that its shape needs.
struct TaskContext<'a> {
    scope: &'a Scope,
    definition: Option<&'a TaskDefinition>,
    connectivity_changed_at: Option<Timestamp>,
    architecture: Option<&'a str>,
}

impl TaskContext<'_> {
    fn task(&self, view: &TaskView, include_tags: bool) -> shapes::Task {
        let task = &view.task;
        let scope = self.scope;
        let connectivity = if view.connected { Connectivity::Connected } else { Connectivity::Disconnected };
        // Connectivity is tracked per instance, so clamp the time to the task's creation.
        let connectivity_at = self.connectivity_changed_at.map(|index| index.max(task.times.created_at));
        let containers = task.containers.iter().enumerate();
        // Fargate instances are hidden from callers.
        let is_fargate = task.launch_type == LaunchType::Fargate;
        let instance = task.instance.filter(|_| !is_fargate);
        let spec = self.definition.map(|definition| &definition.spec);
        let storage_gib = spec.and_then(|spec| task.ephemeral_storage_gib(spec));
        let storage_gib =
            is_fargate.then(|| count(storage_gib.unwrap_or(fargate::EPHEMERAL_STORAGE_DEFAULT_GIB)));
        let mut shape = shapes::Task {
            task_arn: Some(view.arn.clone()),
            cluster_arn: Some(scope.cluster(&task.cluster)),
            container_instance_arn: instance.map(|instance| scope.instance(&task.cluster, instance)),
            capacity_provider_name: task.capacity_provider.as_ref().map(ToString::to_string),
            task_definition_arn: Some(scope.task_definition(&task.definition)),
            availability_zone: text(&view.zone),
            attachments: Some(network::attachments(task, &scope.region)),
            attributes: Some(self.architecture.map(architecture).into_iter().collect()),
            connectivity: task.instance.map(|_| connectivity.to_string()),
            connectivity_at: connectivity_at.map(time),
            containers: Some(containers.map(|(index, c)| self.container(view, index, c)).collect()),
            cpu: Some(task.reserved.cpu_units.to_string()),
            memory: Some(task.reserved.memory_mib.to_string()),
            desired_status: Some(task.desired_status.to_string()),
            last_status: Some(task.visible_status().to_string()),
            health_status: Some(task.health.to_string()),
            enable_execute_command: Some(task.enable_execute_command),
            group: text(&task.group),
            launch_type: Some(task.launch_type.to_string()),
            platform_version: is_fargate.then(|| fargate::PLATFORM_VERSION.to_owned()),
            platform_family: is_fargate.then(|| fargate::PLATFORM_FAMILY.to_owned()),
            ephemeral_storage: storage_gib.map(|size_in_gi_b| shapes::EphemeralStorage { size_in_gi_b }),
            fargate_ephemeral_storage: storage_gib
                .map(|size_in_gi_b| shapes::TaskEphemeralStorage { size_in_gi_b, kms_key_id: None }),
            trusted_execution_summary: spec
                .and_then(|spec| spec.trusted_execution.as_ref())
                .map(trusted_execution),
            overrides: Some(overrides(task)),
            started_by: text(&task.started_by),
            stop_code: task.stop_code.map(|code| code.to_string()),
            stopped_reason: text(&task.stopped_reason),
            tags: Some(tags(&task.tags, include_tags).unwrap_or_default()),
            version: version(task.version),
            ..Default::default()
        };
        set_times(&mut shape, task);
        restore(shape, &task.overrides.verbatim)
    }

    fn container(&self, view: &TaskView, index: usize, container: &ContainerState) -> shapes::Container {
        let task = &view.task;
        let scope = self.scope;
        let definition = self.definition.and_then(|definition| definition.spec.container(&container.name));
        let overridden =
            task.overrides.containers.iter().find(|overridden| overridden.name == container.name);
        let amount = |from_override: fn(&ContainerOverride) -> Option<u32>,
                      from_definition: fn(&ContainerDefinition) -> Option<u32>| {
            overridden
                .and_then(from_override)
                .or_else(|| definition.and_then(from_definition))
                .map(|amount| amount.to_string())
        };
        shapes::Container {
            container_arn: Some(container_arn(scope, task, index)),
            task_arn: Some(view.arn.clone()),
            name: Some(container.name.clone()),
            image: text(&container.image),
            image_digest: text(&container.image_digest),
            runtime_id: text(&container.runtime_id),
            last_status: Some(container.last_status.to_string()),
            exit_code: container.exit_code,
            reason: text(&container.reason),
            network_bindings: Some(container.network_bindings.iter().map(binding).collect()),
            network_interfaces: Some(network::interfaces(task)),
            health_status: Some(container.health.to_string()),
            gpu_ids: device_ids(task, &container.name, ResourceType::Gpu),
            neuron_device_ids: device_ids(task, &container.name, ResourceType::NeuronDevice),
            gpu_sharing_strategy: definition.and_then(|definition| {
                definition
                    .resource_requirements
                    .iter()
                    .find_map(|required| requirement(required).sharing_strategy)
            }),
            cpu: Some(amount(|c| c.cpu_units, |c| Some(c.cpu_units)).unwrap_or_else(|| "0".to_owned())),
            memory: amount(|c| c.memory_mib, |c| c.memory_mib),
            memory_reservation: amount(|c| c.memory_reservation_mib, |c| c.memory_reservation_mib),
            managed_agents: task.enable_execute_command.then(|| vec![exec_agent(task, container)]),
        }
    }
}

fn trusted_execution(config: &TrustedExecution) -> shapes::TrustedExecutionSummary {
    shapes::TrustedExecutionSummary {
        isolation_mode: Some(config.isolation_mode.to_string()),
        attestation_policy_status: None,
    }
}

/// Returns the devices of one kind that are assigned to a container, or `None` if it has none.
fn device_ids(task: &Task, container: &str, kind: ResourceType) -> Option<Vec<String>> {
    let shares = task.devices.iter().filter(|share| share.container == container);
    let shares = shares.filter(|share| share.device.kind == kind);
    let ids: Vec<String> = shares.map(|share| share.device.id.clone()).collect();
    (!ids.is_empty()).then_some(ids)
}

fn set_times(shape: &mut shapes::Task, task: &Task) {
    let times = &task.times;
    shape.created_at = Some(time(times.created_at));
    shape.pull_started_at = times.pull_started_at.map(time);
    shape.pull_stopped_at = times.pull_stopped_at.map(time);
    shape.started_at = times.started_at.map(time);
    shape.stopping_at = times.stopping_at.map(time);
    shape.execution_stopped_at = times.execution_stopped_at.map(time);
    shape.stopped_at = times.stopped_at.map(time);
}

/// Returns the ARN of the container at `index` in a task.
pub(crate) fn container_arn(scope: &Scope, task: &Task, index: usize) -> String {
    scope.container(&task.cluster, task.id, index)
}

/// Encodes the `ExecuteCommandAgent` managed agent. Barque's own agent fills this role, so its status follows
/// the container's.
fn exec_agent(task: &Task, container: &ContainerState) -> shapes::ManagedAgent {
    let status = match container.last_status.cmp(&TaskStatus::Running) {
        Ordering::Less => "PENDING",
        Ordering::Equal => "RUNNING",
        Ordering::Greater => "STOPPED",
    };
    shapes::ManagedAgent {
        name: Some("ExecuteCommandAgent".to_owned()),
        last_status: Some(status.to_owned()),
        last_started_at: task.times.started_at.map(time),
        reason: (status == "STOPPED").then(|| "Received Container Stopped event".to_owned()),
    }
}

fn architecture(value: &str) -> shapes::Attribute {
    shapes::Attribute {
        name: Some(attribute::CPU_ARCHITECTURE.to_owned()),
        value: Some(value.to_owned()),
        ..Default::default()
    }
}

fn binding(binding: &NetworkBinding) -> shapes::NetworkBinding {
    let bind_ip = Some(binding.bind_ip.clone());
    let protocol = Some(binding.protocol.as_str().to_owned());
    if binding.port_count > 1 {
        let range = |first: u16| {
            let last = first.saturating_add(binding.port_count - 1);
            Some(PortRange { first, last }.to_string())
        };
        return shapes::NetworkBinding {
            bind_ip,
            container_port_range: range(binding.container_port),
            host_port_range: range(binding.host_port),
            protocol,
            ..Default::default()
        };
    }
    shapes::NetworkBinding {
        bind_ip,
        container_port: Some(binding.container_port.into()),
        host_port: Some(binding.host_port.into()),
        protocol,
        ..Default::default()
    }
}

/// Encodes a task's overrides. Like ECS, lists every container. The overridden ones come first, in the
/// order of the request.
fn overrides(task: &Task) -> shapes::TaskOverride {
    let TaskOverride {
        containers: overridden,
        cpu_units,
        memory_mib,
        task_role_arn,
        execution_role_arn,
        ephemeral_storage_gib,
        volumes: _,
        verbatim: _,
    } = &task.overrides;
    let unchanged = task
        .containers
        .iter()
        .filter(|container| task.overrides.for_container(&container.name).is_none())
        .map(|container| shapes::ContainerOverride {
            name: Some(container.name.clone()),
            ..Default::default()
        });
    shapes::TaskOverride {
        container_overrides: Some(overridden.iter().map(container_override).chain(unchanged).collect()),
        inference_accelerator_overrides: Some(Vec::new()),
        ephemeral_storage: ephemeral_storage_gib
            .map(|size| shapes::EphemeralStorage { size_in_gi_b: count(size) }),
        cpu: cpu_units.map(|units| units.to_string()),
        memory: memory_mib.map(|mib| mib.to_string()),
        task_role_arn: text(task_role_arn),
        execution_role_arn: text(execution_role_arn),
    }
}

fn container_override(overridden: &ContainerOverride) -> shapes::ContainerOverride {
    shapes::ContainerOverride {
        name: Some(overridden.name.clone()),
        command: texts(&overridden.command),
        environment: (!overridden.environment.is_empty()).then(|| environment(&overridden.environment)),
        cpu: overridden.cpu_units.and_then(count),
        memory: overridden.memory_mib.and_then(count),
        memory_reservation: overridden.memory_reservation_mib.and_then(count),
        environment_files: non_empty_list(&overridden.environment_files, environment_file),
        resource_requirements: non_empty_list(&overridden.resource_requirements, requirement),
    }
}

#[cfg(test)]
mod tests;
