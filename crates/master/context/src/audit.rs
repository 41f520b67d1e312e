//! The audit trail, which records the principal, source address and outcome of every mutating call.
//!
//! ```text
//! calls that change the state:  recorded in the log entry that makes the change   (crate::call)
//! all other calls:              call ends --> budget --> pending --> one log entry every 100 ms
//! ```
//!
//! **Invariants**
//! - Every state change has an audit record, even if a master crashes. A crash loses only the last 100 ms of
//!   records for calls that did not change the state: rejected calls, and exec, file and port access to
//!   containers.
//! - Rejected calls cannot evict other records. Each caller has a budget (`budget`); beyond it, one record
//!   per minute counts the suppressed calls. An admitted call is always recorded, because it may have had an
//!   effect whatever its outcome. The archive keeps each principal's share of those.

mod budget;

use crate::access::Requester;
use crate::error::OperationError;
use crate::{Consistency, MasterContext};
use barque_model::{AuditHead, AuditRecord, ChainedRecord, Timestamp, limits};
use barque_replica::ProposeError;
use barque_state::command::RecordCalls;
use barque_state::{Command, RequestId};
use budget::Budget;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// The principal that proposes audit log entries.
const PRINCIPAL: &str = "barque:audit";
/// How long records are batched before they are proposed.
const LINGER: Duration = Duration::from_millis(100);
/// Timeout of one proposal attempt.
const PROPOSE_TIMEOUT: Duration = Duration::from_secs(5);
const RETRY_BACKOFF: Duration = Duration::from_secs(1);
/// Maximum number of pending records. Reached only while the masters cannot commit, when almost all calls
/// fail.
const PENDING_MAX: usize = 10_000;
/// Maximum length of a record's resource list, in characters.
const RESOURCES_LENGTH_MAX: usize = 1024;
/// The outcome of a successful call.
pub(crate) const OK: &str = "OK";
/// The outcome of a call whose client disconnected before it completed.
pub(crate) const ABANDONED: &str = "UNKNOWN";
/// The action of a record that counts unrecorded calls.
const NOT_RECORDED: &str = "barque:NotRecorded";

/// Audit records that are not yet in the log.
#[derive(Default)]
pub(crate) struct Trail {
    pending: Mutex<Pending>,
    /// Batches being proposed. Each keeps its request ID across retries, so it is applied exactly once.
    batches: tokio::sync::Mutex<VecDeque<(RequestId, Vec<AuditRecord>)>>,
    wake: Notify,
}

#[derive(Default)]
struct Pending {
    records: Vec<AuditRecord>,
    /// Maps a failed call, without its time and count, to its index in `records`, so that identical failures
    /// share one record.
    failed: BTreeMap<AuditRecord, usize>,
    budget: Budget,
    /// Number of records dropped because the queue was full.
    lost: u32,
}

impl Pending {
    /// Queues a record. `was_admitted` is false if the call was rejected before it could have any effect.
    fn add(&mut self, record: AuditRecord, was_admitted: bool, now: Instant) {
        if record.outcome != OK {
            let kind = AuditRecord { at: Timestamp(0), ..record.clone() };
            if let Some(existing) = self.failed.get(&kind).and_then(|at| self.records.get_mut(*at)) {
                existing.count = existing.count.saturating_add(1);
                return;
            }
            if !was_admitted && !self.budget.spend(&record.principal, now) {
                return;
            }
            if self.records.len() < PENDING_MAX {
                self.failed.insert(kind, self.records.len());
            }
        }
        if self.records.len() < PENDING_MAX {
            self.records.push(record);
        } else {
            self.lost = self.lost.saturating_add(1);
        }
    }

    /// Takes the records that are due at `now`. `None` also takes those that would be due later. `at` is the
    /// time of the records that count suppressed calls.
    fn take(&mut self, now: Option<Instant>, at: Timestamp) -> Vec<AuditRecord> {
        self.failed.clear();
        let mut records = mem::take(&mut self.records);
        let lost = Some((String::new(), mem::take(&mut self.lost))).filter(|(_, count)| *count > 0);
        for (principal, count) in self.budget.take_suppressed(now).into_iter().chain(lost) {
            records.push(AuditRecord { at, count, ..record(principal, None, NOT_RECORDED, String::new()) });
        }
        records
    }
}

/// Returns a record without its time and its master.
fn record(principal: String, source: Option<IpAddr>, action: &str, resources: String) -> AuditRecord {
    AuditRecord {
        at: Timestamp::default(),
        principal,
        source: source.map(|source| source.to_canonical().to_string()).unwrap_or_default(),
        action: action.to_owned(),
        resources,
        outcome: ABANDONED.to_owned(),
        master: String::new(),
        count: 1,
    }
}

impl MasterContext {
    /// Builds the audit record for a call that has not been executed yet.
    pub(crate) fn audit_record(&self, requester: &Requester, action: &str, arns: Vec<String>) -> AuditRecord {
        let record = record(self.identify(&requester.principal).0, requester.source, action, join_arns(arns));
        AuditRecord { at: self.replica().wall_clock(), master: self.own_name(), ..record }
    }

    /// Queues the audit record of an admitted or rejected call.
    pub(crate) fn enqueue_audit_record(&self, record: AuditRecord, was_admitted: bool) {
        let record = AuditRecord { at: self.replica().wall_clock(), ..record };
        self.trail.pending.lock().add(record, was_admitted, Instant::now());
        self.trail.wake.notify_one();
    }

    /// Records a call from an unauthenticated caller, or from one that is not an IAM principal (`agent/ID`).
    /// `outcome` is the error with which the listener rejected it, or `OK` if it was admitted as a host of
    /// the installation.
    pub fn audit_non_principal_call(
        &self,
        caller: &str,
        source: Option<IpAddr>,
        action: &str,
        outcome: &str,
    ) {
        let record = record(caller.to_owned(), source, action, String::new());
        self.enqueue_audit_record(AuditRecord { outcome: outcome.to_owned(), ..record }, outcome == OK);
    }

    /// Runs the audit trail writer until the future is dropped.
    pub async fn run_audit_writer(&self) {
        loop {
            let due_at = self.trail.pending.lock().budget.due_at();
            tokio::select! {
                () = self.trail.wake.notified() => tokio::time::sleep(LINGER).await,
                () = sleep_until_opt(due_at) => {}
            }
            self.write(Some(Instant::now())).await;
        }
    }

    /// Flushes all pending records. Cancel safe: the next call resumes with the unwritten batches.
    pub async fn flush_audit_trail(&self) {
        self.write(None).await;
    }

    async fn write(&self, now: Option<Instant>) {
        let mut batches = self.trail.batches.lock().await;
        let at = self.replica().wall_clock();
        let mut records = self.trail.pending.lock().take(now, at);
        let master = self.own_name();
        records.iter_mut().for_each(|record| record.master.clone_from(&master));
        let new = records.chunks(limits::AUDIT_BATCH_MAX);
        batches.extend(new.map(|batch| (RequestId(rand::random()), batch.to_vec())));
        while let Some((request, records)) = batches.front() {
            let command = Command::RecordCalls(RecordCalls { records: records.clone() });
            match self.replica().propose_with_id(*request, PRINCIPAL, command, PROPOSE_TIMEOUT).await {
                Ok(_) => drop(batches.pop_front()),
                Err(ProposeError::Stopped(_)) => return,
                Err(error) => {
                    tracing::debug!(%error, "failed to write the audit trail; retrying");
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        }
    }

    /// Returns up to `count_max` records after the number `after` from this master's archive, and the head of
    /// the trail.
    ///
    /// # Errors
    ///
    /// Returns an unavailable error if this master's archive cannot be read.
    pub async fn audit_trail(
        &self,
        after: u64,
        count_max: usize,
        consistency: Consistency,
    ) -> Result<(Vec<ChainedRecord>, AuditHead), OperationError> {
        let (head, index) = self.read(consistency, |state| Ok((state.audit(), state.last_applied()))).await?;
        // The archive receives entries shortly after they are applied. An error means that this master is
        // shutting down.
        let _ = self.replica().applied().wait_for(|applied| *applied >= index).await;
        let mut records = self.replica().archive().calls_after(after, count_max).await?;
        // Drop records written after `head` was read.
        records.retain(|record| record.number <= head.count);
        Ok((records, head))
    }

    /// Returns this master's name, which is empty until it is a member.
    fn own_name(&self) -> String {
        self.replica().consensus().name().unwrap_or_default()
    }
}

/// Joins the ARNs of a call's resources, truncated to `RESOURCES_LENGTH_MAX`.
fn join_arns(arns: Vec<String>) -> String {
    let mut text = String::new();
    for arn in arns {
        if text.len() + arn.len() >= RESOURCES_LENGTH_MAX {
            return text + " ...";
        }
        if !text.is_empty() {
            text.push(' ');
        }
        text += &arn;
    }
    text
}

async fn sleep_until_opt(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn finished_record(principal: &str, action: &str, outcome: &str) -> AuditRecord {
        let record = record(principal.to_owned(), None, action, String::new());
        AuditRecord { outcome: outcome.to_owned(), ..record }
    }

    #[test]
    fn coalesces_identical_failures_but_not_successes() {
        let mut pending = Pending::default();
        let now = Instant::now();
        for _ in 0..3 {
            pending.add(finished_record("ann", "ecs:RunTask", "AccessDeniedException"), false, now);
            pending.add(finished_record("ann", "ecs:RunTask", OK), true, now);
        }
        let counts: Vec<u32> =
            pending.take(Some(now), Timestamp(0)).iter().map(|record| record.count).collect();
        assert_eq!(counts, [3, 1, 1, 1]);
        assert!(pending.take(None, Timestamp(0)).is_empty());
    }

    /// Each call uses a different action, as an attacker would to avoid coalescing.
    #[test]
    fn rejected_calls_do_not_evict_successful_ones() {
        let mut pending = Pending::default();
        let now = Instant::now();
        for number in 0..2 * PENDING_MAX {
            pending.add(finished_record("", &number.to_string(), "InvalidSignatureException"), false, now);
        }
        pending.add(finished_record("ann", "ecs:DeleteCluster", OK), true, now);
        let written = pending.take(Some(now), Timestamp(0));
        assert_eq!(written.len(), budget::BURST as usize + 1);
        assert_eq!(written.last().map(|last| last.principal.as_str()), Some("ann"));
        let rest = pending.take(None, Timestamp(0));
        let records: Vec<_> =
            rest.iter().map(|record| (record.action.as_str(), record.count as usize)).collect();
        assert_eq!(records, [(NOT_RECORDED, 2 * PENDING_MAX - budget::BURST as usize)]);
    }

    /// The attacker exhausts its budget, then disconnects from the real call before the response.
    #[test]
    fn records_admitted_call_after_budget_is_exhausted() {
        let mut pending = Pending::default();
        let now = Instant::now();
        for number in 0..2 * budget::BURST {
            pending.add(finished_record("ann", &number.to_string(), "AccessDeniedException"), false, now);
        }
        pending.take(Some(now), Timestamp(0));
        pending.add(finished_record("ann", "barque:WriteFiles", ABANDONED), true, now);
        let records = pending.take(Some(now), Timestamp(0));
        assert_eq!(records.first().map(|record| record.action.as_str()), Some("barque:WriteFiles"));
    }

    #[test]
    fn counts_records_dropped_when_queue_is_full() {
        let mut pending = Pending::default();
        let now = Instant::now();
        for _ in 0..PENDING_MAX + 7 {
            pending.add(finished_record("ann", "ecs:RunTask", OK), true, now);
        }
        let records = pending.take(Some(now), Timestamp(0));
        assert_eq!(records.len(), PENDING_MAX + 1);
        let last = records.last().map(|last| (last.action.as_str(), last.count));
        assert_eq!(last, Some((NOT_RECORDED, 7)));
    }
}
