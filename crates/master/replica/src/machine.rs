//! Adapts the replicated state to consensus: decodes opaque payloads and returns outcomes.

use crate::archive::{Archive, ObservedEntry};
use crate::clock::Clock;
use crate::copy::encode;
use crate::digests::Digests;
use crate::feed::Feed;
use crate::history::{Change, History};
use crate::origins::{self, Origins};
use crate::subscriptions::Subscriptions;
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

/// Data that the state machine shares with readers and watchers.
#[derive(Debug)]
pub(crate) struct Shared {
    pub(crate) state: RwLock<State>,
    pub(crate) history: RwLock<History>,
    pub(crate) digests: RwLock<Digests>,
    pub(crate) views: Mutex<Views>,
    /// Locked after `state` if both are needed.
    pub(crate) origins: Mutex<Origins>,
    /// Locked after `state` if both are needed.
    pub(crate) feed: Mutex<Feed>,
    /// Locked after `state` and `history`.
    pub(crate) subscriptions: Mutex<Subscriptions>,
    pub(crate) clock: Mutex<Clock>,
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
            origins: Mutex::default(),
            feed: Mutex::default(),
            subscriptions: Mutex::default(),
            clock: Mutex::new(Clock::start()),
            applied: watch::Sender::new(0),
            halt: watch::Sender::new(None),
        }
    }
}

impl Shared {
    fn follow_state_clock(&self) {
        // Readers of the state lock the clock, so the state's lock is released first.
        let now = self.state.read().now();
        self.clock.lock().follow(now);
    }

    /// Announces that the state reflects `index`.
    fn publish(&self, index: u64) {
        self.applied.send_replace(index);
        let state = self.state.read();
        let history = self.history.read();
        self.subscriptions.lock().notify(index, &state, &history);
    }
}

/// Applies entries to the shared state. It is owned by consensus and cannot be created outside this crate.
#[derive(Debug)]
pub struct Machine {
    pub(crate) shared: Arc<Shared>,
    /// Receives evicted tasks and events.
    pub(crate) archive: Option<Archive>,
    /// Entries applied in the current batch, for the archive.
    pub(crate) observed: Vec<ObservedEntry>,
    /// The audit head before the current batch, and the batch's audit records.
    pub(crate) calls: Option<(AuditHead, Vec<AuditRecord>)>,
}

impl StateMachine for Machine {
    type Outcome = Applied;

    fn apply(&mut self, index: u64, _term: u64, payload: &[u8]) -> Result<Applied, Halt> {
        let entry = decode_entry(index, payload).map_err(|error| {
            Halt::new(format!(
                "failed to decode log entry {index}: {error}. Start a newer release on this master."
            ))
        })?;
        if let Command::RaiseFeatureLevel(level) = entry.command
            && !supports(level)
        {
            return Err(Halt::new(format!(
                "log entry {index} raises the feature level to {level}, which this release does not \
                 support. Start a newer release on this master."
            )));
        }
        let (mut applied, digest) = {
            let mut state = self.shared.state.write();
            let audit = state.audit();
            let target = origins::target(&state, &entry.command);
            let applied = state.apply(&entry);
            self.shared.origins.lock().record(&entry, target, &applied.events, &state);
            // The state keeps only the head of the audit trail.
            if self.archive.is_some() && state.audit() != audit {
                let (_, calls) = self.calls.get_or_insert_with(|| (audit, Vec::new()));
                if let Command::RecordCalls(RecordCalls { records }) = entry.command {
                    calls.extend(records);
                }
                calls.extend(entry.calls);
            }
            // Update the history under the state lock, so that a reader of the state always finds its
            // complete history.
            if !applied.events.is_empty() {
                let events: Arc<[Event]> = applied.events.as_slice().into();
                self.shared.history.write().push(Change { index, events: Arc::clone(&events) });
                self.shared.feed.lock().record(&events, &state);
                if self.archive.is_some() {
                    self.observed.push(ObservedEntry::capture(index, entry.principal, events, &state));
                }
            }
            (applied, state.digest())
        };
        self.shared.digests.write().record(index, digest);
        let evicted = std::mem::take(&mut applied.purged);
        if let Some(archive) = self.archive.as_ref().filter(|_| !evicted.is_empty()) {
            archive.add_tasks(evicted);
        }
        Ok(applied)
    }

    fn batch_applied(&mut self, index: u64) {
        self.shared.follow_state_clock();
        let observed = std::mem::take(&mut self.observed);
        if let Some(archive) = self.archive.as_ref().filter(|_| !observed.is_empty()) {
            archive.add_events(observed);
        }
        let calls = self.calls.take();
        if let (Some(archive), Some((before, calls))) = (&self.archive, calls) {
            archive.add_calls(before, calls);
        }
        self.shared.publish(index);
    }

    fn capture(&self) -> Encode {
        let captured = self.shared.state.read().capture();
        let archive = self.archive.clone();
        Box::new(move |writer| {
            // This snapshot allows log compaction to remove the entries that would archive these tasks again.
            if let Some(archive) = &archive {
                archive.sync();
            }
            encode(&captured.to_parts(), writer)
        })
    }

    fn restore(&mut self, last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt> {
        let parts = decode_snapshot(reader).map_err(|error| {
            Halt::new(format!("failed to read the snapshot at index {last_applied}: {error}"))
        })?;
        let restored = State::from_parts(parts);
        let replaced = {
            let mut state = self.shared.state.write();
            self.shared.history.write().reset(last_applied);
            self.shared.feed.lock().reset(&restored);
            std::mem::replace(&mut *state, restored)
        };
        self.shared.digests.write().reset();
        *self.shared.origins.lock() = Origins::default();
        if let Some(archive) = &self.archive {
            // These tasks were evicted by entries that this master skipped.
            let state = self.shared.state.read();
            let evicted = replaced.stopped_tasks_before(None).filter(|task| state.task(task.id).is_none());
            archive.add_tasks(evicted.cloned().collect());
        }
        // Dropping some 100,000 values is slow, so do it outside the lock.
        drop(replaced);
        self.shared.follow_state_clock();
        self.shared.publish(last_applied);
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

    /// Returns a machine that has applied one `CreateCluster` per index.
    fn machine(indexes: std::ops::RangeInclusive<u64>) -> Machine {
        let mut machine =
            Machine { shared: Arc::default(), archive: None, observed: Vec::new(), calls: None };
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
    fn halts_on_unsupported_feature_level() {
        let mut old = machine(1..=3);
        let before = old.shared.state.read().to_parts();
        let beyond = *barque_codec::FEATURE_LEVEL.end() + 1;
        let halt = old.apply(4, 1, &payload(4, Command::RaiseFeatureLevel(beyond))).unwrap_err();
        assert!(halt.to_string().contains("Start a newer release"), "{halt}");
        assert_eq!(old.shared.state.read().to_parts(), before);
    }

    #[test]
    fn restore_replaces_state_and_resets_history() {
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
        assert_eq!(behind.shared.digests.read().newest(), None, "the old checkpoints should be discarded");
    }

    #[test]
    fn halts_on_undecodable_entry_or_snapshot() {
        let mut machine = machine(1..=1);
        let halt = machine.apply(2, 1, b"\xff\xff\xff").unwrap_err();
        assert!(halt.to_string().starts_with("failed to decode log entry 2"), "{halt}");
        let halt = machine.restore(3, &mut &b"no snapshot"[..]).unwrap_err();
        assert!(halt.to_string().starts_with("failed to read the snapshot at index 3"), "{halt}");
    }
}
