//! Target for a Raft log that was corrupted on disk.

use barque_storage::{OpenError, Storage, StorageConfig, wire};
use prost::Message;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::runtime::Runtime;

/// The log of a release 0.1.0 master (`raft/log/0000000000000001.raftlog`), without trailing zeros. It must
/// not be regenerated when the format changes.
const LOG: &[u8] = include_bytes!("../../releases/0.1.0.raftlog");

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("the runtime should start"));
/// The entries of the undamaged log.
static ORIGINAL_ENTRIES: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let entries = open(LOG).expect("a release's log should be readable by all later releases");
    assert!(entries.len() > 10, "the log has only {} entries", entries.len());
    entries
});

/// Returns the entries that a master recovers from `log`.
fn open(log: &[u8]) -> Result<Vec<Vec<u8>>, OpenError> {
    let data_dir = tempfile::tempdir().expect("a temporary directory should be created");
    let log_dir = data_dir.path().join("raft/log");
    fs::create_dir_all(&log_dir).expect("the log directory should be created");
    fs::write(log_dir.join("0000000000000001.raftlog"), log).expect("the log should be written");
    read(data_dir.path())
}

fn read(data_dir: &Path) -> Result<Vec<Vec<u8>>, OpenError> {
    let storage = Storage::open(&StorageConfig {
        data_dir: data_dir.to_owned(),
        node_id: 1,
        cluster_id: "fuzz".into(),
        lock_timeout: Duration::from_secs(5),
    })?;
    let entries = RUNTIME.block_on(storage.log.entries()).expect("a verified log should be readable");
    Ok(entries.iter().map(|entry| wire::entry(entry).encode_to_vec()).collect())
}

/// Corrupts the log and checks that it is either rejected or recovered as an unmodified prefix. Every four
/// input bytes describe one corruption: its kind, its relative position (0 to 65535) and a value.
pub fn disk(data: &[u8]) {
    let mut log = LOG.to_vec();
    for change in data.chunks_exact(4).take(8) {
        let [kind, high, low, value] = [change[0], change[1], change[2], change[3]];
        let offset = usize::from(u16::from_be_bytes([high, low])) * log.len() / 65_536;
        let end = (offset + usize::from(value) + 1).min(log.len());
        match kind % 5 {
            0 => log.truncate(offset),
            1 => log[offset..end].fill(0),
            2 => drop(log.drain(offset..end)),
            3 => log.extend_from_within(offset..end),
            _ => log[offset..end].iter_mut().take(1).for_each(|byte| *byte ^= value.max(1)),
        }
    }
    if let Ok(recovered) = open(&log) {
        assert!(
            ORIGINAL_ENTRIES.starts_with(&recovered),
            "recovered {} of {} entries, but they are not a prefix of the original",
            recovered.len(),
            ORIGINAL_ENTRIES.len()
        );
    }
}
