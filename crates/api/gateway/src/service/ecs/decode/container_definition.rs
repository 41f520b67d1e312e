//! Containers of task definitions.

mod linux;
mod log;
mod port;

use std::collections::BTreeMap;

use barque_model::container_definition::{
    ContainerDependency, DependencyCondition, HealthCheck, HostEntry, MountPoint, NvidiaMps,
    ResourceRequirement, ResourceType, RestartPolicy, Secret, VolumeFrom,
};
use barque_model::{ContainerDefinition, Invalid};

use super::number;
use crate::service::ecs::shapes;

/// One container, with the defaults of ECS. The rules between fields are the model's.
pub(in crate::service::ecs) fn container(
    given: shapes::ContainerDefinition,
) -> Result<ContainerDefinition, Invalid> {
    let credentials = given.repository_credentials.and_then(|given| given.credentials_parameter);
    Ok(ContainerDefinition {
        name: given.name.unwrap_or_default(),
        image: given.image.unwrap_or_default(),
        repository_credentials: credentials.unwrap_or_default(),
        version_consistency: given.version_consistency.map(|word| word == "enabled"),
        cpu_units: number::unsigned("cpu", given.cpu.unwrap_or_default())?,
        memory_mib: number::optional("memory", given.memory)?,
        memory_reservation_mib: number::optional("memoryReservation", given.memory_reservation)?,
        resource_requirements: requirements(given.resource_requirements)?,
        essential: given.essential.unwrap_or(true),
        restart_policy: given.restart_policy.map(restart_policy).transpose()?,
        entry_point: given.entry_point.unwrap_or_default(),
        command: given.command.unwrap_or_default(),
        environment: environment(given.environment)?,
        environment_files: environment_files(given.environment_files),
        secrets: secrets(given.secrets),
        working_directory: given.working_directory.unwrap_or_default(),
        user: given.user.unwrap_or_default(),
        readonly_root_filesystem: given.readonly_root_filesystem,
        privileged: given.privileged,
        docker_security_options: given.docker_security_options.unwrap_or_default(),
        credential_specs: given.credential_specs.unwrap_or_default(),
        interactive: given.interactive,
        pseudo_terminal: given.pseudo_terminal,
        docker_labels: given.docker_labels.unwrap_or_default(),
        port_mappings: each(given.port_mappings, port::mapping)?,
        links: given.links.unwrap_or_default(),
        hostname: given.hostname.unwrap_or_default(),
        disable_networking: given.disable_networking,
        dns_servers: given.dns_servers.unwrap_or_default(),
        dns_search_domains: given.dns_search_domains.unwrap_or_default(),
        extra_hosts: each(given.extra_hosts, |host| Ok(host_entry(host)))?,
        mount_points: each(given.mount_points, |mount| Ok(mount_point(mount)))?,
        volumes_from: each(given.volumes_from, |from| Ok(volume_from(from)))?,
        linux_parameters: given.linux_parameters.map(linux::parameters).transpose()?,
        ulimits: each(given.ulimits, linux::ulimit)?,
        system_controls: each(given.system_controls, |control| Ok(linux::system_control(control)))?,
        depends_on: each(given.depends_on, dependency)?,
        start_timeout_s: number::optional("startTimeout", given.start_timeout)?,
        stop_timeout_s: number::optional("stopTimeout", given.stop_timeout)?,
        health_check: given.health_check.map(health_check).transpose()?,
        log_configuration: given.log_configuration.map(log::configuration).transpose()?,
        firelens_configuration: given.firelens_configuration.map(log::firelens).transpose()?,
    })
}

/// A list that may be absent.
fn each<T, U>(given: Option<Vec<T>>, read: impl Fn(T) -> Result<U, Invalid>) -> Result<Vec<U>, Invalid> {
    given.unwrap_or_default().into_iter().map(read).collect()
}

/// A word of an enumeration. The service model has checked it already, so the message is for words that it has and
/// this server has not.
fn word<T>(field: &str, text: Option<&str>, parse: impl FnOnce(&str) -> Option<T>) -> Result<T, Invalid> {
    let text = text.unwrap_or_default();
    parse(text).ok_or_else(|| Invalid::client(format!("Invalid '{field}' setting: '{text}'.")))
}

/// The environment by name. Of a name that comes twice the last value counts, as in a shell.
pub(super) fn environment(
    given: Option<Vec<shapes::KeyValuePair>>,
) -> Result<BTreeMap<String, String>, Invalid> {
    let pair = |pair: shapes::KeyValuePair| match pair.name {
        Some(name) if !name.is_empty() => Ok((name, pair.value.unwrap_or_default())),
        _ => Err(Invalid::client("Environment variable names cannot be blank.")),
    };
    given.unwrap_or_default().into_iter().map(pair).collect()
}

fn secrets(given: Option<Vec<shapes::Secret>>) -> Vec<Secret> {
    let secret = |secret: shapes::Secret| Secret {
        name: secret.name.unwrap_or_default(),
        value_from: secret.value_from.unwrap_or_default(),
    };
    given.unwrap_or_default().into_iter().map(secret).collect()
}

/// ARNs of files.
pub(super) fn environment_files(given: Option<Vec<shapes::EnvironmentFile>>) -> Vec<String> {
    given.unwrap_or_default().into_iter().map(|file| file.value.unwrap_or_default()).collect()
}

/// What a container wants of devices.
pub(super) fn requirements(
    given: Option<Vec<shapes::ResourceRequirement>>,
) -> Result<Vec<ResourceRequirement>, Invalid> {
    each(given, requirement)
}

fn requirement(given: shapes::ResourceRequirement) -> Result<ResourceRequirement, Invalid> {
    let share = |given: shapes::NvidiaMpsAllocation| {
        Ok::<_, Invalid>(NvidiaMps {
            memory_mib: number::unsigned("memory", given.memory.unwrap_or_default())?,
            max_compute_percent: number::optional("maxComputePercent", given.max_compute_percent)?,
        })
    };
    Ok(ResourceRequirement {
        kind: word("resourceRequirements.type", given.r#type.as_deref(), ResourceType::parse)?,
        value: given.value.unwrap_or_default(),
        sharing: given.sharing_strategy.and_then(|given| given.nvidia_mps).map(share).transpose()?,
    })
}

fn restart_policy(given: shapes::ContainerRestartPolicy) -> Result<RestartPolicy, Invalid> {
    Ok(RestartPolicy {
        enabled: given.enabled.unwrap_or_default(),
        ignored_exit_codes: given.ignored_exit_codes.unwrap_or_default(),
        attempt_period_s: number::optional("restartAttemptPeriod", given.restart_attempt_period)?,
    })
}

fn host_entry(given: shapes::HostEntry) -> HostEntry {
    HostEntry {
        hostname: given.hostname.unwrap_or_default(),
        ip_address: given.ip_address.unwrap_or_default(),
    }
}

fn mount_point(given: shapes::MountPoint) -> MountPoint {
    MountPoint {
        source_volume: given.source_volume.unwrap_or_default(),
        container_path: given.container_path.unwrap_or_default(),
        read_only: given.read_only,
    }
}

fn volume_from(given: shapes::VolumeFrom) -> VolumeFrom {
    VolumeFrom { source_container: given.source_container.unwrap_or_default(), read_only: given.read_only }
}

fn dependency(given: shapes::ContainerDependency) -> Result<ContainerDependency, Invalid> {
    let condition = given.condition.unwrap_or_default();
    Ok(ContainerDependency {
        container_name: given.container_name.unwrap_or_default(),
        condition: DependencyCondition::parse(&condition)
            .ok_or_else(|| Invalid::client(format!("Unknown dependency condition: '{condition}'.")))?,
    })
}

/// ECS's defaults: every 30 s, for at most 5 s, unhealthy after 3.
fn health_check(given: shapes::HealthCheck) -> Result<HealthCheck, Invalid> {
    Ok(HealthCheck {
        command: given.command.unwrap_or_default(),
        interval_s: number::unsigned("interval", given.interval.unwrap_or(30))?,
        timeout_s: number::unsigned("timeout", given.timeout.unwrap_or(5))?,
        retries: number::unsigned("retries", given.retries.unwrap_or(3))?,
        start_period_s: number::optional("startPeriod", given.start_period)?,
    })
}
