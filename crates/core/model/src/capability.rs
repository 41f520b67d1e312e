//! What a task definition asks of its machine beyond room, as attributes that an instance must have.
//!
//! An instance advertises what its runtime really does. What it does not advertise is never placed on it, so that no wish
//! is dropped in silence. ECS has names for many abilities; `barque.capability.*` stand for fields that it has none for.
//!
//! An operator who knows better (a machine whose tasks get their credentials in another way, say) gives the attribute to
//! the instance by hand.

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

/// Beginning of the attribute for a log driver.
const LOGGING_DRIVER: &str = "com.amazonaws.ecs.capability.logging-driver.";

/// The machine has credentials for roles of tasks.
const TASK_ROLE: &str = "com.amazonaws.ecs.capability.task-iam-role";
/// The same for tasks in the machine's own network.
const TASK_ROLE_ON_HOST: &str = "com.amazonaws.ecs.capability.task-iam-role-network-host";

/// The machine can keep from a task with an interface of its own what its security groups do not allow.
pub const SECURITY_GROUPS: &str = "barque.capability.security-groups";

/// An attribute, and whether something needs it.
type Need<T> = (&'static str, fn(&T) -> bool);

const OF_TASKS: &[Need<TaskDefinitionSpec>] = &[
    ("ecs.capability.task-eni", |spec| spec.network_mode == NetworkMode::Awsvpc),
    ("com.amazonaws.ecs.capability.docker-remote-api.1.18", |spec| spec.network_mode == NetworkMode::Awsvpc),
    (TASK_ROLE, |spec| !spec.task_role_arn.is_empty()),
    (TASK_ROLE_ON_HOST, |spec| !spec.task_role_arn.is_empty() && spec.network_mode == NetworkMode::Host),
    ("ecs.capability.pid-ipc-namespace-sharing", |spec| spec.pid_mode.is_some() || spec.ipc_mode.is_some()),
    ("barque.capability.task-namespaces", |spec| {
        spec.pid_mode == Some(PidMode::Task) || spec.ipc_mode == Some(IpcMode::Task)
    }),
    ("ecs.capability.aws-appmesh", |spec| spec.proxy_configuration.is_some()),
    ("ecs.capability.fault-injection", |spec| spec.enable_fault_injection == Some(true)),
    ("barque.capability.ephemeral-storage", |spec| spec.ephemeral_storage_gib.is_some()),
    ("barque.capability.isolated-sandbox", |spec| {
        spec.trusted_execution.as_ref().is_some_and(|of| of.isolation_mode != IsolationMode::Shared)
    }),
];

const OF_CONTAINERS: &[Need<ContainerDefinition>] = &[
    ("com.amazonaws.ecs.capability.privileged-container", |of| of.privileged == Some(true)),
    ("com.amazonaws.ecs.capability.docker-remote-api.1.21", |of| of.memory_reservation_mib.is_some()),
    ("ecs.capability.container-health-check", |of| of.health_check.is_some()),
    ("ecs.capability.container-ordering", |of| !of.depends_on.is_empty()),
    ("ecs.capability.container-restart-policy", |of| {
        of.restart_policy.as_ref().is_some_and(|policy| policy.enabled)
    }),
    ("ecs.capability.container-port-range", |of| {
        of.port_mappings.iter().any(|mapping| mapping.container_port_range.is_some())
    }),
    ("ecs.capability.env-files.s3", |of| !of.environment_files.is_empty()),
    ("ecs.capability.private-registry-authentication.secretsmanager", |of| {
        !of.repository_credentials.is_empty()
    }),
    ("ecs.capability.gmsa", |of| !of.credential_specs.is_empty()),
    ("barque.capability.gpu", |of| {
        of.resource_requirements.iter().any(|wanted| wanted.kind == ResourceType::Gpu)
    }),
    ("barque.capability.neuron-devices", |of| {
        of.resource_requirements.iter().any(|wanted| wanted.kind == ResourceType::NeuronDevice)
    }),
    ("barque.capability.version-consistency", |of| of.version_consistency == Some(true)),
    ("barque.capability.links", |of| !of.links.is_empty()),
    ("barque.capability.disable-networking", |of| of.disable_networking == Some(true)),
    ("barque.capability.dns", |of| !of.dns_servers.is_empty() || !of.dns_search_domains.is_empty()),
    ("barque.capability.extra-hosts", |of| !of.extra_hosts.is_empty()),
    ("barque.capability.interactive", |of| of.interactive == Some(true)),
    ("barque.capability.pseudo-terminal", |of| of.pseudo_terminal == Some(true)),
    ("barque.capability.ulimits", |of| !of.ulimits.is_empty()),
    ("barque.capability.system-controls", |of| !of.system_controls.is_empty()),
    ("barque.capability.volumes-from", |of| !of.volumes_from.is_empty()),
];

const OF_LINUX: &[Need<LinuxParameters>] = &[
    ("com.amazonaws.ecs.capability.docker-remote-api.1.25", |of| of.init_process_enabled == Some(true)),
    ("barque.capability.init-process", |of| of.init_process_enabled == Some(true)),
    ("barque.capability.kernel-capabilities", |of| {
        !of.capabilities_add.is_empty() || !of.capabilities_drop.is_empty()
    }),
    ("barque.capability.devices", |of| !of.devices.is_empty()),
    ("barque.capability.swap", |of| of.max_swap_mib.is_some()),
    // It means nothing without swap.
    ("barque.capability.swappiness", |of| of.max_swap_mib.is_some() && of.swappiness.is_some()),
    ("barque.capability.shared-memory-size", |of| of.shared_memory_size_mib.is_some()),
    ("barque.capability.tmpfs", |of| !of.tmpfs.is_empty()),
];

/// Every attribute that an instance must have for a task of this definition, in order of their names.
#[must_use]
pub fn required(spec: &TaskDefinitionSpec) -> Vec<Attribute> {
    let mut names: BTreeSet<String> = BTreeSet::new();
    add(&mut names, OF_TASKS, spec);
    for container in &spec.containers {
        add(&mut names, OF_CONTAINERS, container);
        if let Some(linux) = &container.linux_parameters {
            add(&mut names, OF_LINUX, linux);
        }
        names.extend(container.docker_security_options.iter().map(|option| of_security(option).into()));
        names.extend(container.secrets.iter().map(|secret| of_secret(secret, "environment-variables")));
        logs(&mut names, spec, container);
    }
    for volume in &spec.volumes {
        names.extend(of_volume(&volume.source));
    }
    let mut attributes: Vec<Attribute> =
        names.into_iter().map(|name| Attribute { name, value: None }).collect();
    attributes.extend(platform(spec));
    attributes.sort_unstable();
    attributes
}

/// What an instance must have beside that for what only the overrides of a task ask for.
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
    for over in &overrides.containers {
        let changed = ContainerDefinition {
            environment_files: over.environment_files.clone(),
            resource_requirements: over.resource_requirements.clone(),
            ..ContainerDefinition::default()
        };
        add(&mut names, OF_CONTAINERS, &changed);
    }
    names.into_iter().map(|name| Attribute { name, value: None }).collect()
}

/// Whether an instance must advertise the attribute. What every agent does by itself (health checks, the order of
/// containers, log files) and versions of Docker's interface are shown with a definition as ECS shows them, and hold
/// everywhere. Part of the log's contract: decisions are checked with it.
#[must_use]
pub fn must_be_advertised(attribute: &Attribute) -> bool {
    let name = attribute.name.as_str();
    let everywhere = [
        "ecs.capability.container-health-check",
        "ecs.capability.container-ordering",
        "com.amazonaws.ecs.capability.logging-driver.json-file",
    ];
    !everywhere.contains(&name) && !name.starts_with("com.amazonaws.ecs.capability.docker-remote-api.")
}

fn add<T>(names: &mut BTreeSet<String>, needs: &[Need<T>], of: &T) {
    names.extend(needs.iter().filter(|(_, needs)| needs(of)).map(|(name, _)| String::from(*name)));
}

fn logs(names: &mut BTreeSet<String>, spec: &TaskDefinitionSpec, container: &ContainerDefinition) {
    if let Some(log) = &container.log_configuration {
        names.insert(format!("{LOGGING_DRIVER}{}", log.driver));
        names.extend(log.secret_options.iter().map(|secret| of_secret(secret, "bootstrap.log-driver")));
        if log.driver == LogDriver::Awslogs && !spec.execution_role_arn.is_empty() {
            names.insert("ecs.capability.execution-role-awslogs".into());
        }
        // The agent delivers it from log files, which not every runtime lets a container wait for.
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

/// Labels of SELinux and profiles of AppArmor need a kernel that has them.
fn of_security(option: &str) -> &'static str {
    match option.split([':', '=']).next().unwrap_or_default() {
        "no-new-privileges" => "barque.capability.no-new-privileges",
        "label" => "com.amazonaws.ecs.capability.selinux",
        "apparmor" => "com.amazonaws.ecs.capability.apparmor",
        _ => "barque.capability.security-options",
    }
}

fn of_secret(secret: &Secret, place: &str) -> String {
    let store = if secret.value_from.contains(":secretsmanager:") { "asm" } else { "ssm" };
    format!("ecs.capability.secrets.{store}.{place}")
}

fn of_volume(source: &VolumeSource) -> Vec<String> {
    let names: &[&str] = match source {
        VolumeSource::Scratch => &["barque.capability.scratch-volumes"],
        VolumeSource::Host(_) => &["barque.capability.host-volumes"],
        VolumeSource::Docker(docker) => {
            let driver = if docker.driver.is_empty() { "local" } else { docker.driver.as_str() };
            let settings =
                (!docker.driver_options.is_empty()).then(|| "barque.capability.volume-options".into());
            // Plugins have a tag, and names of attributes have no colons.
            let driver = format!("ecs.capability.docker-plugin.{}", driver.replace(':', "."));
            return [driver].into_iter().chain(settings).collect();
        }
        VolumeSource::Efs(EfsVolume { iam: Some(true), .. }) => {
            &["ecs.capability.efs", "ecs.capability.efsAuth"]
        }
        VolumeSource::Efs(efs) if !efs.access_point_id.is_empty() => {
            &["ecs.capability.efs", "ecs.capability.efsAuth"]
        }
        VolumeSource::Efs(_) => &["ecs.capability.efs"],
        VolumeSource::FsxWindows(_) => &["ecs.capability.fsxWindowsFileServer"],
        VolumeSource::S3Files(_) => &["barque.capability.s3files-volumes"],
        VolumeSource::AtLaunch => &["ecs.capability.storage.ebs-task-volume-attach"],
    };
    names.iter().map(|name| String::from(*name)).collect()
}

/// Processors and operating system, as agents say them.
fn platform(spec: &TaskDefinitionSpec) -> impl Iterator<Item = Attribute> {
    let platform = spec.runtime_platform.unwrap_or_default();
    let attribute = |name: &str, value: String| Attribute { name: name.into(), value: Some(value) };
    let architecture = platform
        .cpu_architecture
        .map(|of| attribute(attribute::CPU_ARCHITECTURE, of.as_str().to_ascii_lowercase()));
    let system = platform.operating_system_family.map(|of| {
        let name = if of == OperatingSystemFamily::Linux { "linux" } else { "windows" };
        attribute(attribute::OS_TYPE, name.into())
    });
    architecture.into_iter().chain(system)
}
