//! Container definitions: what a task definition says of one container. One file for each concern.

mod dependency;
mod environment;
mod health;
mod linux;
mod log;
mod network;
mod port;
mod requirement;
mod restart;
mod storage;

pub use dependency::{ContainerDependency, DependencyCondition};
pub use environment::Secret;
pub use health::HealthCheck;
pub use linux::{Device, DevicePermission, LinuxParameters, SystemControl, Tmpfs, Ulimit, UlimitName};
pub use log::{FirelensConfiguration, FirelensType, LogConfiguration, LogDriver};
pub use network::HostEntry;
pub use port::{ApplicationProtocol, PortMapping, PortRange};
pub use requirement::{NvidiaMps, ResourceRequirement, ResourceType};
pub use restart::RestartPolicy;
pub use storage::{MountPoint, VolumeFrom};

use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// One container of a task definition (`ContainerDefinition` of the service model). Empty text and lists mean unset;
/// where ECS tells `false` from unset, so does this.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerDefinition {
    /// Unique in its task definition.
    pub name: String,
    /// Image reference.
    pub image: String,
    /// Where the registry's password is: ARN or name of a secret.
    pub repository_credentials: String,
    /// Whether a tag is pinned to its digest for all tasks of a deployment.
    pub version_consistency: Option<bool>,
    /// CPU units; 0 is unset.
    pub cpu_units: u32,
    /// Hard limit in MiB.
    pub memory_mib: Option<u32>,
    /// Soft limit in MiB; what placement reserves if set.
    pub memory_reservation_mib: Option<u32>,
    /// GPUs and other devices that placement reserves.
    pub resource_requirements: Vec<ResourceRequirement>,
    /// Whether the task ends with it.
    pub essential: bool,
    /// Whether it is started again in place when it ends.
    pub restart_policy: Option<RestartPolicy>,
    /// Replaces the image's entry point.
    pub entry_point: Vec<String>,
    /// Replaces the image's command.
    pub command: Vec<String>,
    /// Environment, over the image's and that of the files.
    pub environment: BTreeMap<String, String>,
    /// Files with more environment: ARNs of objects in S3.
    pub environment_files: Vec<String>,
    /// Environment whose values are kept elsewhere.
    pub secrets: Vec<Secret>,
    /// Working directory.
    pub working_directory: String,
    /// User, as `user[:group]` by name or number.
    pub user: String,
    /// No writes to the root file system.
    pub readonly_root_filesystem: Option<bool>,
    /// All rights of the host.
    pub privileged: Option<bool>,
    /// Labels for SELinux and AppArmor, and the like.
    pub docker_security_options: Vec<String>,
    /// Credentials for Active Directory: ARNs or files.
    pub credential_specs: Vec<String>,
    /// Standard input stays open.
    pub interactive: Option<bool>,
    /// It has a terminal.
    pub pseudo_terminal: Option<bool>,
    /// Labels of the container.
    pub docker_labels: BTreeMap<String, String>,
    /// Ports to publish.
    pub port_mappings: Vec<PortMapping>,
    /// Containers it reaches by name, as `name[:alias]`.
    pub links: Vec<String>,
    /// Host name.
    pub hostname: String,
    /// No network at all.
    pub disable_networking: Option<bool>,
    /// Name servers, in place of the machine's.
    pub dns_servers: Vec<String>,
    /// Domains that short names are looked up in.
    pub dns_search_domains: Vec<String>,
    /// Lines for `/etc/hosts`.
    pub extra_hosts: Vec<HostEntry>,
    /// Volumes to mount.
    pub mount_points: Vec<MountPoint>,
    /// Containers whose volumes it mounts too.
    pub volumes_from: Vec<VolumeFrom>,
    /// What only Linux knows.
    pub linux_parameters: Option<LinuxParameters>,
    /// Limits of its processes.
    pub ulimits: Vec<Ulimit>,
    /// Kernel parameters of its namespaces.
    pub system_controls: Vec<SystemControl>,
    /// Containers that must have come so far before this one starts.
    pub depends_on: Vec<ContainerDependency>,
    /// How long dependencies may take, in seconds.
    pub start_timeout_s: Option<u32>,
    /// How long it may take between SIGTERM and SIGKILL, in seconds.
    pub stop_timeout_s: Option<u32>,
    /// How its health is checked.
    pub health_check: Option<HealthCheck>,
    /// Where its output goes.
    pub log_configuration: Option<LogConfiguration>,
    /// It is the log router of the others.
    pub firelens_configuration: Option<FirelensConfiguration>,
}

impl ContainerDefinition {
    /// Memory that placement reserves for it, in MiB.
    #[must_use]
    pub fn reserved_memory_mib(&self) -> u32 {
        self.memory_reservation_mib.or(self.memory_mib).unwrap_or_default()
    }

    /// Whether the log router of its task takes what it writes.
    #[must_use]
    pub fn logs_to_router(&self) -> bool {
        self.log_configuration.as_ref().is_some_and(|log| log.driver == LogDriver::Awsfirelens)
    }
}
