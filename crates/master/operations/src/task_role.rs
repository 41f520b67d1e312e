//! The roles of a task: the task role for its containers, and the execution role or instance role for starting
//! them.

use crate::role_session::{RoleSession, ServiceRole};
use crate::{ErrorKind, OperationError, Operations, instance_profile};
use barque_model::task::UNASSUMABLE_ROLE_REASON;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{LaunchType, Task, TaskOverride};
use barque_state::State;
use barque_state::iam::is_migrated;

impl Operations {
    /// Checks that ECS may assume the task role and the execution role of the task `task_arn`. Before the
    /// migration to IAM, roles need not exist.
    ///
    /// # Errors
    ///
    /// Returns ECS's `ClientException` if a role does not exist or does not trust `ecs-tasks.amazonaws.com`.
    pub fn check_task_roles(
        &self,
        state: &State,
        spec: &TaskDefinitionSpec,
        overrides: &TaskOverride,
        task_arn: &str,
    ) -> Result<(), OperationError> {
        let roles = [overrides.task_role(spec), overrides.execution_role(spec)];
        roles.into_iter().filter(|role| !role.is_empty() && is_migrated(state)).try_for_each(|role| {
            let trusted = self.check_service_trust(state, ServiceRole::Task(role), task_arn);
            trusted.map(drop).map_err(|error| unassumable(role, error))
        })
    }

    /// Returns a session of the task's execution role, or `None` if it has none.
    ///
    /// # Errors
    ///
    /// Same as [`Operations::check_task_roles`].
    pub fn execution_session(
        &self,
        task: &Task,
        spec: &TaskDefinitionSpec,
    ) -> Result<Option<RoleSession>, OperationError> {
        let role = Some(task.overrides.execution_role(spec)).filter(|role| !role.is_empty());
        let assume = |role| {
            self.assume_role_for_task(task, ServiceRole::Task(role)).map_err(|error| unassumable(role, error))
        };
        role.map(assume).transpose()
    }

    /// Returns a session of the role of the task's instance. Returns `None` if the instance has no profile, and
    /// for Fargate tasks, which do not know their instance.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the profile has no role that trusts `ec2.amazonaws.com`.
    pub fn instance_session(&self, task: &Task) -> Result<Option<RoleSession>, OperationError> {
        let instance = task.instance.filter(|_| task.launch_type != LaunchType::Fargate);
        let profile =
            self.replica().with_state(|state| instance_profile::of(state, state.instance(instance?)?));
        profile.map(|name| self.assume_role_for_task(task, ServiceRole::InstanceProfile(&name))).transpose()
    }
}

/// Converts a denial to ECS's error, which does not reveal whether the role exists.
fn unassumable(role: &str, error: OperationError) -> OperationError {
    if error.kind != ErrorKind::AccessDenied {
        return error;
    }
    OperationError::client(format!(
        "{UNASSUMABLE_ROLE_REASON} '{role}' that was provided for this task. Please verify that the role being \
         passed has the proper trust relationship and permissions and that your IAM user has permissions to pass \
         this role."
    ))
}
