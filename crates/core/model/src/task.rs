//! Tasks: instantiations of a task definition. A task waits for capacity or is bound to one container
//! instance for its lifetime.

use crate::container_definition::{ContainerDefinition, ResourceRequirement};
use crate::device::DeviceShare;
use crate::id::{
    CapacityProviderName, ClusterName, DeploymentId, InstanceId, ServiceName, TaskDefinitionId, TaskId,
};
use crate::network::{NetworkConfiguration, NetworkInterface, SecurityGroupId};
use crate::placement::PlacementRules;
use crate::resource::{Port, Protocol, Resources};
use crate::routing::{Drain, Routing, TargetHealth};
use crate::security_group::groups_of;
use crate::status::{DesiredStatus, HealthStatus, LaunchType, StopCode, TaskStatus};
use crate::tag::Tag;
use crate::task_definition::TaskDefinitionSpec;
use crate::time::Timestamp;
use crate::verbatim::Verbatim;
use crate::volume::VolumeConfiguration;
use alloc::borrow::Cow;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use core::net::Ipv4Addr;

/// ECS's stop reason for a service task whose health checks fail. The circuit breaker counts tasks with this
/// reason.
pub const FAILED_HEALTH_CHECKS_REASON: &str = "Task failed container health checks";

/// The start of ECS's stop reason for a service task whose load balancer health checks fail.
pub const FAILED_ELB_HEALTH_CHECKS_REASON: &str = "Task failed ELB health checks in";

/// The start of ECS's stop reason for a task whose task role or execution role cannot be assumed.
pub const UNASSUMABLE_ROLE_REASON: &str = "ECS was unable to assume the role";

/// The start of ECS's stop reason for a task whose secrets or registry credentials cannot be read.
pub const UNREADABLE_SECRETS_REASON: &str =
    "ResourceInitializationError: unable to pull secrets or registry auth";

/// The stop reason of a task whose volumes have grown into the space that a master on the same disk needs.
pub const VOLUME_FILLED_DISK_REASON: &str = "The task's volumes have filled a disk that a master uses";

/// A task. Only agent reports (and the loss of the instance) write `last_status` and `containers`; only the
/// API and the controllers write `desired_status` and its related fields.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Task {
    /// The ID.
    pub id: TaskId,
    /// The cluster.
    pub cluster: ClusterName,
    /// The task's instance; `None` while the task waits for capacity or if it was stopped before placement.
    pub instance: Option<InstanceId>,
    /// The task definition.
    pub definition: TaskDefinitionId,
    /// Overrides of the task definition.
    pub overrides: TaskOverride,
    /// `family:NAME` or `service:NAME`, unless the caller specified a group.
    pub group: String,
    /// The deployment ID for service tasks, otherwise a caller-defined value; may be empty.
    pub started_by: String,
    /// The service and deployment it belongs to.
    pub service: Option<(ServiceName, DeploymentId)>,
    /// Launch type.
    pub launch_type: LaunchType,
    /// The task's capacity provider, if it was launched with a strategy.
    pub capacity_provider: Option<CapacityProviderName>,
    /// Placement constraints and strategies, kept while the task waits for capacity.
    pub placement: PlacementRules,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// Whether ExecuteCommand may run commands in its containers.
    pub enable_execute_command: bool,
    /// Resources reserved on the instance until the task is STOPPED.
    pub reserved: Resources,
    /// Host ports reserved on the instance until the task is STOPPED, sorted.
    pub ports: Vec<Port>,
    /// Devices allocated to the containers until the task is STOPPED, in container order.
    pub devices: Vec<DeviceShare>,
    /// Desired status.
    pub desired_status: DesiredStatus,
    /// Last reported status.
    pub last_status: TaskStatus,
    /// Health, aggregated over the essential containers.
    pub health: HealthStatus,
    /// When `health` last changed.
    pub health_changed_at: Timestamp,
    /// Containers, in task definition order.
    pub containers: Vec<ContainerState>,
    /// Generation of the task's assignment: the log index of its last change.
    pub generation: u64,
    /// Version, incremented on every change so that clients can order events.
    pub version: u64,
    /// Stop code.
    pub stop_code: Option<StopCode>,
    /// Human-readable stop reason; set once.
    pub stopped_reason: String,
    /// Lifecycle timestamps.
    pub times: TaskTimes,
    /// When the protection from scale-in and deployments expires.
    pub protected_until: Option<Timestamp>,
    /// Seconds without contact with a master after which the agent stops the task: see
    /// [`OnDisconnect`](crate::OnDisconnect).
    pub fence_after_s: Option<u32>,
    /// Network configuration for `awsvpc` mode.
    pub network: Option<NetworkConfiguration>,
    /// Network interface of an `awsvpc` task, once it is placed.
    pub interface: Option<NetworkInterface>,
    /// Load balancers, registries and Service Connect of the task's revision or task set, if it has any.
    pub routing: Option<Arc<Routing>>,
    /// The result of load balancer health checks.
    pub target_health: TargetHealth,
    /// Set from the request to stop the task until the stop is sent to its agent.
    pub drain: Option<Drain>,
}

impl Task {
    /// Returns the name under which instances count the tasks of this task's group.
    #[must_use]
    pub fn placement_group(&self) -> Cow<'_, str> {
        match self.launch_type {
            LaunchType::Fargate => crate::fargate::placement_group(&self.cluster, &self.group).into(),
            LaunchType::Ec2 | LaunchType::External => self.group.as_str().into(),
        }
    }

    /// Returns the disk space that the task's containers share, in GiB. Only a `FARGATE` task has a default.
    #[must_use]
    pub fn ephemeral_storage_gib(&self, spec: &TaskDefinitionSpec) -> Option<u32> {
        let default = (self.launch_type == LaunchType::Fargate)
            .then_some(crate::fargate::EPHEMERAL_STORAGE_DEFAULT_GIB);
        self.overrides.ephemeral_storage_gib.or(spec.ephemeral_storage_gib).or(default)
    }

    /// Returns whether the task is STOPPED.
    #[must_use]
    pub fn is_stopped(&self) -> bool {
        self.last_status == TaskStatus::Stopped
    }

    /// Returns whether the task is stopping or stopped, on request or because it exited.
    #[must_use]
    pub fn is_terminating(&self) -> bool {
        self.desired_status == DesiredStatus::Stopped || self.last_status > TaskStatus::Running
    }

    /// Returns whether the task's container or load balancer health checks fail.
    #[must_use]
    pub fn is_unhealthy(&self) -> bool {
        self.health == HealthStatus::Unhealthy || self.target_status() == Some(HealthStatus::Unhealthy)
    }

    /// Returns whether the task was stopped because its container or load balancer health checks failed.
    #[must_use]
    pub fn failed_health_checks(&self) -> bool {
        self.stopped_reason == FAILED_HEALTH_CHECKS_REASON
            || self.has_targets() && self.stopped_reason.starts_with(FAILED_ELB_HEALTH_CHECKS_REASON)
    }

    /// Returns whether the task is protected from scale-in and deployments at `now`.
    #[must_use]
    pub fn is_protected(&self, now: Timestamp) -> bool {
        self.protected_until.is_some_and(|until| now < until)
    }

    /// Returns the task's address in the task network, until it is released.
    #[must_use]
    pub fn held_address(&self) -> Option<Ipv4Addr> {
        self.interface.filter(|interface| !interface.is_released).map(|interface| interface.address)
    }

    /// Returns the security groups of the task's interface; none if it has no interface.
    #[must_use]
    pub fn security_groups(&self) -> Vec<SecurityGroupId> {
        let groups = |interface: NetworkInterface| groups_of(interface.vpc, self.network.as_ref());
        self.interface.map(groups).unwrap_or_default()
    }

    /// Returns the host ports that were assigned dynamically.
    pub fn dynamic_ports(&self) -> impl Iterator<Item = Port> {
        let containers = self.containers.iter().filter(|_| self.interface.is_none());
        let bindings = containers.flat_map(|container| &container.network_bindings);
        let ports = bindings.flat_map(|binding| {
            let numbers = (0..binding.port_count).filter_map(|offset| binding.host_port.checked_add(offset));
            numbers.map(|number| Port { protocol: binding.protocol, number })
        });
        ports.filter(|port| self.ports.binary_search(port).is_err())
    }

    /// Returns whether the task is waiting for capacity: PROVISIONING and not yet placed.
    #[must_use]
    pub fn is_waiting(&self) -> bool {
        self.instance.is_none() && !self.is_stopped()
    }
}

/// The documented timestamps of a task.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct TaskTimes {
    /// When the task was accepted.
    pub created_at: Timestamp,
    /// When the first image pull began.
    pub pull_started_at: Option<Timestamp>,
    /// When the last image pull ended.
    pub pull_stopped_at: Option<Timestamp>,
    /// When the task became RUNNING.
    pub started_at: Option<Timestamp>,
    /// When the stop was requested.
    pub stopping_at: Option<Timestamp>,
    /// When the task's containers had exited.
    pub execution_stopped_at: Option<Timestamp>,
    /// When the task became STOPPED.
    pub stopped_at: Option<Timestamp>,
}

/// The state of a task's container.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ContainerState {
    /// Its name in the definition.
    pub name: String,
    /// Image reference.
    pub image: String,
    /// Image digest (`sha256:...`), once known.
    pub image_digest: String,
    /// Container ID assigned by the runtime, once created.
    pub runtime_id: String,
    /// Last reported status.
    pub last_status: TaskStatus,
    /// Exit code, once the container has exited.
    pub exit_code: Option<i32>,
    /// Failure reason, in ECS's wording.
    pub reason: String,
    /// Health status.
    pub health: HealthStatus,
    /// Ports published on the host.
    pub network_bindings: Vec<NetworkBinding>,
    /// Number of restarts by the restart policy.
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
    /// Number of consecutive ports published, starting at these; 1 except for ranges.
    pub port_count: u16,
    /// Transport protocol.
    pub protocol: Protocol,
}

/// Overrides of a task definition for one task (`overrides` of RunTask).
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskOverride {
    /// Container overrides.
    pub containers: Vec<ContainerOverride>,
    /// CPU units of the task.
    pub cpu_units: Option<u32>,
    /// Memory of the task in MiB.
    pub memory_mib: Option<u32>,
    /// Replaces the task role; empty to keep the definition's.
    pub task_role_arn: String,
    /// Replaces the execution role; empty to keep the definition's.
    pub execution_role_arn: String,
    /// Replaces the ephemeral storage of a `FARGATE` task, in GiB.
    pub ephemeral_storage_gib: Option<u32>,
    /// The sizes of the volumes that are configured at launch.
    pub volumes: Vec<VolumeConfiguration>,
    /// Members of the RunTask or StartTask request that the AWS API returns as given.
    pub verbatim: Verbatim,
}

impl TaskOverride {
    /// Returns the effective task role; empty if there is none.
    #[must_use]
    pub fn task_role<'a>(&'a self, spec: &'a TaskDefinitionSpec) -> &'a str {
        if self.task_role_arn.is_empty() { &spec.task_role_arn } else { &self.task_role_arn }
    }

    /// Returns the effective execution role; empty if there is none.
    #[must_use]
    pub fn execution_role<'a>(&'a self, spec: &'a TaskDefinitionSpec) -> &'a str {
        if self.execution_role_arn.is_empty() { &spec.execution_role_arn } else { &self.execution_role_arn }
    }

    /// Returns the overrides for a container, if any.
    #[must_use]
    pub fn for_container(&self, container: &str) -> Option<&ContainerOverride> {
        self.containers.iter().find(|container_override| container_override.name == container)
    }

    /// Returns the effective environment files of a container.
    #[must_use]
    pub fn environment_files<'a>(&'a self, container: &'a ContainerDefinition) -> &'a [String] {
        let overridden = self
            .for_container(&container.name)
            .map(|container_override| container_override.environment_files.as_slice());
        overridden.filter(|files| !files.is_empty()).unwrap_or(&container.environment_files)
    }

    /// Returns the effective device requirements of a container.
    #[must_use]
    pub fn resource_requirements<'a>(
        &'a self,
        container: &'a ContainerDefinition,
    ) -> &'a [ResourceRequirement] {
        let overridden = self
            .for_container(&container.name)
            .map(|container_override| container_override.resource_requirements.as_slice());
        overridden.filter(|requirements| !requirements.is_empty()).unwrap_or(&container.resource_requirements)
    }
}

/// Overrides of one container for one task.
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
    /// ARNs that replace the environment files, if not empty.
    pub environment_files: Vec<String>,
    /// Replaces the devices if not empty.
    pub resource_requirements: Vec<ResourceRequirement>,
}
