//! Container definitions, with one submodule per concern.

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

/// One container of a task definition (`ContainerDefinition` in the ECS service model). Empty strings and
/// lists mean unset. `Option<bool>` is used where ECS distinguishes `false` from unset.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerDefinition {
    /// Name, unique within the task definition.
    pub name: String,
    /// Image reference.
    pub image: String,
    /// ARN or name of the secret that holds the registry credentials.
    pub repository_credentials: String,
    /// Whether a tag is pinned to its digest for all tasks of a deployment.
    pub version_consistency: Option<bool>,
    /// CPU units; 0 is unset.
    pub cpu_units: u32,
    /// Hard limit in MiB.
    pub memory_mib: Option<u32>,
    /// Soft limit in MiB; placement reserves this amount if it is set.
    pub memory_reservation_mib: Option<u32>,
    /// GPUs and other devices that placement reserves.
    pub resource_requirements: Vec<ResourceRequirement>,
    /// Whether the task stops when this container exits.
    pub essential: bool,
    /// Policy for restarting the container in place when it exits.
    pub restart_policy: Option<RestartPolicy>,
    /// Replaces the image's entry point.
    pub entry_point: Vec<String>,
    /// Replaces the image's command.
    pub command: Vec<String>,
    /// Environment variables, which override those of the image and the environment files.
    pub environment: BTreeMap<String, String>,
    /// ARNs of S3 objects with additional environment variables.
    pub environment_files: Vec<String>,
    /// Environment variables whose values come from a secret store.
    pub secrets: Vec<Secret>,
    /// Working directory.
    pub working_directory: String,
    /// User, as `user[:group]` by name or number.
    pub user: String,
    /// Whether the root file system is read-only.
    pub readonly_root_filesystem: Option<bool>,
    /// Whether the container runs with full host privileges.
    pub privileged: Option<bool>,
    /// Security options, such as SELinux labels and AppArmor profiles.
    pub docker_security_options: Vec<String>,
    /// Active Directory credential specs: ARNs or files.
    pub credential_specs: Vec<String>,
    /// Whether standard input stays open.
    pub interactive: Option<bool>,
    /// Whether a terminal is allocated.
    pub pseudo_terminal: Option<bool>,
    /// Labels of the container.
    pub docker_labels: BTreeMap<String, String>,
    /// Ports to publish.
    pub port_mappings: Vec<PortMapping>,
    /// Containers reachable by name, as `name[:alias]`.
    pub links: Vec<String>,
    /// Host name.
    pub hostname: String,
    /// Whether networking is disabled.
    pub disable_networking: Option<bool>,
    /// DNS servers that replace the host's.
    pub dns_servers: Vec<String>,
    /// DNS search domains.
    pub dns_search_domains: Vec<String>,
    /// Lines for `/etc/hosts`.
    pub extra_hosts: Vec<HostEntry>,
    /// Volumes to mount.
    pub mount_points: Vec<MountPoint>,
    /// Containers whose volumes are also mounted.
    pub volumes_from: Vec<VolumeFrom>,
    /// Linux-specific settings.
    pub linux_parameters: Option<LinuxParameters>,
    /// Process resource limits.
    pub ulimits: Vec<Ulimit>,
    /// Namespaced kernel parameters.
    pub system_controls: Vec<SystemControl>,
    /// Conditions that other containers must meet before this one starts.
    pub depends_on: Vec<ContainerDependency>,
    /// Timeout for dependencies, in seconds.
    pub start_timeout_s: Option<u32>,
    /// Grace period between SIGTERM and SIGKILL, in seconds.
    pub stop_timeout_s: Option<u32>,
    /// Container health check.
    pub health_check: Option<HealthCheck>,
    /// Log driver configuration.
    pub log_configuration: Option<LogConfiguration>,
    /// Makes this container the log router for the others.
    pub firelens_configuration: Option<FirelensConfiguration>,
}

impl ContainerDefinition {
    /// Returns the memory that placement reserves for the container, in MiB.
    #[must_use]
    pub fn reserved_memory_mib(&self) -> u32 {
        self.memory_reservation_mib.or(self.memory_mib).unwrap_or_default()
    }

    /// Returns whether the container's output goes to the task's log router.
    #[must_use]
    pub fn logs_to_router(&self) -> bool {
        self.log_configuration.as_ref().is_some_and(|log| log.driver == LogDriver::Awsfirelens)
    }
}
