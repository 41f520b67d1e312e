//! The sessions that AWS services create, such as those of tasks.

use super::{DEFAULT_DURATION_S, RoleSession, SessionCredentials, find_role};
use crate::access::directory::{Directory, Role, Snapshot};
use crate::access::{Principal, Requester, global_facts};
use crate::{ErrorKind, MasterContext, OperationError};
use barque_model::{Task, Timestamp};
use barque_policy::{
    ConditionValue, Document, Permissions, PolicyKind, PrincipalKind, Request, ResourcePolicy,
};
use barque_state::State;

/// A role that an AWS service assumes.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum ServiceRole<'a> {
    /// The name or ARN of a task role or execution role, which must trust `ecs-tasks.amazonaws.com`.
    Task(&'a str),
    /// The name of an instance profile, whose role must trust `ec2.amazonaws.com`.
    InstanceProfile(&'a str),
    /// A role of another service.
    Other {
        /// The service principal that the role must trust, such as `events.amazonaws.com`.
        service: &'a str,
        /// The name or ARN of the role.
        role: &'a str,
    },
}

fn check_trust(
    directory: &dyn Directory,
    snapshot: Snapshot<'_>,
    role: ServiceRole<'_>,
    source_arn: &str,
    now: Timestamp,
    parse: impl FnOnce(&str) -> Option<Document>,
) -> Result<Role, OperationError> {
    let (service, reference, found) = match role {
        ServiceRole::Task(role) => ("ecs-tasks.amazonaws.com", role, find_role(directory, snapshot, role)?),
        ServiceRole::Other { service, role } => (service, role, find_role(directory, snapshot, role)?),
        ServiceRole::InstanceProfile(name) => {
            ("ec2.amazonaws.com", name, directory.instance_profile_role(snapshot, name)?)
        }
    };
    let denied = |cause: &str| {
        OperationError::new(
            ErrorKind::AccessDenied,
            format!("{service} cannot assume the role of '{reference}': {cause}."),
        )
    };
    let role = found.ok_or_else(|| denied("the role does not exist"))?;
    let document =
        parse(&role.trust_policy).ok_or_else(|| denied("this master cannot evaluate its trust policy"))?;
    let requester =
        Requester { principal: Principal::Anonymous(None), access_key_id: None, source: None, is_tls: true };
    let mut context = global_facts(snapshot.scope, &requester, now);
    let account = snapshot.scope.account.as_str();
    let keys = [
        ("aws:SourceAccount", account),
        ("aws:SourceArn", source_arn),
        ("sts:RoleSessionName", session_name(source_arn)),
    ];
    context.extend(keys.map(|(key, value)| (key.to_owned(), ConditionValue::One(value.to_owned()))));
    super::assume::add_role_tags(&mut context, &role);
    let principal =
        barque_policy::Principal { kind: PrincipalKind::Service, arn: service.into(), ..Default::default() };
    let evaluated = Permissions::new(principal, Vec::new()).evaluate(Request {
        action: "sts:AssumeRole",
        resource: Some(&role.identity.arn),
        alias: None,
        context: &context,
        resource_policy: Some(ResourcePolicy { document: &document, trusted_ids: Some(&role.trusted_ids) }),
    });
    evaluated.map(|()| role).map_err(|_| denied("its trust policy does not allow that"))
}

/// A session is named after the resource that it acts for.
fn session_name(source_arn: &str) -> &str {
    source_arn.rsplit(['/', ':']).next().unwrap_or_default()
}

impl MasterContext {
    /// Returns the requester with which the service principal `service` acts as `role` for the resource
    /// `source_arn`, from the local state.
    ///
    /// # Errors
    ///
    /// Same as [`MasterContext::check_service_trust`].
    pub fn assume_service_role(
        &self,
        service: &str,
        role: &str,
        source_arn: &str,
    ) -> Result<Requester, OperationError> {
        self.replica().with_state(|state| {
            let role = self.check_service_trust(state, ServiceRole::Other { service, role }, source_arn)?;
            let name = session_name(source_arn).to_owned();
            let session =
                RoleSession::new(state, &role, name, self.replica().wall_clock(), DEFAULT_DURATION_S);
            Ok(RoleSession { is_detached: true, ..session }.into())
        })
    }

    /// Returns a role if its trust policy allows the service to assume it for the resource `source_arn`.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the role does not exist or does not trust the service.
    pub fn check_service_trust(
        &self,
        state: &State,
        role: ServiceRole<'_>,
        source_arn: &str,
    ) -> Result<Role, OperationError> {
        let parse = |text: &str| self.document(PolicyKind::Trust, text.to_owned()).ok();
        let now = self.replica().wall_clock();
        check_trust(self.directory(), self.snapshot(state), role, source_arn, now, parse)
    }

    /// Creates a session for a task from the local state. It lasts one hour, or until the task stops.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the task has stopped, or the error of
    /// [`MasterContext::check_service_trust`].
    pub fn assume_role_for_task(
        &self,
        task: &Task,
        role: ServiceRole<'_>,
    ) -> Result<RoleSession, OperationError> {
        if task.is_stopped() {
            return Err(OperationError::new(ErrorKind::ResourceNotFound, "The task has stopped."));
        }
        self.task_session(task, role)
    }

    /// Like [`MasterContext::assume_role_for_task`], but the session is also valid after the task has stopped. It
    /// must not leave this master.
    pub(crate) fn assume_role_after_task(
        &self,
        task: &Task,
        role: ServiceRole<'_>,
    ) -> Result<RoleSession, OperationError> {
        self.task_session(task, role).map(|session| RoleSession { is_detached: true, ..session })
    }

    fn task_session(&self, task: &Task, role: ServiceRole<'_>) -> Result<RoleSession, OperationError> {
        self.replica().with_state(|state| {
            let (role, source_arn) = match (role, self.function_of(state, task)) {
                (ServiceRole::Task(role), Some(function)) => (crate::function::role(role), function),
                _ => (role, self.scope().task(&task.cluster, task.id)),
            };
            let role = self.check_service_trust(state, role, &source_arn)?;
            Ok(RoleSession::new(
                state,
                &role,
                task.id.to_string(),
                self.replica().wall_clock(),
                DEFAULT_DURATION_S,
            ))
        })
    }

    /// Issues credentials for a task's task role.
    ///
    /// # Errors
    ///
    /// Returns `ResourceNotFoundException` if the task has no role, or the error of
    /// [`MasterContext::assume_role_for_task`].
    pub fn role_credentials(&self, task: &Task) -> Result<SessionCredentials, OperationError> {
        let role = self.replica().with_state(|state| {
            let definition = state.task_definition(&task.definition)?;
            Some(task.overrides.task_role(&definition.spec).to_owned()).filter(|role| !role.is_empty())
        });
        let role =
            role.ok_or_else(|| OperationError::new(ErrorKind::ResourceNotFound, "The task has no role."))?;
        self.session_credentials(&self.assume_role_for_task(task, ServiceRole::Task(&role))?)
    }
}
