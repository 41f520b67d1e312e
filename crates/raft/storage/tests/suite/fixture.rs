//! Storage in a temporary directory, and a state machine that records its payloads.

use barque_storage::{Encode, Halt, LogId, Machine, OpenError, Storage, StorageConfig, TypeConfig};
use bytes::Bytes;
use openraft::storage::{RaftLogStorage, RaftLogStorageExt as _};
use openraft::{EntryPayload, LogState};
use std::io::{Read, Write};
use std::path::Path;
use std::time::Duration;

pub(crate) const NODE_ID: u64 = 1;
pub(crate) const CLUSTER_ID: &str = "test-cluster";

pub(crate) fn config(dir: &Path) -> StorageConfig {
    StorageConfig {
        data_dir: dir.to_owned(),
        node_id: NODE_ID,
        cluster_id: CLUSTER_ID.to_owned(),
        lock_timeout: Duration::from_millis(100),
    }
}

pub(crate) fn open(dir: &Path) -> Result<Storage, OpenError> {
    Storage::open(&config(dir))
}

/// A state machine that records all payloads, one per line.
#[derive(Default)]
pub(crate) struct Journal {
    pub(crate) text: String,
}

impl Machine for Journal {
    fn apply(&mut self, _log_id: &LogId, payload: &Bytes) -> Result<(), Halt> {
        self.text.push_str(std::str::from_utf8(payload).map_err(|_| Halt::new("not text"))?);
        self.text.push('\n');
        Ok(())
    }

    fn batch_applied(&mut self, _last: &LogId) {}

    fn capture(&self) -> Encode {
        let text = self.text.clone();
        Box::new(move |writer: &mut dyn Write| writer.write_all(text.as_bytes()))
    }

    fn restore(&mut self, _last_applied: u64, reader: &mut dyn Read) -> Result<(), Halt> {
        self.text.clear();
        reader.read_to_string(&mut self.text).map(drop).map_err(|error| Halt::new(error.to_string()))
    }
}

pub(crate) fn log_id(term: u64, index: u64) -> LogId {
    openraft::testing::log_id::<TypeConfig>(term, NODE_ID, index)
}

pub(crate) fn entry(term: u64, index: u64) -> barque_storage::types::Entry {
    let payload = barque_storage::Payload(Bytes::from(format!("entry {index} of term {term}")));
    barque_storage::types::Entry { log_id: log_id(term, index), payload: EntryPayload::Normal(payload) }
}

/// Appends each entry in its own batch and waits until it is durable.
pub(crate) async fn append(storage: &mut Storage, term: u64, indexes: std::ops::Range<u64>) {
    for index in indexes {
        storage.log.blocking_append([entry(term, index)]).await.expect("the append succeeds");
    }
}

pub(crate) async fn state(storage: &mut Storage) -> LogState<TypeConfig> {
    storage.log.get_log_state().await.expect("the log state is readable")
}

/// Returns the term and index of each entry in the log.
pub(crate) async fn contents(storage: &mut Storage) -> Vec<(u64, u64)> {
    use openraft::RaftLogReader as _;
    let mut reader = storage.log.get_log_reader().await;
    let entries = reader.try_get_log_entries(..).await.expect("the log is readable");
    entries.iter().map(|entry| (entry.log_id.leader_id.term, entry.log_id.index)).collect()
}
