//! Decodes container definitions.

mod linux;
pub(super) mod log;
mod port;

use std::collections::BTreeMap;

use barque_model::container_definition::{
    ContainerDependency, DependencyCondition, HealthCheck, HostEntry, MountPoint, NvidiaMps,
    ResourceRequirement, ResourceType, RestartPolicy, Secret, VolumeFrom,
};
use barque_model::{ContainerDefinition, Invalid};

use super::number;
use crate::shapes;

/// Decodes a container definition with ECS's defaults. Cross-field rules are validated by the model.
pub(crate) fn container(input: shapes::ContainerDefinition) -> Result<ContainerDefinition, Invalid> {
    let credentials = input.repository_credentials.and_then(|input| input.credentials_parameter);
    Ok(ContainerDefinition {
        name: input.name.unwrap_or_default(),
        image: input.image.unwrap_or_default(),
        repository_credentials: credentials.unwrap_or_default(),
        version_consistency: input.version_consistency.map(|word| word == "enabled"),
        cpu_units: number::unsigned("cpu", input.cpu.unwrap_or_default())?,
        memory_mib: number::optional("memory", input.memory)?,
        memory_reservation_mib: number::optional("memoryReservation", input.memory_reservation)?,
        resource_requirements: requirements(input.resource_requirements)?,
        essential: input.essential.unwrap_or(true),
        restart_policy: input.restart_policy.map(restart_policy).transpose()?,
        entry_point: input.entry_point.unwrap_or_default(),
        command: input.command.unwrap_or_default(),
        environment: environment(input.environment)?,
        environment_files: environment_files(input.environment_files),
        secrets: secrets(input.secrets),
        working_directory: input.working_directory.unwrap_or_default(),
        user: input.user.unwrap_or_default(),
        readonly_root_filesystem: input.readonly_root_filesystem,
        privileged: input.privileged,
        docker_security_options: input.docker_security_options.unwrap_or_default(),
        credential_specs: input.credential_specs.unwrap_or_default(),
        interactive: input.interactive,
        pseudo_terminal: input.pseudo_terminal,
        docker_labels: input.docker_labels.unwrap_or_default(),
        port_mappings: list(input.port_mappings, port::mapping)?,
        links: input.links.unwrap_or_default(),
        hostname: input.hostname.unwrap_or_default(),
        disable_networking: input.disable_networking,
        dns_servers: input.dns_servers.unwrap_or_default(),
        dns_search_domains: input.dns_search_domains.unwrap_or_default(),
        extra_hosts: list(input.extra_hosts, |host| Ok(host_entry(host)))?,
        mount_points: list(input.mount_points, |mount| Ok(mount_point(mount)))?,
        volumes_from: list(input.volumes_from, |from| Ok(volume_from(from)))?,
        linux_parameters: input.linux_parameters.map(linux::parameters).transpose()?,
        ulimits: list(input.ulimits, linux::ulimit)?,
        system_controls: list(input.system_controls, |control| Ok(linux::system_control(control)))?,
        depends_on: list(input.depends_on, dependency)?,
        start_timeout_s: number::optional("startTimeout", input.start_timeout)?,
        stop_timeout_s: number::optional("stopTimeout", input.stop_timeout)?,
        health_check: input.health_check.map(health_check).transpose()?,
        log_configuration: input.log_configuration.map(log::configuration).transpose()?,
        firelens_configuration: input.firelens_configuration.map(log::firelens).transpose()?,
    })
}

/// Decodes an optional list.
fn list<T, U>(input: Option<Vec<T>>, decode: impl Fn(T) -> Result<U, Invalid>) -> Result<Vec<U>, Invalid> {
    input.unwrap_or_default().into_iter().map(decode).collect()
}

/// Decodes an enum value. It has already been validated against the service model, so an error means that
/// this server does not support the value.
fn enum_value<T>(
    field: &str,
    text: Option<&str>,
    parse: impl FnOnce(&str) -> Option<T>,
) -> Result<T, Invalid> {
    let text = text.unwrap_or_default();
    parse(text).ok_or_else(|| Invalid::client(format!("Invalid '{field}' setting: '{text}'.")))
}

/// Decodes environment variables. If a name is repeated, the last value wins.
pub(super) fn environment(
    input: Option<Vec<shapes::KeyValuePair>>,
) -> Result<BTreeMap<String, String>, Invalid> {
    let pair = |pair: shapes::KeyValuePair| match pair.name {
        Some(name) if !name.is_empty() => Ok((name, pair.value.unwrap_or_default())),
        _ => Err(Invalid::client("Environment variable names cannot be blank.")),
    };
    input.unwrap_or_default().into_iter().map(pair).collect()
}

fn secrets(input: Option<Vec<shapes::Secret>>) -> Vec<Secret> {
    let secret = |secret: shapes::Secret| Secret {
        name: secret.name.unwrap_or_default(),
        value_from: secret.value_from.unwrap_or_default(),
    };
    input.unwrap_or_default().into_iter().map(secret).collect()
}

/// Decodes environment files to their ARNs.
pub(super) fn environment_files(input: Option<Vec<shapes::EnvironmentFile>>) -> Vec<String> {
    input.unwrap_or_default().into_iter().map(|file| file.value.unwrap_or_default()).collect()
}

/// Decodes a container's device requirements.
pub(super) fn requirements(
    input: Option<Vec<shapes::ResourceRequirement>>,
) -> Result<Vec<ResourceRequirement>, Invalid> {
    list(input, requirement)
}

fn requirement(input: shapes::ResourceRequirement) -> Result<ResourceRequirement, Invalid> {
    let share = |input: shapes::NvidiaMpsAllocation| {
        Ok::<_, Invalid>(NvidiaMps {
            memory_mib: number::unsigned("memory", input.memory.unwrap_or_default())?,
            max_compute_percent: number::optional("maxComputePercent", input.max_compute_percent)?,
        })
    };
    Ok(ResourceRequirement {
        kind: enum_value("resourceRequirements.type", input.r#type.as_deref(), ResourceType::parse)?,
        value: input.value.unwrap_or_default(),
        sharing: input.sharing_strategy.and_then(|input| input.nvidia_mps).map(share).transpose()?,
    })
}

fn restart_policy(input: shapes::ContainerRestartPolicy) -> Result<RestartPolicy, Invalid> {
    Ok(RestartPolicy {
        enabled: input.enabled.unwrap_or_default(),
        ignored_exit_codes: input.ignored_exit_codes.unwrap_or_default(),
        attempt_period_s: number::optional("restartAttemptPeriod", input.restart_attempt_period)?,
    })
}

fn host_entry(input: shapes::HostEntry) -> HostEntry {
    HostEntry {
        hostname: input.hostname.unwrap_or_default(),
        ip_address: input.ip_address.unwrap_or_default(),
    }
}

fn mount_point(input: shapes::MountPoint) -> MountPoint {
    MountPoint {
        source_volume: input.source_volume.unwrap_or_default(),
        container_path: input.container_path.unwrap_or_default(),
        read_only: input.read_only,
    }
}

fn volume_from(input: shapes::VolumeFrom) -> VolumeFrom {
    VolumeFrom { source_container: input.source_container.unwrap_or_default(), read_only: input.read_only }
}

fn dependency(input: shapes::ContainerDependency) -> Result<ContainerDependency, Invalid> {
    let condition = input.condition.unwrap_or_default();
    Ok(ContainerDependency {
        container_name: input.container_name.unwrap_or_default(),
        condition: DependencyCondition::parse(&condition)
            .ok_or_else(|| Invalid::client(format!("Unknown dependency condition: '{condition}'.")))?,
    })
}

/// Decodes a health check with ECS's defaults: a 30 s interval, a 5 s timeout and 3 retries.
fn health_check(input: shapes::HealthCheck) -> Result<HealthCheck, Invalid> {
    Ok(HealthCheck {
        command: input.command.unwrap_or_default(),
        interval_s: number::unsigned("interval", input.interval.unwrap_or(30))?,
        timeout_s: number::unsigned("timeout", input.timeout.unwrap_or(5))?,
        retries: number::unsigned("retries", input.retries.unwrap_or(3))?,
        start_period_s: number::optional("startPeriod", input.start_period)?,
    })
}
