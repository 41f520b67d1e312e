//! Authorization for services that derive their own actions, resources and condition keys.

use super::access_request::{AccessRequest, global_facts};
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

    /// Authorizes `action` on the ARN `resource`. `keys` are added to the global condition keys.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` with AWS's message.
    pub fn check(
        &self,
        action: &str,
        resource: Option<String>,
        mut keys: RequestContext,
    ) -> Result<(), OperationError> {
        keys.extend(self.facts.clone());
        let request = AccessRequest { action: action.to_owned(), resource, alias: None, facts: keys };
        self.operations.decide(&self.requester.principal, self.policies.clone(), &[request])
    }
}
