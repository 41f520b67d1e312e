//! Registration and task reports from agents that use only the AWS API. They produce the same commands as
//! Barque's own agent sessions.
//!
//! Such an agent has no session and receives no assignments, so it polls for its tasks. It counts as
//! connected for one heartbeat timeout after each registration.

use crate::instance::InstanceView;
use crate::{Caller, Consistency, OperationError, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::device::Device;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::task::NetworkBinding;
use barque_model::{
    Attribute, ContainerReport, ContainerState, Port, Resources, Tag, TaskReport, TaskStatus, Timestamp,
    Verbatim, attribute, limits, tag,
};
use barque_state::command::{RegisterInstance, ReportTasks};
use barque_state::{Command, State};

/// Maximum attributes per instance, the same as for agent sessions.
const ATTRIBUTES_MAX: usize = 256;
/// Maximum reserved ports per instance, the same as for agent sessions.
const PORTS_MAX: usize = 256;
/// Maximum devices per instance. Real hosts have a few dozen at most.
const DEVICES_MAX: usize = 256;

/// An agent's description of its host.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// The instance ARN or ID, if the host has registered before.
    pub instance: Option<String>,
    /// The host name. May be empty.
    pub name: String,
    /// The host's total resources.
    pub registered: Resources,
    /// Ports that tasks may not use.
    pub reserved_ports: Vec<Port>,
    /// GPUs and other devices.
    pub devices: Vec<Device>,
    /// The instance attributes.
    pub attributes: Vec<Attribute>,
    /// Version of the agent.
    pub agent_version: String,
    /// Version of the container runtime.
    pub runtime_version: String,
    /// Tags to add to the instance's existing tags.
    pub tags: Vec<Tag>,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
}

/// A task state change reported by an agent. `None` or empty means unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskChange {
    /// The task's current status.
    pub last_status: Option<TaskStatus>,
    /// The stop reason.
    pub reason: String,
    /// Containers that changed.
    pub containers: Vec<ContainerChange>,
    /// When the first image pull began.
    pub pull_started_at: Option<Timestamp>,
    /// When the last image pull ended.
    pub pull_stopped_at: Option<Timestamp>,
    /// When the task's containers exited.
    pub execution_stopped_at: Option<Timestamp>,
}

/// A container state change reported by an agent. `None` or empty means unchanged.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerChange {
    /// The container name in the task definition.
    pub name: String,
    /// The container's current status.
    pub last_status: Option<TaskStatus>,
    /// The exit code.
    pub exit_code: Option<i32>,
    /// The failure reason.
    pub reason: String,
    /// The container runtime's ID for the container.
    pub runtime_id: String,
    /// The image digest (`sha256:...`).
    pub image_digest: String,
    /// Ports published on the host.
    pub network_bindings: Vec<NetworkBinding>,
}

impl Operations {
    /// Registers a host, or updates one that has registered before.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for a malformed description or an
    /// instance of another cluster.
    pub async fn register_machine(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        machine: Machine,
    ) -> Result<InstanceView, OperationError> {
        // A host that joins with a token has these attributes only if the token grants them.
        let of_roles = barque_model::HostRole::ALL.iter().flat_map(|role| role.attributes());
        let granted =
            of_roles.chain(&[attribute::ADDRESS, attribute::INSTANCE_GROUP, attribute::MACHINE_TEMPLATE]);
        let granted: Vec<&str> = granted.copied().collect();
        let claims_role =
            machine.attributes.iter().any(|attribute| granted.contains(&attribute.name.as_str()));
        // A host in the Fargate pool receives the secrets of other clusters.
        let claims_pool =
            machine.attributes.iter().any(|each| each.name == barque_model::fargate::POOL_ATTRIBUTE);
        let required = |_: &State| {
            let register =
                Permission::new("ecs:RegisterContainerInstance").on_cluster(cluster).tags(&machine.tags);
            let grant = Permission::new("barque:GrantHostRoles").on_cluster(cluster);
            [register.affects(ResourceType::Instance, &machine.instance)]
                .into_iter()
                .chain(claims_role.then_some(grant))
                .chain(claims_pool.then(|| Permission::new("barque:GrantFargateRole")))
                .collect()
        };
        let authorized = self.authorize_all(Consistency::Linearizable, required).await?;

        if machine.attributes.len() > ATTRIBUTES_MAX
            || machine.reserved_ports.len() > PORTS_MAX
            || machine.devices.len() > DEVICES_MAX
        {
            return Err(OperationError::invalid(
                "Too many attributes, reserved ports or devices: at most 256 of each.",
            ));
        }
        for attribute in &machine.attributes {
            attribute.validate()?;
        }
        for text in [&machine.name, &machine.agent_version, &machine.runtime_version] {
            if text.len() > limits::NAME_LENGTH_MAX {
                return Err(OperationError::invalid(format!("The value '{text}' is too long.")));
            }
        }
        tag::validate(&machine.tags)?;
        machine.verbatim.validate()?;
        let (cluster, id) =
            self.resolve_or_generate_instance_id(cluster, machine.instance.as_deref()).await?;
        let command = RegisterInstance {
            id,
            cluster: cluster.clone(),
            name: machine.name,
            registered: machine.registered,
            reserved_ports: machine.reserved_ports,
            devices: machine.devices,
            attributes: machine.attributes,
            agent_version: machine.agent_version,
            runtime_version: machine.runtime_version,
            verbatim: machine.verbatim,
        };
        self.propose(caller, Command::RegisterInstance(command)).await?;
        if !machine.tags.is_empty() {
            let arn = self.scope().instance(&cluster, id);
            authorized.change_tags(caller, &arn, machine.tags, Vec::new()).await?;
        }
        authorized.get_instance(Some(cluster.as_str()), &id.to_string(), Consistency::Stale).await
    }

    /// Applies a task state change reported by an agent. `action` is the `ecs:Submit*` action of the report.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` if the task does not exist.
    pub async fn report_task(
        &self,
        caller: &Caller,
        action: &'static str,
        cluster: Option<&str>,
        task: &str,
        change: TaskChange,
    ) -> Result<(), OperationError> {
        let authorized = self
            .authorize(Permission::new(action).on_cluster(cluster).affects(ResourceType::Task, [task]))
            .await?;

        let task = authorized.get_task(cluster, task, Consistency::Linearizable).await?.task;
        let container = |reported: ContainerChange| {
            let current = task.containers.iter().find(|current| current.name == reported.name)?;
            Some(container_report(current, reported))
        };
        let report = TaskReport {
            task: task.id,
            last_status: change.last_status.unwrap_or(task.last_status),
            containers: change.containers.into_iter().filter_map(container).collect(),
            health: task.health,
            stop_code: None,
            reason: change.reason,
            pull_started_at: change.pull_started_at,
            pull_stopped_at: change.pull_stopped_at,
            started_at: None,
            execution_stopped_at: change.execution_stopped_at,
        };
        let Some(instance) = task.instance else {
            return Err(OperationError::invalid(
                "The task is waiting for capacity and has not been placed on an instance yet.",
            ));
        };
        let command = ReportTasks { instance, reports: vec![report] };
        self.propose(caller, Command::ReportTasks(command)).await?;
        Ok(())
    }

    async fn resolve_or_generate_instance_id(
        &self,
        cluster: Option<&str>,
        instance: Option<&str>,
    ) -> Result<(ClusterName, InstanceId), OperationError> {
        self.read(Consistency::Linearizable, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let id = match instance.filter(|text| !text.is_empty()) {
                Some(text) => self.scope().parse_instance(cluster, text)?,
                None => InstanceId(rand::random()),
            };
            Ok((cluster.clone(), id))
        })
        .await
    }
}

fn container_report(current: &ContainerState, reported: ContainerChange) -> ContainerReport {
    ContainerReport {
        name: reported.name,
        last_status: reported.last_status.unwrap_or(current.last_status),
        runtime_id: reported.runtime_id,
        image_digest: reported.image_digest,
        is_from_registry: false,
        exit_code: reported.exit_code,
        reason: reported.reason,
        health: current.health,
        network_bindings: reported.network_bindings,
        restart_count: current.restart_count,
    }
}
