//! What a container may request under `tasks.untrusted`.

use super::allow;
use barque_model::container_definition::{
    ContainerDefinition, ContainerDependency, FirelensConfiguration, HealthCheck, HostEntry, LinuxParameters,
    LogConfiguration, LogDriver, MountPoint, NvidiaMps, PortMapping, ResourceRequirement, ResourceType,
    RestartPolicy, Secret, SystemControl, Tmpfs, Ulimit, VolumeFrom,
};
use barque_runtime::RuntimeError;

/// Docker's default capabilities, without `NET_RAW`. Task definitions commonly drop `ALL` and add some of
/// these again.
const CAPABILITIES: &str = "AUDIT_WRITE CHOWN DAC_OVERRIDE FOWNER FSETID KILL MKNOD NET_BIND_SERVICE SETFCAP SETGID \
    SETPCAP SETUID SYS_CHROOT";
const SECURITY_OPTIONS: &str = "no-new-privileges no-new-privileges:true no-new-privileges=true";
/// Kernel parameters that affect only the task's namespaces.
const SYSTEM_CONTROLS: &str = "kernel.msgmax kernel.msgmnb kernel.msgmni kernel.sem kernel.shmall kernel.shmmax \
    kernel.shmmni kernel.shm_rmid_forced fs.mqueue.msg_max fs.mqueue.msgsize_max fs.mqueue.queues_max \
    net.core.somaxconn net.ipv4.ip_local_port_range net.ipv4.ip_local_reserved_ports \
    net.ipv4.ip_unprivileged_port_start net.ipv4.ping_group_range net.ipv4.tcp_fin_timeout \
    net.ipv4.tcp_keepalive_intvl net.ipv4.tcp_keepalive_probes net.ipv4.tcp_keepalive_time \
    net.ipv4.tcp_max_syn_backlog net.ipv4.tcp_rmem net.ipv4.tcp_syncookies net.ipv4.tcp_tw_reuse net.ipv4.tcp_wmem";
/// `nice` and `rtprio` would give a task priority over the others.
const ULIMITS: &str = "core cpu data fsize locks memlock msgqueue nofile nproc rss rttime sigpending stack";
/// These options neither bind or propagate a mount, nor enable devices.
const TMPFS_OPTIONS: &str = "defaults ro rw suid nosuid nodev exec noexec sync async dirsync atime noatime diratime \
    nodiratime relatime norelatime strictatime nostrictatime mode uid gid nr_inodes";

/// With `is_fargate`, this also allows `SYS_PTRACE` and the network parameters, as Fargate does. Both stay within the
/// task's namespaces.
pub(super) fn admit(container: &ContainerDefinition, is_fargate: bool) -> Result<(), RuntimeError> {
    let ContainerDefinition {
        privileged,
        docker_security_options,
        credential_specs,
        linux_parameters,
        ulimits,
        system_controls,
        log_configuration,
        resource_requirements,
        // `classify_nested` lists the fields of these.
        secrets: _,
        port_mappings: _,
        extra_hosts: _,
        mount_points: _,
        volumes_from: _,
        depends_on: _,
        restart_policy: _,
        health_check: _,
        firelens_configuration: _,
        // The address policy restricts the registry, and the execution role what the agent reads for the task.
        image: _,
        repository_credentials: _,
        environment_files: _,
        // These take effect inside the task.
        name: _,
        version_consistency: _,
        cpu_units: _,
        memory_mib: _,
        memory_reservation_mib: _,
        essential: _,
        entry_point: _,
        command: _,
        environment: _,
        working_directory: _,
        user: _,
        readonly_root_filesystem: _,
        interactive: _,
        pseudo_terminal: _,
        docker_labels: _,
        links: _,
        hostname: _,
        disable_networking: _,
        dns_servers: _,
        dns_search_domains: _,
        start_timeout_s: _,
        stop_timeout_s: _,
    } = container;
    classify_nested(container);

    allow(*privileged != Some(true), "privileged containers")?;
    allow(credential_specs.is_empty(), "credentialSpecs")?;
    for option in docker_security_options {
        allow_listed(SECURITY_OPTIONS, "security option", option)?;
    }
    for Ulimit { name, soft_limit: _, hard_limit: _ } in ulimits {
        allow_listed(ULIMITS, "ulimit", name.as_str())?;
    }
    for SystemControl { namespace, value: _ } in system_controls {
        let is_network = ["net.core.", "net.ipv4.", "net.ipv6.", "net.unix."]
            .iter()
            .any(|prefix| namespace.starts_with(prefix));
        if !(is_fargate && is_network) {
            allow_listed(SYSTEM_CONTROLS, "kernel parameter", namespace)?;
        }
    }

    linux_parameters.iter().try_for_each(|linux| admit_linux(linux, is_fargate))?;
    log_configuration.iter().try_for_each(admit_log)?;
    resource_requirements.iter().try_for_each(admit_resource)
}

/// Allows every current field of the nested structures. It does nothing at run time.
fn classify_nested(container: &ContainerDefinition) {
    for Secret { name: _, value_from: _ } in &container.secrets {}
    for PortMapping {
        container_port: _,
        container_port_range: _,
        host_port: _,
        protocol: _,
        name: _,
        application_protocol: _,
    } in &container.port_mappings
    {}
    for HostEntry { hostname: _, ip_address: _ } in &container.extra_hosts {}
    for MountPoint { source_volume: _, container_path: _, read_only: _ } in &container.mount_points {}
    for VolumeFrom { source_container: _, read_only: _ } in &container.volumes_from {}
    for ContainerDependency { container_name: _, condition: _ } in &container.depends_on {}
    let (None | Some(RestartPolicy { enabled: _, ignored_exit_codes: _, attempt_period_s: _ })) =
        &container.restart_policy;
    let (None | Some(HealthCheck { command: _, interval_s: _, timeout_s: _, retries: _, start_period_s: _ })) =
        &container.health_check;
    let (None | Some(FirelensConfiguration { kind: _, options: _ })) = &container.firelens_configuration;
}

fn admit_linux(linux: &LinuxParameters, is_fargate: bool) -> Result<(), RuntimeError> {
    let LinuxParameters {
        capabilities_add,
        devices,
        tmpfs,
        capabilities_drop: _,
        init_process_enabled: _,
        max_swap_mib: _,
        swappiness: _,
        shared_memory_size_mib: _,
    } = linux;

    allow(devices.is_empty(), "devices")?;
    for name in capabilities_add.iter().filter(|name| !(is_fargate && *name == "SYS_PTRACE")) {
        allow_listed(CAPABILITIES, "capability", name.to_ascii_uppercase().trim_start_matches("CAP_"))?;
    }

    for Tmpfs { mount_options, container_path: _, size_mib: _ } in tmpfs {
        // The runtimes join the options with commas, so a value could carry another option.
        for option in mount_options.iter().flat_map(|option| option.split(',')) {
            allow_listed(TMPFS_OPTIONS, "tmpfs option", option.split('=').next().unwrap_or_default())?;
        }
    }
    Ok(())
}

/// The agent runs these drivers itself. It rejects their unknown options, and checks the destination when it has the
/// values of the secrets.
fn admit_log(
    LogConfiguration { driver, options: _, secret_options: _ }: &LogConfiguration,
) -> Result<(), RuntimeError> {
    use LogDriver::{Awsfirelens, Awslogs, Fluentd, Gelf, JsonFile, Syslog};
    let is_own = matches!(driver, JsonFile | Awslogs | Awsfirelens | Fluentd | Gelf | Syslog);
    allow(is_own, &format!("the log driver {}", driver.as_str()))
}

/// A task gets only the GPUs that the operator offers.
pub(super) fn admit_resource(resource: &ResourceRequirement) -> Result<(), RuntimeError> {
    let ResourceRequirement {
        kind,
        value: _,
        sharing: None | Some(NvidiaMps { memory_mib: _, max_compute_percent: _ }),
    } = resource;
    allow(*kind == ResourceType::Gpu, &format!("the resource {}", kind.as_str()))
}

fn allow_listed(list: &str, kind: &str, name: &str) -> Result<(), RuntimeError> {
    allow(list.split_whitespace().any(|listed| listed == name), &format!("the {kind} {name}"))
}
