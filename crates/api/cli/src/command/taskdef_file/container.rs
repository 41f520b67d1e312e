use super::{Pair, to_map};
use barque_proto::types::v1 as types;
use serde::Deserialize;
use std::collections::BTreeMap;

#[derive(Default, Deserialize)]
#[serde(default, rename_all = "camelCase", deny_unknown_fields)]
pub(super) struct Container {
    name: String,
    image: String,
    repository_credentials: Option<Credentials>,
    version_consistency: Option<String>,
    cpu: u32,
    memory: Option<u32>,
    memory_reservation: Option<u32>,
    resource_requirements: Vec<Requirement>,
    essential: Option<bool>,
    restart_policy: Option<Restart>,
    port_mappings: Vec<Ports>,
    entry_point: Vec<String>,
    command: Vec<String>,
    environment: Vec<Pair>,
    environment_files: Vec<File>,
    secrets: Vec<Secret>,
    working_directory: String,
    user: String,
    hostname: String,
    readonly_root_filesystem: Option<bool>,
    privileged: Option<bool>,
    interactive: Option<bool>,
    pseudo_terminal: Option<bool>,
    disable_networking: Option<bool>,
    docker_labels: BTreeMap<String, String>,
    docker_security_options: Vec<String>,
    credential_specs: Vec<String>,
    links: Vec<String>,
    dns_servers: Vec<String>,
    dns_search_domains: Vec<String>,
    extra_hosts: Vec<Host>,
    mount_points: Vec<Mount>,
    volumes_from: Vec<Source>,
    linux_parameters: Option<Linux>,
    ulimits: Vec<Ulimit>,
    system_controls: Vec<Control>,
    depends_on: Vec<Dependency>,
    start_timeout: Option<u32>,
    stop_timeout: Option<u32>,
    health_check: Option<Check>,
    log_configuration: Option<Log>,
    firelens_configuration: Option<Firelens>,
}

/// Defines a struct that deserializes an AWS JSON object.
macro_rules! document {
    ($name:ident { $($field:ident: $type:ty),+ $(,)? }) => {
        #[derive(Default, Deserialize)]
        #[serde(default, rename_all = "camelCase", deny_unknown_fields)]
        struct $name { $($field: $type),+ }
    };
}

document!(Credentials { credentials_parameter: String });
document!(Requirement { r#type: String, value: String });
document!(Restart { enabled: bool, ignored_exit_codes: Vec<i32>, restart_attempt_period: Option<u32> });
document!(Ports {
    container_port: u32,
    container_port_range: String,
    host_port: u32,
    protocol: Option<String>,
    name: String,
    app_protocol: String,
});

/// An environment file. `type` is ignored because AWS supports only S3.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct File {
    #[serde(rename = "type")]
    _kind: Option<String>,
    value: String,
}

document!(Secret { name: String, value_from: String });
document!(Host { hostname: String, ip_address: String });
document!(Mount { source_volume: String, container_path: String, read_only: Option<bool> });
document!(Source { source_container: String, read_only: Option<bool> });
document!(Capabilities { add: Vec<String>, drop: Vec<String> });
document!(Device { host_path: String, container_path: String, permissions: Vec<String> });
document!(Tmpfs { container_path: String, size: u32, mount_options: Vec<String> });
document!(Linux {
    capabilities: Capabilities,
    devices: Vec<Device>,
    init_process_enabled: Option<bool>,
    max_swap: Option<u32>,
    swappiness: Option<u32>,
    shared_memory_size: Option<u32>,
    tmpfs: Vec<Tmpfs>,
});
document!(Ulimit { name: String, soft_limit: i32, hard_limit: i32 });
document!(Control { namespace: String, value: String });
document!(Dependency { container_name: String, condition: String });
document!(Check {
    command: Vec<String>,
    interval: Option<u32>,
    timeout: Option<u32>,
    retries: Option<u32>,
    start_period: Option<u32>,
});
document!(Log { log_driver: String, options: BTreeMap<String, String>, secret_options: Vec<Secret> });
document!(Firelens { r#type: String, options: BTreeMap<String, String> });

fn map_all<T, U>(items: Vec<T>, convert: impl Fn(T) -> U) -> Vec<U> {
    items.into_iter().map(convert).collect()
}

impl Container {
    pub(super) fn definition(self) -> types::ContainerDefinition {
        types::ContainerDefinition {
            name: self.name,
            image: self.image,
            repository_credentials: self
                .repository_credentials
                .map(|credentials| credentials.credentials_parameter)
                .unwrap_or_default(),
            version_consistency: self.version_consistency.map(|word| word == "enabled"),
            cpu_units: self.cpu,
            memory_mib: self.memory,
            memory_reservation_mib: self.memory_reservation,
            resource_requirements: map_all(self.resource_requirements, Requirement::proto),
            essential: self.essential.unwrap_or(true),
            restart_policy: self.restart_policy.map(Restart::proto),
            port_mappings: map_all(self.port_mappings, Ports::proto),
            entry_point: self.entry_point,
            command: self.command,
            environment: to_map(self.environment),
            environment_files: map_all(self.environment_files, |file| file.value),
            secrets: map_all(self.secrets, Secret::proto),
            working_directory: self.working_directory,
            user: self.user,
            hostname: self.hostname,
            readonly_root_filesystem: self.readonly_root_filesystem,
            privileged: self.privileged,
            interactive: self.interactive,
            pseudo_terminal: self.pseudo_terminal,
            disable_networking: self.disable_networking,
            docker_labels: self.docker_labels,
            docker_security_options: self.docker_security_options,
            credential_specs: self.credential_specs,
            links: self.links,
            dns_servers: self.dns_servers,
            dns_search_domains: self.dns_search_domains,
            extra_hosts: map_all(self.extra_hosts, |host| types::HostEntry {
                hostname: host.hostname,
                ip_address: host.ip_address,
            }),
            mount_points: map_all(self.mount_points, Mount::proto),
            volumes_from: map_all(self.volumes_from, |from| types::VolumeFrom {
                source_container: from.source_container,
                read_only: from.read_only,
            }),
            linux_parameters: self.linux_parameters.map(Linux::proto),
            ulimits: map_all(self.ulimits, Ulimit::proto),
            system_controls: map_all(self.system_controls, |control| types::SystemControl {
                namespace: control.namespace,
                value: control.value,
            }),
            depends_on: map_all(self.depends_on, |dependency| types::ContainerDependency {
                container_name: dependency.container_name,
                condition: dependency.condition,
            }),
            start_timeout_s: self.start_timeout,
            stop_timeout_s: self.stop_timeout,
            health_check: self.health_check.map(Check::proto),
            log_configuration: self.log_configuration.map(Log::proto),
            firelens_configuration: self.firelens_configuration.map(|router| types::FirelensConfiguration {
                r#type: router.r#type,
                options: router.options,
            }),
        }
    }
}

impl Requirement {
    fn proto(self) -> types::ResourceRequirement {
        types::ResourceRequirement { r#type: self.r#type, value: self.value, sharing: None }
    }
}

impl Restart {
    fn proto(self) -> types::RestartPolicy {
        types::RestartPolicy {
            enabled: self.enabled,
            ignored_exit_codes: self.ignored_exit_codes,
            attempt_period_s: self.restart_attempt_period,
        }
    }
}

impl Ports {
    fn proto(self) -> types::PortMapping {
        types::PortMapping {
            container_port: self.container_port,
            container_port_range: self.container_port_range,
            host_port: self.host_port,
            protocol: self.protocol.unwrap_or_else(|| "tcp".into()),
            name: self.name,
            application_protocol: self.app_protocol,
        }
    }
}

impl Secret {
    fn proto(self) -> types::Secret {
        types::Secret { name: self.name, value_from: self.value_from }
    }
}

impl Mount {
    fn proto(self) -> types::MountPoint {
        types::MountPoint {
            source_volume: self.source_volume,
            container_path: self.container_path,
            read_only: self.read_only,
        }
    }
}

impl Linux {
    fn proto(self) -> types::LinuxParameters {
        types::LinuxParameters {
            capabilities_add: self.capabilities.add,
            capabilities_drop: self.capabilities.drop,
            devices: map_all(self.devices, |device| types::Device {
                host_path: device.host_path,
                container_path: device.container_path,
                permissions: device.permissions,
            }),
            init_process_enabled: self.init_process_enabled,
            max_swap_mib: self.max_swap,
            swappiness: self.swappiness,
            shared_memory_size_mib: self.shared_memory_size,
            tmpfs: map_all(self.tmpfs, |tmpfs| types::Tmpfs {
                container_path: tmpfs.container_path,
                size_mib: tmpfs.size,
                mount_options: tmpfs.mount_options,
            }),
        }
    }
}

impl Ulimit {
    fn proto(self) -> types::Ulimit {
        types::Ulimit { name: self.name, soft_limit: self.soft_limit, hard_limit: self.hard_limit }
    }
}

impl Check {
    fn proto(self) -> types::HealthCheck {
        types::HealthCheck {
            command: self.command,
            interval_s: self.interval.unwrap_or(30),
            timeout_s: self.timeout.unwrap_or(5),
            retries: self.retries.unwrap_or(3),
            start_period_s: self.start_period,
        }
    }
}

impl Log {
    fn proto(self) -> types::LogConfiguration {
        types::LogConfiguration {
            driver: self.log_driver,
            options: self.options,
            secret_options: map_all(self.secret_options, Secret::proto),
        }
    }
}
