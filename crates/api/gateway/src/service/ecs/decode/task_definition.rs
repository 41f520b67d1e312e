//! Task definitions.

use barque_model::task_definition::{
    CpuArchitecture, IpcMode, IsolationMode, NetworkMode, OperatingSystemFamily, PidMode, ProxyConfiguration,
    RuntimePlatform, TaskDefinitionSpec, TrustedExecution,
};
use barque_model::{Family, Invalid, limits};

use super::container_definition::{container, environment};
use super::{number, placement, tag, volume};
use crate::service::ecs::shapes;

/// What RegisterTaskDefinition registers. The rules between fields are the model's.
pub(in crate::service::ecs) fn spec(
    given: shapes::RegisterTaskDefinitionRequest,
) -> Result<TaskDefinitionSpec, Invalid> {
    let family = given.family.unwrap_or_default();
    if family.is_empty() {
        return Err(Invalid::client("Family can not be blank."));
    }
    // Amazon Elastic Inference is gone, and ECS refuses what asks for it.
    if given.inference_accelerators.is_some_and(|accelerators| !accelerators.is_empty()) {
        return Err(Invalid::client("Unsupported field 'inferenceAccelerators'."));
    }
    let named_mode = given.network_mode.as_deref();
    let network_mode = match named_mode {
        None => NetworkMode::default(),
        Some(mode) => NetworkMode::parse(mode)
            .ok_or_else(|| Invalid::client(format!("Invalid 'networkMode' setting: '{mode}'.")))?,
    };
    let containers = given.container_definitions.unwrap_or_default();
    size(&containers)?;
    let volumes = given.volumes.unwrap_or_default();
    let storage = given.ephemeral_storage.and_then(|storage| storage.size_in_gi_b);
    Ok(TaskDefinitionSpec {
        family: Family::new(&family).map_err(|invalid| Invalid::client(invalid.message()))?,
        containers: containers.into_iter().map(container).collect::<Result<_, _>>()?,
        network_mode,
        network_mode_given: named_mode.is_some(),
        cpu_units: given.cpu.as_deref().map(number::cpu_units).transpose()?,
        memory_mib: given.memory.as_deref().map(number::memory_mib).transpose()?,
        task_role_arn: given.task_role_arn.unwrap_or_default(),
        execution_role_arn: given.execution_role_arn.unwrap_or_default(),
        placement_constraints: placement::definition_constraints(
            given.placement_constraints.unwrap_or_default(),
        )?,
        requires_compatibilities: given.requires_compatibilities.unwrap_or_default(),
        volumes: volumes.into_iter().map(volume::volume).collect::<Result<_, _>>()?,
        pid_mode: given.pid_mode.as_deref().and_then(PidMode::parse),
        ipc_mode: given.ipc_mode.as_deref().and_then(IpcMode::parse),
        proxy_configuration: given.proxy_configuration.map(proxy).transpose()?,
        ephemeral_storage_gib: number::optional("ephemeralStorage.sizeInGiB", storage)?,
        runtime_platform: given.runtime_platform.map(platform),
        trusted_execution: given.trusted_execution_configuration.and_then(trusted_execution),
        enable_fault_injection: given.enable_fault_injection,
        tags: tag::tags(given.tags),
    })
}

/// ECS bounds a task definition to 64 KiB. Its containers make nearly all of it, and are measured as JSON.
fn size(containers: &[shapes::ContainerDefinition]) -> Result<(), Invalid> {
    let (length, max) = (
        serde_json::to_string(containers).map_or(usize::MAX, |json| json.len()),
        limits::TASK_DEFINITION_SIZE_BYTES_MAX,
    );
    if length > max {
        let message = format!("Actual length: '{length}'. Max allowed length is '{max}' bytes.");
        return Err(Invalid::client(message));
    }
    Ok(())
}

fn proxy(given: shapes::ProxyConfiguration) -> Result<ProxyConfiguration, Invalid> {
    Ok(ProxyConfiguration {
        container_name: given.container_name.unwrap_or_default(),
        properties: environment(given.properties)?,
    })
}

fn platform(given: shapes::RuntimePlatform) -> RuntimePlatform {
    RuntimePlatform {
        cpu_architecture: given.cpu_architecture.as_deref().and_then(CpuArchitecture::parse),
        operating_system_family: given
            .operating_system_family
            .as_deref()
            .and_then(OperatingSystemFamily::parse),
    }
}

fn trusted_execution(given: shapes::TrustedExecutionConfiguration) -> Option<TrustedExecution> {
    Some(TrustedExecution {
        isolation_mode: IsolationMode::parse(given.isolation_mode.as_deref()?)?,
        attestation_policy: given.attestation_policy.unwrap_or_default(),
    })
}
