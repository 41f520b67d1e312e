//! Decides the access requests of one caller.

use super::access_request::{AccessRequest, Requirement, global_facts};
use super::evaluation::{Evaluation, INLINE_COST_MAX};
use super::{Permission, Requester};
use crate::error::{ErrorKind, OperationError};
use crate::{Consistency, MasterContext, managed};
use barque_policy::{Decision, Denial, Permissions, PolicyKind, RequestContext};
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::sync::{Arc, OnceLock};

/// The actions that a resource's policy cannot deny to the root user, so that no policy is permanent.
const POLICY_ACTIONS: [&str; 9] = [
    "ecr:DeleteRepositoryPolicy",
    "ecr:GetRepositoryPolicy",
    "ecr:SetRepositoryPolicy",
    "elasticfilesystem:DeleteFileSystemPolicy",
    "elasticfilesystem:DescribeFileSystemPolicy",
    "elasticfilesystem:PutFileSystemPolicy",
    "secretsmanager:DeleteResourcePolicy",
    "secretsmanager:GetResourcePolicy",
    "secretsmanager:PutResourcePolicy",
];

/// Evaluations with the permissions that they run against.
type Prepared = (Arc<Permissions>, Vec<Evaluation>);

/// The policies of a caller, as of one point in time.
pub struct Authorizer<'a> {
    pub(super) master: &'a MasterContext,
    pub(super) requester: &'a Requester,
    /// `None` if the caller needs no policies.
    permissions: Option<Arc<Permissions>>,
    /// The condition keys that every call has.
    facts: OnceLock<RequestContext>,
    /// The requests that [`Self::check`] has allowed.
    allowed: Mutex<BTreeSet<AccessRequest>>,
}

impl<'a> Authorizer<'a> {
    /// Reads the caller's policies linearizably. Returns at once for a caller that needs none.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the credentials have been revoked, or an unavailable error if no
    /// leader provides a read index.
    pub async fn load(master: &'a MasterContext, requester: &'a Requester) -> Result<Self, OperationError> {
        if master.is_limited(&requester.principal) {
            master.replica().ready(Consistency::Linearizable).await?;
        }
        Self::local(master, requester)
    }

    /// Reads the caller's policies from the local state.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the credentials have been revoked.
    pub fn local(master: &'a MasterContext, requester: &'a Requester) -> Result<Self, OperationError> {
        let policies = master.replica().with_state(|state| {
            requester.principal.is_limited_in(state).then(|| master.policies(state, requester)).transpose()
        })?;
        let permissions = policies.map(|policies| master.compile(policies)).transpose()?.map(Arc::new);
        Ok(Self { master, requester, permissions, facts: OnceLock::new(), allowed: Mutex::default() })
    }

    /// Returns whether the caller needs policies.
    pub(crate) const fn is_limited(&self) -> bool {
        self.permissions.is_some()
    }

    /// Returns whether the caller's own policies can refuse anything. Otherwise only a resource's policy can.
    #[must_use]
    pub fn is_restricted(&self) -> bool {
        self.permissions.as_ref().is_some_and(|permissions| !permissions.allows_everything())
    }

    /// Returns whether the caller needs no policies or can grant itself any permission.
    pub(crate) fn is_administrator(&self) -> bool {
        self.permissions.as_deref().is_none_or(super::is_administrator)
    }

    /// Returns whether the caller's policies have any `Deny`. Otherwise references need no check.
    #[must_use]
    pub fn has_deny(&self) -> bool {
        self.permissions.as_ref().is_some_and(|permissions| permissions.has_deny())
    }

    /// Returns whether the caller's own policies allow `action` whatever the resource and the conditions.
    #[must_use]
    pub fn allows_everywhere(&self, action: &str) -> bool {
        self.permissions.as_ref().is_none_or(|permissions| permissions.allows_everywhere(action))
    }

    /// Refuses a caller that has no `Allow` for `action` on any resource. This costs the same for every input.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException`.
    pub fn require_any_allow(&self, action: &str) -> Result<(), OperationError> {
        let Some(permissions) = &self.permissions else { return Ok(()) };
        let Some(policy_type) = permissions.lacks_allow(action) else { return Ok(()) };
        let request = AccessRequest::new(action, None);
        Err(self.refusal(permissions, &request, Denial { policy_type, statement: None }))
    }

    /// Authorizes all `requests`.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` with AWS's message, or `InvalidParameterException` if the input is
    /// too large to evaluate.
    pub async fn check(&self, requests: Vec<AccessRequest>) -> Result<(), OperationError> {
        let Some((permissions, evaluations)) = self.prepare(requests)? else { return Ok(()) };

        let principal = &self.requester.principal;
        for (request, result) in self.master.evaluate(principal, &permissions, evaluations).await? {
            result.map_err(|denial| self.refusal(&permissions, &request, denial))?;
            self.allowed.lock().insert(request);
        }
        Ok(())
    }

    /// Like [`Self::check`], without waiting. It evaluates only the requests that differ from those that `check` has
    /// allowed, such as one whose resource has got other tags since.
    ///
    /// # Errors
    ///
    /// Same as [`Self::check`]. Returns an unavailable error if those requests are too costly to evaluate in place.
    pub fn check_again(&self, requests: Vec<AccessRequest>) -> Result<(), OperationError> {
        let Some((permissions, evaluations)) = self.prepare(requests)? else { return Ok(()) };

        let allowed = self.allowed.lock();
        let mut cost = 0;
        for evaluation in evaluations.iter().filter(|evaluation| !allowed.contains(&evaluation.request)) {
            cost += evaluation.cost(&permissions);
            if cost > INLINE_COST_MAX {
                let message = "The resources changed while the request was being authorized. Try again.";
                return Err(OperationError::new(ErrorKind::Unavailable, message));
            }
            evaluation
                .run(&permissions)
                .map_err(|denial| self.refusal(&permissions, &evaluation.request, denial))?;
        }
        Ok(())
    }

    /// Authorizes all `permissions`, with names resolved in the local state.
    ///
    /// # Errors
    ///
    /// Same as [`Self::check`].
    pub async fn require(&self, permissions: &[Permission]) -> Result<(), OperationError> {
        if !self.is_restricted() {
            return Ok(());
        }

        let mut requests = Vec::new();
        for permission in permissions {
            requests.extend(permission.requests(self)?);
        }
        self.check(requests).await
    }

    /// Decides `requests` together, without an error for a refusal.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if they are too large to evaluate.
    pub async fn decide(&self, requests: Vec<AccessRequest>) -> Result<Decision, OperationError> {
        let Some((permissions, evaluations)) = self.prepare(requests)? else { return Ok(Decision::Allowed) };

        let results = self.master.evaluate(&self.requester.principal, &permissions, evaluations).await?;
        let denials = results.into_iter().filter_map(|(_, result)| result.err());
        let decisions =
            denials.map(|denial| denial.statement.map_or(Decision::NotAllowed, |_| Decision::Denied));
        // One decision per object of a long list would otherwise keep this thread for the whole list.
        tokio::task::consume_budget().await;
        Ok(decisions.max().unwrap_or(Decision::Allowed))
    }

    /// Returns the evaluations that `requests` need and the permissions for them, or `None` if they need none.
    fn prepare(&self, mut requests: Vec<AccessRequest>) -> Result<Option<Prepared>, OperationError> {
        let Self { master, requester, .. } = self;
        requests.extend(requests.iter().find_map(managed::image_permission));
        requests.retain(|request| !self.is_settled(request));
        if requests.is_empty() {
            return Ok(None);
        }

        let permissions = match &self.permissions {
            Some(permissions) => Arc::clone(permissions),
            None => Arc::new(
                master.compile(master.replica().with_state(|state| master.policies(state, requester))?)?,
            ),
        };
        let facts =
            self.facts.get_or_init(|| global_facts(master.scope(), requester, master.replica().wall_clock()));
        let evaluation = |mut request: AccessRequest| {
            request.complete(facts)?;
            let text = request.resource_policy.clone();
            let document = text.map(|text| master.document(PolicyKind::Resource, text)).transpose()?;
            Ok(Evaluation { request, document, trusted_ids: None })
        };
        let evaluations = requests.into_iter().map(evaluation).collect::<Result<_, OperationError>>()?;
        Ok(Some((permissions, evaluations)))
    }

    /// Returns whether a request is allowed whatever its resource and its condition keys.
    fn is_settled(&self, AccessRequest { action, resource_policy, requirement, .. }: &AccessRequest) -> bool {
        match (requirement, resource_policy) {
            (Requirement::NoDeny | Requirement::NoNamedDeny(_), _) => !self.has_deny(),
            (Requirement::Allow, None) => self.allows_everywhere(action),
            (Requirement::Allow, Some(_)) => !self.is_limited() && POLICY_ACTIONS.contains(&action.as_str()),
        }
    }

    /// Returns AWS's error for a denial. Only an administrator, who may read every policy, learns the statement.
    fn refusal(&self, permissions: &Permissions, request: &AccessRequest, denial: Denial) -> OperationError {
        let Denial { policy_type, statement } = denial;
        let action = &request.action;
        let resource = request.shown_as.as_deref().or(request.resource.as_deref()).unwrap_or("*");
        let session = self.requester.principal.session();
        let arn = session
            .map_or_else(|| permissions.principal.arn.clone(), |session| session.arn(self.master.scope()));
        tracing::debug!(
            principal = arn,
            action,
            resource,
            statement = statement.as_deref(),
            "denied a request"
        );

        let article = if policy_type.starts_with('i') { "an" } else { "a" };
        let reason = match statement {
            None => format!("because no {policy_type} allows the {action} action"),
            Some(statement) if self.is_administrator() => {
                format!("with an explicit deny in {article} {policy_type}: {statement}")
            }
            Some(_) => format!("with an explicit deny in {article} {policy_type}"),
        };
        let message =
            format!("User: {arn} is not authorized to perform: {action} on resource: {resource} {reason}");
        OperationError::new(ErrorKind::AccessDenied, message)
    }
}
