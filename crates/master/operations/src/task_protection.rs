//! Task protection, which exempts service tasks from scale-in and deployments.

use crate::task::TaskView;
use crate::{Caller, Consistency, Described, Failure, OperationError, Operations, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::id::{ClusterName, TaskId};
use barque_model::{Invalid, limits};
use barque_state::command::ProtectTasks;
use barque_state::{Command, Output, Rejection};

/// Milliseconds per minute, the unit in which callers specify protection.
const MINUTE_MS: u64 = 60_000;

impl Operations {
    /// Protects up to 10 tasks for 1 to 2880 minutes from now. `None` removes the protection.
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for a malformed ID or an invalid
    /// number of tasks or minutes. Tasks that are missing or cannot be protected are reported as failures.
    pub async fn protect_tasks(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        tasks: &[String],
        minutes: Option<u32>,
    ) -> Result<Described<TaskView>, OperationError> {
        let permission =
            Permission::new("ecs:UpdateTaskProtection").in_cluster(cluster).on(ResourceType::Task, tasks);
        self.authorize(permission).await?;

        if minutes.is_some_and(|minutes| !(1..=limits::PROTECTION_MINUTES_MAX).contains(&minutes)) {
            return Err(OperationError::invalid(format!(
                "expiresInMinutes must be between 1 and {}.",
                limits::PROTECTION_MINUTES_MAX
            )));
        }
        let (cluster, tasks) = self.resolve_task_ids(cluster, tasks, limits::PROTECT_TASKS_MAX).await?;
        let duration_ms = minutes.map(|minutes| u64::from(minutes) * MINUTE_MS);
        let command = ProtectTasks { cluster: cluster.clone(), tasks, duration_ms };
        let Output::Tasks { accepted, rejected } =
            self.propose(caller, Command::ProtectTasks(command)).await?
        else {
            return Err(OperationError::new(
                crate::ErrorKind::Server,
                "The state machine returned an unexpected output.",
            ));
        };
        let found = self.replica().with_state(|state| {
            accepted.iter().map(|task| self.task_view(state, task)).collect::<Vec<TaskView>>()
        });
        let failures =
            rejected.iter().map(|(id, rejection)| self.protection_failure(&cluster, *id, rejection));
        Ok(Described { found, failures: failures.collect() })
    }

    /// Describes up to 100 tasks for their [`TaskView::protected_until`].
    ///
    /// # Errors
    ///
    /// Returns `ClusterNotFoundException`, or `InvalidParameterException` for a malformed ID or an invalid
    /// number of tasks.
    pub async fn describe_protection(
        &self,
        cluster: Option<&str>,
        tasks: &[String],
    ) -> Result<Described<TaskView>, OperationError> {
        let permission =
            Permission::new("ecs:GetTaskProtection").in_cluster(cluster).on(ResourceType::Task, tasks);
        self.authorize(permission).await?;

        let (cluster, tasks) = self.resolve_task_ids(cluster, tasks, limits::DESCRIBE_MAX).await?;
        Ok(self.replica().with_state(|state| {
            let mut described = Described { found: Vec::new(), failures: Vec::new() };
            for id in tasks {
                match state.task(id).filter(|task| task.cluster == cluster) {
                    Some(task) if task.service.is_some() => described.found.push(self.task_view(state, task)),
                    Some(_) => {
                        let rejection = Invalid::parameter("The task does not belong to a service.").into();
                        described.failures.push(self.protection_failure(&cluster, id, &rejection));
                    }
                    None => described.failures.push(Failure::missing(self.scope().task(&cluster, id))),
                }
            }
            described
        }))
    }

    async fn resolve_task_ids(
        &self,
        cluster: Option<&str>,
        tasks: &[String],
        count_max: usize,
    ) -> Result<(ClusterName, Vec<TaskId>), OperationError> {
        if tasks.is_empty() {
            return Err(OperationError::invalid("Tasks cannot be empty."));
        }
        if tasks.len() > count_max {
            return Err(OperationError::invalid(format!(
                "Tasks cannot have more than {count_max} elements."
            )));
        }
        self.read(Consistency::Linearizable, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let ids = tasks.iter().map(|text| self.scope().parse_task(cluster, text));
            Ok((cluster.clone(), ids.collect::<Result<_, _>>()?))
        })
        .await
    }

    fn protection_failure(&self, cluster: &ClusterName, id: TaskId, rejection: &Rejection) -> Failure {
        let arn = self.scope().task(cluster, id);
        if matches!(rejection, Rejection::TaskNotFound(_)) {
            return Failure::missing(arn);
        }
        Failure { arn, reason: "TASK_NOT_VALID".into(), detail: rejection.to_string() }
    }
}
