//! The host capabilities that a task definition requires, expressed as instance attributes.
//!
//! An instance advertises what its runtime supports, and a task is never placed on an instance that lacks a
//! required capability, so no field is silently ignored. ECS's attribute names are used where they exist;
//! `barque.capability.*` covers the remaining fields.
//!
//! An operator can add an attribute to an instance manually, for example if its tasks obtain credentials in
//! another way.

use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

use crate::attribute::{self, Attribute};
use crate::container_definition::{ContainerDefinition, LinuxParameters, LogDriver, ResourceType, Secret};
use crate::task::TaskOverride;
use crate::task_definition::{
    IpcMode, IsolationMode, NetworkMode, OperatingSystemFamily, PidMode, TaskDefinitionSpec,
};
use crate::volume::{EfsVolume, VolumeSource};

/// Prefix of log driver attributes.
const LOGGING_DRIVER: &str = "com.amazonaws.ecs.capability.logging-driver.";

/// The host provides credentials for task roles.
const TASK_ROLE: &str = "com.amazonaws.ecs.capability.task-iam-role";
/// The host provides credentials for task roles in `host` network mode.
const TASK_ROLE_ON_HOST: &str = "com.amazonaws.ecs.capability.task-iam-role-network-host";

/// The host enforces security groups for `awsvpc` tasks.
pub const SECURITY_GROUPS: &str = "barque.capability.security-groups";

/// The host isolates VPCs other than the default one, and can hold interfaces that belong to no task.
pub const VPCS: &str = "barque.capability.vpcs";

/// The host can serve the Service Connect aliases of its tasks.
pub const SERVICE_CONNECT: &str = "ecs.capability.service-connect-v1";
/// Faults inside tasks, for drills, experiments and tasks with `enableFaultInjection`.
pub const FAULT_INJECTION: &str = "ecs.capability.fault-injection";

/// The agent mounts EFS file systems.
pub const EFS: &str = "ecs.capability.efs";
/// The agent applies the access points and policies of EFS file systems.
pub const EFS_AUTHORIZATION: &str = "ecs.capability.efsAuth";
/// The host can deliver secrets as files in memory.
pub const SECRET_FILES: &str = "barque.capability.secret-files";

/// The host limits the disk space of a task.
pub const EPHEMERAL_STORAGE: &str = "barque.capability.ephemeral-storage";

/// The host provides the volumes of `volumeConfigurations`.
pub const LAUNCH_VOLUMES: &str = "ecs.capability.storage.ebs-task-volume-attach";

/// An attribute name and a predicate that returns whether it is required.
type Requirement<T> = (&'static str, fn(&T) -> bool);

const TASK_REQUIREMENTS: &[Requirement<TaskDefinitionSpec>] = &[
    ("ecs.capability.task-eni", |spec| spec.network_mode == NetworkMode::Awsvpc),
    ("com.amazonaws.ecs.capability.docker-remote-api.1.18", |spec| spec.network_mode == NetworkMode::Awsvpc),
    (TASK_ROLE, |spec| !spec.task_role_arn.is_empty()),
    (TASK_ROLE_ON_HOST, |spec| !spec.task_role_arn.is_empty() && spec.network_mode == NetworkMode::Host),
    ("ecs.capability.pid-ipc-namespace-sharing", |spec| spec.pid_mode.is_some() || spec.ipc_mode.is_some()),
    ("barque.capability.task-namespaces", |spec| {
        spec.pid_mode == Some(PidMode::Task) || spec.ipc_mode == Some(IpcMode::Task)
    }),
    ("ecs.capability.aws-appmesh", |spec| spec.proxy_configuration.is_some()),
    (FAULT_INJECTION, |spec| spec.enable_fault_injection == Some(true)),
    (EPHEMERAL_STORAGE, |spec| spec.ephemeral_storage_gib.is_some()),
    ("barque.capability.isolated-sandbox", |spec| {
        spec.trusted_execution.as_ref().is_some_and(|subject| subject.isolation_mode != IsolationMode::Shared)
    }),
];

const CONTAINER_REQUIREMENTS: &[Requirement<ContainerDefinition>] = &[
    ("com.amazonaws.ecs.capability.privileged-container", |subject| subject.privileged == Some(true)),
    ("com.amazonaws.ecs.capability.docker-remote-api.1.21", |subject| {
        subject.memory_reservation_mib.is_some()
    }),
    ("ecs.capability.container-health-check", |subject| subject.health_check.is_some()),
    ("ecs.capability.container-ordering", |subject| !subject.depends_on.is_empty()),
    ("ecs.capability.container-restart-policy", |subject| {
        subject.restart_policy.as_ref().is_some_and(|policy| policy.enabled)
    }),
    ("ecs.capability.container-port-range", |subject| {
        subject.port_mappings.iter().any(|mapping| mapping.container_port_range.is_some())
    }),
    ("ecs.capability.env-files.s3", |subject| !subject.environment_files.is_empty()),
    ("ecs.capability.private-registry-authentication.secretsmanager", |subject| {
        !subject.repository_credentials.is_empty()
    }),
    (SECRET_FILES, |subject| subject.secrets.iter().any(Secret::is_file)),
    (crate::managed::KEYS_CAPABILITY, crate::managed::has_keys),
    (crate::managed::NODE_CAPABILITY, crate::managed::is_node),
    ("ecs.capability.gmsa", |subject| !subject.credential_specs.is_empty()),
    ("barque.capability.gpu", |subject| {
        subject.resource_requirements.iter().any(|requirement| requirement.kind == ResourceType::Gpu)
    }),
    ("barque.capability.neuron-devices", |subject| {
        subject.resource_requirements.iter().any(|requirement| requirement.kind == ResourceType::NeuronDevice)
    }),
    ("barque.capability.version-consistency", |subject| subject.version_consistency == Some(true)),
    ("barque.capability.links", |subject| !subject.links.is_empty()),
    ("barque.capability.disable-networking", |subject| subject.disable_networking == Some(true)),
    ("barque.capability.dns", |subject| {
        !subject.dns_servers.is_empty() || !subject.dns_search_domains.is_empty()
    }),
    ("barque.capability.extra-hosts", |subject| !subject.extra_hosts.is_empty()),
    ("barque.capability.interactive", |subject| subject.interactive == Some(true)),
    ("barque.capability.pseudo-terminal", |subject| subject.pseudo_terminal == Some(true)),
    ("barque.capability.ulimits", |subject| !subject.ulimits.is_empty()),
    ("barque.capability.system-controls", |subject| !subject.system_controls.is_empty()),
    ("barque.capability.volumes-from", |subject| !subject.volumes_from.is_empty()),
];

const LINUX_REQUIREMENTS: &[Requirement<LinuxParameters>] = &[
    ("com.amazonaws.ecs.capability.docker-remote-api.1.25", |subject| {
        subject.init_process_enabled == Some(true)
    }),
    ("barque.capability.init-process", |subject| subject.init_process_enabled == Some(true)),
    ("barque.capability.kernel-capabilities", |subject| {
        !subject.capabilities_add.is_empty() || !subject.capabilities_drop.is_empty()
    }),
    ("barque.capability.devices", |subject| !subject.devices.is_empty()),
    ("barque.capability.swap", |subject| subject.max_swap_mib.is_some()),
    // Swappiness has no effect without swap.
    ("barque.capability.swappiness", |subject| {
        subject.max_swap_mib.is_some() && subject.swappiness.is_some()
    }),
    ("barque.capability.shared-memory-size", |subject| subject.shared_memory_size_mib.is_some()),
    ("barque.capability.tmpfs", |subject| !subject.tmpfs.is_empty()),
];

/// Returns the attributes that an instance needs to run this definition, sorted by name.
#[must_use]
pub fn required(spec: &TaskDefinitionSpec) -> Vec<Attribute> {
    let mut names: BTreeSet<String> = BTreeSet::new();
    add_required(&mut names, TASK_REQUIREMENTS, spec);
    for container in &spec.containers {
        add_required(&mut names, CONTAINER_REQUIREMENTS, container);
        if let Some(linux) = &container.linux_parameters {
            add_required(&mut names, LINUX_REQUIREMENTS, linux);
        }
        names.extend(
            container.docker_security_options.iter().map(|option| security_option_attribute(option).into()),
        );
        names
            .extend(container.secrets.iter().map(|secret| secret_attribute(secret, "environment-variables")));
        add_log_requirements(&mut names, spec, container);
    }
    for volume in &spec.volumes {
        names.extend(volume_attributes(&volume.source));
    }
    let mut attributes: Vec<Attribute> =
        names.into_iter().map(|name| Attribute { name, value: None }).collect();
    attributes.extend(platform(spec));
    attributes.sort_unstable();
    attributes
}

/// Returns the additional attributes that a task's overrides require.
#[must_use]
pub fn required_by_overrides(spec: &TaskDefinitionSpec, overrides: &TaskOverride) -> Vec<Attribute> {
    let has_role = !overrides.task_role_arn.is_empty() && spec.task_role_arn.is_empty();
    let mut names: BTreeSet<String> = BTreeSet::new();
    if has_role {
        names.insert(TASK_ROLE.into());
    }
    if has_role && spec.network_mode == NetworkMode::Host {
        names.insert(TASK_ROLE_ON_HOST.into());
    }
    if overrides.ephemeral_storage_gib.is_some() {
        names.insert(EPHEMERAL_STORAGE.into());
    }
    for container_override in &overrides.containers {
        let changed = ContainerDefinition {
            environment_files: container_override.environment_files.clone(),
            resource_requirements: container_override.resource_requirements.clone(),
            ..ContainerDefinition::default()
        };
        add_required(&mut names, CONTAINER_REQUIREMENTS, &changed);
    }
    names.into_iter().map(|name| Attribute { name, value: None }).collect()
}

/// Returns whether an instance must advertise the attribute.
///
/// Features of every agent (health checks, container ordering, log files) and Docker API versions are listed
/// on a definition as in ECS, but are satisfied everywhere. This function is part of the log's contract,
/// because placements are checked with it on apply.
#[must_use]
pub fn must_be_advertised(attribute: &Attribute) -> bool {
    let name = attribute.name.as_str();
    let universal = [
        "ecs.capability.container-health-check",
        "ecs.capability.container-ordering",
        "com.amazonaws.ecs.capability.logging-driver.json-file",
    ];
    !universal.contains(&name) && !name.starts_with("com.amazonaws.ecs.capability.docker-remote-api.")
}

/// Returns what an operator can do so that an instance advertises the attribute `name`, if there is a setting for it.
#[must_use]
pub fn remedy(name: &str) -> Option<&'static str> {
    Some(match name {
        EPHEMERAL_STORAGE | LAUNCH_VOLUMES => {
            "run an agent as root with `runtime = \"oci\"`, on a host that has loop devices and mkfs.ext4 (e2fsprogs)"
        }
        "ecs.capability.task-eni" | SECURITY_GROUPS | VPCS | SERVICE_CONNECT => {
            "run an agent as root, on a host where `barque doctor` passes"
        }
        attribute::WIREGUARD_KEY => "load the kernel module `wireguard` on a host, and restart its agent",
        "com.amazonaws.ecs.capability.privileged-container" => {
            "set `tasks.privileged = true` and `tasks.untrusted = false` on an agent that runs as root"
        }
        TASK_ROLE_ON_HOST => "set `tasks.host_network = true` on an agent that runs as root",
        "ecs.capability.env-files.s3" => "set `secrets.environment_files` on an agent",
        "barque.capability.gpu" => "join a host with a GPU",
        attribute::CPU_ARCHITECTURE | attribute::OS_TYPE => {
            "change `runtimePlatform`, or join a host of that platform"
        }
        _ if name.starts_with(LOGGING_DRIVER) => {
            "choose another log driver, or set `runtime = \"docker\"` on an agent"
        }
        _ => return None,
    })
}

fn add_required<T>(names: &mut BTreeSet<String>, needs: &[Requirement<T>], subject: &T) {
    names.extend(needs.iter().filter(|(_, needs)| needs(subject)).map(|(name, _)| String::from(*name)));
}

fn add_log_requirements(
    names: &mut BTreeSet<String>,
    spec: &TaskDefinitionSpec,
    container: &ContainerDefinition,
) {
    if let Some(log) = &container.log_configuration {
        names.insert(format!("{LOGGING_DRIVER}{}", log.driver));
        names
            .extend(log.secret_options.iter().map(|secret| secret_attribute(secret, "bootstrap.log-driver")));
        if log.driver == LogDriver::Awslogs && !spec.execution_role_arn.is_empty() {
            names.insert("ecs.capability.execution-role-awslogs".into());
        }
        // The agent ships logs from files, and not every runtime can block a container on that.
        if log.driver == LogDriver::Awslogs && log.options.get("mode").is_some_and(|mode| mode == "blocking")
        {
            names.insert("barque.capability.blocking-logs".into());
        }
        if log.driver == LogDriver::JsonFile && !log.options.is_empty() {
            names.insert("barque.capability.log-options".into());
        }
    }
    if let Some(router) = &container.firelens_configuration {
        names.insert(format!("ecs.capability.firelens.{}", router.kind));
    }
}

/// Returns the attribute for a security option. SELinux labels and AppArmor profiles need kernel support.
fn security_option_attribute(option: &str) -> &'static str {
    match option.split([':', '=']).next().unwrap_or_default() {
        "no-new-privileges" => "barque.capability.no-new-privileges",
        "label" => "com.amazonaws.ecs.capability.selinux",
        "apparmor" => "com.amazonaws.ecs.capability.apparmor",
        _ => "barque.capability.security-options",
    }
}

fn secret_attribute(secret: &Secret, usage: &str) -> String {
    let store = if secret.value_from.contains(":secretsmanager:") { "asm" } else { "ssm" };
    format!("ecs.capability.secrets.{store}.{usage}")
}

fn volume_attributes(source: &VolumeSource) -> Vec<String> {
    let names: &[&str] = match source {
        VolumeSource::Scratch => &["barque.capability.scratch-volumes"],
        VolumeSource::Host(_) => &["barque.capability.host-volumes"],
        VolumeSource::Docker(docker) => {
            let driver = if docker.driver.is_empty() { "local" } else { docker.driver.as_str() };
            let settings =
                (!docker.driver_options.is_empty()).then(|| "barque.capability.volume-options".into());
            // Plugin names have a tag, but attribute names cannot contain colons.
            let driver = format!("ecs.capability.docker-plugin.{}", driver.replace(':', "."));
            return [driver].into_iter().chain(settings).collect();
        }
        VolumeSource::Efs(EfsVolume { iam: Some(true), .. }) => &[EFS, EFS_AUTHORIZATION],
        VolumeSource::Efs(efs) if !efs.access_point_id.is_empty() => &[EFS, EFS_AUTHORIZATION],
        VolumeSource::Efs(_) => &[EFS],
        VolumeSource::FsxWindows(_) => &["ecs.capability.fsxWindowsFileServer"],
        VolumeSource::S3Files(_) => &["barque.capability.s3files-volumes"],
        VolumeSource::AtLaunch => &[LAUNCH_VOLUMES],
    };
    names.iter().map(|name| String::from(*name)).collect()
}

/// Returns the CPU architecture and operating system attributes, in the form that agents report.
fn platform(spec: &TaskDefinitionSpec) -> impl Iterator<Item = Attribute> {
    let platform = spec.runtime_platform.unwrap_or_default();
    let attribute = |name: &str, value: String| Attribute { name: name.into(), value: Some(value) };
    let architecture = platform
        .cpu_architecture
        .map(|value| attribute(attribute::CPU_ARCHITECTURE, value.as_str().to_ascii_lowercase()));
    let system = platform.operating_system_family.map(|value| {
        let name = if value == OperatingSystemFamily::Linux { "linux" } else { "windows" };
        attribute(attribute::OS_TYPE, name.into())
    });
    architecture.into_iter().chain(system)
}
