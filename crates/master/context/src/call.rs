//! The lifecycle of a call, from authorization to its audit record.
//!
//! ```text
//! surface: MasterContext::begin --> Call::admit    authorizes against the current state
//!                            --> Call::execute  runs the operation; its first change and the audit record share a log entry
//!                            --> Call::end      queues any remaining audit records
//! ```
//!
//! **Invariants**
//! - A change made for a caller is never in the log without the audit record of the call.
//! - A permission, key or host that was revoked before the call arrived is not honored, whichever master
//!   received the revocation: restricted callers are authorized against a state at least as recent as their
//!   call. Administrators do not wait for a read index.
//! - Tasks never get a role that the caller may not pass, even if the names in the call resolve differently
//!   after authorization.
//!
//! The call is passed to operations through a task-local variable. Work spawned on another task is not
//! associated with any call.

use crate::access::{Attempt, Authorizer, Effect, Requester};
use crate::audit::{ABANDONED, OK};
use crate::error::OperationError;
use crate::{Caller, Consistency, MasterContext};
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
    records: Vec<AuditRecord>,
    recorded: Mutex<Recorded>,
    /// Whether the call was admitted and may have had an effect.
    is_admitted: AtomicBool,
    /// Set when a restricted caller is admitted.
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
    facts: RequestContext,
}

impl std::fmt::Debug for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call").field("records", &self.context.records).finish_non_exhaustive()
    }
}

impl Call {
    /// Authorizes the call, whose actions are `attempts`. For a restricted caller, first waits until the
    /// local state satisfies `consistency`.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` with AWS's message, or an unavailable error if no leader provides a
    /// read index.
    pub async fn admit(
        &self,
        attempts: &[Attempt<'_>],
        consistency: Consistency,
    ) -> Result<(), OperationError> {
        let is_restricted = self.master.authorize(attempts, consistency).await?;
        let first = attempts.first().filter(|_| is_restricted && consistency == Consistency::Linearizable);
        if let Some(attempt) = first {
            let requester = attempt.requester.clone();
            let facts = self.master.pass_role_facts(attempt)?;
            // A second admission would store the same value.
            let _ = self.context.restricted.set(RestrictedCaller { requester, facts });
        }
        Ok(())
    }

    /// Returns the authorizer of the call. This replaces [`Call::admit`] for a surface that derives its own access
    /// requests.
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
        if let Some((_, facts)) = &authorizer.restriction {
            // A second admission would store the same value.
            let _ = self
                .context
                .restricted
                .set(RestrictedCaller { requester: requester.clone(), facts: facts.clone() });
        }
        Ok(authorizer)
    }

    /// Runs `work` in the context of this call.
    pub async fn execute<F: Future>(&self, work: F) -> F::Output {
        self.context.is_admitted.store(true, Ordering::Relaxed);
        CURRENT_CALL.scope(Arc::clone(&self.context), work).await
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
        for AuditRecord { action, principal, source, resources, .. } in &self.context.records {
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
        // Anyone can send unsigned calls, so their failures are subject to the budget for rejected calls.
        if self.outcome != OK && self.context.records.iter().any(|record| record.principal.is_empty()) {
            self.context.is_admitted.store(false, Ordering::Relaxed);
        }
        self.log();
        // A call that failed after changing the state gets two records: one with the change and one for the
        // failure.
        if self.outcome == OK && *self.context.recorded.lock() == Recorded::Yes {
            return;
        }
        let was_admitted = self.context.is_admitted.load(Ordering::Relaxed);
        for record in &self.context.records {
            let record = AuditRecord { outcome: self.outcome.clone(), ..record.clone() };
            self.master.enqueue_audit_record(record, was_admitted);
        }
    }
}

impl CallContext {
    /// Returns the audit records to attach to the call's first change. Returns none if they are already
    /// attached.
    fn claim_records(&self, at: Timestamp) -> Vec<AuditRecord> {
        let mut recorded = self.recorded.lock();
        if *recorded != Recorded::No {
            return Vec::new();
        }
        *recorded = Recorded::InFlight;
        let mark_ok = |record: &AuditRecord| AuditRecord { at, outcome: OK.to_owned(), ..record.clone() };
        self.records.iter().map(mark_ok).collect()
    }

    /// Records whether the change that carried the audit records was applied.
    fn set_recorded(&self, is_applied: bool) {
        *self.recorded.lock() = if is_applied { Recorded::Yes } else { Recorded::No };
    }
}

impl MasterContext {
    /// Begins a call that performs the actions in `attempts`.
    #[must_use]
    pub fn begin(&self, attempts: &[Attempt<'_>]) -> Call {
        let changes = attempts.iter().filter(|attempt| attempt.rule.effect == Effect::Changes);
        let record = |attempt: &Attempt<'_>| {
            self.audit_record(attempt.requester, attempt.rule.action, self.target_arns(attempt))
        };
        self.begin_with(changes.map(record).collect())
    }

    /// Begins a call that performs one mutating action on the resources `arns`.
    #[must_use]
    pub fn begin_action(&self, requester: &Requester, action: &str, arns: Vec<String>) -> Call {
        self.begin_with(vec![self.audit_record(requester, action, arns)])
    }

    fn begin_with(&self, records: Vec<AuditRecord>) -> Call {
        let context = CallContext {
            records,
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

    /// Proposes a command on behalf of a caller.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` for a managed resource or a role that the caller may not pass, the
    /// rejection of the state machine, or the reason why the proposal failed.
    pub async fn propose(&self, caller: &Caller, command: Command) -> Result<Output, OperationError> {
        self.check_ownership(caller, &command)?;
        let context = CURRENT_CALL.try_with(Arc::clone).ok();
        if let Some(RestrictedCaller { requester, facts }) =
            context.as_ref().and_then(|context| context.restricted.get())
        {
            self.authorize_pass_roles(requester, facts, &command)?;
        }
        let command = self.attach_pending_commit(command);
        let records = context
            .as_ref()
            .map(|context| context.claim_records(self.replica().wall_clock()))
            .unwrap_or_default();
        let carrier = context.filter(|_| !records.is_empty());
        let applied = self.replica().propose_audited(records, &caller.principal, command).await;
        let outcome = match applied {
            Ok(applied) => applied.outcome.map_err(OperationError::from),
            Err(error) => Err(error.into()),
        };
        if let Some(context) = carrier {
            context.set_recorded(outcome.is_ok());
        }
        outcome
    }
}
