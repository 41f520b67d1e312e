//! Opens and logs exec, file and port streams to containers.

use crate::error::OperationError;
use crate::{Caller, MasterContext, managed};
use barque_model::Task;
use barque_proto::agent::v1::files_request::Action;
use barque_proto::agent::v1::stream_open::StreamRequest;
use barque_proto::agent::v1::{ContainerExecRequest, FilesRequest, PortForwardRequest};
use barque_streams::AgentStream;

impl MasterContext {
    /// Logs the caller, command and target, then runs the command in a container.
    ///
    /// # Errors
    ///
    /// Same as [`MasterContext::attach`].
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
    /// Same as [`MasterContext::attach`].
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
    /// Same as [`MasterContext::attach`].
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

    /// Like [`MasterContext::attach`], but EKS may access its own tasks.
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
