//! Access to containers: resolves `ExecuteCommand` targets, and opens and logs exec, file and port streams.

use crate::error::{ErrorKind, OperationError};
use crate::task::TaskView;
use crate::{Caller, Consistency, Operations, managed, resolve};
use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::status::ExecuteCommandLogging;
use barque_model::{ContainerState, DesiredStatus, Task, TaskStatus};
use barque_proto::agent::v1::files_request::Action;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{ContainerExecRequest, FilesRequest, PortForwardRequest};
use barque_streams::AgentStream;

/// ECS's message.
const NOT_ENABLED: &str = "The execute command failed because execute command was not enabled when the task was run \
                           or the execute command agent isn\u{2019}t running. Wait and try again or run a new task \
                           with execute command enabled and try again.";

/// A container in which `ExecuteCommand` may run a command.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ExecTarget {
    /// The container's task.
    pub task: TaskView,
    /// The container's index in the task.
    pub index: usize,
    /// The container name.
    pub container: String,
}

impl Operations {
    /// Resolves the target of `ExecuteCommand`. The container name may be omitted if the task has only one
    /// container.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `InvalidParameterException` if the container does not exist or
    /// does not accept commands, or `TargetNotConnectedException` if its agent is disconnected.
    pub async fn exec_target(
        &self,
        cluster: Option<&str>,
        task: &str,
        container: Option<&str>,
    ) -> Result<ExecTarget, OperationError> {
        let found = self.read(Consistency::Linearizable, |state| {
            let cluster = resolve::cluster(state, self.scope(), cluster)?;
            cluster.settings.execute_command.as_ref().map_or(Ok(()), check_supported)?;
            let task = resolve::task(state, self.scope(), &cluster.name, task)?;
            managed::check_task(state, task)?;
            Ok(self.task_view(state, task))
        });
        let view = found.await?;
        let (index, container) = select_container(&view.task, container.filter(|name| !name.is_empty()))?;
        let accepts_commands = view.task.desired_status == DesiredStatus::Running
            && container.last_status == TaskStatus::Running
            && view.task.enable_execute_command;
        if !accepts_commands {
            return Err(OperationError::invalid(NOT_ENABLED));
        }
        if !view.connected {
            let message = "The execute command failed due to an internal error. Try again later.";
            return Err(OperationError::new(ErrorKind::TargetNotConnected, message));
        }
        let container = container.name.clone();
        Ok(ExecTarget { task: view, index, container })
    }

    /// Logs the caller, command and target, then runs the command in a container.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::attach`].
    pub async fn exec(
        &self,
        caller: &Caller,
        task: &Task,
        request: ContainerExecRequest,
    ) -> Result<AgentStream, OperationError> {
        let principal = &caller.principal;
        let arn = self.scope().task(&task.cluster, task.id);
        let ContainerExecRequest { container, command, .. } = &request;
        tracing::info!(principal, task = arn, container, ?command, "running a command in a container");
        self.attach_as(caller, task, StreamRequest::Exec(request)).await
    }

    /// Logs the caller, action and path, then inspects, reads or writes files in a container.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::attach`].
    pub async fn files(
        &self,
        caller: &Caller,
        task: &Task,
        request: FilesRequest,
    ) -> Result<AgentStream, OperationError> {
        let principal = &caller.principal;
        let arn = self.scope().task(&task.cluster, task.id);
        let FilesRequest { container, path, .. } = &request;
        match request.action() {
            Action::Write => {
                tracing::info!(principal, task = arn, container, path, "writing files to a container")
            }
            Action::Read => {
                tracing::info!(principal, task = arn, container, path, "reading files from a container")
            }
            Action::Look | Action::Unspecified => {
                tracing::info!(principal, task = arn, container, path, "inspecting a file in a container");
            }
        }
        self.attach_as(caller, task, StreamRequest::Files(request)).await
    }

    /// Logs the caller and target, then connects to a container port.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::attach`].
    pub async fn connect_port(
        &self,
        caller: &Caller,
        task: &Task,
        request: PortForwardRequest,
    ) -> Result<AgentStream, OperationError> {
        let principal = &caller.principal;
        let arn = self.scope().task(&task.cluster, task.id);
        let PortForwardRequest { container, port, .. } = &request;
        // EKS polls the health of its tasks.
        if *caller != managed::caller() {
            tracing::info!(principal, task = arn, container, port, "connecting to a container port");
        }
        self.attach_as(caller, task, StreamRequest::Port(request)).await
    }

    /// Opens a stream to the agent of a task's instance.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the task has not been placed, `AccessDeniedException` for anything but the
    /// logs of a managed task, or `TargetNotConnectedException` if the agent is unreachable.
    pub async fn attach(&self, task: &Task, request: StreamRequest) -> Result<AgentStream, OperationError> {
        if !matches!(request, StreamRequest::Logs(_)) {
            self.replica().with_state(|state| managed::check_task(state, task))?;
        }
        self.open_stream(task, request).await
    }

    /// Like [`Operations::attach`], but EKS may access its own tasks.
    async fn attach_as(
        &self,
        caller: &Caller,
        task: &Task,
        request: StreamRequest,
    ) -> Result<AgentStream, OperationError> {
        if *caller == managed::caller() {
            self.open_stream(task, request).await
        } else {
            self.attach(task, request).await
        }
    }

    async fn open_stream(&self, task: &Task, request: StreamRequest) -> Result<AgentStream, OperationError> {
        let Some(instance) = task.instance else {
            let message = "The task has no container instance: it is waiting for capacity or was stopped before it \
             was placed.";
            return Err(OperationError::client(message));
        };
        // Access to the container would reveal the function's role, code and invocations.
        if !matches!(request, StreamRequest::Logs(_))
            && self.replica().with_state(|state| self.function_of(state, task)).is_some()
        {
            return Err(OperationError::client("The containers of Lambda functions cannot be accessed."));
        }
        Ok(self.streams().open(instance, request).await?)
    }
}

/// Rejects sessions if the cluster requires session logging or KMS encryption, which are not supported.
fn check_supported(config: &ExecuteCommandConfiguration) -> Result<(), OperationError> {
    let setting = match (config.kms_key_id.as_str(), config.logging) {
        ("", ExecuteCommandLogging::None | ExecuteCommandLogging::Default) => return Ok(()),
        ("", ExecuteCommandLogging::Override) => "logging=OVERRIDE",
        _ => "kmsKeyId",
    };
    Err(OperationError::invalid(format!(
        "The cluster's executeCommandConfiguration requires '{setting}', which this server does not \
         support yet. Remove it with UpdateCluster to run commands."
    )))
}

fn select_container<'t>(
    task: &'t Task,
    named: Option<&str>,
) -> Result<(usize, &'t ContainerState), OperationError> {
    let mut containers = task.containers.iter().enumerate();
    match (named, task.containers.as_slice()) {
        (None, [only]) => Ok((0, only)),
        (None, _) => Err(OperationError::invalid(
            "The task has more than one container. Specify the container in which to run the command.",
        )),
        (Some(name), _) => containers
            .find(|(_, container)| container.name == name)
            .ok_or_else(|| OperationError::invalid(format!("The task has no container named '{name}'."))),
    }
}
