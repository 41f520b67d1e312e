//! Operations that describe, list and stop tasks.

use crate::error::OperationError;
use crate::page::{Page, Paged};
use crate::{Caller, Consistency, Described, Failure, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::id::{ClusterName, Family, InstanceId, ServiceKey, TaskId};
use barque_model::{DesiredStatus, LaunchType, StopCode, Task, Timestamp, limits};
use barque_state::command::StopTasks;
use barque_state::{Command, State};
use std::sync::Arc;

/// A task and details of its instance.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskView {
    /// The task.
    pub task: Arc<Task>,
    /// Its ARN.
    pub arn: String,
    /// The instance's host name. Empty once the instance is deregistered.
    pub instance_name: String,
    /// The instance's availability zone.
    pub zone: String,
    /// Whether the instance's agent is connected.
    pub connected: bool,
    /// When the task's protection expires, or `None` if the task is not protected now.
    pub protected_until: Option<Timestamp>,
}

/// Filter for listing tasks.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TaskFilter {
    /// Only tasks of this service, by name or ARN.
    pub service: Option<String>,
    /// Only tasks of this family.
    pub family: Option<String>,
    /// Only tasks on this instance, by ID, ARN or host name.
    pub instance: Option<String>,
    /// Only tasks with this desired status. `None` matches all.
    pub desired_status: Option<DesiredStatus>,
    /// Only tasks with this `startedBy` value.
    pub started_by: Option<String>,
    /// Only tasks with this launch type.
    pub launch_type: Option<LaunchType>,
}

impl Default for TaskFilter {
    /// Matches tasks with desired status RUNNING, as ECS does by default.
    fn default() -> Self {
        Self {
            service: None,
            family: None,
            instance: None,
            desired_status: Some(DesiredStatus::Running),
            started_by: None,
            launch_type: None,
        }
    }
}

impl Operations {
    /// Authorizes `action` on a task, and returns the task.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException`, or the error of [`Operations::get_task`].
    pub async fn authorize_task(
        &self,
        action: &'static str,
        cluster: Option<&str>,
        text: &str,
    ) -> Result<Arc<Task>, OperationError> {
        let authorized = self
            .authorize(Permission::new(action).in_cluster(cluster).on(ResourceType::Task, [text]))
            .await?;

        Ok(authorized.get_task(cluster, text, Consistency::Linearizable).await?.task)
    }

    /// Describes tasks by ID or ARN.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for a malformed ID, an empty list
    /// or more than 100 IDs.
    pub async fn describe_tasks(
        &self,
        cluster: Option<&str>,
        tasks: &[String],
        consistency: Consistency,
    ) -> Result<Described<TaskView>, OperationError> {
        let permission =
            Permission::new("ecs:DescribeTasks").in_cluster(cluster).on(ResourceType::Task, tasks);
        self.authorize_read(consistency, permission).await?;

        if tasks.is_empty() {
            return Err(OperationError::invalid("Tasks cannot be empty."));
        }
        if tasks.len() > limits::DESCRIBE_MAX {
            return Err(OperationError::invalid("Tasks cannot have more than 100 elements."));
        }
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for text in tasks {
                let parsed = self.scope().parse_task(cluster, text);
                let Some(id) = described.id_or_missing(text, parsed)? else { continue };
                match state.task(id).filter(|task| task.cluster == *cluster) {
                    Some(task) => described.found.push(self.task_view(state, task)),
                    None => described.failures.push(Failure::missing(self.scope().task(cluster, id))),
                }
            }
            Ok(described)
        })
        .await
    }

    /// Returns a task by ID, ARN or unique ID prefix.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` unless exactly one task matches.
    pub async fn get_task(
        &self,
        cluster: Option<&str>,
        text: &str,
        consistency: Consistency,
    ) -> Result<TaskView, OperationError> {
        let permission =
            Permission::new("ecs:DescribeTasks").in_cluster(cluster).on(ResourceType::Task, [text]);
        self.authorize_read(consistency, permission).await?;

        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            Ok(self.task_view(state, resolve::task(state, self.scope(), cluster, text)?))
        })
        .await
    }

    /// Lists a cluster's tasks, ordered by ID.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, `ServiceNotFoundException`, or `InvalidParameterException` for
    /// incompatible filters or an invalid token.
    pub async fn list_tasks(
        &self,
        cluster: Option<&str>,
        filter: &TaskFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<TaskView>, OperationError> {
        let permission =
            Permission::new("ecs:ListTasks").in_cluster(cluster).on(ResourceType::Instance, &filter.instance);
        self.authorize_read(consistency, permission).await?;

        self.list_tasks_as(cluster, filter, page, consistency, |state, task| self.task_view(state, task))
            .await
    }

    /// Lists the ARNs of a cluster's tasks, ordered by ID.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::list_tasks`].
    pub async fn list_task_arns(
        &self,
        cluster: Option<&str>,
        filter: &TaskFilter,
        page: &Page,
        consistency: Consistency,
    ) -> Result<Paged<String>, OperationError> {
        let permission =
            Permission::new("ecs:ListTasks").in_cluster(cluster).on(ResourceType::Instance, &filter.instance);
        self.authorize_read(consistency, permission).await?;

        self.list_tasks_as(cluster, filter, page, consistency, |_, task| {
            self.scope().task(&task.cluster, task.id)
        })
        .await
    }

    async fn list_tasks_as<T>(
        &self,
        cluster: Option<&str>,
        filter: &TaskFilter,
        page: &Page,
        consistency: Consistency,
        project: impl Fn(&State, &Arc<Task>) -> T,
    ) -> Result<Paged<T>, OperationError> {
        let others = [&filter.service, &filter.family, &filter.instance];
        let is_filtered = others.iter().any(|other| other.is_some()) || filter.launch_type.is_some();
        if filter.started_by.is_some() && is_filtered {
            return Err(OperationError::invalid("startedBy cannot be combined with another filter."));
        }
        let family = filter.family.as_deref().map(Family::new).transpose()?;
        let after = page.after(|id| id.parse::<TaskId>().ok())?;
        self.read(consistency, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let instance = match &filter.instance {
                None => None,
                Some(text) => Some(resolve::instance(state, self.scope(), cluster, text)?.id),
            };
            let service = match &filter.service {
                None => None,
                Some(text) => Some(resolve::service(state, self.scope(), cluster, text)?.key.clone()),
            };
            let matching = candidates(state, cluster, service.as_ref(), instance, after).filter(|task| {
                task.cluster == *cluster
                    && instance.is_none_or(|instance| task.instance == Some(instance))
                    && family.as_ref().is_none_or(|family| task.definition.family == *family)
                    && filter.desired_status.is_none_or(|status| task.desired_status == status)
                    && filter.started_by.as_ref().is_none_or(|started_by| task.started_by == *started_by)
                    && filter.launch_type.is_none_or(|launch_type| task.launch_type == launch_type)
            });
            let paged = Paged::take_page(matching, page, |task| task.id.to_string());
            Ok(paged.map(|task| project(state, task)))
        })
        .await
    }

    /// Requests that a task stop. The task is identified by ID, ARN or unique ID prefix.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` if the task does not exist.
    pub async fn stop_task(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        text: &str,
        reason: Option<&str>,
    ) -> Result<TaskView, OperationError> {
        let permission = Permission::new("ecs:StopTask").in_cluster(cluster).on(ResourceType::Task, [text]);
        let authorized = self.authorize(permission).await?;

        let reason = reason.filter(|reason| !reason.is_empty()).unwrap_or("Task stopped by user");
        if reason.len() > limits::REASON_LENGTH_MAX {
            return Err(OperationError::invalid(format!(
                "reason cannot be above {} bytes.",
                limits::REASON_LENGTH_MAX
            )));
        }
        let task = authorized.get_task(cluster, text, Consistency::Linearizable).await?.task;
        let command = StopTasks {
            cluster: task.cluster.clone(),
            tasks: vec![task.id],
            stop_code: StopCode::UserInitiated,
            reason: reason.to_owned(),
        };
        self.propose(caller, Command::StopTasks(command)).await?;
        let id = task.id.to_string();
        authorized.get_task(Some(task.cluster.as_str()), &id, Consistency::Stale).await
    }

    /// Adds the details of its instance to a task.
    #[must_use]
    pub fn task_view(&self, state: &State, task: &Arc<Task>) -> TaskView {
        let instance = state.instance_of(task);
        TaskView {
            arn: self.scope().task(&task.cluster, task.id),
            instance_name: instance.map(|instance| instance.name.clone()).unwrap_or_default(),
            zone: instance.map(|instance| instance.zone().to_owned()).unwrap_or_default(),
            connected: instance.is_some_and(|instance| instance.connected),
            protected_until: task.protected_until.filter(|_| task.is_protected(self.replica().now())),
            task: Arc::clone(task),
        }
    }
}

/// Iterates over the tasks after `after` in ID order, using the most selective index.
fn candidates<'s>(
    state: &'s State,
    cluster: &'s ClusterName,
    service: Option<&'s ServiceKey>,
    instance: Option<InstanceId>,
    after: Option<TaskId>,
) -> Box<dyn Iterator<Item = &'s Arc<Task>> + 's> {
    let is_after_token = move |task: &&Arc<Task>| after.is_none_or(|after| task.id > after);
    match (service, instance) {
        (Some(key), _) => Box::new(state.tasks_of_service_after(key, after)),
        (None, Some(instance)) => {
            // An instance of the Fargate pool also runs the tasks of other clusters.
            Box::new(
                state.tasks_on(instance).filter(move |task| task.cluster == *cluster).filter(is_after_token),
            )
        }
        (None, None) => Box::new(state.tasks_of_after(cluster, after)),
    }
}
