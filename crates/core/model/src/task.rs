//! Tasks: instances of a task definition, each on one container instance for its life, or waiting for one.

use crate::container_definition::{ContainerDefinition, ResourceRequirement};
use crate::device::DeviceShare;
use crate::id::{
    CapacityProviderName, ClusterName, DeploymentId, InstanceId, ServiceName, TaskDefinitionId, TaskId,
};
use crate::network::{NetworkConfiguration, NetworkInterface};
use crate::placement::PlacementWish;
use crate::resource::{Port, Protocol, Resources};
use crate::status::{DesiredStatus, HealthStatus, LaunchType, StopCode, TaskStatus};
use crate::tag::Tag;
use crate::task_definition::TaskDefinitionSpec;
use crate::time::Timestamp;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;
use core::net::Ipv4Addr;

/// Why a service stops a task whose health checks fail, in ECS's words. Its circuit breaker counts those.
pub const FAILED_HEALTH_CHECKS_REASON: &str = "Task failed container health checks";

/// A task. `last_status` and `containers` are written only by its agent's reports (and by the loss of its instance),
/// `desired_status` and what goes with it only by the API and the controllers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task {
    /// Its id.
    pub id: TaskId,
    /// Its cluster.
    pub cluster: ClusterName,
    /// Where it runs; `None` while it waits for capacity, and for ever if it was stopped before that came.
    pub instance: Option<InstanceId>,
    /// What it runs.
    pub definition: TaskDefinitionId,
    /// Changes to the definition for this task alone.
    pub overrides: TaskOverride,
    /// `family:NAME` or `service:NAME` unless the caller named another.
    pub group: String,
    /// Deployment id for service tasks, else the caller's word; may be empty.
    pub started_by: String,
    /// The service and deployment it belongs to.
    pub service: Option<(ServiceName, DeploymentId)>,
    /// How it was launched.
    pub launch_type: LaunchType,
    /// The capacity provider whose instances it goes to, if it was launched with a strategy.
    pub capacity_provider: Option<CapacityProviderName>,
    /// How it wants to be placed, as long as it waits for capacity.
    pub placement: PlacementWish,
    /// Its tags.
    pub tags: Vec<Tag>,
    /// Whether ExecuteCommand may run commands in its containers.
    pub enable_execute_command: bool,
    /// What it reserves on its instance until it is STOPPED.
    pub reserved: Resources,
    /// Host ports it reserves on its instance until it is STOPPED, in order.
    pub ports: Vec<Port>,
    /// GPUs and the like that its containers have until it is STOPPED, in the order of the containers.
    pub devices: Vec<DeviceShare>,
    /// Where it should be.
    pub desired_status: DesiredStatus,
    /// Where it is.
    pub last_status: TaskStatus,
    /// Verdict over its essential containers.
    pub health: HealthStatus,
    /// Since when `health` is what it is.
    pub health_changed_at: Timestamp,
    /// Its containers, in the order of the definition.
    pub containers: Vec<ContainerState>,
    /// Log index of the last change of what its agent should do: the generation of its assignment.
    pub generation: u64,
    /// Counts changes, for clients that order events.
    pub version: u64,
    /// Why it stopped, as a code.
    pub stop_code: Option<StopCode>,
    /// Why it stopped, in words; set once.
    pub stopped_reason: String,
    /// When things happened.
    pub times: TaskTimes,
    /// Until when neither scaling in nor a deployment stops it.
    pub protected_until: Option<Timestamp>,
    /// Its agent stops it after so many seconds without a sign of a master: see [`OnDisconnect`](crate::OnDisconnect).
    pub fence_after_s: Option<u32>,
    /// Where its interface should belong, in network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
    /// Its interface: in network mode `awsvpc`, from the moment it has an instance.
    pub interface: Option<NetworkInterface>,
}

impl Task {
    /// Whether its agent has nothing left to do for it.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.last_status == TaskStatus::Stopped
    }

    /// Whether it is on its way out or gone, by somebody's wish or its own end.
    #[must_use]
    pub fn is_leaving(&self) -> bool {
        self.desired_status == DesiredStatus::Stopped || self.last_status > TaskStatus::Running
    }

    /// Whether neither scaling in nor a deployment may stop it now.
    #[must_use]
    pub fn is_protected(&self, now: Timestamp) -> bool {
        self.protected_until.is_some_and(|until| now < until)
    }

    /// Its address in the task network, as long as no other task may have it.
    #[must_use]
    pub fn held_address(&self) -> Option<Ipv4Addr> {
        self.interface.filter(|interface| !interface.is_released).map(|interface| interface.address)
    }

    /// Host ports that its machine chose for it.
    pub fn dynamic_ports(&self) -> impl Iterator<Item = Port> {
        let containers = self.containers.iter().filter(|_| self.interface.is_none());
        let bindings = containers.flat_map(|container| &container.network_bindings);
        let ports = bindings.flat_map(|bound| {
            let numbers = (0..bound.port_count).filter_map(|further| bound.host_port.checked_add(further));
            numbers.map(|number| Port { protocol: bound.protocol, number })
        });
        ports.filter(|port| self.ports.binary_search(port).is_err())
    }

    /// Whether it waits for capacity: PROVISIONING, on no instance yet.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.instance.is_none() && !self.is_stopped()
    }
}

/// The documented timestamps of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TaskTimes {
    /// When it was accepted.
    pub created_at: Timestamp,
    /// When the first image pull began.
    pub pull_started_at: Option<Timestamp>,
    /// When the last image pull ended.
    pub pull_stopped_at: Option<Timestamp>,
    /// When it became RUNNING.
    pub started_at: Option<Timestamp>,
    /// When it was told to stop.
    pub stopping_at: Option<Timestamp>,
    /// When its containers had ended.
    pub execution_stopped_at: Option<Timestamp>,
    /// When it became STOPPED.
    pub stopped_at: Option<Timestamp>,
}

/// How one container of a task is.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerState {
    /// Its name in the definition.
    pub name: String,
    /// Its image reference.
    pub image: String,
    /// `sha256:...` of the image, once known.
    pub image_digest: String,
    /// The runtime's own id, once made.
    pub runtime_id: String,
    /// Where it is.
    pub last_status: TaskStatus,
    /// Its exit code, once ended.
    pub exit_code: Option<i32>,
    /// Why it failed, in ECS's words.
    pub reason: String,
    /// Its health.
    pub health: HealthStatus,
    /// Ports published on the host.
    pub network_bindings: Vec<NetworkBinding>,
    /// How often its restart policy has started it again.
    pub restart_count: u32,
}

/// A port published on the host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct NetworkBinding {
    /// Address on the host.
    pub bind_ip: String,
    /// Port inside the container.
    pub container_port: u16,
    /// Port on the host.
    pub host_port: u16,
    /// So many ports in a row are published, of which those are the first; 1 but for ranges.
    pub port_count: u16,
    /// Transport protocol.
    pub protocol: Protocol,
}

/// Changes to a task definition for one task (`overrides` of RunTask).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskOverride {
    /// Per container.
    pub containers: Vec<ContainerOverride>,
    /// CPU units of the task.
    pub cpu_units: Option<u32>,
    /// Memory of the task in MiB.
    pub memory_mib: Option<u32>,
    /// Replaces the role of its containers; empty for the definition's.
    pub task_role_arn: String,
    /// Replaces the role that it is started with; empty for the definition's.
    pub execution_role_arn: String,
}

impl TaskOverride {
    /// The role of the containers of a task of this definition; empty if they have none.
    #[must_use]
    pub fn task_role<'a>(&'a self, spec: &'a TaskDefinitionSpec) -> &'a str {
        if self.task_role_arn.is_empty() { &spec.task_role_arn } else { &self.task_role_arn }
    }

    /// What is changed in a container, if anything.
    #[must_use]
    pub fn of(&self, container: &str) -> Option<&ContainerOverride> {
        self.containers.iter().find(|over| over.name == container)
    }

    /// The files of environment of a container.
    #[must_use]
    pub fn environment_files<'a>(&'a self, container: &'a ContainerDefinition) -> &'a [String] {
        let changed = self.of(&container.name).map(|over| over.environment_files.as_slice());
        changed.filter(|files| !files.is_empty()).unwrap_or(&container.environment_files)
    }

    /// The devices that a container wants.
    #[must_use]
    pub fn resource_requirements<'a>(
        &'a self,
        container: &'a ContainerDefinition,
    ) -> &'a [ResourceRequirement] {
        let changed = self.of(&container.name).map(|over| over.resource_requirements.as_slice());
        changed.filter(|wanted| !wanted.is_empty()).unwrap_or(&container.resource_requirements)
    }
}

/// Changes to one container for one task.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerOverride {
    /// The container's name.
    pub name: String,
    /// Replaces the command if not empty.
    pub command: Vec<String>,
    /// Added to the environment.
    pub environment: BTreeMap<String, String>,
    /// Replaces the CPU units.
    pub cpu_units: Option<u32>,
    /// Replaces the hard limit in MiB.
    pub memory_mib: Option<u32>,
    /// Replaces the soft limit in MiB.
    pub memory_reservation_mib: Option<u32>,
    /// Replaces the files of environment if not empty: ARNs.
    pub environment_files: Vec<String>,
    /// Replaces the devices if not empty.
    pub resource_requirements: Vec<ResourceRequirement>,
}
