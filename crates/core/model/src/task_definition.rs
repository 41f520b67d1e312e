//! Task definitions: `family:revision`, immutable once registered but for their status.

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
use crate::volume::Volume;
use alloc::string::String;
use alloc::vec::Vec;

/// What a caller registers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskDefinitionSpec {
    /// The family it becomes the next revision of.
    pub family: Family,
    /// One to ten containers, in the order given.
    pub containers: Vec<ContainerDefinition>,
    /// How the task is connected.
    pub network_mode: NetworkMode,
    /// Whether the caller named the network mode.
    pub network_mode_given: bool,
    /// CPU units of the task as a whole.
    pub cpu_units: Option<u32>,
    /// Memory of the task as a whole, in MiB.
    pub memory_mib: Option<u32>,
    /// Role that the task's code acts as; may be empty.
    pub task_role_arn: String,
    /// Role that the agent acts as for the task; may be empty.
    pub execution_role_arn: String,
    /// `memberOf` only.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Launch types it must be valid for (`EC2`, `EXTERNAL`, `FARGATE`).
    pub requires_compatibilities: Vec<String>,
    /// Storage that its containers mount.
    pub volumes: Vec<Volume>,
    /// Which processes its containers see; each its own if unset.
    pub pid_mode: Option<PidMode>,
    /// Whose shared memory its containers use; as the runtime does it if unset.
    pub ipc_mode: Option<IpcMode>,
    /// App Mesh's proxy.
    pub proxy_configuration: Option<ProxyConfiguration>,
    /// Disk of the task in GiB.
    pub ephemeral_storage_gib: Option<u32>,
    /// What it must find on its machine.
    pub runtime_platform: Option<RuntimePlatform>,
    /// How far it is kept apart from its machine.
    pub trusted_execution: Option<TrustedExecution>,
    /// Whether faults may be put into it on purpose.
    pub enable_fault_injection: Option<bool>,
    /// Its tags.
    pub tags: Vec<Tag>,
}

/// A registered revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskDefinition {
    /// `family:revision`.
    pub id: TaskDefinitionId,
    /// What was registered.
    pub spec: TaskDefinitionSpec,
    /// ACTIVE, INACTIVE or DELETE_IN_PROGRESS.
    pub status: TaskDefinitionStatus,
    /// When it was registered.
    pub registered_at: Timestamp,
    /// Who registered it (an ARN).
    pub registered_by: String,
    /// When it was deregistered.
    pub deregistered_at: Option<Timestamp>,
    /// When somebody asked for its end.
    pub delete_requested_at: Option<Timestamp>,
    /// What an instance must have for its tasks. See [`capability`](crate::capability).
    pub requires_attributes: Vec<Attribute>,
    /// Launch types that it is valid for.
    pub compatibilities: Vec<String>,
}

/// `networkMode`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash, Default)]
pub enum NetworkMode {
    /// `bridge`: a network of its own, ports published on the host. The default.
    #[default]
    Bridge,
    /// `host`: the host's network.
    Host,
    /// `none`: no network.
    None,
    /// `awsvpc`: an interface and an address of its own for the task.
    Awsvpc,
}

impl NetworkMode {
    /// As on the wire.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::Bridge => "bridge",
            Self::Host => "host",
            Self::None => "none",
            Self::Awsvpc => "awsvpc",
        }
    }

    /// Reads the name on the wire.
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
    /// A definition that says nothing but its containers.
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
        }
    }

    /// What placement reserves for one task: the task's own amounts, else the sum of its containers'.
    #[must_use]
    pub fn reserved(&self) -> Resources {
        self.reserved_with(&TaskOverride::default())
    }

    /// What placement reserves for one task with these overrides: the task's own amounts, else the sum of its
    /// containers', each overridden where the overrides say so.
    #[must_use]
    pub fn reserved_with(&self, overrides: &TaskOverride) -> Resources {
        let mut sum = Resources::default();
        for container in &self.containers {
            let over = overrides.of(&container.name);
            let cpu_units = over.and_then(|over| over.cpu_units).unwrap_or(container.cpu_units);
            let soft = over.and_then(|over| over.memory_reservation_mib).or(container.memory_reservation_mib);
            let hard = over.and_then(|over| over.memory_mib).or(container.memory_mib);
            sum = sum.plus(Resources { cpu_units, memory_mib: soft.or(hard).unwrap_or_default() });
        }
        Resources {
            cpu_units: overrides.cpu_units.or(self.cpu_units).unwrap_or(sum.cpu_units),
            memory_mib: overrides.memory_mib.or(self.memory_mib).unwrap_or(sum.memory_mib),
        }
    }

    /// Host ports that one task takes, in order, each once. Dynamic ports are the machine's own business.
    #[must_use]
    pub fn static_ports(&self) -> Vec<Port> {
        // With an interface of its own a task takes none of the host's.
        if self.network_mode == NetworkMode::Awsvpc {
            return Vec::new();
        }
        let host = self.network_mode == NetworkMode::Host;
        let mut ports: Vec<Port> = self
            .containers
            .iter()
            .flat_map(|container| &container.port_mappings)
            .map(|mapping| Port {
                protocol: mapping.protocol,
                number: if host { mapping.container_port } else { mapping.host_port },
            })
            .filter(|port| port.number != 0)
            .collect();
        ports.sort_unstable();
        ports.dedup();
        ports
    }

    /// The container of this name.
    #[must_use]
    pub fn container(&self, name: &str) -> Option<&ContainerDefinition> {
        self.containers.iter().find(|container| container.name == name)
    }

    /// The container that routes what the others write (FireLens).
    #[must_use]
    pub fn log_router(&self) -> Option<&ContainerDefinition> {
        self.containers.iter().find(|container| container.firelens_configuration.is_some())
    }
}
