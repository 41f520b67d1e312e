//! Encoding of container definitions. The submodules mirror those of the model.

mod linux;
mod log;
mod port;

use barque_model::ContainerDefinition;
use barque_model::container_definition::{
    ContainerDependency, DependencyCondition, HealthCheck, HostEntry, MountPoint, NvidiaMps,
    ResourceRequirement, ResourceType, RestartPolicy, Secret, VolumeFrom,
};
use barque_proto::types::v1 as wire;

use crate::convert::{FromProto, ToProto, parse_enum, same_fields};
use crate::error::DecodeError;

impl ToProto for ContainerDefinition {
    type Proto = wire::ContainerDefinition;

    fn to_proto(&self) -> wire::ContainerDefinition {
        let definition = self.clone();
        wire::ContainerDefinition {
            name: definition.name,
            image: definition.image,
            cpu_units: definition.cpu_units,
            memory_mib: definition.memory_mib,
            memory_reservation_mib: definition.memory_reservation_mib,
            essential: Some(definition.essential),
            port_mappings: definition.port_mappings.to_proto(),
            entry_point: definition.entry_point,
            command: definition.command,
            environment: definition.environment,
            working_directory: definition.working_directory,
            user: definition.user,
            hostname: definition.hostname,
            readonly_root_filesystem: definition.readonly_root_filesystem,
            privileged: definition.privileged,
            docker_labels: definition.docker_labels,
            depends_on: definition.depends_on.to_proto(),
            start_timeout_s: definition.start_timeout_s,
            stop_timeout_s: definition.stop_timeout_s,
            health_check: definition.health_check.to_proto(),
            repository_credentials: definition.repository_credentials,
            version_consistency: definition.version_consistency,
            resource_requirements: definition.resource_requirements.to_proto(),
            restart_policy: definition.restart_policy.to_proto(),
            environment_files: definition.environment_files,
            secrets: definition.secrets.to_proto(),
            docker_security_options: definition.docker_security_options,
            credential_specs: definition.credential_specs,
            interactive: definition.interactive,
            pseudo_terminal: definition.pseudo_terminal,
            links: definition.links,
            disable_networking: definition.disable_networking,
            dns_servers: definition.dns_servers,
            dns_search_domains: definition.dns_search_domains,
            extra_hosts: definition.extra_hosts.to_proto(),
            mount_points: definition.mount_points.to_proto(),
            volumes_from: definition.volumes_from.to_proto(),
            linux_parameters: definition.linux_parameters.to_proto(),
            ulimits: definition.ulimits.to_proto(),
            system_controls: definition.system_controls.to_proto(),
            log_configuration: definition.log_configuration.to_proto(),
            firelens_configuration: definition.firelens_configuration.to_proto(),
        }
    }
}

impl FromProto for ContainerDefinition {
    type Proto = wire::ContainerDefinition;

    fn from_proto(proto: wire::ContainerDefinition) -> Result<Self, DecodeError> {
        Ok(Self {
            name: proto.name,
            image: proto.image,
            repository_credentials: proto.repository_credentials,
            version_consistency: proto.version_consistency,
            cpu_units: proto.cpu_units,
            memory_mib: proto.memory_mib,
            memory_reservation_mib: proto.memory_reservation_mib,
            resource_requirements: Vec::from_proto(proto.resource_requirements)?,
            essential: proto.essential.unwrap_or_default(),
            restart_policy: Option::from_proto(proto.restart_policy)?,
            entry_point: proto.entry_point,
            command: proto.command,
            environment: proto.environment,
            environment_files: proto.environment_files,
            secrets: Vec::from_proto(proto.secrets)?,
            working_directory: proto.working_directory,
            user: proto.user,
            readonly_root_filesystem: proto.readonly_root_filesystem,
            privileged: proto.privileged,
            docker_security_options: proto.docker_security_options,
            credential_specs: proto.credential_specs,
            interactive: proto.interactive,
            pseudo_terminal: proto.pseudo_terminal,
            docker_labels: proto.docker_labels,
            port_mappings: Vec::from_proto(proto.port_mappings)?,
            links: proto.links,
            hostname: proto.hostname,
            disable_networking: proto.disable_networking,
            dns_servers: proto.dns_servers,
            dns_search_domains: proto.dns_search_domains,
            extra_hosts: Vec::from_proto(proto.extra_hosts)?,
            mount_points: Vec::from_proto(proto.mount_points)?,
            volumes_from: Vec::from_proto(proto.volumes_from)?,
            linux_parameters: Option::from_proto(proto.linux_parameters)?,
            ulimits: Vec::from_proto(proto.ulimits)?,
            system_controls: Vec::from_proto(proto.system_controls)?,
            depends_on: Vec::from_proto(proto.depends_on)?,
            start_timeout_s: proto.start_timeout_s,
            stop_timeout_s: proto.stop_timeout_s,
            health_check: Option::from_proto(proto.health_check)?,
            log_configuration: Option::from_proto(proto.log_configuration)?,
            firelens_configuration: Option::from_proto(proto.firelens_configuration)?,
        })
    }
}

same_fields!(HealthCheck { command, interval_s, timeout_s, retries, start_period_s });
same_fields!(HostEntry { hostname, ip_address });
same_fields!(MountPoint { source_volume, container_path, read_only });
same_fields!(NvidiaMps { memory_mib, max_compute_percent });
same_fields!(RestartPolicy { enabled, ignored_exit_codes, attempt_period_s });
same_fields!(Secret { name, value_from });
same_fields!(VolumeFrom { source_container, read_only });

impl ToProto for ContainerDependency {
    type Proto = wire::ContainerDependency;

    fn to_proto(&self) -> wire::ContainerDependency {
        wire::ContainerDependency {
            container_name: self.container_name.clone(),
            condition: self.condition.as_str().to_owned(),
        }
    }
}

impl FromProto for ContainerDependency {
    type Proto = wire::ContainerDependency;

    fn from_proto(proto: wire::ContainerDependency) -> Result<Self, DecodeError> {
        Ok(Self {
            container_name: proto.container_name,
            condition: parse_enum(&proto.condition, "condition", DependencyCondition::parse)?,
        })
    }
}

impl ToProto for ResourceRequirement {
    type Proto = wire::ResourceRequirement;

    fn to_proto(&self) -> wire::ResourceRequirement {
        wire::ResourceRequirement {
            r#type: self.kind.as_str().to_owned(),
            value: self.value.clone(),
            sharing: self.sharing.to_proto(),
        }
    }
}

impl FromProto for ResourceRequirement {
    type Proto = wire::ResourceRequirement;

    fn from_proto(proto: wire::ResourceRequirement) -> Result<Self, DecodeError> {
        Ok(Self {
            kind: parse_enum(&proto.r#type, "type", ResourceType::parse)?,
            value: proto.value,
            sharing: Option::from_proto(proto.sharing)?,
        })
    }
}
