//! Decodes task definitions.

use barque_model::task_definition::{
    CpuArchitecture, IpcMode, IsolationMode, NetworkMode, OperatingSystemFamily, PidMode, ProxyConfiguration,
    RuntimePlatform, TaskDefinitionSpec, TrustedExecution,
};
use barque_model::{Family, Invalid, limits};

use super::container_definition::{container, environment};
use super::{number, placement, tag, volume};
use crate::shapes;
use crate::verbatim::capture;

/// Decodes the input of `RegisterTaskDefinition`. Cross-field rules are validated by the model.
pub(crate) fn spec(input: shapes::RegisterTaskDefinitionRequest) -> Result<TaskDefinitionSpec, Invalid> {
    let verbatim = capture(&input);
    let family = input.family.unwrap_or_default();
    if family.is_empty() {
        return Err(Invalid::client("Family can not be blank."));
    }
    // Amazon Elastic Inference is discontinued, and ECS rejects requests for it.
    if input.inference_accelerators.is_some_and(|accelerators| !accelerators.is_empty()) {
        return Err(Invalid::client("Unsupported field 'inferenceAccelerators'."));
    }
    let named_mode = input.network_mode.as_deref();
    let network_mode = match named_mode {
        None => NetworkMode::default(),
        Some(mode) => NetworkMode::parse(mode)
            .ok_or_else(|| Invalid::client(format!("Invalid 'networkMode' setting: '{mode}'.")))?,
    };
    let containers = input.container_definitions.unwrap_or_default();
    check_size(&containers)?;
    let volumes = input.volumes.unwrap_or_default();
    let storage = input.ephemeral_storage.and_then(|storage| storage.size_in_gi_b);
    Ok(TaskDefinitionSpec {
        family: Family::new(&family).map_err(|invalid| Invalid::client(invalid.message()))?,
        containers: containers.into_iter().map(container).collect::<Result<_, _>>()?,
        network_mode,
        network_mode_given: named_mode.is_some(),
        cpu_units: input.cpu.as_deref().map(number::cpu_units).transpose()?,
        memory_mib: input.memory.as_deref().map(number::memory_mib).transpose()?,
        task_role_arn: input.task_role_arn.unwrap_or_default(),
        execution_role_arn: input.execution_role_arn.unwrap_or_default(),
        placement_constraints: placement::definition_constraints(
            input.placement_constraints.unwrap_or_default(),
        )?,
        requires_compatibilities: input.requires_compatibilities.unwrap_or_default(),
        volumes: volumes.into_iter().map(volume::volume).collect::<Result<_, _>>()?,
        pid_mode: input.pid_mode.as_deref().and_then(PidMode::parse),
        ipc_mode: input.ipc_mode.as_deref().and_then(IpcMode::parse),
        proxy_configuration: input.proxy_configuration.map(proxy).transpose()?,
        ephemeral_storage_gib: number::optional("ephemeralStorage.sizeInGiB", storage)?,
        runtime_platform: input.runtime_platform.map(platform),
        trusted_execution: input.trusted_execution_configuration.and_then(trusted_execution),
        enable_fault_injection: input.enable_fault_injection,
        tags: tag::tags(input.tags),
        verbatim,
    })
}

/// Enforces ECS's 64 KiB limit on task definitions, measured on the JSON of the containers, which dominate
/// the size.
fn check_size(containers: &[shapes::ContainerDefinition]) -> Result<(), Invalid> {
    let length = serde_json::to_string(containers).map_or(usize::MAX, |json| json.len());
    let max = limits::TASK_DEFINITION_SIZE_BYTES_MAX;
    if length > max {
        let message = format!("Actual length: '{length}'. Max allowed length is '{max}' bytes.");
        return Err(Invalid::client(message));
    }
    Ok(())
}

fn proxy(input: shapes::ProxyConfiguration) -> Result<ProxyConfiguration, Invalid> {
    Ok(ProxyConfiguration {
        container_name: input.container_name.unwrap_or_default(),
        properties: environment(input.properties)?,
    })
}

fn platform(input: shapes::RuntimePlatform) -> RuntimePlatform {
    RuntimePlatform {
        cpu_architecture: input.cpu_architecture.as_deref().and_then(CpuArchitecture::parse),
        operating_system_family: input
            .operating_system_family
            .as_deref()
            .and_then(OperatingSystemFamily::parse),
    }
}

fn trusted_execution(input: shapes::TrustedExecutionConfiguration) -> Option<TrustedExecution> {
    Some(TrustedExecution {
        isolation_mode: IsolationMode::parse(input.isolation_mode.as_deref()?)?,
        attestation_policy: input.attestation_policy.unwrap_or_default(),
    })
}
