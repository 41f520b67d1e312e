use barque_model::task::{ContainerOverride, NetworkBinding, TaskTimes};
use barque_model::volume::VolumeConfiguration;
use barque_model::{
    ContainerState, DesiredStatus, Failure, HealthStatus, LaunchType, PlacementRules, Routing, StopCode,
    Task, TaskOverride, TaskStatus, Timestamp, Verbatim,
};
use barque_proto::types::v1 as wire;
use std::sync::Arc;

use crate::convert::{FromProto, ToProto, parse_enum, required, same_fields, time_from_proto, time_to_proto};
use crate::error::DecodeError;
use crate::id::{self, id, port};
use crate::resource::protocol;

same_fields!(Failure { arn, reason, detail });

impl ToProto for Task {
    type Proto = wire::Task;

    fn to_proto(&self) -> wire::Task {
        partial_task_to_proto(self, |_| true)
    }
}

/// Converts the fields of a task whose protobuf names `is_selected` accepts. The others have their defaults.
pub fn partial_task_to_proto(task: &Task, is_selected: impl Fn(&str) -> bool) -> wire::Task {
    macro_rules! selected_fields {
        ($($field:ident: $value:expr,)*) => {
            wire::Task { $($field: if is_selected(stringify!($field)) { $value } else { Default::default() },)* }
        };
    }
    let times = &task.times;
    selected_fields! {
        id: task.id.to_string(),
        cluster: task.cluster.to_string(),
        instance: id::optional_text(task.instance.as_ref()),
        family: task.definition.family.to_string(),
        revision: task.definition.revision,
        overrides: Some(task.overrides.to_proto()),
        group: task.group.clone(),
        started_by: task.started_by.clone(),
        service: service_to_proto(task.service.as_ref()).0,
        deployment: task.service.as_ref().map_or(0, |(_, deployment)| deployment.0),
        launch_type: task.launch_type.as_str().to_owned(),
        tags: task.tags.to_proto(),
        reserved: Some(task.reserved.to_proto()),
        ports: task.ports.to_proto(),
        desired_status: task.desired_status.as_str().to_owned(),
        last_status: task.last_status.as_str().to_owned(),
        health: task.health.as_str().to_owned(),
        health_changed_at_ms: task.health_changed_at.0,
        containers: task.containers.to_proto(),
        generation: task.generation,
        version: task.version,
        stop_code: stop_code_to_proto(task.stop_code),
        stopped_reason: task.stopped_reason.clone(),
        created_at_ms: times.created_at.0,
        pull_started_at_ms: time_to_proto(times.pull_started_at),
        pull_stopped_at_ms: time_to_proto(times.pull_stopped_at),
        started_at_ms: time_to_proto(times.started_at),
        stopping_at_ms: time_to_proto(times.stopping_at),
        execution_stopped_at_ms: time_to_proto(times.execution_stopped_at),
        stopped_at_ms: time_to_proto(times.stopped_at),
        protected_until_ms: time_to_proto(task.protected_until),
        capacity_provider: id::optional_text(task.capacity_provider.as_ref()),
        placement_constraints: task.placement.constraints.to_proto(),
        placement_strategy: task.placement.strategy.to_proto(),
        fence_after_s: task.fence_after_s,
        devices: task.devices.to_proto(),
        enable_execute_command: task.enable_execute_command,
        network: task.network.to_proto(),
        interface: task.interface.to_proto(),
        routing: task.routing.as_ref().and_then(|routing| routing.to_proto()),
        target_health: task.target_health.to_proto(),
        drain: task.drain.to_proto(),
    }
}

impl FromProto for Task {
    type Proto = wire::Task;

    fn from_proto(proto: wire::Task) -> Result<Self, DecodeError> {
        Ok(Self {
            id: id(&proto.id, "task")?,
            cluster: id(&proto.cluster, "cluster")?,
            instance: id::optional(&proto.instance, "instance")?,
            definition: id::task_definition(&proto.family, proto.revision)?,
            overrides: required(proto.overrides, "overrides")?,
            group: proto.group,
            started_by: proto.started_by,
            service: id::owning_service(&proto.service, proto.deployment)?,
            launch_type: parse_enum(&proto.launch_type, "launch_type", LaunchType::parse)?,
            capacity_provider: id::optional(&proto.capacity_provider, "capacity_provider")?,
            placement: PlacementRules {
                constraints: Vec::from_proto(proto.placement_constraints)?,
                strategy: Vec::from_proto(proto.placement_strategy)?,
            },
            tags: Vec::from_proto(proto.tags)?,
            enable_execute_command: proto.enable_execute_command,
            reserved: required(proto.reserved, "reserved")?,
            ports: Vec::from_proto(proto.ports)?,
            desired_status: parse_enum(&proto.desired_status, "desired_status", DesiredStatus::parse)?,
            last_status: parse_enum(&proto.last_status, "last_status", TaskStatus::parse)?,
            health: parse_enum(&proto.health, "health", HealthStatus::parse)?,
            health_changed_at: Timestamp(proto.health_changed_at_ms),
            containers: Vec::from_proto(proto.containers)?,
            generation: proto.generation,
            version: proto.version,
            stop_code: stop_code_from_proto(&proto.stop_code)?,
            stopped_reason: proto.stopped_reason,
            times: TaskTimes {
                created_at: Timestamp(proto.created_at_ms),
                pull_started_at: time_from_proto(proto.pull_started_at_ms),
                pull_stopped_at: time_from_proto(proto.pull_stopped_at_ms),
                started_at: time_from_proto(proto.started_at_ms),
                stopping_at: time_from_proto(proto.stopping_at_ms),
                execution_stopped_at: time_from_proto(proto.execution_stopped_at_ms),
                stopped_at: time_from_proto(proto.stopped_at_ms),
            },
            protected_until: time_from_proto(proto.protected_until_ms),
            fence_after_s: proto.fence_after_s,
            devices: Vec::from_proto(proto.devices)?,
            network: Option::from_proto(proto.network)?,
            interface: Option::from_proto(proto.interface)?,
            routing: Some(Routing::from_proto(proto.routing)?)
                .filter(|given| !given.is_empty())
                .map(Arc::new),
            target_health: FromProto::from_proto(proto.target_health)?,
            drain: Option::from_proto(proto.drain)?,
        })
    }
}

impl ToProto for ContainerState {
    type Proto = wire::ContainerState;

    fn to_proto(&self) -> wire::ContainerState {
        wire::ContainerState {
            name: self.name.clone(),
            image: self.image.clone(),
            image_digest: self.image_digest.clone(),
            runtime_id: self.runtime_id.clone(),
            last_status: self.last_status.as_str().to_owned(),
            exit_code: self.exit_code,
            reason: self.reason.clone(),
            health: self.health.as_str().to_owned(),
            network_bindings: self.network_bindings.to_proto(),
            restart_count: self.restart_count,
            // This field is set only in agent reports.
            is_from_registry: false,
        }
    }
}

impl FromProto for ContainerState {
    type Proto = wire::ContainerState;

    fn from_proto(proto: wire::ContainerState) -> Result<Self, DecodeError> {
        Ok(Self {
            name: proto.name,
            image: proto.image,
            image_digest: proto.image_digest,
            runtime_id: proto.runtime_id,
            last_status: parse_enum(&proto.last_status, "last_status", TaskStatus::parse)?,
            exit_code: proto.exit_code,
            reason: proto.reason,
            health: parse_enum(&proto.health, "health", HealthStatus::parse)?,
            network_bindings: Vec::from_proto(proto.network_bindings)?,
            restart_count: proto.restart_count,
        })
    }
}

impl ToProto for NetworkBinding {
    type Proto = wire::NetworkBinding;

    fn to_proto(&self) -> wire::NetworkBinding {
        wire::NetworkBinding {
            bind_ip: self.bind_ip.clone(),
            container_port: u32::from(self.container_port),
            host_port: u32::from(self.host_port),
            protocol: self.protocol.as_str().to_owned(),
            port_count: if self.port_count == 1 { 0 } else { self.port_count.into() },
        }
    }
}

impl FromProto for NetworkBinding {
    type Proto = wire::NetworkBinding;

    fn from_proto(proto: wire::NetworkBinding) -> Result<Self, DecodeError> {
        Ok(Self {
            bind_ip: proto.bind_ip,
            container_port: port(proto.container_port, "container_port")?,
            host_port: port(proto.host_port, "host_port")?,
            protocol: protocol(&proto.protocol)?,
            port_count: port(proto.port_count.max(1), "port_count")?,
        })
    }
}

impl ToProto for TaskOverride {
    type Proto = wire::TaskOverride;

    fn to_proto(&self) -> wire::TaskOverride {
        wire::TaskOverride {
            containers: self.containers.to_proto(),
            cpu_units: self.cpu_units,
            memory_mib: self.memory_mib,
            task_role_arn: self.task_role_arn.clone(),
            execution_role_arn: self.execution_role_arn.clone(),
            ephemeral_storage_gib: self.ephemeral_storage_gib,
            volumes: self.volumes.to_proto(),
            verbatim: self.verbatim.0.clone(),
        }
    }
}

impl FromProto for TaskOverride {
    type Proto = wire::TaskOverride;

    fn from_proto(proto: wire::TaskOverride) -> Result<Self, DecodeError> {
        Ok(Self {
            containers: Vec::from_proto(proto.containers)?,
            cpu_units: proto.cpu_units,
            memory_mib: proto.memory_mib,
            task_role_arn: proto.task_role_arn,
            execution_role_arn: proto.execution_role_arn,
            ephemeral_storage_gib: proto.ephemeral_storage_gib,
            volumes: Vec::from_proto(proto.volumes)?,
            verbatim: Verbatim(proto.verbatim),
        })
    }
}

impl ToProto for VolumeConfiguration {
    type Proto = wire::VolumeConfiguration;

    fn to_proto(&self) -> wire::VolumeConfiguration {
        let Self { name, size_gib, verbatim } = self.clone();
        wire::VolumeConfiguration { name, size_gib, verbatim }
    }
}

impl FromProto for VolumeConfiguration {
    type Proto = wire::VolumeConfiguration;

    fn from_proto(proto: wire::VolumeConfiguration) -> Result<Self, DecodeError> {
        let wire::VolumeConfiguration { name, size_gib, verbatim } = proto;
        Ok(Self { name, size_gib, verbatim })
    }
}

impl ToProto for ContainerOverride {
    type Proto = wire::ContainerOverride;

    fn to_proto(&self) -> wire::ContainerOverride {
        let Self {
            name,
            command,
            environment,
            cpu_units,
            memory_mib,
            memory_reservation_mib,
            environment_files,
            resource_requirements,
        } = self.clone();
        wire::ContainerOverride {
            name,
            command,
            environment,
            cpu_units,
            memory_mib,
            memory_reservation_mib,
            environment_files,
            resource_requirements: resource_requirements.to_proto(),
        }
    }
}

impl FromProto for ContainerOverride {
    type Proto = wire::ContainerOverride;

    fn from_proto(proto: wire::ContainerOverride) -> Result<Self, DecodeError> {
        let wire::ContainerOverride {
            name,
            command,
            environment,
            cpu_units,
            memory_mib,
            memory_reservation_mib,
            environment_files,
            resource_requirements,
        } = proto;
        let resource_requirements = Vec::from_proto(resource_requirements)?;
        Ok(Self {
            name,
            command,
            environment,
            cpu_units,
            memory_mib,
            memory_reservation_mib,
            environment_files,
            resource_requirements,
        })
    }
}

/// Encodes the service and deployment that own a task, using an empty name and 0 for a standalone task.
pub fn service_to_proto(
    service: Option<&(barque_model::ServiceName, barque_model::DeploymentId)>,
) -> (String, u64) {
    service.map_or_else(Default::default, |(name, deployment)| (name.to_string(), deployment.0))
}

pub(crate) fn stop_code_to_proto(code: Option<StopCode>) -> String {
    code.map(|code| code.as_str().to_owned()).unwrap_or_default()
}

pub(crate) fn stop_code_from_proto(text: &str) -> Result<Option<StopCode>, DecodeError> {
    if text.is_empty() { Ok(None) } else { parse_enum(text, "stop_code", StopCode::parse).map(Some) }
}
