//! Resolves the targets of `ExecuteCommand`.

use crate::error::{ErrorKind, OperationError};
use crate::task::TaskView;
use crate::{Consistency, Operations, managed, resolve};
use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::status::ExecuteCommandLogging;
use barque_model::{ContainerState, DesiredStatus, Task, TaskStatus};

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
