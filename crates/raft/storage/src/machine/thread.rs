//! The worker that owns the state machine.

use super::usage::Counted;
use super::{Encode, Machine, Position};
use crate::error::Halt;
use crate::snapshot::SnapshotFile;
use crate::types::{SnapshotMeta, StoredMembership, TypeConfig};
use crate::worker::{Done, Worker, Workers};
use openraft::EntryPayload;
use openraft::storage::{ApplyResponder, EntryResponder};
use parking_lot::RwLock;
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;

/// openraft sends one job at a time, but a few may overlap.
const QUEUE_CAPACITY: usize = 16;

type Responders = Vec<ApplyResponder<TypeConfig>>;

/// A request to the apply worker.
pub(super) enum Job {
    /// Applies entries and returns their responders.
    Apply(Vec<EntryResponder<TypeConfig>>, Done<Responders>),
    /// Captures the state.
    Capture(Done<(SnapshotMeta, Encode)>),
    /// Replaces the state with a snapshot, and returns its uncompressed size in bytes.
    Restore(SnapshotFile, Done<u64>),
}

/// Starts a worker that takes ownership of `machine`.
pub(super) fn start<M: Machine>(
    workers: &dyn Workers,
    machine: M,
    position: Arc<RwLock<Position>>,
) -> io::Result<Worker<Job>> {
    Worker::start(workers, "apply", QUEUE_CAPACITY, |mut jobs| async move {
        let mut worker = ApplyWorker { machine, position, halt: None };
        while let Some(job) = jobs.recv().await {
            worker.handle(job);
        }
    })
}

struct ApplyWorker<M> {
    machine: M,
    position: Arc<RwLock<Position>>,
    /// After a halt nothing more is applied, because an entry may have been applied only in part.
    halt: Option<Halt>,
}

impl<M: Machine> ApplyWorker<M> {
    fn handle(&mut self, job: Job) {
        match job {
            Job::Apply(entries, done) => drop(done.send(self.guarded(|worker| worker.apply(entries)))),
            Job::Capture(done) => drop(done.send(self.guarded(|worker| Ok(worker.capture())))),
            Job::Restore(snapshot, done) => drop(done.send(self.guarded(|worker| worker.restore(&snapshot)))),
        }
    }

    /// Runs `work` unless the machine has halted. An error or panic halts it permanently.
    fn guarded<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T, Halt>) -> io::Result<T> {
        if let Some(halt) = &self.halt {
            return Err(io::Error::other(halt.clone()));
        }
        let result = catch_unwind(AssertUnwindSafe(|| work(self)));
        let result = result
            .unwrap_or_else(|_| Err(Halt::new("the state machine panicked; see the log for the location")));
        result.map_err(|halt| {
            tracing::error!(reason = %halt, "the state machine has halted");
            self.halt = Some(halt.clone());
            io::Error::other(halt)
        })
    }

    fn apply(&mut self, entries: Vec<EntryResponder<TypeConfig>>) -> Result<Responders, Halt> {
        let mut responders = Vec::new();
        let mut last = None;
        for (entry, responder) in entries {
            match entry.payload {
                EntryPayload::Blank => {}
                EntryPayload::Normal(payload) => self.machine.apply(&entry.log_id, &payload.0)?,
                EntryPayload::Membership(members) => {
                    self.position.write().membership = StoredMembership::new(Some(entry.log_id), members);
                }
            }
            responders.extend(responder);
            last = Some(entry.log_id);
        }
        if let Some(last) = last {
            self.position.write().last_applied = Some(last);
            self.machine.batch_applied(&last);
        }
        Ok(responders)
    }

    fn capture(&self) -> (SnapshotMeta, Encode) {
        let position = self.position.read().clone();
        let meta = SnapshotMeta { last_log_id: position.last_applied, last_membership: position.membership };
        (meta, self.machine.capture())
    }

    fn restore(&mut self, snapshot: &SnapshotFile) -> Result<u64, Halt> {
        let meta = snapshot.meta();
        let index = meta.last_log_id.map_or(0, |id| id.index);
        let unreadable =
            |error: io::Error| Halt::new(format!("failed to read the snapshot at entry {index}: {error}"));
        let mut body = Counted::new(snapshot.body().map_err(unreadable)?);
        self.machine.restore(index, &mut body)?;
        *self.position.write() =
            Position { last_applied: meta.last_log_id, membership: meta.last_membership.clone() };
        if let Some(last) = &meta.last_log_id {
            self.machine.batch_applied(last);
        }
        Ok(body.bytes)
    }
}
