//! The audit trail: who asked for which change, from where, and what came of it.
//!
//! ```text
//! what has changed the state:  its record is in the entry that changes it   (crate::call)
//! all other calls:             their end --> budget --> pending --> each tenth of a second: one entry of the log
//! ```
//!
//! **Invariants**
//! - No change of the state is without its record, whichever master dies when. One that dies takes with it the records of its
//!   last tenth of a second that changed nothing there: of refused calls, and of commands, files and ports of containers.
//! - Refused calls do not push out what others have done: each caller has so many (`budget`), and after that one record a
//!   minute that says how many more there were. A call that was let in is told in any case: it may have done something, however
//!   it ended.

mod budget;

use crate::access::Attempt;
use crate::error::OperationError;
use crate::{Consistency, Operations};
use barque_model::{AuditHead, AuditRecord, ChainedRecord, Timestamp, limits};
use barque_replica::{ProposeError, wall_clock};
use barque_state::command::RecordCalls;
use barque_state::{Command, RequestId};
use budget::Budget;
use parking_lot::Mutex;
use std::collections::{BTreeMap, VecDeque};
use std::mem;
use std::net::IpAddr;
use std::time::{Duration, Instant};
use tokio::sync::Notify;

/// In whose name the trail is written.
const PRINCIPAL: &str = "barque:audit";
/// How long calls are collected for one entry.
const LINGER: Duration = Duration::from_millis(100);
/// How long one try may take, and how far tries are apart.
const PROPOSE_TIME_MAX: Duration = Duration::from_secs(5);
const PAUSE: Duration = Duration::from_secs(1);
/// Calls that may be pending. More happen only while the masters cannot write, and then hardly one succeeds.
const PENDING_MAX: usize = 10_000;
/// Characters of a record's resources.
const RESOURCES_LENGTH_MAX: usize = 1024;
/// The outcome of a call that did what it wished.
pub(crate) const OK: &str = "OK";
/// The outcome of a call whose caller did not wait for its end.
pub(crate) const ABANDONED: &str = "UNKNOWN";
/// What stands for calls without a record of their own.
const NOT_RECORDED: &str = "barque:NotRecorded";

/// Calls that are not in the log yet.
#[derive(Default)]
pub(crate) struct Trail {
    pending: Mutex<Pending>,
    /// Entries that are being written. Each keeps its id until it is known to be in the log, and so is there once.
    batches: tokio::sync::Mutex<VecDeque<(RequestId, Vec<AuditRecord>)>>,
    wake: Notify,
}

#[derive(Default)]
struct Pending {
    records: Vec<AuditRecord>,
    /// Calls that did not do what they wished, without their time and count, and where they are: many of a kind are one record.
    failed: BTreeMap<AuditRecord, usize>,
    budget: Budget,
    /// Calls for which there was no room.
    lost: u32,
}

impl Pending {
    /// `was_let_in`: whether the call was, or was refused before anything could come of it.
    fn add(&mut self, record: AuditRecord, was_let_in: bool, now: Instant) {
        if record.outcome != OK {
            let kind = AuditRecord { at: Timestamp(0), ..record.clone() };
            if let Some(known) = self.failed.get(&kind).and_then(|at| self.records.get_mut(*at)) {
                known.count = known.count.saturating_add(1);
                return;
            }
            if !was_let_in && !self.budget.spend(&record.principal, now) {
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

    /// What is to be written at this moment; with `None` also what would come later.
    fn take(&mut self, now: Option<Instant>) -> Vec<AuditRecord> {
        self.failed.clear();
        let mut records = mem::take(&mut self.records);
        let lost = Some((String::new(), mem::take(&mut self.lost))).filter(|(_, count)| *count > 0);
        for (principal, count) in self.budget.left_out(now).into_iter().chain(lost) {
            records.push(AuditRecord { count, ..record(principal, None, NOT_RECORDED, String::new()) });
        }
        records
    }
}

fn record(principal: String, source: Option<IpAddr>, action: &str, resources: String) -> AuditRecord {
    AuditRecord {
        at: wall_clock(),
        principal,
        source: source.map(|source| source.to_canonical().to_string()).unwrap_or_default(),
        action: action.to_owned(),
        resources,
        outcome: ABANDONED.to_owned(),
        master: String::new(),
        count: 1,
    }
}

impl Operations {
    /// The record of a call, as far as it is known before it is made.
    pub(crate) fn record_of(&self, attempt: &Attempt<'_>) -> AuditRecord {
        let arn = attempt.asker.principal.arn(self.scope());
        let resources = self.resources_of(attempt);
        let record = record(arn, attempt.asker.source, attempt.rule.action, resources);
        AuditRecord { master: self.own_name(), ..record }
    }

    /// Writes a call down soon, whether it was let in or refused.
    pub(crate) fn write_down(&self, record: AuditRecord, was_let_in: bool) {
        let record = AuditRecord { at: wall_clock(), ..record };
        self.trail.pending.lock().add(record, was_let_in, Instant::now());
        self.trail.wake.notify_one();
    }

    /// Records a call of somebody who is no principal here (`agent/ID`), or showed not who he is. It was refused at the door with the error
    /// `outcome`, or he was let in as a machine of the installation: `OK`.
    pub fn note_stranger(&self, who: &str, source: Option<IpAddr>, action: &str, outcome: &str) {
        let record = record(who.to_owned(), source, action, String::new());
        self.write_down(AuditRecord { outcome: outcome.to_owned(), ..record }, outcome == OK);
    }

    /// Writes the trail, for as long as it is polled.
    pub async fn keep_audit_trail(&self) {
        loop {
            let due_at = self.trail.pending.lock().budget.due_at();
            tokio::select! {
                () = self.trail.wake.notified() => tokio::time::sleep(LINGER).await,
                () = reached(due_at) => {}
            }
            self.write(Some(Instant::now())).await;
        }
    }

    /// Writes all that is pending. Who gives up waiting loses nothing: the next one goes on where he stopped.
    pub async fn write_audit_trail(&self) {
        self.write(None).await;
    }

    async fn write(&self, now: Option<Instant>) {
        let mut batches = self.trail.batches.lock().await;
        let mut records = self.trail.pending.lock().take(now);
        let master = self.own_name();
        records.iter_mut().for_each(|record| record.master.clone_from(&master));
        let new = records.chunks(limits::AUDIT_BATCH_MAX);
        batches.extend(new.map(|batch| (RequestId(rand::random()), batch.to_vec())));
        while let Some((request, records)) = batches.front() {
            let command = Command::RecordCalls(RecordCalls { records: records.clone() });
            match self.replica().propose_as(*request, PRINCIPAL, command, PROPOSE_TIME_MAX).await {
                Ok(_) => drop(batches.pop_front()),
                Err(ProposeError::Stopped(_)) => return,
                Err(error) => {
                    tracing::debug!(%error, "the audit trail cannot be written now");
                    tokio::time::sleep(PAUSE).await;
                }
            }
        }
    }

    /// The trail after the record of this number, as far as this master has it, and its end.
    ///
    /// # Errors
    /// Unavailable if the archive of this master cannot be read.
    pub async fn audit_trail(
        &self,
        after: u64,
        count_max: usize,
        consistency: Consistency,
    ) -> Result<(Vec<ChainedRecord>, AuditHead), OperationError> {
        let (head, index) = self.read(consistency, |state| Ok((state.audit(), state.last_applied()))).await?;
        // The archive is told of entries a moment after they are applied. An error means that this master ends.
        let _ = self.replica().applied().wait_for(|applied| *applied >= index).await;
        let mut records = self.replica().archive().calls_after(after, count_max).await?;
        // What came since then would seem to be after the end.
        records.retain(|record| record.number <= head.count);
        Ok((records, head))
    }

    /// The name of this master; empty until it is a member.
    fn own_name(&self) -> String {
        self.replica().consensus().name().unwrap_or_default()
    }

    /// ARNs of what a call is about, as many as there is room for.
    fn resources_of(&self, attempt: &Attempt<'_>) -> String {
        let mut text = String::new();
        for arn in self.subjects(attempt) {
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
}

async fn reached(at: Option<Instant>) {
    match at {
        Some(at) => tokio::time::sleep_until(at.into()).await,
        None => std::future::pending().await,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn ended(principal: &str, action: &str, outcome: &str) -> AuditRecord {
        let record = record(principal.to_owned(), None, action, String::new());
        AuditRecord { outcome: outcome.to_owned(), ..record }
    }

    #[test]
    fn many_refusals_of_a_kind_are_one_record_and_what_succeeds_is_never_joined() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        for _ in 0..3 {
            pending.add(ended("ann", "ecs:RunTask", "AccessDeniedException"), false, now);
            pending.add(ended("ann", "ecs:RunTask", OK), true, now);
        }
        let counts: Vec<u32> = pending.take(Some(now)).iter().map(|record| record.count).collect();
        assert_eq!(counts, [3, 1, 1, 1]);
        assert!(pending.take(None).is_empty());
    }

    /// Each with another action, as somebody would do who knows that equal ones are joined.
    #[test]
    fn refused_calls_push_out_nothing_that_was_done() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        for number in 0..2 * PENDING_MAX {
            pending.add(ended("", &number.to_string(), "InvalidSignatureException"), false, now);
        }
        pending.add(ended("ann", "ecs:DeleteCluster", OK), true, now);
        let written = pending.take(Some(now));
        assert_eq!(written.len(), budget::AT_ONCE as usize + 1);
        assert_eq!(written.last().map(|last| last.principal.as_str()), Some("ann"));
        let rest = pending.take(None);
        let told: Vec<_> =
            rest.iter().map(|record| (record.action.as_str(), record.count as usize)).collect();
        assert_eq!(told, [(NOT_RECORDED, 2 * PENDING_MAX - budget::AT_ONCE as usize)]);
    }

    /// He spends his budget first, and hangs up on the call that counts before it is answered.
    #[test]
    fn nobody_hides_what_he_did_behind_what_he_was_refused() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        for number in 0..2 * budget::AT_ONCE {
            pending.add(ended("ann", &number.to_string(), "AccessDeniedException"), false, now);
        }
        pending.take(Some(now));
        pending.add(ended("ann", "barque:WriteFiles", ABANDONED), true, now);
        let told = pending.take(Some(now));
        assert_eq!(told.first().map(|record| record.action.as_str()), Some("barque:WriteFiles"));
    }

    #[test]
    fn calls_without_room_are_counted() {
        let (mut pending, now) = (Pending::default(), Instant::now());
        for _ in 0..PENDING_MAX + 7 {
            pending.add(ended("ann", "ecs:RunTask", OK), true, now);
        }
        let records = pending.take(Some(now));
        assert_eq!(records.len(), PENDING_MAX + 1);
        let last = records.last().map(|last| (last.action.as_str(), last.count));
        assert_eq!(last, Some((NOT_RECORDED, 7)));
    }
}
