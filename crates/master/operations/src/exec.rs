//! Into containers: where ExecuteCommand may run a command, and the record of who reached into which task for what.

use crate::error::{ErrorKind, OperationError};
use crate::task::TaskView;
use crate::{Caller, Consistency, Operations, resolve};
use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::status::ExecuteCommandLogging;
use barque_model::{ContainerState, DesiredStatus, Task, TaskStatus};
use barque_proto::agent::v1::files_wanted::Action;
use barque_proto::agent::v1::stream_open::Want;
use barque_proto::agent::v1::{ExecWanted, FilesWanted, PortWanted};
use barque_streams::AgentStream;

/// In ECS's words.
const NOT_ENABLED: &str = "The execute command failed because execute command was not enabled when the task was run \
                           or the execute command agent isn\u{2019}t running. Wait and try again or run a new task \
                           with execute command enabled and try again.";

/// A container in which ExecuteCommand may run a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecTarget {
    /// Its task.
    pub task: TaskView,
    /// Its place in the task.
    pub index: usize,
    /// Its name.
    pub container: String,
}

impl Operations {
    /// The container that ExecuteCommand means. One that is not named must be its task's only one.
    ///
    /// # Errors
    /// `ClusterNotFoundException`, `InvalidParameterException` if there is no such container or if it takes no commands,
    /// `TargetNotConnectedException` while nobody reaches its agent.
    pub async fn exec_target(
        &self,
        cluster: Option<&str>,
        task: &str,
        container: Option<&str>,
    ) -> Result<ExecTarget, OperationError> {
        let found = self.read(Consistency::Linearizable, |state| {
            let cluster = resolve::cluster(state, self.scope(), cluster)?;
            cluster.settings.execute_command.as_ref().map_or(Ok(()), admit)?;
            Ok(self.task_view(state, resolve::task(state, self.scope(), &cluster.name, task)?))
        });
        let view = found.await?;
        let (index, container) = choose(&view.task, container.filter(|name| !name.is_empty()))?;
        let runs = view.task.desired_status == DesiredStatus::Running
            && container.last_status == TaskStatus::Running
            && view.task.enable_execute_command;
        if !runs {
            return Err(OperationError::invalid(NOT_ENABLED));
        }
        if !view.connected {
            let message = "The execute command failed due to an internal error. Try again later.";
            return Err(OperationError::new(ErrorKind::TargetNotConnected, message));
        }
        let container = container.name.clone();
        Ok(ExecTarget { task: view, index, container })
    }

    /// Runs a command in a container. Who runs what and where goes into this master's log first.
    ///
    /// # Errors
    /// As [`Operations::attach`].
    pub async fn exec(
        &self,
        caller: &Caller,
        task: &Task,
        wanted: ExecWanted,
    ) -> Result<AgentStream, OperationError> {
        let (principal, arn) = (&caller.principal, self.scope().task(&task.cluster, task.id));
        let ExecWanted { container, command, .. } = &wanted;
        tracing::info!(principal, task = arn, container, ?command, "a command is run in a container");
        self.attach(task, Want::Exec(wanted)).await
    }

    /// Looks at files of a container, reads or writes them. Who does what and where goes into this master's log first.
    ///
    /// # Errors
    /// As [`Operations::attach`].
    pub async fn files(
        &self,
        caller: &Caller,
        task: &Task,
        wanted: FilesWanted,
    ) -> Result<AgentStream, OperationError> {
        let (principal, arn) = (&caller.principal, self.scope().task(&task.cluster, task.id));
        let FilesWanted { container, path, .. } = &wanted;
        match wanted.action() {
            Action::Write => {
                tracing::info!(principal, task = arn, container, path, "files of a container are written")
            }
            Action::Read => {
                tracing::info!(principal, task = arn, container, path, "files of a container are read")
            }
            Action::Look | Action::Unspecified => {
                tracing::info!(principal, task = arn, container, path, "a file of a container is looked at");
            }
        }
        self.attach(task, Want::Files(wanted)).await
    }

    /// Connects to a port of a container. Who does and where goes into this master's log first.
    ///
    /// # Errors
    /// As [`Operations::attach`].
    pub async fn connect_port(
        &self,
        caller: &Caller,
        task: &Task,
        wanted: PortWanted,
    ) -> Result<AgentStream, OperationError> {
        let (principal, arn) = (&caller.principal, self.scope().task(&task.cluster, task.id));
        let PortWanted { container, port, .. } = &wanted;
        tracing::info!(principal, task = arn, container, port, "a port of a container is connected to");
        self.attach(task, Want::Port(wanted)).await
    }

    /// A stream to the agent of a task's instance.
    ///
    /// # Errors
    /// `ClientException` if the task is on no instance, `TargetNotConnectedException` if nobody reaches the agent.
    pub async fn attach(&self, task: &Task, want: Want) -> Result<AgentStream, OperationError> {
        let Some(instance) = task.instance else {
            let message = "The task is on no container instance: it waits for capacity, or was stopped before that came.";
            return Err(OperationError::client(message));
        };
        Ok(self.streams().open(instance, want).await?)
    }
}

/// Whether sessions can be as their cluster wants them. One that must be recorded or encrypted with a key is not begun without.
fn admit(wanted: &ExecuteCommandConfiguration) -> Result<(), OperationError> {
    let what = match (wanted.kms_key_id.as_str(), wanted.logging) {
        ("", ExecuteCommandLogging::None | ExecuteCommandLogging::Default) => return Ok(()),
        ("", ExecuteCommandLogging::Override) => "logging=OVERRIDE",
        _ => "kmsKeyId",
    };
    Err(OperationError::invalid(format!(
        "The executeCommandConfiguration of the cluster demands '{what}', which this server cannot do yet. Take it out with \
         UpdateCluster to run commands all the same."
    )))
}

fn choose<'t>(task: &'t Task, named: Option<&str>) -> Result<(usize, &'t ContainerState), OperationError> {
    let mut containers = task.containers.iter().enumerate();
    match (named, task.containers.as_slice()) {
        (None, [only]) => Ok((0, only)),
        (None, _) => Err(OperationError::invalid(
            "The task has more than one container: name the one to run the command in.",
        )),
        (Some(name), _) => containers
            .find(|(_, container)| container.name == name)
            .ok_or_else(|| OperationError::invalid(format!("There is no container '{name}' in the task."))),
    }
}
