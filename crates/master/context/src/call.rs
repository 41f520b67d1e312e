//! The lifecycle of a call, from authorization to its audit record.
//!
//! ```text
//! surface: MasterContext::begin_* > Call::serve   the operation calls CallHandle::authorize with its typed input; its
//!                                                 first change and the audit record share a log entry
//!                                 > Call::end     queues any remaining audit records
//! ```
//!
//! A service that derives its own access requests checks them with [`Call::authorizer`], and runs in [`Call::execute`].
//!
//! **Invariants**
//! - A call that has not been authorized cannot propose a change.
//! - A change made for a caller is never in the log without the audit record of the call.
//! - A permission, key or host that was revoked before the call arrived is not honored, whichever master
//!   received the revocation: callers are authorized against a state at least as recent as their call, unless they
//!   ask for a stale read. The root user does not wait for a read index.
//! - Tasks never get a role that the caller may not pass, even if the names in the call resolve differently
//!   after authorization.
//!
//! The call is passed to operations through a task-local variable. Work spawned on another task is not
//! associated with any call.

mod handle;

pub use handle::CallHandle;

use crate::access::{Authorizer, Permission, Requester};
use crate::audit::{ABANDONED, OK};
use crate::error::{ErrorKind, OperationError};
use crate::{Caller, Consistency, MasterContext, precondition};
use barque_model::{AuditRecord, Timestamp};
use barque_policy::RequestContext;
use barque_replica::ReadError;
use barque_state::{Command, Output};
use barque_telemetry::{ApiRequest, RequestId};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

tokio::task_local! {
    /// The call that the current task is executing.
    static CURRENT_CALL: Arc<CallContext>;
}

/// A call in progress. A mutating call is recorded in the audit trail regardless of its outcome.
pub struct Call {
    master: MasterContext,
    context: Arc<CallContext>,
    outcome: String,
    request_id: Option<RequestId>,
}

/// The part of a call that operations can access.
struct CallContext {
    /// One record per mutating action.
    records: Mutex<Vec<AuditRecord>>,
    /// What [`CallHandle::authorize`] has allowed. A long-running call needs it for as long as it lasts.
    permissions: Mutex<Vec<Permission>>,
    recorded: Mutex<Recorded>,
    /// Whether the call was admitted and may have had an effect.
    is_admitted: AtomicBool,
    /// Set when a caller that needs policies has been authorized after a read barrier.
    restricted: OnceLock<RestrictedCaller>,
}

/// Whether the audit records are in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Recorded {
    No,
    InFlight,
    Yes,
}

/// A restricted caller and the condition keys for its `iam:PassRole` checks.
struct RestrictedCaller {
    requester: Requester,
    keys: RequestContext,
}

impl std::fmt::Debug for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call").field("records", &self.context.records).finish_non_exhaustive()
    }
}

impl Call {
    /// Returns the handle with which operations authorize this call for `requester`.
    #[must_use]
    pub fn handle(&self, requester: Requester) -> CallHandle {
        CallHandle::new(Arc::clone(&self.context), requester)
    }

    /// Runs `work` in the context of this call. The work must authorize the call through its [`CallHandle`].
    pub async fn serve<F: Future>(&self, work: F) -> F::Output {
        CURRENT_CALL.scope(Arc::clone(&self.context), work).await
    }

    /// Checks that the call has been authorized. A surface does so before it sends a result.
    ///
    /// # Errors
    ///
    /// Returns a server error, because only a defect lets an operation succeed without authorization.
    pub fn require_admission(&self) -> Result<(), OperationError> {
        self.context.require_admission()
    }

    /// Charges the call's audit record to the budget for rejected calls, although the call was executed.
    pub fn reject(&self) {
        self.context.is_admitted.store(false, Ordering::Relaxed);
    }

    /// Returns the authorizer of the call, for a service that derives its own access requests.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` if the credentials have been revoked, or an unavailable error if no
    /// leader provides a read index.
    pub async fn authorizer<'a>(
        &'a self,
        requester: &'a Requester,
    ) -> Result<Authorizer<'a>, OperationError> {
        let authorizer = Authorizer::load(&self.master, requester).await?;
        if authorizer.is_limited() {
            let keys = RequestContext::new();
            self.context.restricted.get_or_init(|| RestrictedCaller { requester: requester.clone(), keys });
        }
        Ok(authorizer)
    }

    /// Admits a call that its service has authorized, and runs `work` in its context.
    pub async fn execute<F: Future>(&self, work: F) -> F::Output {
        self.context.is_admitted.store(true, Ordering::Relaxed);
        self.serve(work).await
    }

    /// Ends the call with the given error type, or successfully for `None`.
    pub fn end(mut self, error: Option<&str>) {
        error.unwrap_or(OK).clone_into(&mut self.outcome);
    }
}

impl Call {
    /// Logs the audit records together with the request ID, which the audit trail does not store.
    fn log(&self) {
        let request_id = self.request_id.map(tracing::field::display);
        let outcome = &self.outcome;
        for AuditRecord { action, principal, source, resources, .. } in &*self.context.records.lock() {
            // Rejected calls are not rate limited, so they must not be able to fill the log.
            if self.context.is_admitted.load(Ordering::Relaxed) {
                tracing::info!(request_id, %action, principal, %source, resources, %outcome, "served a call");
            } else {
                tracing::debug!(request_id, %action, principal, %source, resources, %outcome, "rejected a call");
            }
        }
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        self.log();
        // A call that failed after changing the state gets two records: one with the change and one for the
        // failure.
        if self.outcome == OK && *self.context.recorded.lock() == Recorded::Yes {
            return;
        }
        let was_admitted = self.context.is_admitted.load(Ordering::Relaxed);
        for record in std::mem::take(&mut *self.context.records.lock()) {
            let record = AuditRecord { outcome: self.outcome.clone(), ..record };
            self.master.enqueue_audit_record(record, was_admitted);
        }
    }
}

impl CallContext {
    fn require_admission(&self) -> Result<(), OperationError> {
        if self.is_admitted.load(Ordering::Relaxed) {
            return Ok(());
        }
        Err(OperationError::new(ErrorKind::Server, "The operation did not authorize the call."))
    }

    /// Returns the audit records to attach to the call's first change. Returns none if they are already
    /// attached.
    fn claim_records(&self, at: Timestamp) -> Vec<AuditRecord> {
        let mut recorded = self.recorded.lock();
        if *recorded != Recorded::No {
            return Vec::new();
        }
        *recorded = Recorded::InFlight;
        let mark_ok = |record: &AuditRecord| AuditRecord { at, outcome: OK.to_owned(), ..record.clone() };
        self.records.lock().iter().map(mark_ok).collect()
    }

    /// Records whether the change that carried the audit records was applied.
    fn set_recorded(&self, is_applied: bool) {
        *self.recorded.lock() = if is_applied { Recorded::Yes } else { Recorded::No };
    }
}

impl MasterContext {
    /// Begins a call that has no audit record.
    #[must_use]
    pub fn begin_read(&self) -> Call {
        self.begin_with(Vec::new())
    }

    /// Begins a call that performs one mutating action on the resources `arns`. [`CallHandle::authorize`] replaces
    /// both with those of the permissions.
    #[must_use]
    pub fn begin_action(&self, requester: &Requester, action: &str, arns: Vec<String>) -> Call {
        self.begin_with(vec![self.audit_record(requester, action, arns)])
    }

    fn begin_with(&self, records: Vec<AuditRecord>) -> Call {
        let context = CallContext {
            records: Mutex::new(records),
            permissions: Mutex::default(),
            recorded: Mutex::new(Recorded::No),
            is_admitted: AtomicBool::new(false),
            restricted: OnceLock::new(),
        };
        let outcome = ABANDONED.to_owned();
        let request_id = ApiRequest::current_id();
        Call { master: self.clone(), context: Arc::new(context), outcome, request_id }
    }

    /// Waits until a read of the local state satisfies `consistency` and returns the log index for that read.
    /// Does not wait again if authorization of the current call has already performed a linearizable read.
    ///
    /// # Errors
    ///
    /// See [`ReadError`].
    pub async fn ready(&self, consistency: Consistency) -> Result<u64, ReadError> {
        let is_current = CURRENT_CALL.try_with(|context| context.restricted.get().is_some()).unwrap_or(false);
        self.replica().ready(if is_current { Consistency::Stale } else { consistency }).await
    }

    /// Writes the current call's audit records to the log immediately, marked as successful. Used for calls
    /// that may terminate this master.
    pub async fn flush_current_call(&self) {
        let Ok(context) = CURRENT_CALL.try_with(Arc::clone) else { return };
        for record in context.claim_records(self.replica().wall_clock()) {
            self.enqueue_audit_record(record, true);
        }
        self.flush_audit_trail().await;
        context.set_recorded(true);
    }

    /// Returns the [owner](barque_state::store::Row::owner) of the rows that the current call creates.
    #[must_use]
    pub fn current_owner(&self) -> Option<String> {
        let caller =
            CURRENT_CALL.try_with(|context| Some(context.restricted.get()?.requester.principal.clone()));
        caller.ok()?.filter(|principal| !self.is_administrator(principal)).map(|principal| principal.payer())
    }

    /// Checks that the caller may pass the roles that `command` assigns to tasks.
    async fn authorize_pass_roles(
        &self,
        context: &CallContext,
        command: &Command,
    ) -> Result<(), OperationError> {
        let Some(RestrictedCaller { requester, keys }) = context.restricted.get() else { return Ok(()) };
        let requests = self.replica().with_state(|state| self.pass_role_requests(state, command, keys));

        // A command that passes no role must commit even if the call has revoked the caller's own credentials.
        if requests.is_empty() { Ok(()) } else { Authorizer::local(self, requester)?.check(requests).await }
    }

    /// Proposes a command on behalf of a caller.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` for a managed resource or a role that the caller may not pass,
    /// `LimitExceededException` beyond the caller's share of a limit, the rejection of the state machine, or the reason why the proposal failed.
    pub async fn propose(&self, caller: &Caller, command: Command) -> Result<Output, OperationError> {
        self.check_ownership(caller, &command)?;
        let context = CURRENT_CALL.try_with(Arc::clone).ok();
        if let Some(context) = &context {
            context.require_admission()?;
            self.authorize_pass_roles(context, &command).await?;
        }

        let requester = context.as_ref().and_then(|context| Some(&context.restricted.get()?.requester));
        let log_grants = Box::pin(self.log_grant_writes(requester, command.inner())).await?;
        let command = self.attach_claims(self.attach_pending_commit(command), log_grants)?;
        let command = precondition::attach(command);

        let records = context
            .as_ref()
            .map(|context| context.claim_records(self.replica().wall_clock()))
            .unwrap_or_default();
        let carrier = context.filter(|_| !records.is_empty());
        let applied = self.replica().propose_audited(records, &caller.principal, command).await;
        let has_changed = applied.as_ref().is_ok_and(|applied| !applied.events.is_empty());
        let outcome = match applied {
            Ok(applied) => applied.outcome.map_err(OperationError::from),
            Err(error) => Err(error.into()),
        };
        if let Some(context) = carrier {
            context.set_recorded(outcome.is_ok());
        }
        if outcome.is_ok() {
            precondition::settle(has_changed);
        }
        outcome
    }
}
