//! Authorization for services that derive their own actions, resources and condition keys.

use super::Requester;
use super::access_request::{AccessRequest, check_facts_size, global_facts};
use crate::error::OperationError;
use crate::{Consistency, MasterContext};
use barque_policy::{Permissions, PolicyKind, RequestContext, ResourcePolicy};

/// The actions that a resource's policy cannot deny to an unrestricted caller, so that no policy is permanent.
const POLICY_ACTIONS: [&str; 6] = [
    "ecr:DeleteRepositoryPolicy",
    "ecr:GetRepositoryPolicy",
    "ecr:SetRepositoryPolicy",
    "secretsmanager:DeleteResourcePolicy",
    "secretsmanager:GetResourcePolicy",
    "secretsmanager:PutResourcePolicy",
];

/// Authorizes the actions of one call.
pub struct Authorizer<'a> {
    master: &'a MasterContext,
    requester: &'a Requester,
    /// The policies of a restricted caller as of the start of its call, and the condition keys that every call has.
    pub(crate) restriction: Option<(Permissions, RequestContext)>,
}

impl<'a> Authorizer<'a> {
    /// Reads the policies of a restricted caller linearizably. Returns at once for an unrestricted caller.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the credentials have been revoked, or an unavailable error if no
    /// leader provides a read index.
    pub async fn load(master: &'a MasterContext, requester: &'a Requester) -> Result<Self, OperationError> {
        let mut authorizer = Self { master, requester, restriction: None };
        if master.is_limited(&requester.principal) {
            master.replica().ready(Consistency::Linearizable).await?;
            authorizer.restriction = Some(authorizer.read_permissions()?);
        }
        Ok(authorizer)
    }

    /// Returns whether the caller needs permissions. Otherwise only a resource's own policy can deny it anything.
    #[must_use]
    pub const fn is_restricted(&self) -> bool {
        self.restriction.is_some()
    }

    /// Authorizes `action` on the ARN `resource`, which a policy may also name as `alias`. `keys` are added to
    /// the global condition keys. `resource_policy` is the JSON document of the resource's own policy.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` with AWS's message, or `InvalidParameterException` if the input is
    /// too large to evaluate.
    pub fn check(
        &self,
        action: &str,
        resource: Option<String>,
        alias: Option<String>,
        mut keys: RequestContext,
        resource_policy: Option<String>,
    ) -> Result<(), OperationError> {
        let unrestricted;
        let (permissions, facts) = match &self.restriction {
            Some(restriction) => restriction,
            None if resource_policy.is_none() || POLICY_ACTIONS.contains(&action) => return Ok(()),
            None => {
                unrestricted = self.read_permissions()?;
                &unrestricted
            }
        };
        check_facts_size(&keys, resource.as_ref().map_or(0, String::len))?;
        keys.extend(facts.clone());
        let document =
            resource_policy.map(|text| self.master.document(PolicyKind::Resource, text)).transpose()?;
        let policy = document.as_ref().map(|document| ResourcePolicy { document, trusted_ids: None });
        let request = AccessRequest { action: action.to_owned(), resource, alias, facts: keys };
        self.master.decide(&self.requester.principal, permissions, &request, policy)
    }

    fn read_permissions(&self) -> Result<(Permissions, RequestContext), OperationError> {
        let Self { master, requester, .. } = self;
        let policies = master.replica().with_state(|state| master.policies(state, requester))?;
        Ok((
            master.compile(policies)?,
            global_facts(master.scope(), requester, master.replica().wall_clock()),
        ))
    }
}
