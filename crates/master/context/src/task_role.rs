//! The roles of a task: the task role for its containers, and the execution role or instance role for starting
//! them.

use crate::role_session::{RoleSession, ServiceRole};
use crate::{ErrorKind, MasterContext, OperationError, instance_profile};
use barque_model::function::REPOSITORY_LABEL;
use barque_model::task::UNASSUMABLE_ROLE_REASON;
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::{LaunchType, Task, TaskOverride};
use barque_state::State;

impl MasterContext {
    /// Checks that ECS may assume the task role and the execution role of the task `task_arn`.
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
        roles.into_iter().filter(|role| !role.is_empty()).try_for_each(|role| {
            let trusted = self.check_service_trust(state, ServiceRole::Task(role), task_arn);
            trusted.map(drop).map_err(|error| unassumable(role, error))
        })
    }

    /// Returns a session of the task's execution role, or `None` if it has none.
    ///
    /// # Errors
    ///
    /// Same as [`MasterContext::check_task_roles`].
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

    /// Checks that Lambda may assume `role` for the function `function_arn`.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the role does not exist or does not trust `lambda.amazonaws.com`.
    pub fn check_function_role(
        &self,
        state: &State,
        role: &str,
        function_arn: &str,
    ) -> Result<(), OperationError> {
        self.check_service_trust(state, crate::function::role(role), function_arn).map(drop)
    }

    /// Returns the session with which a task pulls images: that of its execution role. A function's session can
    /// only read the function's repository, because the role needs no permissions for that on AWS. Likewise, a
    /// managed task needs no role to pull its own images.
    ///
    /// # Errors
    ///
    /// Same as [`MasterContext::check_task_roles`].
    pub fn pull_session(
        &self,
        task: &Task,
        spec: &TaskDefinitionSpec,
    ) -> Result<Option<RoleSession>, OperationError> {
        if let Some(session) = self.managed_pull_session(task) {
            return Ok(Some(session));
        }
        let repository = self.replica().with_state(|state| {
            let definition = crate::function::definition_of(state, task)?;
            barque_model::function::label(definition, REPOSITORY_LABEL).map(str::to_owned)
        });
        let mut session = self.execution_session(task, spec)?;
        if let Some(session) = &mut session {
            session.repository = repository;
        }
        Ok(session)
    }

    /// Returns a session of the role of the task's instance. Returns `None` if the instance has no profile, and
    /// for Fargate tasks, which do not know their instance.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the profile has no role that trusts `ec2.amazonaws.com`.
    pub fn instance_session(&self, task: &Task) -> Result<Option<RoleSession>, OperationError> {
        let profile = self.profile_of(task);
        profile.map(|name| self.assume_role_for_task(task, ServiceRole::InstanceProfile(&name))).transpose()
    }

    /// Returns the session that writes a task's logs: that of its execution role, or else of its instance's role.
    /// It is also valid for a stopped task, whose last lines arrive after it has stopped.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the role cannot be assumed.
    pub fn log_session(
        &self,
        task: &Task,
        spec: &TaskDefinitionSpec,
    ) -> Result<Option<RoleSession>, OperationError> {
        let profile = self.profile_of(task);
        let role = match task.overrides.execution_role(spec) {
            "" => profile.as_deref().map(ServiceRole::InstanceProfile),
            role => Some(ServiceRole::Task(role)),
        };
        role.map(|role| self.assume_role_after_task(task, role)).transpose()
    }

    /// Returns a session of a task's own role, if it has one that can be assumed.
    #[must_use]
    pub fn task_role_session(&self, task: &Task) -> Option<RoleSession> {
        let definition =
            self.replica().with_state(|state| state.task_definition(&task.definition).cloned())?;
        let role = Some(task.overrides.task_role(&definition.spec)).filter(|role| !role.is_empty())?;
        self.assume_role_after_task(task, ServiceRole::Task(role)).ok()
    }

    fn profile_of(&self, task: &Task) -> Option<String> {
        let instance = task.instance.filter(|_| task.launch_type != LaunchType::Fargate);
        self.replica().with_state(|state| instance_profile::of(state, state.instance(instance?)?))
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
