//! Encodes container definitions, with the defaults that ECS fills in at registration.

mod linux;

use std::collections::BTreeMap;

use barque_model::ContainerDefinition;
use barque_model::container_definition::{
    ContainerDependency, FirelensConfiguration, HealthCheck, HostEntry, LogConfiguration, MountPoint,
    PortMapping, ResourceRequirement, RestartPolicy, Secret, VolumeFrom,
};

use super::scalar::{count, text, texts};
use crate::shapes;

/// Encodes a container definition. With `same_ports`, host ports equal container ports, as in the network
/// modes `host` and `awsvpc`.
pub(super) fn container(container: &ContainerDefinition, same_ports: bool) -> shapes::ContainerDefinition {
    let labels = &container.docker_labels;
    let credentials = |parameter| shapes::RepositoryCredentials { credentials_parameter: Some(parameter) };
    let consistency = |enabled| (if enabled { "enabled" } else { "disabled" }).to_owned();
    shapes::ContainerDefinition {
        name: Some(container.name.clone()),
        image: Some(container.image.clone()),
        repository_credentials: text(&container.repository_credentials).map(credentials),
        version_consistency: container.version_consistency.map(consistency),
        cpu: count(container.cpu_units),
        memory: container.memory_mib.and_then(count),
        memory_reservation: container.memory_reservation_mib.and_then(count),
        resource_requirements: non_empty_list(&container.resource_requirements, requirement),
        essential: Some(container.essential),
        restart_policy: container.restart_policy.as_ref().map(restart_policy),
        entry_point: texts(&container.entry_point),
        command: texts(&container.command),
        environment: Some(environment(&container.environment)),
        environment_files: non_empty_list(&container.environment_files, environment_file),
        secrets: non_empty_list(&container.secrets, secret),
        working_directory: text(&container.working_directory),
        user: text(&container.user),
        readonly_root_filesystem: container.readonly_root_filesystem,
        privileged: container.privileged,
        docker_security_options: texts(&container.docker_security_options),
        credential_specs: texts(&container.credential_specs),
        interactive: container.interactive,
        pseudo_terminal: container.pseudo_terminal,
        docker_labels: (!labels.is_empty()).then(|| labels.clone()),
        port_mappings: Some(container.port_mappings.iter().map(|m| port_mapping(m, same_ports)).collect()),
        links: texts(&container.links),
        hostname: text(&container.hostname),
        disable_networking: container.disable_networking,
        dns_servers: texts(&container.dns_servers),
        dns_search_domains: texts(&container.dns_search_domains),
        extra_hosts: non_empty_list(&container.extra_hosts, host_entry),
        mount_points: Some(container.mount_points.iter().map(mount_point).collect()),
        volumes_from: Some(container.volumes_from.iter().map(volume_from).collect()),
        linux_parameters: container.linux_parameters.as_ref().map(linux::parameters),
        ulimits: non_empty_list(&container.ulimits, linux::ulimit),
        system_controls: Some(container.system_controls.iter().map(linux::system_control).collect()),
        depends_on: non_empty_list(&container.depends_on, dependency),
        start_timeout: container.start_timeout_s.and_then(count),
        stop_timeout: container.stop_timeout_s.and_then(count),
        health_check: container.health_check.as_ref().map(health_check),
        log_configuration: container.log_configuration.as_ref().map(log_configuration),
        firelens_configuration: container.firelens_configuration.as_ref().map(firelens),
    }
}

/// Encodes a list, or returns `None` if it is empty.
pub(super) fn non_empty_list<T, U>(items: &[T], encode: impl Fn(&T) -> U) -> Option<Vec<U>> {
    (!items.is_empty()).then(|| items.iter().map(encode).collect())
}

fn port_mapping(mapping: &PortMapping, same_ports: bool) -> shapes::PortMapping {
    let range = mapping.container_port_range.map(|range| range.to_string());
    let host_port = if same_ports { mapping.container_port } else { mapping.host_port };
    shapes::PortMapping {
        container_port: range.is_none().then(|| mapping.container_port.into()),
        host_port: range.is_none().then(|| host_port.into()),
        container_port_range: range,
        protocol: Some(mapping.protocol.as_str().to_owned()),
        name: text(&mapping.name),
        app_protocol: mapping.application_protocol.map(|protocol| protocol.to_string()),
    }
}

pub(super) fn environment(environment: &BTreeMap<String, String>) -> Vec<shapes::KeyValuePair> {
    let pair = |(name, value): (&String, &String)| shapes::KeyValuePair {
        name: Some(name.clone()),
        value: Some(value.clone()),
    };
    environment.iter().map(pair).collect()
}

#[expect(clippy::ptr_arg, reason = "it is mapped over a list of strings")]
pub(super) fn environment_file(arn: &String) -> shapes::EnvironmentFile {
    shapes::EnvironmentFile { r#type: Some("s3".to_owned()), value: Some(arn.clone()) }
}

fn secret(secret: &Secret) -> shapes::Secret {
    shapes::Secret { name: Some(secret.name.clone()), value_from: Some(secret.value_from.clone()) }
}

pub(super) fn requirement(requirement: &ResourceRequirement) -> shapes::ResourceRequirement {
    let sharing = requirement.sharing.map(|share| shapes::SharingStrategy {
        nvidia_mps: Some(shapes::NvidiaMpsAllocation {
            memory: count(share.memory_mib),
            max_compute_percent: share.max_compute_percent.and_then(count),
        }),
    });
    shapes::ResourceRequirement {
        r#type: Some(requirement.kind.to_string()),
        value: text(&requirement.value),
        sharing_strategy: sharing,
    }
}

fn restart_policy(policy: &RestartPolicy) -> shapes::ContainerRestartPolicy {
    let ignored = &policy.ignored_exit_codes;
    shapes::ContainerRestartPolicy {
        enabled: Some(policy.enabled),
        ignored_exit_codes: (!ignored.is_empty()).then(|| ignored.clone()),
        restart_attempt_period: policy.attempt_period_s.and_then(count),
    }
}

fn host_entry(entry: &HostEntry) -> shapes::HostEntry {
    shapes::HostEntry { hostname: Some(entry.hostname.clone()), ip_address: Some(entry.ip_address.clone()) }
}

fn mount_point(mount: &MountPoint) -> shapes::MountPoint {
    shapes::MountPoint {
        source_volume: Some(mount.source_volume.clone()),
        container_path: Some(mount.container_path.clone()),
        read_only: mount.read_only,
    }
}

fn volume_from(from: &VolumeFrom) -> shapes::VolumeFrom {
    shapes::VolumeFrom { source_container: Some(from.source_container.clone()), read_only: from.read_only }
}

fn dependency(dependency: &ContainerDependency) -> shapes::ContainerDependency {
    shapes::ContainerDependency {
        container_name: Some(dependency.container_name.clone()),
        condition: Some(dependency.condition.as_str().to_owned()),
    }
}

fn health_check(check: &HealthCheck) -> shapes::HealthCheck {
    shapes::HealthCheck {
        command: Some(check.command.clone()),
        interval: count(check.interval_s),
        timeout: count(check.timeout_s),
        retries: count(check.retries),
        start_period: check.start_period_s.and_then(count),
    }
}

pub(super) fn log_configuration(log: &LogConfiguration) -> shapes::LogConfiguration {
    shapes::LogConfiguration {
        log_driver: Some(log.driver.to_string()),
        options: (!log.options.is_empty()).then(|| log.options.clone()),
        secret_options: non_empty_list(&log.secret_options, secret),
    }
}

fn firelens(firelens: &FirelensConfiguration) -> shapes::FirelensConfiguration {
    shapes::FirelensConfiguration {
        r#type: Some(firelens.kind.to_string()),
        options: (!firelens.options.is_empty()).then(|| firelens.options.clone()),
    }
}
