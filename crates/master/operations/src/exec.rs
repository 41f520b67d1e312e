//! Resolves the targets of `ExecuteCommand`.

use crate::error::{ErrorKind, OperationError};
use crate::task::TaskView;
use crate::{Consistency, Operations, managed, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::status::ExecuteCommandLogging;
use barque_model::{ContainerState, DesiredStatus, Task, TaskStatus};
use barque_state::State;
use std::sync::Arc;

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
    /// The log group for the transcript of the session, if the cluster requires one.
    pub log_group: Option<String>,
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
        self.authorize_all(Consistency::Linearizable, |state| {
            self.exec_permissions(state, cluster, task, container, false)
        })
        .await?;

        let found = self.read(Consistency::Linearizable, |state| {
            let cluster = resolve::cluster(state, self.scope(), cluster)?;
            let log_group = cluster.settings.execute_command.as_ref().map_or(Ok(None), log_group)?;
            let task = resolve::task(state, self.scope(), &cluster.name, task)?;
            managed::check_task(state, task)?;
            Ok((self.task_view(state, task), log_group))
        });
        let (view, log_group) = found.await?;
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
        Ok(ExecTarget { task: view, index, container, log_group })
    }

    /// Authorizes a command of the native API, and returns its task. Unlike `ExecuteCommand`, it can run in a task for
    /// which commands are not enabled, or without a required transcript, if the caller may force that and could have enabled them.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException`, or the error of [`Operations::get_task`].
    pub async fn authorize_exec(
        &self,
        cluster: Option<&str>,
        task: &str,
        container: Option<&str>,
    ) -> Result<Arc<Task>, OperationError> {
        let required = |state: &State| self.exec_permissions(state, cluster, task, container, true);
        let authorized = self.authorize_all(Consistency::Linearizable, required).await?;

        Ok(authorized.get_task(cluster, task, Consistency::Linearizable).await?.task)
    }

    fn exec_permissions(
        &self,
        state: &State,
        cluster: Option<&str>,
        text: &str,
        container: Option<&str>,
        may_force: bool,
    ) -> Vec<Permission> {
        let scope = self.scope();
        let found = resolve::cluster(state, scope, cluster).ok();
        let task = found.and_then(|cluster| resolve::task(state, scope, &cluster.name, text).ok());
        let container = container.filter(|name| !name.is_empty());
        let only =
            task.and_then(|task| select_container(task, None).ok()).map(|(_, only)| only.name.as_str());

        let on_task = |permission: Permission| permission.in_cluster(cluster).on(ResourceType::Task, [text]);
        let execute = on_task(Permission::new("ecs:ExecuteCommand").on_cluster(cluster))
            .key("ecs:container-name", container.or(only))
            .key("ecs:task", task.map(|task| scope.task(&task.cluster, task.id)));

        let settings = found.and_then(|cluster| cluster.settings.execute_command.as_ref());
        let is_refused = |task: &&Arc<Task>| {
            !task.enable_execute_command || settings.is_some_and(|it| !matches!(log_group(it), Ok(None)))
        };
        let Some(task) = task.filter(|task| may_force && is_refused(task)) else { return vec![execute] };

        let enable = Permission::new("ecs:RunTask")
            .in_cluster(cluster)
            .on(ResourceType::TaskDefinition, [scope.task_definition(&task.definition)])
            .key("ecs:enable-execute-command", Some(true));
        vec![execute, on_task(Permission::new("barque:ForceExecuteCommand")), enable.unless_denied()]
    }
}

/// Returns the log group to which a cluster's sessions must be logged. Rejects sessions that need KMS or S3.
fn log_group(config: &ExecuteCommandConfiguration) -> Result<Option<String>, OperationError> {
    let log = config.log.as_ref().filter(|_| config.logging == ExecuteCommandLogging::Override);
    let setting = match log {
        _ if !config.kms_key_id.is_empty() => "kmsKeyId",
        Some(log) if !log.bucket.is_empty() => "s3BucketName",
        _ => return Ok(log.map(|log| log.log_group.clone()).filter(|name| !name.is_empty())),
    };
    Err(OperationError::invalid(format!(
        "The cluster's executeCommandConfiguration requires '{setting}', which this server does not \
         support. Remove it with UpdateCluster to run commands."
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
