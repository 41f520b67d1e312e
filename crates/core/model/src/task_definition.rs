//! Task definitions: `family:revision`, immutable after registration except for their status.

mod platform;
mod proxy;
mod sharing;
mod validate;

pub use platform::{
    CpuArchitecture, IsolationMode, OperatingSystemFamily, RuntimePlatform, TrustedExecution,
};
pub use proxy::ProxyConfiguration;
pub use sharing::{IpcMode, PidMode};
pub use validate::{compatibilities, is_fargate_size, validate, validate_overrides};

use crate::attribute::Attribute;
use crate::container_definition::ContainerDefinition;
use crate::id::{Family, TaskDefinitionId};
use crate::placement::PlacementConstraint;
use crate::resource::{Port, Resources};
use crate::status::TaskDefinitionStatus;
use crate::tag::Tag;
use crate::task::TaskOverride;
use crate::time::Timestamp;
use crate::verbatim::Verbatim;
use crate::volume::Volume;
use alloc::string::String;
use alloc::vec::Vec;

/// A task definition as submitted for registration.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskDefinitionSpec {
    /// The family to add a revision to.
    pub family: Family,
    /// One to ten containers, in the order specified.
    pub containers: Vec<ContainerDefinition>,
    /// Network mode.
    pub network_mode: NetworkMode,
    /// Whether the caller specified the network mode.
    pub network_mode_given: bool,
    /// Task-level CPU units.
    pub cpu_units: Option<u32>,
    /// Task-level memory, in MiB.
    pub memory_mib: Option<u32>,
    /// Role assumed by the task's containers; may be empty.
    pub task_role_arn: String,
    /// Role that the agent assumes on behalf of the task; may be empty.
    pub execution_role_arn: String,
    /// `memberOf` only.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Launch types that the definition must be compatible with (`EC2`, `EXTERNAL`, `FARGATE`).
    pub requires_compatibilities: Vec<String>,
    /// Volumes that the containers can mount.
    pub volumes: Vec<Volume>,
    /// PID namespace sharing; each container has a private namespace if unset.
    pub pid_mode: Option<PidMode>,
    /// IPC namespace sharing; the runtime's default if unset.
    pub ipc_mode: Option<IpcMode>,
    /// App Mesh proxy configuration.
    pub proxy_configuration: Option<ProxyConfiguration>,
    /// Ephemeral storage of the task, in GiB.
    pub ephemeral_storage_gib: Option<u32>,
    /// Required CPU architecture and operating system.
    pub runtime_platform: Option<RuntimePlatform>,
    /// Required isolation from the host.
    pub trusted_execution: Option<TrustedExecution>,
    /// Whether fault injection is allowed.
    pub enable_fault_injection: Option<bool>,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
}

/// A registered revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskDefinition {
    /// `family:revision`.
    pub id: TaskDefinitionId,
    /// The registered specification.
    pub spec: TaskDefinitionSpec,
    /// ACTIVE, INACTIVE or DELETE_IN_PROGRESS.
    pub status: TaskDefinitionStatus,
    /// Registration time.
    pub registered_at: Timestamp,
    /// Who registered it (an ARN).
    pub registered_by: String,
    /// Deregistration time.
    pub deregistered_at: Option<Timestamp>,
    /// When deletion was requested.
    pub delete_requested_at: Option<Timestamp>,
    /// Attributes that an instance needs to run the tasks. See [`capability`](crate::capability).
    pub requires_attributes: Vec<Attribute>,
    /// Compatible launch types.
    pub compatibilities: Vec<String>,
}

/// `networkMode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum NetworkMode {
    /// `bridge`: a private network, with ports published on the host. The default.
    #[default]
    Bridge,
    /// `is_host_mode`: the host's network.
    Host,
    /// `none`: no network.
    None,
    /// `awsvpc`: the task has its own interface and address.
    Awsvpc,
}

impl NetworkMode {
    /// Returns the wire name.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Bridge => "bridge",
            Self::Host => "host",
            Self::None => "none",
            Self::Awsvpc => "awsvpc",
        }
    }

    /// Parses a wire name.
    #[must_use]
    pub fn parse(text: &str) -> Option<Self> {
        match text {
            "bridge" => Some(Self::Bridge),
            "host" => Some(Self::Host),
            "none" => Some(Self::None),
            "awsvpc" => Some(Self::Awsvpc),
            _ => None,
        }
    }
}

impl TaskDefinitionSpec {
    /// Returns the names of the volumes that outlive the task and that all tasks on an instance share.
    pub fn shared_volumes(&self) -> impl Iterator<Item = &str> {
        use crate::volume::{VolumeScope, VolumeSource};
        self.volumes.iter().filter_map(|volume| {
            let VolumeSource::Docker(docker) = &volume.source else { return None };
            (docker.scope == Some(VolumeScope::Shared)).then_some(volume.name.as_str())
        })
    }

    /// Returns the EFS volumes, each with its name.
    pub fn efs_volumes(&self) -> impl Iterator<Item = (&str, &crate::volume::EfsVolume)> {
        self.volumes.iter().filter_map(|volume| {
            let crate::volume::VolumeSource::Efs(efs) = &volume.source else { return None };
            Some((volume.name.as_str(), efs))
        })
    }

    /// Creates a definition with the given containers and defaults for all other fields.
    #[must_use]
    pub fn new(family: Family, containers: Vec<ContainerDefinition>) -> Self {
        Self {
            family,
            containers,
            network_mode: NetworkMode::default(),
            network_mode_given: false,
            cpu_units: None,
            memory_mib: None,
            task_role_arn: String::new(),
            execution_role_arn: String::new(),
            placement_constraints: Vec::new(),
            requires_compatibilities: Vec::new(),
            volumes: Vec::new(),
            pid_mode: None,
            ipc_mode: None,
            proxy_configuration: None,
            ephemeral_storage_gib: None,
            runtime_platform: None,
            trusted_execution: None,
            enable_fault_injection: None,
            tags: Vec::new(),
            verbatim: Verbatim::default(),
        }
    }

    /// Returns the resources that placement reserves for a task: the task-level amounts, or else the sum over
    /// its containers.
    #[must_use]
    pub fn reserved(&self) -> Resources {
        self.reserved_with(&TaskOverride::default())
    }

    /// Returns the resources that placement reserves for a task after applying `overrides`.
    #[must_use]
    pub fn reserved_with(&self, overrides: &TaskOverride) -> Resources {
        let mut sum = Resources::default();
        for container in &self.containers {
            let container_override = overrides.for_container(&container.name);
            let cpu_units = container_override
                .and_then(|container_override| container_override.cpu_units)
                .unwrap_or(container.cpu_units);
            let soft = container_override
                .and_then(|container_override| container_override.memory_reservation_mib)
                .or(container.memory_reservation_mib);
            let hard = container_override
                .and_then(|container_override| container_override.memory_mib)
                .or(container.memory_mib);
            sum = sum.saturating_add(Resources { cpu_units, memory_mib: soft.or(hard).unwrap_or_default() });
        }
        Resources {
            cpu_units: overrides.cpu_units.or(self.cpu_units).unwrap_or(sum.cpu_units),
            memory_mib: overrides.memory_mib.or(self.memory_mib).unwrap_or(sum.memory_mib),
        }
    }

    /// Returns the static host ports of a task, sorted and without duplicates. The host assigns dynamic
    /// ports.
    #[must_use]
    pub fn static_ports(&self) -> Vec<Port> {
        // An `awsvpc` task has its own interface and uses no host ports.
        if self.network_mode == NetworkMode::Awsvpc {
            return Vec::new();
        }
        let is_host_mode = self.network_mode == NetworkMode::Host;
        let mut ports: Vec<Port> = self
            .containers
            .iter()
            .flat_map(|container| &container.port_mappings)
            .map(|mapping| Port {
                protocol: mapping.protocol,
                number: if is_host_mode { mapping.container_port } else { mapping.host_port },
            })
            .filter(|port| port.number != 0)
            .collect();
        ports.sort_unstable();
        ports.dedup();
        ports
    }

    /// Returns the container with the given name.
    #[must_use]
    pub fn container(&self, name: &str) -> Option<&ContainerDefinition> {
        self.containers.iter().find(|container| container.name == name)
    }

    /// Returns the FireLens log router container, if any.
    #[must_use]
    pub fn log_router(&self) -> Option<&ContainerDefinition> {
        self.containers.iter().find(|container| container.firelens_configuration.is_some())
    }
}
