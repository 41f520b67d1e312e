//! Validation of a single container definition.

use super::{linux, logs};
use crate::container_definition::{
    ContainerDefinition, HealthCheck, ResourceRequirement, ResourceType, RestartPolicy,
};
use crate::error::Invalid;
use crate::managed::SECRET_PREFIX;
use crate::task_definition::{NetworkMode, TaskDefinitionSpec};
use crate::{id, limits};
use alloc::format;
use alloc::string::String;

pub(super) fn check(spec: &TaskDefinitionSpec, container: &ContainerDefinition) -> Result<(), Invalid> {
    let name = &container.name;
    if name.is_empty() {
        return Err(Invalid::client("Container.name should not be null or empty."));
    }
    if !id::is_name(name) {
        return Err(Invalid::client(format!(
            "Invalid container name '{name}': up to 255 letters, digits, hyphens and underscores."
        )));
    }
    if container.image.is_empty() {
        return Err(Invalid::client("Container.image should not be null or empty."));
    }
    if container.image.chars().any(|c| c.is_whitespace() || c.is_control()) {
        return Err(Invalid::client(format!(
            "Container.image contains invalid characters: '{}'.",
            container.image
        )));
    }
    check_memory(spec, container)?;
    check_network(spec, container)?;
    if container.working_directory.starts_with("/proc/self/fd") {
        return Err(Invalid::client(format!("Invalid working directory for container '{name}'.")));
    }
    check_environment(spec, container)?;
    check_resources(&container.name, &container.resource_requirements)?;
    linux::check(spec, container)?;
    logs::check(spec, container)?;
    if let Some(check) = &container.health_check {
        check_health_check(name, check)?;
    }
    container.restart_policy.as_ref().map_or(Ok(()), |policy| check_restart_policy(name, policy))
}

fn check_memory(spec: &TaskDefinitionSpec, container: &ContainerDefinition) -> Result<(), Invalid> {
    let invalid = |reason: &str| {
        Invalid::client(format!("Invalid setting for container '{}'. {reason}", container.name))
    };
    if spec.memory_mib.is_none()
        && container.memory_mib.is_none()
        && container.memory_reservation_mib.is_none()
    {
        return Err(invalid("At least one of 'memory' or 'memoryReservation' must be specified."));
    }
    let too_small = |amount: Option<u32>| amount.is_some_and(|mib| mib < limits::CONTAINER_MEMORY_MIB_MIN);
    if too_small(container.memory_mib) || too_small(container.memory_reservation_mib) {
        return Err(invalid("The memory must be at least 6 MiB."));
    }
    match (container.memory_mib, container.memory_reservation_mib) {
        (Some(hard), Some(soft)) if hard < soft => {
            Err(invalid("'memory' must be greater than or equal to 'memoryReservation'."))
        }
        _ => Ok(()),
    }
}

/// Checks the network settings. In `awsvpc` mode the host name and DNS servers are per task; in `host` mode
/// they are the host's.
fn check_network(spec: &TaskDefinitionSpec, container: &ContainerDefinition) -> Result<(), Invalid> {
    if spec.network_mode == NetworkMode::Awsvpc {
        let unsupported = [
            (!container.links.is_empty(), "Links are not supported"),
            (!container.hostname.is_empty(), "hostname is not supported on container"),
            (!container.extra_hosts.is_empty(), "Extra hosts are not supported on container"),
            (!container.dns_servers.is_empty(), "DNS servers are not supported on container"),
            (!container.dns_search_domains.is_empty(), "DNS search domains are not supported on container"),
            (container.disable_networking == Some(true), "Disable Networking is not supported on container"),
        ];
        if let Some((_, message)) = unsupported.iter().find(|(is_set, _)| *is_set) {
            return Err(Invalid::client(format!("{message} when networkMode=awsvpc.")));
        }
    }
    if spec.network_mode == NetworkMode::Host && !container.hostname.is_empty() {
        return Err(Invalid::client("The hostname parameter is not supported with network mode 'host'."));
    }
    if spec.network_mode != NetworkMode::Bridge && !container.links.is_empty() {
        return Err(Invalid::client("Links are only supported when networkMode=bridge."));
    }
    for link in &container.links {
        let target = link.split(':').next().unwrap_or_default();
        if target == container.name || spec.container(target).is_none() {
            return Err(Invalid::client(format!("Invalid 'links' setting. Unknown container: '{target}'.")));
        }
    }
    let entry = container
        .extra_hosts
        .iter()
        .find(|entry| entry.hostname.is_empty() || entry.ip_address.parse::<core::net::IpAddr>().is_err());
    match entry {
        Some(entry) => Err(Invalid::client(format!(
            "Invalid 'extraHosts' setting for container '{}': '{}' is not a valid address for '{}'.",
            container.name, entry.ip_address, entry.hostname
        ))),
        None => Ok(()),
    }
}

fn check_environment(spec: &TaskDefinitionSpec, container: &ContainerDefinition) -> Result<(), Invalid> {
    let name = &container.name;
    if let Some(key) = container.environment.keys().find(|key| key.is_empty() || key.contains(['=', '\0'])) {
        return Err(Invalid::client(format!(
            "Invalid environment variable name '{key}' in container '{name}'."
        )));
    }
    check_environment_files(name, &container.environment_files)?;
    check_secret_files(container)?;
    let needs_role = container.secrets.iter().any(|secret| !secret.value_from.starts_with(SECRET_PREFIX));
    if needs_role && spec.execution_role_arn.is_empty() {
        return Err(Invalid::client(
            "When you are specifying container secrets, you must also specify a value for 'executionRoleArn'.",
        ));
    }
    for (index, secret) in container.secrets.iter().enumerate() {
        let is_duplicate = container.environment.contains_key(&secret.name)
            || container.secrets.iter().skip(index + 1).any(|other| other.name == secret.name);
        if is_duplicate {
            return Err(Invalid::client(format!(
                "The secret name must be unique and not shared with any new or existing environment variables set on the container, such as '{}'.",
                secret.name
            )));
        }
    }
    Ok(())
}

fn check_secret_files(container: &ContainerDefinition) -> Result<(), Invalid> {
    let files =
        || container.secrets.iter().filter(|secret| secret.is_file()).map(|secret| secret.name.as_str());
    let is_below =
        |path: &str, parent: &str| path.strip_prefix(parent).is_some_and(|rest| rest.starts_with('/'));
    if files().count() > limits::SECRET_FILES_MAX {
        return Err(Invalid::client(format!(
            "Container '{}' has more than {} secrets that are files.",
            container.name,
            limits::SECRET_FILES_MAX
        )));
    }
    for path in files() {
        let is_normal =
            path.split('/').skip(1).all(|name| !matches!(name, "" | "." | "..") && name.len() <= 255);
        let tmpfs = container.linux_parameters.iter().flat_map(|linux| &linux.tmpfs);
        let mut mounts = (container.mount_points.iter().map(|mount| &mount.container_path))
            .chain(tmpfs.map(|tmpfs| &tmpfs.container_path));
        let problem = if !is_normal || path.contains(|c: char| c == ':' || c.is_control()) {
            "it must be a normalized path without colons or control characters"
        } else if matches!(path.split('/').nth(1), Some("proc" | "sys" | "dev")) {
            "it cannot be in /proc, /sys or /dev"
        } else if files().any(|other| is_below(other, path))
            || mounts.any(|mount| mount == path || is_below(mount, path))
        {
            "another secret or a mount needs a directory there"
        } else {
            continue;
        };
        return Err(Invalid::client(format!(
            "Invalid secret file '{path}' in container '{}': {problem}.",
            container.name
        )));
    }
    Ok(())
}

pub(super) fn check_environment_files(name: &str, files: &[String]) -> Result<(), Invalid> {
    if files.len() > limits::ENVIRONMENT_FILES_MAX {
        return Err(Invalid::client(
            "The maximum number of environment files was exceeded. Specify ten or less and try again.",
        ));
    }
    match files.iter().find(|file| !file.ends_with(".env")) {
        Some(file) => Err(Invalid::client(format!(
            "Invalid environment file '{file}' in container '{name}': its name must end in .env."
        ))),
        None => Ok(()),
    }
}

pub(super) fn check_resources(name: &str, requirements: &[ResourceRequirement]) -> Result<(), Invalid> {
    for requirement in requirements {
        if !requirement.value.is_empty() && requirement.sharing.is_some() {
            return Err(Invalid::client("Only one of 'value' or 'sharingStrategy' can be specified."));
        }
        let is_whole = requirement.thousandths().is_some_and(|amount| amount.is_multiple_of(1000));
        let is_fraction = requirement.thousandths().is_some_and(|amount| amount < 1000);
        let is_valid = match requirement.kind {
            ResourceType::Gpu => is_whole || is_fraction || requirement.sharing.is_some(),
            ResourceType::NeuronDevice => is_whole,
        };
        if !is_valid {
            return Err(Invalid::client(format!(
                "Invalid 'resourceRequirements' setting for container '{name}': '{}' is not a number of {}s.",
                requirement.value, requirement.kind
            )));
        }
    }
    Ok(())
}

fn check_health_check(name: &str, check: &HealthCheck) -> Result<(), Invalid> {
    let invalid = |message: &str| {
        Err(Invalid::client(format!("Invalid health check of container '{name}': {message}.")))
    };
    match check.command.first().map(String::as_str) {
        Some("CMD" | "CMD-SHELL") if check.command.len() > 1 => {}
        Some("NONE") if check.command.len() == 1 => {}
        _ => return invalid("the command must be CMD or CMD-SHELL followed by the command to run"),
    }
    if !(5..=300).contains(&check.interval_s) {
        return invalid("the interval must be 5 to 300 seconds");
    }
    if !(2..=60).contains(&check.timeout_s) {
        return invalid("the timeout must be 2 to 60 seconds");
    }
    if !(1..=10).contains(&check.retries) {
        return invalid("the retries must be 1 to 10");
    }
    if check.start_period_s.is_some_and(|period| period > 300) {
        return invalid("the start period must be 0 to 300 seconds");
    }
    Ok(())
}

fn check_restart_policy(name: &str, policy: &RestartPolicy) -> Result<(), Invalid> {
    if policy.attempt_period_s.is_some_and(|period| !(60..=1800).contains(&period)) {
        return Err(Invalid::client(format!(
            "the 'restartAttemptPeriod' setting for container '{name}' must be between 60 and 1800."
        )));
    }
    if policy.ignored_exit_codes.len() > limits::IGNORED_EXIT_CODES_MAX {
        return Err(Invalid::client(format!(
            "the 'ignoredExitCodes' setting for container '{name}' must have at most 50 elements."
        )));
    }
    Ok(())
}
