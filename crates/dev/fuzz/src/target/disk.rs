//! What a disk gives back of a log.

use barque_storage::{OpenError, Storage, StorageConfig, wire};
use prost::Message;
use std::fs;
use std::path::Path;
use std::sync::LazyLock;
use std::time::Duration;
use tokio::runtime::Runtime;

/// The log of a master of release 0.1.0: `raft/log/0000000000000001.raftlog` in its data directory, without the zeros after its last
/// record. It stays as it is, also when later releases write another form.
const LOG: &[u8] = include_bytes!("../../releases/0.1.0.raftlog");

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().expect("threads can be made"));
/// The entries in it.
static WHOLE: LazyLock<Vec<Vec<u8>>> = LazyLock::new(|| {
    let whole = open(LOG).expect("the log of a release can be read by all later ones");
    assert!(whole.len() > 10, "{} entries are no log", whole.len());
    whole
});

/// The entries that a master finds that starts on this log.
fn open(log: &[u8]) -> Result<Vec<Vec<u8>>, OpenError> {
    let data_dir = tempfile::tempdir().expect("a directory can be made");
    let folder = data_dir.path().join("raft/log");
    fs::create_dir_all(&folder).expect("a directory can be made");
    fs::write(folder.join("0000000000000001.raftlog"), log).expect("a file can be written");
    read(data_dir.path())
}

fn read(data_dir: &Path) -> Result<Vec<Vec<u8>>, OpenError> {
    let storage = Storage::open(&StorageConfig {
        data_dir: data_dir.to_owned(),
        node_id: 1,
        cluster_id: "fuzz".into(),
        lock_timeout: Duration::from_secs(5),
    })?;
    let entries = RUNTIME.block_on(storage.log.entries()).expect("what was checked can be read");
    Ok(entries.iter().map(|entry| wire::entry(entry).encode_to_vec()).collect())
}

/// Each four bytes are a change: what is done, where (from 0 to 65535, however long the log is), and a value. After that the log is
/// refused, or it is the beginning of what it was: no entry is changed, and none is missing between others.
pub fn disk(data: &[u8]) {
    let mut log = LOG.to_vec();
    for change in data.chunks_exact(4).take(8) {
        let [kind, high, low, value] = [change[0], change[1], change[2], change[3]];
        let at = usize::from(u16::from_be_bytes([high, low])) * log.len() / 65_536;
        let end = (at + usize::from(value) + 1).min(log.len());
        match kind % 5 {
            0 => log.truncate(at),
            1 => log[at..end].fill(0),
            2 => drop(log.drain(at..end)),
            3 => log.extend_from_within(at..end),
            _ => log[at..end].iter_mut().take(1).for_each(|byte| *byte ^= value.max(1)),
        }
    }
    if let Ok(found) = open(&log) {
        assert!(
            WHOLE.starts_with(&found),
            "{} of {} entries were read over damage",
            found.len(),
            WHOLE.len()
        );
    }
}
