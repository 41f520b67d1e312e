//! Encodes task definitions, with the defaults that ECS fills in at registration.

use barque_model::task_definition::{NetworkMode, ProxyConfiguration, RuntimePlatform, TrustedExecution};
use barque_model::{Attribute, Scope, TaskDefinition, TaskDefinitionStatus};

use super::container_definition::{container, environment};
use super::scalar::{count, text, texts, time};
use super::{placement, volume};
use crate::shapes;
use crate::verbatim::restore;

pub(crate) fn task_definition(definition: &TaskDefinition, scope: &Scope) -> shapes::TaskDefinition {
    let spec = &definition.spec;
    let same_ports = matches!(spec.network_mode, NetworkMode::Host | NetworkMode::Awsvpc);
    let required = &spec.requires_compatibilities;
    let shape = shapes::TaskDefinition {
        task_definition_arn: Some(scope.task_definition(&definition.id)),
        family: Some(definition.id.family.to_string()),
        revision: count(definition.id.revision),
        status: Some(definition.status.to_string()),
        container_definitions: Some(spec.containers.iter().map(|c| container(c, same_ports)).collect()),
        network_mode: Some(spec.network_mode.as_str().to_owned()),
        cpu: spec.cpu_units.map(|units| units.to_string()),
        memory: spec.memory_mib.map(|mib| mib.to_string()),
        task_role_arn: text(&spec.task_role_arn),
        execution_role_arn: text(&spec.execution_role_arn),
        volumes: Some(spec.volumes.iter().map(volume::volume).collect()),
        pid_mode: spec.pid_mode.map(|mode| mode.to_string()),
        ipc_mode: spec.ipc_mode.map(|mode| mode.to_string()),
        proxy_configuration: spec.proxy_configuration.as_ref().map(proxy),
        ephemeral_storage: spec
            .ephemeral_storage_gib
            .map(|size| shapes::EphemeralStorage { size_in_gi_b: count(size) }),
        runtime_platform: spec.runtime_platform.map(platform),
        trusted_execution_configuration: spec.trusted_execution.as_ref().map(trusted_execution),
        enable_fault_injection: spec.enable_fault_injection,
        placement_constraints: Some(placement::definition_constraints(&spec.placement_constraints)),
        compatibilities: Some(definition.compatibilities.clone()),
        requires_compatibilities: texts(required),
        requires_attributes: Some(definition.requires_attributes.iter().map(attribute).collect()),
        registered_at: Some(time(definition.registered_at)),
        registered_by: text(&definition.registered_by),
        deregistered_at: definition
            .deregistered_at
            .filter(|_| definition.status != TaskDefinitionStatus::Active)
            .map(time),
        delete_requested_at: definition.delete_requested_at.map(time),
        ..Default::default()
    };
    restore(shape, &spec.verbatim)
}

fn attribute(attribute: &Attribute) -> shapes::Attribute {
    let Attribute { name, value } = attribute.clone();
    shapes::Attribute { name: Some(name), value, ..Default::default() }
}

fn proxy(proxy: &ProxyConfiguration) -> shapes::ProxyConfiguration {
    shapes::ProxyConfiguration {
        r#type: Some("APPMESH".to_owned()),
        container_name: Some(proxy.container_name.clone()),
        properties: Some(environment(&proxy.properties)),
    }
}

fn platform(platform: RuntimePlatform) -> shapes::RuntimePlatform {
    shapes::RuntimePlatform {
        cpu_architecture: platform.cpu_architecture.map(|name| name.to_string()),
        operating_system_family: platform.operating_system_family.map(|name| name.to_string()),
    }
}

fn trusted_execution(config: &TrustedExecution) -> shapes::TrustedExecutionConfiguration {
    shapes::TrustedExecutionConfiguration {
        isolation_mode: Some(config.isolation_mode.to_string()),
        attestation_policy: text(&config.attestation_policy),
    }
}
