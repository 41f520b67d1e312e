//! The state machine as consensus sees it: opaque payloads in, outcomes out.

use crate::archive::{Archive, SeenEntry};
use crate::clock::Clock;
use crate::copy::encode;
use crate::digests::Digests;
use crate::history::{Change, History};
use crate::views::Views;
use barque_codec::{decode_entry, decode_snapshot, supports};
use barque_consensus::{Encode, Halt, StateMachine};
use barque_model::{AuditHead, AuditRecord};
use barque_state::command::RecordCalls;
use barque_state::{Applied, Command, Event, State};
use parking_lot::{Mutex, RwLock};
use std::io::Read;
use std::sync::Arc;
use tokio::sync::watch;

/// What the state machine shares with readers and watchers.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) state: RwLock<State>,
    pub(crate) history: RwLock<History>,
    pub(crate) digests: RwLock<Digests>,
    pub(crate) views: Mutex<Views>,
    pub(crate) clock: Clock,
    pub(crate) applied: watch::Sender<u64>,
    pub(crate) halt: watch::Sender<Option<String>>,
}

impl Default for Shared {
    fn default() -> Self {
        Self {
            state: RwLock::default(),
            history: RwLock::default(),
            digests: RwLock::default(),
            views: Mutex::default(),
            clock: Clock::start(),
            applied: watch::Sender::new(0),
            halt: watch::Sender::new(None),
        }
    }
}

/// Applies entries to the shared state. Owned by consensus; nobody else can make one.
#[derive(Debug)]
pub struct Machine {
    pub(crate) shared: Arc<Shared>,
    /// Takes what leaves the state, and tells of what happened.
    pub(crate) archive: Option<Archive>,
    /// What was applied since the last batch ended, for the archive.
    pub(crate) seen: Vec<SeenEntry>,
    /// Calls of the audit trail since then, and its end before them.
    pub(crate) calls: Option<(AuditHead, Vec<AuditRecord>)>,
}

impl StateMachine for Machine {
    type Outcome = Applied;

    fn apply(&mut self, index: u64, _term: u64, payload: &[u8]) -> Result<Applied, Halt> {
        let entry = decode_entry(index, payload).map_err(|error| {
            Halt::new(format!(
                "entry {index} of the log cannot be understood: {error}. Start a newer release here."
            ))
        })?;
        if let Command::RaiseFeatureLevel(level) = entry.command
            && !supports(level)
        {
            return Err(Halt::new(format!(
                "from entry {index} of the log on the masters are at feature level {level}, which this release does not know. \
                 Start a newer release here."
            )));
        }
        let (mut applied, digest) = {
            let mut state = self.shared.state.write();
            let audit = state.audit();
            let applied = state.apply(&entry);
            // The state keeps only the end of the trail.
            if self.archive.is_some() && state.audit() != audit {
                let (_, calls) = self.calls.get_or_insert_with(|| (audit, Vec::new()));
                if let Command::RecordCalls(RecordCalls { records }) = entry.command {
                    calls.extend(records);
                }
                calls.extend(entry.calls);
            }
            // While nobody reads the state, so that whoever reads it finds its whole history.
            if !applied.events.is_empty() {
                let events: Arc<[Event]> = applied.events.as_slice().into();
                self.shared.history.write().push(Change { index, events: Arc::clone(&events) });
                if self.archive.is_some() {
                    self.seen.push(SeenEntry::of(index, entry.principal, events, &state));
                }
            }
            (applied, state.digest())
        };
        self.shared.digests.write().note(index, digest);
        let forgotten = std::mem::take(&mut applied.forgotten);
        if let Some(archive) = self.archive.as_ref().filter(|_| !forgotten.is_empty()) {
            archive.keep(forgotten);
        }
        Ok(applied)
    }

    fn batch_applied(&mut self, index: u64) {
        self.shared.clock.follow(self.shared.state.read().now());
        let seen = std::mem::take(&mut self.seen);
        if let Some(archive) = self.archive.as_ref().filter(|_| !seen.is_empty()) {
            archive.tell(seen);
        }
        let calls = self.calls.take();
        if let (Some(archive), Some((before, calls))) = (&self.archive, calls) {
            archive.chain(before, calls);
        }
        self.shared.applied.send_replace(index);
    }

    fn capture(&self) -> Encode {
        let captured = self.shared.state.read().capture();
        let archive = self.archive.clone();
        Box::new(move |writer| {
            // With this snapshot the log may lose the entries that would archive these tasks again.
            if let Some(archive) = &archive {
                archive.settle();
            }
            encode(&captured.to_parts(), writer)
        })
    }

    fn restore(&mut self, last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt> {
        let parts = decode_snapshot(reader)
            .map_err(|error| Halt::new(format!("the snapshot at {last_applied} cannot be read: {error}")))?;
        let restored = State::from_parts(parts);
        let replaced = {
            let mut state = self.shared.state.write();
            self.shared.history.write().reset(last_applied);
            std::mem::replace(&mut *state, restored)
        };
        self.shared.digests.write().reset();
        if let Some(archive) = &self.archive {
            // They were forgotten by entries that this master never saw.
            let state = self.shared.state.read();
            let gone = replaced.stopped_tasks_before(None).filter(|task| state.task(task.id).is_none());
            archive.keep(gone.cloned().collect());
        }
        // Some 100 000 values: not while somebody waits for the lock.
        drop(replaced);
        self.shared.clock.follow(self.shared.state.read().now());
        self.shared.applied.send_replace(last_applied);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_codec::{ProposedEntry, encode_entry};
    use barque_model::{ClusterName, Timestamp};
    use barque_state::command::CreateCluster;
    use barque_state::{Command, RequestId};

    fn payload(index: u64, command: Command) -> Vec<u8> {
        encode_entry(&ProposedEntry {
            proposed_at: Timestamp(index),
            request: RequestId(index.into()),
            principal: "test".into(),
            calls: Vec::new(),
            command,
        })
        .to_vec()
    }

    /// A machine after one cluster per index.
    fn machine(indexes: std::ops::RangeInclusive<u64>) -> Machine {
        let mut machine = Machine { shared: Arc::default(), archive: None, seen: Vec::new(), calls: None };
        for index in indexes {
            let command = Command::CreateCluster(CreateCluster {
                name: ClusterName::new(&format!("c-{index}")).unwrap(),
                tags: Vec::new(),
            });
            machine.apply(index, 1, &payload(index, command)).unwrap();
            machine.batch_applied(index);
        }
        machine
    }

    #[test]
    fn a_master_goes_no_further_than_the_level_that_it_knows() {
        let mut old = machine(1..=3);
        let before = old.shared.state.read().to_parts();
        let beyond = *barque_codec::FEATURE_LEVEL.end() + 1;
        let halt = old.apply(4, 1, &payload(4, Command::RaiseFeatureLevel(beyond))).unwrap_err();
        assert!(halt.to_string().contains("Start a newer release"), "{halt}");
        assert_eq!(old.shared.state.read().to_parts(), before);
    }

    #[test]
    fn a_snapshot_brings_the_state_and_ends_what_was_known_of_the_old_one() {
        let ahead = machine(1..=200);
        let mut bytes = Vec::new();
        ahead.capture()(&mut bytes).unwrap();

        let mut behind = machine(1..=100);
        assert!(behind.shared.digests.read().at(64).is_some());
        behind.restore(200, &mut bytes.as_slice()).unwrap();
        assert_eq!(behind.shared.state.read().to_parts(), ahead.shared.state.read().to_parts());
        assert_eq!(behind.shared.history.read().after(100, 1).unwrap_err().oldest, 200);
        assert!(behind.shared.history.read().after(200, 1).unwrap().is_empty());
        assert_eq!(*behind.shared.applied.borrow(), 200);
        assert_eq!(behind.shared.digests.read().newest(), None, "they were of another state");
    }

    #[test]
    fn what_cannot_be_understood_halts() {
        let mut machine = machine(1..=1);
        let halt = machine.apply(2, 1, b"\xff\xff\xff").unwrap_err();
        assert!(halt.to_string().starts_with("entry 2 of the log cannot be understood"), "{halt}");
        let halt = machine.restore(3, &mut &b"no snapshot"[..]).unwrap_err();
        assert!(halt.to_string().starts_with("the snapshot at 3 cannot be read"), "{halt}");
    }
}
