use barque_model::task_definition::{
    CpuArchitecture, IpcMode, IsolationMode, NetworkMode, OperatingSystemFamily, PidMode, ProxyConfiguration,
    RuntimePlatform, TaskDefinitionSpec, TrustedExecution,
};
use barque_model::{TaskDefinition, TaskDefinitionStatus, Timestamp, Verbatim};
use barque_proto::types::v1 as wire;

use crate::convert::{
    FromProto, ToProto, parse_enum, parse_optional_enum, required, same_fields, time_from_proto,
    time_to_proto,
};
use crate::error::DecodeError;
use crate::id;

impl ToProto for TaskDefinitionSpec {
    type Proto = wire::TaskDefinitionSpec;

    fn to_proto(&self) -> wire::TaskDefinitionSpec {
        wire::TaskDefinitionSpec {
            family: self.family.to_string(),
            containers: self.containers.to_proto(),
            network_mode: self.network_mode.as_str().to_owned(),
            network_mode_given: self.network_mode_given,
            cpu_units: self.cpu_units,
            memory_mib: self.memory_mib,
            task_role_arn: self.task_role_arn.clone(),
            execution_role_arn: self.execution_role_arn.clone(),
            placement_constraints: self.placement_constraints.to_proto(),
            requires_compatibilities: self.requires_compatibilities.clone(),
            tags: self.tags.to_proto(),
            volumes: self.volumes.to_proto(),
            pid_mode: self.pid_mode.map_or("", PidMode::as_str).to_owned(),
            ipc_mode: self.ipc_mode.map_or("", IpcMode::as_str).to_owned(),
            proxy_configuration: self.proxy_configuration.to_proto(),
            ephemeral_storage_gib: self.ephemeral_storage_gib,
            runtime_platform: self.runtime_platform.to_proto(),
            trusted_execution: self.trusted_execution.to_proto(),
            enable_fault_injection: self.enable_fault_injection,
            verbatim: self.verbatim.0.clone(),
        }
    }
}

impl FromProto for TaskDefinitionSpec {
    type Proto = wire::TaskDefinitionSpec;

    fn from_proto(proto: wire::TaskDefinitionSpec) -> Result<Self, DecodeError> {
        Ok(Self {
            family: id::id(&proto.family, "family")?,
            containers: Vec::from_proto(proto.containers)?,
            network_mode: parse_enum(&proto.network_mode, "network_mode", NetworkMode::parse)?,
            network_mode_given: proto.network_mode_given,
            cpu_units: proto.cpu_units,
            memory_mib: proto.memory_mib,
            task_role_arn: proto.task_role_arn,
            execution_role_arn: proto.execution_role_arn,
            placement_constraints: Vec::from_proto(proto.placement_constraints)?,
            requires_compatibilities: proto.requires_compatibilities,
            volumes: Vec::from_proto(proto.volumes)?,
            pid_mode: parse_optional_enum(&proto.pid_mode, "pid_mode", PidMode::parse)?,
            ipc_mode: parse_optional_enum(&proto.ipc_mode, "ipc_mode", IpcMode::parse)?,
            proxy_configuration: Option::from_proto(proto.proxy_configuration)?,
            ephemeral_storage_gib: proto.ephemeral_storage_gib,
            runtime_platform: Option::from_proto(proto.runtime_platform)?,
            trusted_execution: Option::from_proto(proto.trusted_execution)?,
            enable_fault_injection: proto.enable_fault_injection,
            tags: Vec::from_proto(proto.tags)?,
            verbatim: Verbatim(proto.verbatim),
        })
    }
}

same_fields!(ProxyConfiguration { container_name, properties });

impl ToProto for RuntimePlatform {
    type Proto = wire::RuntimePlatform;

    fn to_proto(&self) -> wire::RuntimePlatform {
        let architecture = self.cpu_architecture;
        let system = self.operating_system_family;
        wire::RuntimePlatform {
            cpu_architecture: architecture.map_or("", CpuArchitecture::as_str).to_owned(),
            operating_system_family: system.map_or("", OperatingSystemFamily::as_str).to_owned(),
        }
    }
}

impl FromProto for RuntimePlatform {
    type Proto = wire::RuntimePlatform;

    fn from_proto(proto: wire::RuntimePlatform) -> Result<Self, DecodeError> {
        let architecture = &proto.cpu_architecture;
        let system = &proto.operating_system_family;
        Ok(Self {
            cpu_architecture: parse_optional_enum(architecture, "cpu_architecture", CpuArchitecture::parse)?,
            operating_system_family: parse_optional_enum(
                system,
                "operating_system_family",
                OperatingSystemFamily::parse,
            )?,
        })
    }
}

impl ToProto for TrustedExecution {
    type Proto = wire::TrustedExecution;

    fn to_proto(&self) -> wire::TrustedExecution {
        wire::TrustedExecution {
            isolation_mode: self.isolation_mode.as_str().to_owned(),
            attestation_policy: self.attestation_policy.clone(),
        }
    }
}

impl FromProto for TrustedExecution {
    type Proto = wire::TrustedExecution;

    fn from_proto(proto: wire::TrustedExecution) -> Result<Self, DecodeError> {
        Ok(Self {
            isolation_mode: parse_enum(&proto.isolation_mode, "isolation_mode", IsolationMode::parse)?,
            attestation_policy: proto.attestation_policy,
        })
    }
}

impl ToProto for TaskDefinition {
    type Proto = wire::TaskDefinition;

    fn to_proto(&self) -> wire::TaskDefinition {
        wire::TaskDefinition {
            family: self.id.family.to_string(),
            revision: self.id.revision,
            spec: Some(self.spec.to_proto()),
            status: self.status.as_str().to_owned(),
            registered_at_ms: self.registered_at.0,
            registered_by: self.registered_by.clone(),
            deregistered_at_ms: time_to_proto(self.deregistered_at),
            delete_requested_at_ms: time_to_proto(self.delete_requested_at),
            requires_attributes: self.requires_attributes.to_proto(),
            compatibilities: self.compatibilities.clone(),
        }
    }
}

impl FromProto for TaskDefinition {
    type Proto = wire::TaskDefinition;

    fn from_proto(proto: wire::TaskDefinition) -> Result<Self, DecodeError> {
        Ok(Self {
            id: id::task_definition(&proto.family, proto.revision)?,
            spec: required(proto.spec, "spec")?,
            status: parse_enum(&proto.status, "status", TaskDefinitionStatus::parse)?,
            registered_at: Timestamp(proto.registered_at_ms),
            registered_by: proto.registered_by,
            deregistered_at: time_from_proto(proto.deregistered_at_ms),
            delete_requested_at: time_from_proto(proto.delete_requested_at_ms),
            requires_attributes: Vec::from_proto(proto.requires_attributes)?,
            compatibilities: proto.compatibilities,
        })
    }
}
