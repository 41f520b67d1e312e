//! Recovery after a clean stop, a torn write, a flipped bit, a purge or a truncation.

use crate::fixture::{append, config, contents, entry, log_id, open, state};
use barque_storage::types::Vote;
use barque_storage::{OpenError, Storage, StorageConfig};
use openraft::RaftLogReader as _;
use openraft::storage::{RaftLogStorage as _, RaftLogStorageExt as _};
use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::time::Duration;
use tempfile::TempDir;

fn log_file(dir: &Path) -> PathBuf {
    dir.join("raft/log/0000000000000001.raftlog")
}

/// Returns the offset of the first occurrence of `needle` in the log file.
fn find(dir: &Path, needle: &str) -> usize {
    let bytes = fs::read(log_file(dir)).expect("the log file");
    let found = bytes.windows(needle.len()).position(|window| window == needle.as_bytes());
    found.unwrap_or_else(|| panic!("{needle} should be in the log file"))
}

fn flip(path: &Path, offset: usize) {
    let mut bytes = fs::read(path).expect("a file");
    bytes[offset] ^= 0x10;
    fs::write(path, bytes).expect("a writable file");
}

/// Writes entries 0 to 4 of term 1, closes the log cleanly, runs `change` and reopens it.
async fn reopened(change: impl FnOnce(&Path)) -> (TempDir, Result<Storage, OpenError>) {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path()).expect("a new directory opens");
    append(&mut storage, 1, 0..5).await;
    drop(storage);
    change(dir.path());
    let storage = open(dir.path());
    (dir, storage)
}

#[tokio::test]
async fn acknowledged_data_survives_restart() {
    let dir = TempDir::new().expect("a temporary directory");
    let vote = Vote::new(7, 3);
    {
        let mut storage = open(dir.path()).expect("a new directory opens");
        append(&mut storage, 1, 0..5).await;
        storage.log.save_vote(&vote).await.expect("the vote is saved");
        storage.log.save_committed(Some(log_id(1, 3))).await.expect("committed is saved");
    }
    let mut storage = open(dir.path()).expect("the directory opens again");
    assert_eq!(contents(&mut storage).await, [(1, 0), (1, 1), (1, 2), (1, 3), (1, 4)]);
    assert_eq!(state(&mut storage).await.last_log_id, Some(log_id(1, 4)));
    assert_eq!(storage.log.get_log_reader().await.read_vote().await.expect("a vote"), Some(vote));
    assert_eq!(storage.log.read_committed().await.expect("committed"), Some(log_id(1, 3)));
    append(&mut storage, 2, 5..6).await;
    assert_eq!(contents(&mut storage).await.last(), Some(&(2, 5)));
}

#[tokio::test]
async fn truncates_torn_last_record() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path()).expect("a new directory opens");
    append(&mut storage, 1, 0..5).await;
    drop(storage);
    let torn = find(dir.path(), "entry 4 of term 1") + 4;
    let bytes = fs::read(log_file(dir.path())).expect("the log file");
    fs::write(log_file(dir.path()), &bytes[..torn]).expect("a writable file");
    let mut storage = open(dir.path()).expect("a torn tail should not count as corruption");
    assert_eq!(contents(&mut storage).await, [(1, 0), (1, 1), (1, 2), (1, 3)]);
    append(&mut storage, 2, 4..6).await;
    drop(storage);
    let mut storage = open(dir.path()).expect("the directory opens again");
    assert_eq!(contents(&mut storage).await[4..], [(2, 4), (2, 5)]);
}

/// Power can fail between creating a file and writing its header. Later writes must survive the next start.
#[tokio::test]
async fn recovers_from_file_without_header() {
    for length in [0, 1, 53, 60, 68] {
        let dir = TempDir::new().expect("a temporary directory");
        drop(open(dir.path()).expect("a new directory opens"));
        let file = File::options().write(true).open(log_file(dir.path())).expect("the log has a file");
        file.set_len(length).expect("the file is truncated");
        let mut storage = open(dir.path()).expect("a file without a header is removed");
        append(&mut storage, 1, 0..5).await;
        drop(storage);
        let mut storage = open(dir.path()).expect("the directory opens again");
        assert_eq!(contents(&mut storage).await.len(), 5, "header truncated to {length} bytes");
    }
}

#[tokio::test]
async fn corrupt_header_fails_open() {
    for offset in [0, 60] {
        let (_dir, result) = reopened(|dir| flip(&log_file(dir), offset)).await;
        let error = result.err().expect("a corrupt header should fail the open");
        assert!(matches!(error, OpenError::Corrupt { .. }), "{error}");
    }
}

#[tokio::test]
async fn corrupt_acknowledged_record_fails_open() {
    for damaged in ["entry 0 of term 1", "entry 2 of term 1"] {
        let (dir, storage) = reopened(|dir| flip(&log_file(dir), find(dir, damaged))).await;
        let Err(OpenError::Corrupt { file, offset, .. }) = storage else {
            panic!("{damaged}: expected a corruption error")
        };
        assert_eq!(file, log_file(dir.path()));
        assert!(
            offset > 0 && usize::try_from(offset).expect("small") < last_entry_at(dir.path()),
            "{offset}"
        );
    }
}

/// Returns the offset of the last entry, which follows every record that these tests corrupt.
fn last_entry_at(dir: &Path) -> usize {
    find(dir, "entry 4 of term 1")
}

#[tokio::test]
async fn corruption_leaves_files_untouched() {
    let (dir, storage) = reopened(|dir| flip(&log_file(dir), find(dir, "entry 1 of term 1"))).await;
    assert!(storage.is_err());
    let size = fs::metadata(log_file(dir.path())).expect("the log file").len();
    assert!(size > last_entry_at(dir.path()) as u64, "the file should not be truncated");
    let message = storage.err().map(|error| error.to_string()).unwrap_or_default();
    assert!(
        message.contains("0000000000000001.raftlog") && message.contains("barque master replace"),
        "{message}"
    );
}

#[tokio::test]
async fn detects_corrupt_last_entry_after_clean_stop() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path()).expect("a new directory opens");
    append(&mut storage, 1, 0..2).await;
    storage.log.save_committed(Some(log_id(1, 1))).await.expect("committed is saved");
    drop(storage);
    flip(&log_file(dir.path()), find(dir.path(), "entry 1 of term 1"));
    assert!(matches!(open(dir.path()), Err(OpenError::Corrupt { .. })));
}

#[tokio::test]
async fn truncation_survives_restart() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path()).expect("a new directory opens");
    append(&mut storage, 1, 0..6).await;
    storage.log.truncate_after(Some(log_id(1, 2))).await.expect("the log is truncated");
    drop(storage);
    let mut storage = open(dir.path()).expect("the directory opens again");
    assert_eq!(contents(&mut storage).await, [(1, 0), (1, 1), (1, 2)]);
    append(&mut storage, 2, 3..5).await;
    drop(storage);
    let mut storage = open(dir.path()).expect("the directory opens again");
    assert_eq!(contents(&mut storage).await, [(1, 0), (1, 1), (1, 2), (2, 3), (2, 4)]);
}

#[tokio::test]
async fn rejects_purged_log_without_snapshot() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path()).expect("a new directory opens");
    append(&mut storage, 1, 0..6).await;
    storage.log.purge(log_id(1, 3)).await.expect("the log is purged");
    assert_eq!(contents(&mut storage).await, [(1, 4), (1, 5)]);
    drop(storage);
    let Err(OpenError::SnapshotMissing { purged_index, .. }) = open(dir.path()) else {
        panic!("expected a missing snapshot error")
    };
    assert_eq!(purged_index, 3);
}

#[tokio::test]
async fn reads_span_disk_and_memory() {
    let (_dir, storage) = reopened(|_| {}).await;
    let mut storage = storage.expect("the directory opens again");
    append(&mut storage, 2, 5..8).await;
    let indexes: Vec<u64> = contents(&mut storage).await.iter().map(|(_, index)| *index).collect();
    assert_eq!(indexes, (0..8).collect::<Vec<_>>());
    let part = storage.log.get_log_reader().await.try_get_log_entries(4..6).await.expect("entries");
    assert_eq!(part, [entry(1, 4), entry(2, 5)]);
}

#[tokio::test]
async fn rejects_append_with_gap() {
    let (_dir, storage) = reopened(|_| {}).await;
    let mut storage = storage.expect("the directory opens again");
    assert!(storage.log.blocking_append([entry(1, 9)]).await.is_err());
}

#[tokio::test]
async fn rejects_foreign_directory() {
    let (dir, storage) = reopened(|_| {}).await;
    drop(storage);
    for (node_id, cluster_id) in [(2, crate::fixture::CLUSTER_ID), (crate::fixture::NODE_ID, "another")] {
        let foreign = StorageConfig { node_id, cluster_id: cluster_id.to_owned(), ..config(dir.path()) };
        assert!(matches!(Storage::open(&foreign), Err(OpenError::Foreign { .. })));
    }
}

#[tokio::test]
async fn locked_directory_times_out_then_opens_after_release() {
    let (dir, storage) = reopened(|_| {}).await;
    let storage = storage.expect("the directory opens again");
    assert!(matches!(open(dir.path()), Err(OpenError::Locked { waited_ms: 100.., .. })));
    let long_timeout = StorageConfig { lock_timeout: Duration::from_secs(20), ..config(dir.path()) };
    let opening = std::thread::spawn(move || Storage::open(&long_timeout).map(drop));
    drop(storage);
    let opened = opening.join().expect("the thread does not panic");
    assert!(opened.is_ok(), "the lock should be retried until it is released: {:?}", opened.err());
}

#[tokio::test]
async fn committed_index_is_not_stored_before_its_entry() {
    let dir = TempDir::new().expect("a temporary directory");
    for (entries, committed) in [(0..5, 3), (5..6, 9)] {
        let mut storage = open(dir.path()).expect("the directory opens");
        storage.log.save_committed(Some(log_id(1, committed))).await.expect("committed is saved");
        append(&mut storage, 1, entries).await;
    }
    let mut storage = open(dir.path()).expect("the directory opens");
    assert_eq!(storage.log.read_committed().await.expect("committed"), Some(log_id(1, 3)));
}

#[tokio::test]
async fn ignores_committed_index_beyond_log() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path()).expect("a new directory opens");
    storage.log.save_committed(Some(log_id(1, 4))).await.expect("committed is saved");
    append(&mut storage, 1, 0..5).await;
    drop(storage);
    let mut storage = open(dir.path()).expect("the directory opens");
    storage.log.truncate_after(Some(log_id(1, 2))).await.expect("the log is truncated");
    drop(storage);
    let mut storage = open(dir.path()).expect("the directory opens");
    assert_eq!(storage.log.read_committed().await.expect("committed"), None);
}

#[tokio::test]
async fn identity_survives_purge_but_not_log_removal() {
    let dir = TempDir::new().expect("a temporary directory");
    let identity = barque_storage::DirectoryIdentity { id: 7, is_established: true };
    let mut storage = open(dir.path()).expect("a new directory opens");
    storage.log.save_identity(identity).await.expect("the identity is saved");
    append(&mut storage, 1, 0..5).await;
    let mut machine = storage.machine(crate::fixture::Journal::default()).expect("the apply worker starts");
    crate::snapshots::apply(&mut machine, 0..5).await;
    crate::snapshots::build(&mut machine).await;
    storage.log.purge(log_id(1, 4)).await.expect("the log is purged");
    drop((storage, machine));
    assert_eq!(open(dir.path()).expect("the directory opens").log.identity(), Some(identity));
    fs::remove_dir_all(dir.path().join("raft/log")).expect("the log is removed");
    assert_eq!(open(dir.path()).expect("the directory opens").log.identity(), None);
}
