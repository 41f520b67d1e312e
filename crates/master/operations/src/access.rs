//! IAM-style authorization. Every surface authorizes each call here before executing it.
//!
//! ```text
//! surface: Requester, Rule (the action, and the input fields that name its resources), input
//!     '--> access requests: action, resource, condition keys     [`access_request`], ARNs from [`resource`]
//!             '--> the user's policies, compiled once per change  [`rights`]
//! ```
//!
//! The [`Principal`] alone determines which policies apply. An operator's first policy takes effect on each
//! master as soon as that master has applied it. A principal that is already restricted is authorized against
//! the committed state.

mod access_request;
mod authorizer;
mod permissions;
mod resource;
pub(crate) mod role;
mod rule;

pub use authorizer::Authorizer;
pub use barque_policy::ConditionValue;
pub use rule::{Conversion, Effect, Field, ResourceType, Rule, Vocabulary};

use crate::error::{ErrorKind, OperationError};
use crate::{Consistency, Operations, role_session};
use access_request::{AccessRequest, access_requests};
use barque_identity::Sealer;
use barque_model::{Scope, UserName};
use barque_policy::{Decision, RequestContext};
use barque_replica::wall_clock;
use barque_state::{Command, State};
use permissions::{PermissionCache, Policies};
use serde_json::Value;
use std::net::IpAddr;
use std::time::Duration;

/// A principal with this permission can grant itself any other.
const WRITE_POLICY_ACTION: &str = "iam:CreatePolicyVersion";
/// Interval between authorization checks of a long-running call.
const REAUTHORIZE_INTERVAL: Duration = Duration::from_secs(1);

/// The identity whose permissions apply to a call.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub enum Principal {
    /// The account's root user, which has every permission.
    Root,
    /// A user, authenticated by access key. It has only the permissions that its policies grant.
    User(UserName),
    /// An operator, authenticated by certificate. It is unrestricted until the user of the same name first
    /// gets a policy, and has that user's permissions from then on.
    Operator(String),
    /// A task that has assumed a role. It has only the permissions of the user named after the role.
    Role {
        /// The name of the role, which is also the user name.
        name: UserName,
        /// The task ID.
        session: String,
    },
}

/// An authenticated principal and the properties of its connection.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Requester {
    /// The principal.
    pub principal: Principal,
    /// The access key that authenticated the principal, if any.
    pub access_key_id: Option<String>,
    /// The source address, if known.
    pub source: Option<IpAddr>,
    /// Whether the connection uses TLS.
    pub is_tls: bool,
}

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

impl Principal {
    /// Returns the principal's ARN, as recorded in the log.
    #[must_use]
    pub fn arn(&self, scope: &Scope) -> String {
        let account = &scope.account;
        match self {
            Self::Root => format!("arn:aws:iam::{account}:root"),
            Self::User(name) => format!("arn:aws:iam::{account}:user/{name}"),
            Self::Operator(name) => format!("arn:aws:iam::{account}:user/{name}"),
            Self::Role { name, session } => format!("arn:aws:sts::{account}:assumed-role/{name}/{session}"),
        }
    }

    /// Returns the user whose policies apply, or `None` if the principal is unrestricted.
    fn restricting_user(&self, state: &State) -> Option<UserName> {
        match self {
            Self::Root => None,
            Self::User(name) | Self::Role { name, .. } => Some(name.clone()),
            Self::Operator(name) => {
                let name = UserName::new(name).ok()?;
                state.user(&name).is_some_and(|user| user.is_limited).then_some(name)
            }
        }
    }
}

impl Requester {
    /// Returns whether the credentials are still valid. Certificates are checked by the listener that
    /// receives them.
    fn has_valid_credentials(&self, state: &State) -> bool {
        match &self.principal {
            Principal::Root | Principal::Operator(_) => true,
            Principal::User(name) => self.access_key_id.as_ref().is_none_or(|id| {
                state.access_key(id).is_some_and(|(user, key)| key.is_active && user.name == *name)
            }),
            Principal::Role { session, .. } => role_session::is_active(state, session) == Some(true),
        }
    }
}

/// State used for authorization.
#[derive(Default)]
pub(crate) struct Access {
    rights: PermissionCache,
    pub(crate) sealer: Option<Sealer>,
}

impl Access {
    pub(crate) fn new(sealer: Sealer) -> Self {
        Self { sealer: Some(sealer), ..Self::default() }
    }
}

impl Operations {
    /// Returns whether policies restrict this principal.
    #[must_use]
    pub fn is_limited(&self, principal: &Principal) -> bool {
        self.replica().with_state(|state| principal.restricting_user(state).is_some())
    }

    /// Returns whether this principal is unrestricted or can grant itself any permission.
    pub(crate) fn is_administrator(&self, principal: &Principal) -> bool {
        let policies_if_restricted = self.replica().with_state(|state| {
            principal.restricting_user(state).map(|user| permissions::policies_of(state, &user))
        });
        let Some(policies) = policies_if_restricted else { return true };
        let rights = policies.and_then(|policies| self.access.rights.get_or_compile(self.scope(), policies));
        rights.is_some_and(|rights| {
            rights.decide(WRITE_POLICY_ACTION, None, &RequestContext::new()) == Decision::Allowed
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
        let principal = &attempt.requester.principal;
        let found = self.replica().with_state(|state| {
            let user = principal.restricting_user(state)?;
            let is_known = attempt.requester.has_valid_credentials(state);
            let requests = is_known.then(|| access_requests(self, state, attempt, wall_clock()));
            Some((permissions::policies_of(state, &user), requests))
        });
        let Some((policies, requests)) = found else { return Ok(()) };
        let requests = requests.unwrap_or_else(|| Err(revoked(principal, self.scope())));
        self.decide(principal, policies, &requests?)
    }

    /// Checks that a restricted caller may pass the roles that `command` assigns to tasks. `facts` come from
    /// [`Operations::pass_role_facts`].
    pub(crate) fn authorize_pass_roles(
        &self,
        requester: &Requester,
        facts: &RequestContext,
        command: &Command,
    ) -> Result<(), OperationError> {
        let found = self.replica().with_state(|state| {
            let user = requester.principal.restricting_user(state)?;
            let requests = access_request::pass_role_requests(self.scope(), state, command, facts);
            Some((permissions::policies_of(state, &user), requests))
        });
        found.map_or(Ok(()), |(policies, requests)| self.decide(&requester.principal, policies, &requests))
    }

    /// Returns the condition keys for the call's `iam:PassRole` checks.
    pub(crate) fn pass_role_facts(&self, attempt: &Attempt<'_>) -> Result<RequestContext, OperationError> {
        self.replica().with_state(|state| access_request::pass_role_facts(self, state, attempt, wall_clock()))
    }

    /// Returns the ARNs of the resources that a call targets or changes, in order.
    pub(crate) fn target_arns(&self, attempt: &Attempt<'_>) -> Vec<String> {
        self.replica().with_state(|state| access_request::target_arns(self, state, attempt))
    }

    fn decide(
        &self,
        principal: &Principal,
        policies: Option<Policies>,
        requests: &[AccessRequest],
    ) -> Result<(), OperationError> {
        let rights = policies.and_then(|policies| self.access.rights.get_or_compile(self.scope(), policies));
        for question in requests {
            let AccessRequest { action, resource, alias, facts } = question;
            let decide = |resource: Option<&str>| match &rights {
                None => Decision::NotAllowed,
                Some(rights) => rights.decide(action, resource, facts),
            };
            let decision =
                match (decide(resource.as_deref()), alias.as_deref().map(|alias| decide(Some(alias)))) {
                    (Decision::Denied, _) | (_, Some(Decision::Denied)) => Decision::Denied,
                    (Decision::Allowed, _) | (_, Some(Decision::Allowed)) => continue,
                    (Decision::NotAllowed, _) => Decision::NotAllowed,
                };
            return Err(denied(&principal.arn(self.scope()), question, decision));
        }
        Ok(())
    }
}

fn revoked(principal: &Principal, scope: &Scope) -> OperationError {
    let message = format!("The credentials of {} have been revoked.", principal.arn(scope));
    OperationError::new(ErrorKind::AccessDenied, message)
}

fn denied(
    arn: &str,
    AccessRequest { action, resource, .. }: &AccessRequest,
    decision: Decision,
) -> OperationError {
    let reason = if decision == Decision::Denied {
        "with an explicit deny in an identity-based policy".to_owned()
    } else {
        format!("because no identity-based policy allows the {action} action")
    };
    let resource = resource.as_deref().unwrap_or("*");
    let message =
        format!("User: {arn} is not authorized to perform: {action} on resource: {resource} {reason}");
    OperationError::new(ErrorKind::AccessDenied, message)
}
