//! One call, from the door to its record.
//!
//! ```text
//! surface: Operations::begin --> Call::admit      may he, as of now?
//!                            --> Call::carry_out  the operation: its first change and the call's record are one entry of the log
//!                            --> Call::end        whatever else is to be told, in the trail
//! ```
//!
//! **Invariants**
//! - What is changed for a caller is never in the log without the record of his call.
//! - A right, a key or a machine that was taken away before the call came counts no more, whichever master was told of that: those
//!   whom policies bind are judged by a state as new as their call. Administrators wait for nobody.
//! - Tasks get no role that their caller may not pass, whatever the names in his call have come to mean since he was judged.
//!
//! Operations are not handed the call: it is that of the task that they run in. What runs in another is nobody's call.

use crate::access::{Asker, Attempt, Effect};
use crate::audit::{ABANDONED, OK};
use crate::error::OperationError;
use crate::{Caller, Consistency, Operations};
use barque_model::AuditRecord;
use barque_policy::Facts;
use barque_replica::{ReadError, wall_clock};
use barque_state::{Command, Output};
use parking_lot::Mutex;
use std::sync::atomic::{AtomicBool, Ordering};
use std::sync::{Arc, OnceLock};

tokio::task_local! {
    /// The call that the present task carries out.
    static PRESENT: Arc<Doing>;
}

/// A call that is under way. However it ends, it is in the audit trail if it was to change something.
pub struct Call {
    operations: Operations,
    doing: Arc<Doing>,
    outcome: String,
}

/// What the operations behind a call know of it.
struct Doing {
    /// One for each thing that it is to change.
    records: Vec<AuditRecord>,
    recorded: Mutex<Recorded>,
    /// Whether it was let in, and may have done something.
    is_under_way: AtomicBool,
    /// Set once a caller whom policies bind was let in.
    bound: OnceLock<Bound>,
}

/// Whether the records are in the log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Recorded {
    No,
    Perhaps,
    Yes,
}

/// A caller whom policies bind, and what is known of his call where he passes a role.
struct Bound {
    asker: Asker,
    facts: Facts,
}

impl std::fmt::Debug for Call {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Call").field("records", &self.doing.records).finish_non_exhaustive()
    }
}

impl Call {
    /// Whether it may be made. `attempts` are all that it does. Whom policies bind waits until this master is as new as
    /// `consistency` says.
    ///
    /// # Errors
    /// `AccessDeniedException` in AWS's words; unavailable if no leader says how new this master is.
    pub async fn admit(
        &self,
        attempts: &[Attempt<'_>],
        consistency: Consistency,
    ) -> Result<(), OperationError> {
        let is_bound = self.operations.authorize(attempts, consistency).await?;
        let first = attempts.first().filter(|_| is_bound && consistency == Consistency::Linearizable);
        if let Some(attempt) = first {
            let (asker, facts) = (attempt.asker.clone(), self.operations.facts_of_passing(attempt)?);
            // A second admission would say the same.
            let _ = self.doing.bound.set(Bound { asker, facts });
        }
        Ok(())
    }

    /// Does what was asked for.
    pub async fn carry_out<F: Future>(&self, work: F) -> F::Output {
        self.doing.is_under_way.store(true, Ordering::Relaxed);
        PRESENT.scope(Arc::clone(&self.doing), work).await
    }

    /// The call was answered: with this type of error, or as it wished.
    pub fn end(mut self, error: Option<&str>) {
        error.unwrap_or(OK).clone_into(&mut self.outcome);
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        // One that failed after it had changed something has both records.
        if self.outcome == OK && *self.doing.recorded.lock() == Recorded::Yes {
            return;
        }
        let was_let_in = self.doing.is_under_way.load(Ordering::Relaxed);
        for record in &self.doing.records {
            let record = AuditRecord { outcome: self.outcome.clone(), ..record.clone() };
            self.operations.write_down(record, was_let_in);
        }
    }
}

impl Doing {
    /// The records, for the first change that takes them along.
    fn hand_over(&self) -> Vec<AuditRecord> {
        let mut recorded = self.recorded.lock();
        if *recorded != Recorded::No {
            return Vec::new();
        }
        *recorded = Recorded::Perhaps;
        let done =
            |record: &AuditRecord| AuditRecord { at: wall_clock(), outcome: OK.to_owned(), ..record.clone() };
        self.records.iter().map(done).collect()
    }

    /// What became of the change that took them.
    fn arrived(&self, is_done: bool) {
        *self.recorded.lock() = if is_done { Recorded::Yes } else { Recorded::No };
    }
}

impl Operations {
    /// Begins a call that does all of this.
    #[must_use]
    pub fn begin(&self, attempts: &[Attempt<'_>]) -> Call {
        let changes = attempts.iter().filter(|attempt| attempt.rule.effect == Effect::Changes);
        let records = changes.map(|attempt| self.record_of(attempt)).collect();
        let doing = Doing {
            records,
            recorded: Mutex::new(Recorded::No),
            is_under_way: AtomicBool::new(false),
            bound: OnceLock::new(),
        };
        Call { operations: self.clone(), doing: Arc::new(doing), outcome: ABANDONED.to_owned() }
    }

    /// Waits until a read of the state here satisfies `consistency`; answers with the index that it is true for. A call whose
    /// caller had to be judged by a new state has that already.
    ///
    /// # Errors
    /// See [`ReadError`].
    pub async fn ready(&self, consistency: Consistency) -> Result<u64, ReadError> {
        let is_new = PRESENT.try_with(|doing| doing.bound.get().is_some()).unwrap_or(false);
        self.replica().ready(if is_new { Consistency::Stale } else { consistency }).await
    }

    /// Puts the present call into the log now, as one that did what it wished: for one whose end this master may not live to see.
    pub(crate) async fn write_down_now(&self) {
        let Ok(doing) = PRESENT.try_with(Arc::clone) else { return };
        for record in doing.hand_over() {
            self.write_down(record, true);
        }
        self.write_audit_trail().await;
        doing.arrived(true);
    }

    /// Changes the state for a caller.
    pub(crate) async fn propose(&self, caller: &Caller, command: Command) -> Result<Output, OperationError> {
        let doing = PRESENT.try_with(Arc::clone).ok();
        if let Some(Bound { asker, facts }) = doing.as_ref().and_then(|doing| doing.bound.get()) {
            self.may_pass_roles(asker, facts, &command)?;
        }
        let records = doing.as_ref().map(|doing| doing.hand_over()).unwrap_or_default();
        let carrier = doing.filter(|_| !records.is_empty());
        let applied = self.replica().propose_for(records, &caller.principal, command).await;
        let outcome = match applied {
            Ok(applied) => applied.outcome.map_err(OperationError::from),
            Err(error) => Err(error.into()),
        };
        if let Some(doing) = carrier {
            doing.arrived(outcome.is_ok());
        }
        outcome
    }
}
