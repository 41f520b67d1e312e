//! Strategies for task definitions.

use barque_model::Verbatim;
use barque_model::container_definition::*;
use barque_model::task_definition::*;
use barque_model::volume::*;
use proptest::collection::{btree_map, vec};
use proptest::option::of;
use proptest::prelude::*;
use proptest::sample::select;

use crate::arbitrary::{constraints, name, protocol, tags, text};

fn texts() -> impl Strategy<Value = Vec<String>> {
    vec(text(), 0..3)
}

fn map() -> impl Strategy<Value = std::collections::BTreeMap<String, String>> {
    btree_map(text(), text(), 0..3)
}

fn flag() -> impl Strategy<Value = Option<bool>> {
    any::<Option<bool>>()
}

fn number() -> impl Strategy<Value = Option<u32>> {
    any::<Option<u32>>()
}

fn one_of<T: Copy + std::fmt::Debug + 'static>(all: &'static [T]) -> impl Strategy<Value = T> {
    select(all)
}

fn port_mapping() -> impl Strategy<Value = PortMapping> {
    let range = (1..u16::MAX, any::<u16>())
        .prop_map(|(first, more)| PortRange { first, last: first.saturating_add(more.max(1)) });
    (any::<(u16, u16)>(), protocol(), text(), of(range), of(one_of(ApplicationProtocol::ALL))).prop_map(
        |((container_port, host_port), protocol, name, container_port_range, application_protocol)| {
            PortMapping {
                container_port,
                container_port_range,
                host_port,
                protocol,
                name,
                application_protocol,
            }
        },
    )
}

fn requirement() -> impl Strategy<Value = ResourceRequirement> {
    let share = any::<(u32, Option<u32>)>()
        .prop_map(|(memory_mib, max_compute_percent)| NvidiaMps { memory_mib, max_compute_percent });
    (one_of(ResourceType::ALL), text(), of(share)).prop_map(|(kind, value, sharing)| ResourceRequirement {
        kind,
        value,
        sharing,
    })
}

fn secret() -> impl Strategy<Value = Secret> {
    (text(), text()).prop_map(|(name, value_from)| Secret { name, value_from })
}

fn linux() -> impl Strategy<Value = LinuxParameters> {
    let device = (text(), text(), vec(one_of(DevicePermission::ALL), 0..3)).prop_map(
        |(host_path, container_path, permissions)| Device { host_path, container_path, permissions },
    );
    let tmpfs = (text(), any::<u32>(), texts()).prop_map(|(container_path, size_mib, mount_options)| Tmpfs {
        container_path,
        size_mib,
        mount_options,
    });
    (texts(), texts(), vec(device, 0..2), flag(), any::<[Option<u32>; 3]>(), vec(tmpfs, 0..2)).prop_map(
        |(capabilities_add, capabilities_drop, devices, init_process_enabled, numbers, tmpfs)| {
            let [max_swap_mib, swappiness, shared_memory_size_mib] = numbers;
            LinuxParameters {
                capabilities_add,
                capabilities_drop,
                devices,
                init_process_enabled,
                max_swap_mib,
                swappiness,
                shared_memory_size_mib,
                tmpfs,
            }
        },
    )
}

/// Generates the process settings of a container.
fn process() -> impl Strategy<Value = ContainerDefinition> {
    let restart = (any::<bool>(), vec(any::<i32>(), 0..3), number()).prop_map(
        |(enabled, ignored_exit_codes, attempt_period_s)| RestartPolicy {
            enabled,
            ignored_exit_codes,
            attempt_period_s,
        },
    );
    (
        (any::<[Option<u32>; 4]>(), any::<(u32, bool)>(), any::<[Option<bool>; 5]>()),
        (text(), text(), text(), text(), text()),
        (texts(), texts(), texts(), texts(), texts()),
        (map(), map(), vec(secret(), 0..2), vec(requirement(), 0..2), of(restart)),
    )
        .prop_map(|((numbers, (cpu_units, essential), flags), strings, lists, parts)| {
            let [memory_mib, memory_reservation_mib, start_timeout_s, stop_timeout_s] = numbers;
            let [version_consistency, readonly_root_filesystem, privileged, interactive, pseudo_terminal] =
                flags;
            let (name, image, repository_credentials, working_directory, user) = strings;
            let (entry_point, command, environment_files, docker_security_options, credential_specs) = lists;
            let (environment, docker_labels, secrets, resource_requirements, restart_policy) = parts;
            ContainerDefinition {
                name,
                image,
                repository_credentials,
                version_consistency,
                cpu_units,
                memory_mib,
                memory_reservation_mib,
                resource_requirements,
                essential,
                restart_policy,
                entry_point,
                command,
                environment,
                environment_files,
                secrets,
                working_directory,
                user,
                readonly_root_filesystem,
                privileged,
                docker_security_options,
                credential_specs,
                interactive,
                pseudo_terminal,
                docker_labels,
                start_timeout_s,
                stop_timeout_s,
                ..ContainerDefinition::default()
            }
        })
}

/// Generates the network, mount and kernel settings of a container.
fn host_settings() -> impl Strategy<Value = ContainerDefinition> {
    let host = (text(), text()).prop_map(|(hostname, ip_address)| HostEntry { hostname, ip_address });
    let mount = (text(), text(), flag()).prop_map(|(source_volume, container_path, read_only)| MountPoint {
        source_volume,
        container_path,
        read_only,
    });
    let from =
        (text(), flag()).prop_map(|(source_container, read_only)| VolumeFrom { source_container, read_only });
    let ulimit = (one_of(UlimitName::ALL), any::<(i32, i32)>())
        .prop_map(|(name, (soft_limit, hard_limit))| Ulimit { name, soft_limit, hard_limit });
    let control = (text(), text()).prop_map(|(namespace, value)| SystemControl { namespace, value });
    (
        (vec(port_mapping(), 0..3), texts(), text(), flag(), texts(), texts(), vec(host, 0..2)),
        (vec(mount, 0..2), vec(from, 0..2), of(linux()), vec(ulimit, 0..2), vec(control, 0..2)),
    )
        .prop_map(|(network, rest)| {
            let (port_mappings, links, hostname, disable_networking, dns_servers, domains, extra_hosts) =
                network;
            let (mount_points, volumes_from, linux_parameters, ulimits, system_controls) = rest;
            ContainerDefinition {
                port_mappings,
                links,
                hostname,
                disable_networking,
                dns_servers,
                dns_search_domains: domains,
                extra_hosts,
                mount_points,
                volumes_from,
                linux_parameters,
                ulimits,
                system_controls,
                ..ContainerDefinition::default()
            }
        })
}

/// Generates the dependency, health check and logging settings of a container.
fn monitoring() -> impl Strategy<Value = ContainerDefinition> {
    let dependency = (text(), one_of(DependencyCondition::ALL))
        .prop_map(|(container_name, condition)| ContainerDependency { container_name, condition });
    let check = (texts(), any::<([u32; 3], Option<u32>)>()).prop_map(
        |(command, ([interval_s, timeout_s, retries], start_period_s))| HealthCheck {
            command,
            interval_s,
            timeout_s,
            retries,
            start_period_s,
        },
    );
    let log = (one_of(LogDriver::ALL), map(), vec(secret(), 0..2))
        .prop_map(|(driver, options, secret_options)| LogConfiguration { driver, options, secret_options });
    let firelens = (one_of(FirelensType::ALL), map())
        .prop_map(|(kind, options)| FirelensConfiguration { kind, options });
    (vec(dependency, 0..3), of(check), of(log), of(firelens)).prop_map(
        |(depends_on, health_check, log_configuration, firelens_configuration)| ContainerDefinition {
            depends_on,
            health_check,
            log_configuration,
            firelens_configuration,
            ..ContainerDefinition::default()
        },
    )
}

fn container_definition() -> impl Strategy<Value = ContainerDefinition> {
    (process(), host_settings(), monitoring()).prop_map(|(process, host, watched)| ContainerDefinition {
        port_mappings: host.port_mappings,
        links: host.links,
        hostname: host.hostname,
        disable_networking: host.disable_networking,
        dns_servers: host.dns_servers,
        dns_search_domains: host.dns_search_domains,
        extra_hosts: host.extra_hosts,
        mount_points: host.mount_points,
        volumes_from: host.volumes_from,
        linux_parameters: host.linux_parameters,
        ulimits: host.ulimits,
        system_controls: host.system_controls,
        depends_on: watched.depends_on,
        health_check: watched.health_check,
        log_configuration: watched.log_configuration,
        firelens_configuration: watched.firelens_configuration,
        ..process
    })
}

fn volume() -> impl Strategy<Value = Volume> {
    let docker = (of(one_of(VolumeScope::ALL)), flag(), text(), map(), map()).prop_map(
        |(scope, autoprovision, driver, driver_options, labels)| DockerVolume {
            scope,
            autoprovision,
            driver,
            driver_options,
            labels,
        },
    );
    let efs = ((text(), text(), text()), flag(), number(), flag()).prop_map(
        |((file_system_id, root_directory, access_point_id), encrypted, port, iam)| EfsVolume {
            file_system_id,
            root_directory,
            transit_encryption: encrypted,
            transit_encryption_port: port,
            access_point_id,
            iam,
        },
    );
    let fsx = [text(), text(), text(), text()].prop_map(
        |[file_system_id, root_directory, credentials_parameter, domain]| FsxWindowsVolume {
            file_system_id,
            root_directory,
            credentials_parameter,
            domain,
        },
    );
    let files = ([text(), text(), text()], number()).prop_map(
        |([file_system_arn, root_directory, access_point_arn], port)| S3FilesVolume {
            file_system_arn,
            root_directory,
            access_point_arn,
            transit_encryption_port: port,
        },
    );
    let source = prop_oneof![
        Just(VolumeSource::Scratch),
        Just(VolumeSource::AtLaunch),
        text().prop_map(VolumeSource::Host),
        docker.prop_map(VolumeSource::Docker),
        efs.prop_map(VolumeSource::Efs),
        fsx.prop_map(VolumeSource::FsxWindows),
        files.prop_map(VolumeSource::S3Files),
    ];
    (text(), source).prop_map(|(name, source)| Volume { name, source })
}

fn platform() -> impl Strategy<Value = RuntimePlatform> {
    (of(one_of(CpuArchitecture::ALL)), of(one_of(OperatingSystemFamily::ALL))).prop_map(
        |(cpu_architecture, operating_system_family)| RuntimePlatform {
            cpu_architecture,
            operating_system_family,
        },
    )
}

pub(crate) fn spec() -> impl Strategy<Value = TaskDefinitionSpec> {
    let modes = vec![NetworkMode::Bridge, NetworkMode::Host, NetworkMode::None, NetworkMode::Awsvpc];
    let proxy = (text(), map())
        .prop_map(|(container_name, properties)| ProxyConfiguration { container_name, properties });
    let trusted = (one_of(IsolationMode::ALL), text()).prop_map(|(isolation_mode, attestation_policy)| {
        TrustedExecution { isolation_mode, attestation_policy }
    });
    (
        (name(), vec(container_definition(), 0..3), vec(volume(), 0..3)),
        (select(modes), of(one_of(PidMode::ALL)), of(one_of(IpcMode::ALL))),
        any::<(bool, [Option<u32>; 3], Option<bool>)>(),
        (text(), text(), texts(), constraints(), tags()),
        (of(proxy), of(platform()), of(trusted)),
    )
        .prop_map(|((family, containers, volumes), modes, numbers, texts, parts)| {
            let (network_mode, pid_mode, ipc_mode) = modes;
            let (network_mode_given, [cpu_units, memory_mib, ephemeral_storage_gib], faults) = numbers;
            let (task_role_arn, execution_role_arn, requires_compatibilities, placement, tags) = texts;
            let (proxy_configuration, runtime_platform, trusted_execution) = parts;
            TaskDefinitionSpec {
                family,
                containers,
                network_mode,
                network_mode_given,
                cpu_units,
                memory_mib,
                task_role_arn,
                execution_role_arn,
                placement_constraints: placement,
                requires_compatibilities,
                volumes,
                pid_mode,
                ipc_mode,
                proxy_configuration,
                ephemeral_storage_gib,
                runtime_platform,
                trusted_execution,
                enable_fault_injection: faults,
                tags,
                verbatim: Verbatim::default(),
            }
        })
}
