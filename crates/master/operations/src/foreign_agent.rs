//! What agents say that speak only AWS's API: it goes the way of what our own agents say in their sessions.
//!
//! Such an agent has no session, so nothing tells it what to do: it asks for its tasks. It counts as connected for as long as
//! an agent may be silent after each registration.

use crate::instance::InstanceView;
use crate::{Caller, Consistency, OperationError, Operations, resolve};
use barque_model::device::Device;
use barque_model::id::{ClusterName, InstanceId};
use barque_model::task::NetworkBinding;
use barque_model::{
    Attribute, ContainerReport, ContainerState, Port, Resources, Tag, TaskReport, TaskStatus, Timestamp,
    limits, tag,
};
use barque_state::Command;
use barque_state::command::{RegisterInstance, ReportTasks};

/// Attributes of an instance at the most, as in a session.
const ATTRIBUTES_MAX: usize = 256;
/// Reserved ports of an instance at the most, as in a session.
const PORTS_MAX: usize = 256;
/// Devices of an instance at the most: machines have some dozens.
const DEVICES_MAX: usize = 256;

/// What an agent says of its machine.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Machine {
    /// Its ARN or id, if it has registered before.
    pub instance: Option<String>,
    /// Its name; may be empty.
    pub name: String,
    /// What it has in total.
    pub registered: Resources,
    /// Ports that tasks may not take.
    pub reserved_ports: Vec<Port>,
    /// Its GPUs and the like.
    pub devices: Vec<Device>,
    /// Its attributes.
    pub attributes: Vec<Attribute>,
    /// Version of the agent.
    pub agent_version: String,
    /// Version of the container runtime.
    pub runtime_version: String,
    /// Tags to add to those it has.
    pub tags: Vec<Tag>,
}

/// What an agent says of a task; what is `None` or empty has not changed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct TaskChange {
    /// Where it is.
    pub last_status: Option<TaskStatus>,
    /// Why it stopped.
    pub reason: String,
    /// Containers that changed.
    pub containers: Vec<ContainerChange>,
    /// When the first image pull began.
    pub pull_started_at: Option<Timestamp>,
    /// When the last image pull ended.
    pub pull_stopped_at: Option<Timestamp>,
    /// When its containers had ended.
    pub execution_stopped_at: Option<Timestamp>,
}

/// What an agent says of a container; what is `None` or empty has not changed.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ContainerChange {
    /// Its name in the definition.
    pub name: String,
    /// Where it is.
    pub last_status: Option<TaskStatus>,
    /// Its exit code.
    pub exit_code: Option<i32>,
    /// Why it failed.
    pub reason: String,
    /// The runtime's id.
    pub runtime_id: String,
    /// `sha256:...` of its image.
    pub image_digest: String,
    /// Ports published on the host.
    pub network_bindings: Vec<NetworkBinding>,
}

impl Operations {
    /// Registers a machine, or brings one up to date that has registered before.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, or `InvalidParameterException` for a malformed description or an instance of another cluster.
    pub async fn register_machine(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        machine: Machine,
    ) -> Result<InstanceView, OperationError> {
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
                return Err(OperationError::invalid(format!("Too long: '{text}'.")));
            }
        }
        tag::validate(&machine.tags)?;
        let (cluster, id) = self.which_instance(cluster, machine.instance.as_deref()).await?;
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
        };
        self.propose(caller, Command::RegisterInstance(command)).await?;
        if !machine.tags.is_empty() {
            let arn = self.scope().instance(&cluster, id);
            self.change_tags(caller, &arn, machine.tags, Vec::new()).await?;
        }
        self.get_instance(Some(cluster.as_str()), &id.to_string(), Consistency::Stale).await
    }

    /// Brings a task up to what its agent says.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, or `InvalidParameterException` if there is no such task.
    pub async fn report_task(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        task: &str,
        change: TaskChange,
    ) -> Result<(), OperationError> {
        let task = self.get_task(cluster, task, Consistency::Linearizable).await?.task;
        let container = |said: ContainerChange| {
            let known = task.containers.iter().find(|known| known.name == said.name)?;
            Some(container_report(known, said))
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
            return Err(OperationError::invalid("The task waits for capacity and is on no instance yet."));
        };
        let command = ReportTasks { instance, reports: vec![report] };
        self.propose(caller, Command::ReportTasks(command)).await?;
        Ok(())
    }

    async fn which_instance(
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

fn container_report(known: &ContainerState, said: ContainerChange) -> ContainerReport {
    ContainerReport {
        name: said.name,
        last_status: said.last_status.unwrap_or(known.last_status),
        runtime_id: said.runtime_id,
        image_digest: said.image_digest,
        is_from_registry: false,
        exit_code: said.exit_code,
        reason: said.reason,
        health: known.health,
        network_bindings: said.network_bindings,
        restart_count: known.restart_count,
    }
}
