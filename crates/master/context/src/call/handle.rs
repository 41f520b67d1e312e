//! Authorizes a call on behalf of the operation that serves it.

use super::{CallContext, RestrictedCaller};
use crate::access::{Authorizer, Decision, Permission, Requester};
use crate::error::OperationError;
use crate::{Consistency, MasterContext};
use barque_state::State;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;

/// Interval between authorization checks of a long-running call.
const REAUTHORIZE_INTERVAL: Duration = Duration::from_secs(1);

/// A call and its sender. It stays usable after the call has ended, for as long as its response streams.
#[derive(Clone)]
pub struct CallHandle {
    context: Arc<CallContext>,
    requester: Arc<Requester>,
}

impl std::fmt::Debug for CallHandle {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("CallHandle").field("requester", &self.requester).finish_non_exhaustive()
    }
}

impl CallHandle {
    pub(super) fn new(context: Arc<CallContext>, requester: Requester) -> Self {
        Self { context, requester: Arc::new(requester) }
    }

    /// Returns the sender.
    #[must_use]
    pub fn requester(&self) -> &Requester {
        &self.requester
    }

    /// Admits the call if its sender has all permissions that `required` returns. For a sender that needs policies,
    /// first waits until the local state satisfies `consistency`.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` with AWS's message, or an unavailable error if no leader provides a
    /// read index.
    pub async fn authorize(
        &self,
        master: &MasterContext,
        consistency: Consistency,
        required: impl FnOnce(&State) -> Vec<Permission>,
    ) -> Result<(), OperationError> {
        let Self { context, requester } = self;
        let is_limited = master.is_limited(&requester.principal);
        let is_audited = !context.records.lock().is_empty();
        if !is_limited && !is_audited {
            context.is_admitted.store(true, Ordering::Relaxed);
            return Ok(());
        }

        let barrier = if is_limited { master.ready(consistency).await.map(drop) } else { Ok(()) };
        let permissions = master.replica().with_state(required);
        if is_audited {
            self.describe(master, &permissions);
        }
        barrier?;
        Authorizer::local(master, requester)?.require(&permissions).await?;

        if let Some(first) =
            permissions.first().filter(|_| is_limited && consistency == Consistency::Linearizable)
        {
            let keys = master.replica().with_state(|state| first.pass_role_keys(master, state));
            context
                .restricted
                .get_or_init(|| RestrictedCaller { requester: Requester::clone(requester), keys });
        }
        context.permissions.lock().extend(permissions);
        context.is_admitted.store(true, Ordering::Relaxed);
        Ok(())
    }

    /// Replaces the call's audit records with one for each permission.
    fn describe(&self, master: &MasterContext, permissions: &[Permission]) {
        let record = |permission: &Permission| {
            let arns = master.replica().with_state(|state| permission.target_arns(master, state));
            master.audit_record(&self.requester, permission.action(), arns)
        };
        let records = permissions.iter().filter(|permission| permission.is_recorded()).map(record).collect();
        *self.context.records.lock() = records;
    }

    /// Decides for each of `objects` whether the sender has its permission, according to the local state.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the credentials have been revoked.
    pub async fn decide<T: Sync>(
        &self,
        master: &MasterContext,
        objects: &[T],
        permission: impl Fn(&T) -> Vec<Permission>,
    ) -> Result<Vec<Decision>, OperationError> {
        let authorizer = Authorizer::local(master, &self.requester)?;
        if !authorizer.is_restricted() {
            return Ok(vec![Decision::Allowed; objects.len()]);
        }

        let mut decisions = Vec::new();
        for object in objects {
            let mut requests = Vec::new();
            for permission in permission(object) {
                requests.extend(permission.requests(&authorizer)?);
            }
            decisions.push(authorizer.decide(requests).await?);
        }
        Ok(decisions)
    }

    /// Waits until the sender loses its credentials or one of the call's permissions, and returns the denial.
    pub async fn until_denied(&self, master: &MasterContext) -> OperationError {
        loop {
            tokio::time::sleep(REAUTHORIZE_INTERVAL).await;

            let permissions = self.context.permissions.lock().clone();
            let checked = async { Authorizer::local(master, &self.requester)?.require(&permissions).await };
            if let Err(denial) = checked.await {
                return denial;
            }
        }
    }
}
