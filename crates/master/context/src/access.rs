//! IAM-style authorization. Every surface authorizes each call here before executing it.
//!
//! ```text
//! surface: Requester, Rule (the action, and the input fields that name its resources), input
//!     '--> access requests: action, resource, condition keys     [`access_request`], ARNs from [`resource`]
//!             '--> the principal's policies                      [`directory`], [`permissions`]
//! ```
//!
//! The [`Principal`] alone determines which policies apply. An operator's first policy takes effect on each
//! master as soon as that master has applied it. A principal that is already restricted is authorized against
//! the committed state.

mod access_request;
mod authorizer;
pub mod directory;
mod permissions;
mod principal;
mod resource;
pub(crate) mod role;
mod rule;

pub(crate) use access_request::global_facts;
pub use authorizer::Authorizer;
pub use barque_policy::ConditionValue;
pub use principal::{Principal, Requester};
pub use rule::{Conversion, Effect, Field, ResourceType, Rule, Vocabulary};

use crate::error::{ErrorKind, OperationError};
use crate::{Consistency, MasterContext};
use access_request::{AccessRequest, access_requests};
use barque_identity::Sealer;
use barque_policy::{Decision, Denial, Permissions, Request, RequestContext, ResourcePolicy};
use barque_state::{Command, State};
use directory::{Directory, EmptyDirectory, Snapshot};
use permissions::DocumentCache;
use serde_json::Value;
use std::sync::Arc;
use std::time::Duration;

/// A principal with this permission can grant itself any other.
const WRITE_POLICY_ACTION: &str = "iam:CreatePolicyVersion";
/// Interval between authorization checks of a long-running call.
const REAUTHORIZE_INTERVAL: Duration = Duration::from_secs(1);

/// A call to be authorized, as described by its surface.
#[derive(Debug, Clone, Copy)]
pub struct Attempt<'a> {
    /// The caller.
    pub requester: &'a Requester,
    /// The action and the fields that name its resources.
    pub rule: &'a Rule,
    /// The surface's field names for clusters, tags and condition keys.
    pub vocabulary: &'a Vocabulary,
    /// The request input.
    pub input: &'a Value,
}

/// State used for authorization.
#[derive(Default)]
pub(crate) struct Access {
    documents: DocumentCache,
    directory: Option<Arc<dyn Directory>>,
    pub(crate) sealer: Option<Arc<Sealer>>,
}

impl Access {
    pub(crate) fn with_sealer(&self, sealer: Sealer) -> Self {
        Self { sealer: Some(Arc::new(sealer)), directory: self.directory.clone(), ..Self::default() }
    }
}

impl MasterContext {
    /// Sets the source of users and roles. Without one, none exist.
    #[must_use]
    pub fn with_directory(self, directory: Arc<dyn Directory>) -> Self {
        let access =
            Access { directory: Some(directory), sealer: self.access.sealer.clone(), ..Access::default() };
        Self { access: Arc::new(access), ..self }
    }

    /// Returns the source of users and roles.
    #[must_use]
    pub fn directory(&self) -> &dyn Directory {
        self.access.directory.as_deref().unwrap_or(&EmptyDirectory)
    }

    /// Returns the argument for lookups of the [`Directory`] in `state`.
    #[must_use]
    pub fn snapshot<'a>(&'a self, state: &'a State) -> Snapshot<'a> {
        Snapshot { state, scope: self.scope(), sealer: self.access.sealer.as_deref() }
    }

    /// Returns whether policies restrict this principal.
    #[must_use]
    pub fn is_limited(&self, principal: &Principal) -> bool {
        self.replica().with_state(|state| self.is_limited_in(state, principal))
    }

    /// Returns whether this principal is unrestricted or can grant itself any permission.
    #[must_use]
    pub fn is_administrator(&self, principal: &Principal) -> bool {
        if !self.is_limited(principal) {
            return true;
        }
        let requester =
            Requester { principal: principal.clone(), access_key_id: None, source: None, is_tls: false };
        let policies = self.replica().with_state(|state| self.policies(state, &requester));
        policies.and_then(|policies| self.compile(policies)).is_ok_and(|permissions| {
            permissions.decide(WRITE_POLICY_ACTION, None, &RequestContext::new()) == Decision::Allowed
        })
    }

    /// Authorizes all actions of a call and returns whether policies restrict the caller. For a restricted
    /// caller, first waits until the local state satisfies `consistency`.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` with AWS's message, or an unavailable error if no leader provides a
    /// read index.
    pub async fn authorize(
        &self,
        attempts: &[Attempt<'_>],
        consistency: Consistency,
    ) -> Result<bool, OperationError> {
        let is_restricted =
            attempts.first().is_some_and(|attempt| self.is_limited(&attempt.requester.principal));
        if is_restricted {
            self.replica().ready(consistency).await?;
            attempts.iter().try_for_each(|attempt| self.authorize_locally(attempt))?;
        }
        Ok(is_restricted)
    }

    /// Waits until one of the actions is no longer authorized and returns the denial. Used to end
    /// long-running calls.
    pub async fn until_denied(&self, attempts: &[Attempt<'_>]) -> OperationError {
        loop {
            tokio::time::sleep(REAUTHORIZE_INTERVAL).await;
            if let Some(denied) = attempts.iter().find_map(|attempt| self.authorize_locally(attempt).err()) {
                return denied;
            }
        }
    }

    /// Authorizes one action against the local state.
    fn authorize_locally(&self, attempt: &Attempt<'_>) -> Result<(), OperationError> {
        self.authorize_requests(attempt.requester, |state| {
            access_requests(self, state, attempt, self.replica().wall_clock())
        })
    }

    /// Authorizes the requests of a restricted caller, which `requests` derives from the local state.
    fn authorize_requests(
        &self,
        requester: &Requester,
        requests: impl FnOnce(&State) -> Result<Vec<AccessRequest>, OperationError>,
    ) -> Result<(), OperationError> {
        let read =
            |state: &State| Ok::<_, OperationError>((self.policies(state, requester)?, requests(state)?));
        let found = self
            .replica()
            .with_state(|state| self.is_limited_in(state, &requester.principal).then(|| read(state)));
        let Some((policies, requests)) = found.transpose()? else { return Ok(()) };
        let permissions = self.compile(policies)?;
        requests.iter().try_for_each(|request| self.decide(&requester.principal, &permissions, request, None))
    }

    /// Checks that a restricted caller may pass the roles that `command` assigns to tasks. `facts` come from
    /// [`MasterContext::pass_role_facts`].
    pub(crate) fn authorize_pass_roles(
        &self,
        requester: &Requester,
        facts: &RequestContext,
        command: &Command,
    ) -> Result<(), OperationError> {
        let requests = self
            .replica()
            .with_state(|state| access_request::pass_role_requests(self, state, command, facts));
        // A command that passes no role must commit even if the call has revoked the caller's own credentials.
        if requests.is_empty() { Ok(()) } else { self.authorize_requests(requester, |_| Ok(requests)) }
    }

    /// Returns the condition keys for the call's `iam:PassRole` checks.
    pub(crate) fn pass_role_facts(&self, attempt: &Attempt<'_>) -> Result<RequestContext, OperationError> {
        self.replica().with_state(|state| {
            access_request::pass_role_facts(self, state, attempt, self.replica().wall_clock())
        })
    }

    /// Returns the ARNs of the resources that a call targets or changes, in order.
    pub(crate) fn target_arns(&self, attempt: &Attempt<'_>) -> Vec<String> {
        self.replica().with_state(|state| access_request::target_arns(self, state, attempt))
    }

    fn decide(
        &self,
        principal: &Principal,
        permissions: &Permissions,
        AccessRequest { action, resource, alias, facts }: &AccessRequest,
        resource_policy: Option<ResourcePolicy<'_>>,
    ) -> Result<(), OperationError> {
        let resource = resource.as_deref();
        let alias = alias.as_deref();
        let request = Request { action, resource, alias, context: facts, resource_policy };
        let Err(Denial { policy_type, statement }) = permissions.evaluate(request) else { return Ok(()) };
        let reason = if statement.is_some() {
            let article = if policy_type.starts_with('i') { "an" } else { "a" };
            format!("with an explicit deny in {article} {policy_type}")
        } else {
            format!("because no {policy_type} allows the {action} action")
        };
        let arn = principal
            .session()
            .map_or_else(|| permissions.principal.arn.clone(), |session| session.arn(self.scope()));
        let resource = resource.unwrap_or("*");
        let message =
            format!("User: {arn} is not authorized to perform: {action} on resource: {resource} {reason}");
        Err(OperationError::new(ErrorKind::AccessDenied, message))
    }
}
