//! Authorization for services that derive their own actions, resources and condition keys.

use super::access_request::{AccessRequest, check_facts_size, global_facts};
use super::permissions::{self, Policies};
use super::{Requester, revoked};
use crate::error::OperationError;
use crate::{Consistency, Operations};
use barque_policy::RequestContext;
use barque_replica::wall_clock;

/// The policies of a restricted caller, as of the start of its call.
pub struct Authorizer<'a> {
    operations: &'a Operations,
    requester: &'a Requester,
    policies: Option<Policies>,
    /// The condition keys that every call has.
    pub(crate) facts: RequestContext,
}

impl<'a> Authorizer<'a> {
    /// Reads the caller's policies linearizably. Returns `None` if the caller is unrestricted.
    pub(crate) async fn load(
        operations: &'a Operations,
        requester: &'a Requester,
    ) -> Result<Option<Self>, OperationError> {
        if !operations.is_limited(&requester.principal) {
            return Ok(None);
        }
        operations.replica().ready(Consistency::Linearizable).await?;
        operations.replica().with_state(|state| {
            let Some(user) = requester.principal.restricting_user(state) else { return Ok(None) };
            if !requester.has_valid_credentials(state) {
                return Err(revoked(&requester.principal, operations.scope()));
            }
            let facts = global_facts(operations.scope(), requester, wall_clock());
            Ok(Some(Self { operations, requester, policies: permissions::policies_of(state, &user), facts }))
        })
    }

    /// Authorizes `action` on the ARN `resource`, which a policy may also name as `alias`. `keys` are added to
    /// the global condition keys.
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
    ) -> Result<(), OperationError> {
        check_facts_size(&keys, resource.as_ref().map_or(0, String::len))?;
        keys.extend(self.facts.clone());
        let request = AccessRequest { action: action.to_owned(), resource, alias, facts: keys };
        self.operations.decide(&self.requester.principal, self.policies.clone(), &[request])
    }
}
