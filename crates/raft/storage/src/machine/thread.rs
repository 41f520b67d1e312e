//! The worker that has the machine.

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

/// openraft asks for one thing at a time; a few may still overlap.
const WAITING_MAX: usize = 16;

type Responders = Vec<ApplyResponder<TypeConfig>>;

/// What it is asked.
pub(super) enum Job {
    /// Apply entries; answers those who wait for them.
    Apply(Vec<EntryResponder<TypeConfig>>, Done<Responders>),
    /// Capture the state.
    Capture(Done<(SnapshotMeta, Encode)>),
    /// Replace the state.
    Restore(SnapshotFile, Done<()>),
}

/// Gives a machine to a worker, which alone calls it from then on.
pub(super) fn start<M: Machine>(
    workers: &dyn Workers,
    machine: M,
    position: Arc<RwLock<Position>>,
) -> io::Result<Worker<Job>> {
    Worker::start(workers, "apply", WAITING_MAX, |mut jobs| async move {
        let mut owner = Owner { machine, position, halt: None };
        while let Some(job) = jobs.recv().await {
            owner.handle(job);
        }
    })
}

struct Owner<M> {
    machine: M,
    position: Arc<RwLock<Position>>,
    /// Once halted, nothing more is applied: the machine may be half way through an entry.
    halt: Option<Halt>,
}

impl<M: Machine> Owner<M> {
    fn handle(&mut self, job: Job) {
        match job {
            Job::Apply(entries, done) => drop(done.send(self.guarded(|owner| owner.apply(entries)))),
            Job::Capture(done) => drop(done.send(self.guarded(|owner| Ok(owner.capture())))),
            Job::Restore(snapshot, done) => drop(done.send(self.guarded(|owner| owner.restore(&snapshot)))),
        }
    }

    /// A halt or a panic of the machine is final.
    fn guarded<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T, Halt>) -> io::Result<T> {
        if let Some(halt) = &self.halt {
            return Err(io::Error::other(halt.clone()));
        }
        let worked = catch_unwind(AssertUnwindSafe(|| work(self)));
        let worked =
            worked.unwrap_or_else(|_| Err(Halt::new("the state machine panicked; the log says where")));
        worked.map_err(|halt| {
            tracing::error!(reason = %halt, "the state machine halts");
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

    fn restore(&mut self, snapshot: &SnapshotFile) -> Result<(), Halt> {
        let meta = snapshot.meta();
        let index = meta.last_log_id.map_or(0, |id| id.index);
        let unreadable =
            |error: io::Error| Halt::new(format!("cannot read the snapshot at entry {index}: {error}"));
        self.machine.restore(index, &mut snapshot.body().map_err(unreadable)?)?;
        *self.position.write() =
            Position { last_applied: meta.last_log_id, membership: meta.last_membership.clone() };
        if let Some(last) = &meta.last_log_id {
            self.machine.batch_applied(last);
        }
        Ok(())
    }
}
