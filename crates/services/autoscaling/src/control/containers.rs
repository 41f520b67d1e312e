//! Keeps container instances in line with their instances: assigns their profiles, and drains them.

use barque_context::{ErrorKind, OperationError};
use barque_model::{ContainerInstance, DesiredStatus, InstanceStatus, SchedulingStrategy, StopCode, Task};
use barque_service_kit::Error;
use barque_service_kit::code::from_operation;
use barque_state::command::{SetInstanceStatus, StopTasks};
use barque_state::{Command, State};

use super::{Groups, Snapshot};
use crate::instance::is_live;

/// Maximum number of tasks in one command.
const STOPS_MAX: usize = 100;

impl Groups {
    pub(super) async fn update_container_instances(&self, snapshot: &Snapshot) -> Result<(), Error> {
        for (instance, container) in snapshot.pairs() {
            let Some(container) = container.map(|container| &container.instance) else { continue };
            let profile = instance.spec.as_ref().map_or("", |spec| &spec.instance_profile);
            // The instance records its container instance only after this call has succeeded.
            if instance.container_instance.is_empty() && !profile.is_empty() {
                self.assign_profile(container, profile).await?;
            }
            let command = self
                .master
                .replica()
                .with_state(|state| if is_live(instance) { None } else { drain(state, container) });
            if let Some(command) = command {
                self.propose(command).await?;
            }
        }
        Ok(())
    }

    async fn assign_profile(&self, container: &ContainerInstance, profile: &str) -> Result<(), Error> {
        let cluster = Some(container.cluster.as_str());
        let id = container.id.to_string();
        match self.master.set_instance_profile(&self.caller, cluster, &id, Some(profile)).await {
            Err(error) if error.kind == ErrorKind::ResourceNotFound => {
                tracing::warn!(instance = container.name, profile, %error, "failed to assign an instance profile");
                Ok(())
            }
            result => result.map_err(from_operation),
        }
    }

    /// Proposes a command. A rejection means that the state has changed, which the next round sees.
    pub(super) async fn propose(&self, command: Command) -> Result<(), Error> {
        let proposed = self.master.replica().propose(&self.caller.principal, command).await;
        proposed.map(drop).map_err(|error| from_operation(OperationError::from(error)))
    }
}

/// Returns the next command that drains a container instance. The service scheduler moves the tasks of services.
/// Nothing would move standalone tasks, so they are stopped once only they and daemons remain.
fn drain(state: &State, container: &ContainerInstance) -> Option<Command> {
    let cluster = container.cluster.clone();
    if container.status == InstanceStatus::Active {
        let instance = container.id;
        let status = InstanceStatus::Draining;
        return Some(Command::SetInstanceStatus(SetInstanceStatus { cluster, instance, status }));
    }
    let is_replica = |task: &Task| {
        let key = |(name, _): &(_, _)| barque_model::id::ServiceKey {
            cluster: task.cluster.clone(),
            name: Clone::clone(name),
        };
        let service = task.service.as_ref().and_then(|service| state.service(&key(service)));
        service.is_some_and(|service| service.scheduling_strategy != SchedulingStrategy::Daemon)
    };
    let running = || state.tasks_on(container.id).filter(|task| !task.is_stopped());
    if running().any(|task| is_replica(task)) {
        return None;
    }
    let standalone =
        running().filter(|task| task.service.is_none() && task.desired_status == DesiredStatus::Running);
    // EKS evicts the pods of a Kubernetes node before it stops the task.
    let standalone = standalone.filter(|task| barque_context::managed::definition_of(state, task).is_none());

    // An instance of the Fargate pool runs the tasks of several clusters, and a command concerns one.
    let mut standalone = standalone.peekable();
    let cluster = standalone.peek()?.cluster.clone();
    let tasks =
        Vec::from_iter(standalone.filter(|task| task.cluster == cluster).map(|task| task.id).take(STOPS_MAX));
    let reason = format!("The Auto Scaling group is terminating the instance {}.", container.name);
    Some(Command::StopTasks(StopTasks { cluster, tasks, stop_code: StopCode::TerminationNotice, reason }))
}
