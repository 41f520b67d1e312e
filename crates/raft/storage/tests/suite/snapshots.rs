//! Snapshot retention, verification, transfer and fallback after a restart.

use crate::fixture::{Journal, append, entry, log_id, open};
use barque_storage::types::StoredMembership;
use barque_storage::{DurableMachine, OpenError, SnapshotFile, Storage};
use futures::stream;
use openraft::storage::{RaftLogStorage as _, RaftSnapshotBuilder as _, RaftStateMachine as _};
use std::fs;
use std::path::{Path, PathBuf};
use tempfile::TempDir;

pub(crate) async fn apply(machine: &mut DurableMachine, indexes: std::ops::Range<u64>) {
    let entries: Vec<_> = indexes.map(|index| Ok((entry(1, index), None))).collect();
    machine.apply(stream::iter(entries)).await.expect("entries apply");
}

pub(crate) async fn build(machine: &mut DurableMachine) -> SnapshotFile {
    let mut builder = machine.get_snapshot_builder().await;
    builder.build_snapshot().await.expect("a snapshot is built").snapshot
}

fn files(dir: &Path, extension: &str) -> Vec<PathBuf> {
    let listed = fs::read_dir(dir.join("raft/snapshot")).expect("the snapshot directory");
    let mut paths: Vec<_> = listed.map(|entry| entry.expect("an entry").path()).collect();
    paths.retain(|path| path.extension().is_some_and(|found| found == extension));
    paths.sort();
    paths
}

/// Writes entries 0..9 and snapshots at entries 2, 5 and 8.
async fn three_snapshots(dir: &Path) -> Storage {
    let mut storage = open(dir).expect("a new directory opens");
    append(&mut storage, 1, 0..9).await;
    let mut machine = storage.machine(Journal::default()).expect("the apply worker starts");
    for end in [3, 6, 9] {
        apply(&mut machine, end - 3..end).await;
        build(&mut machine).await;
    }
    storage
}

fn flip_in_the_middle(path: &Path) {
    let mut bytes = fs::read(path).expect("a snapshot");
    let middle = bytes.len() / 2;
    bytes[middle] ^= 1;
    fs::write(path, bytes).expect("a writable file");
}

#[tokio::test]
async fn keeps_only_two_newest_snapshots() {
    let dir = TempDir::new().expect("a temporary directory");
    let storage = three_snapshots(dir.path()).await;
    assert_eq!(files(dir.path(), "snapshot").len(), 2);
    assert!(files(dir.path(), "tmp").is_empty());
    assert_eq!(
        storage.snapshots.current().and_then(|snapshot| snapshot.meta().last_log_id),
        Some(log_id(1, 8))
    );
}

#[tokio::test]
async fn restart_restores_newest_snapshot() {
    let dir = TempDir::new().expect("a temporary directory");
    drop(three_snapshots(dir.path()).await);
    let storage = open(dir.path()).expect("the directory opens again");
    let current = storage.snapshots.current().expect("a snapshot");
    let mut machine = storage.machine(Journal::default()).expect("the apply worker starts");
    machine.install_snapshot(&current.meta().clone(), current).await.expect("the snapshot installs");
    let state = machine.applied_state().await.expect("a state");
    assert_eq!(state, (Some(log_id(1, 8)), StoredMembership::default()));
    // The restored machine can continue to apply entries and build snapshots.
    apply(&mut machine, 9..10).await;
    assert_eq!(build(&mut machine).await.meta().last_log_id, Some(log_id(1, 9)));
}

#[tokio::test]
async fn falls_back_to_older_snapshot_when_corrupt() {
    let dir = TempDir::new().expect("a temporary directory");
    drop(three_snapshots(dir.path()).await);
    let newest = files(dir.path(), "snapshot").pop().expect("two snapshots");
    flip_in_the_middle(&newest);
    let storage = open(dir.path()).expect("the older snapshot suffices");
    assert_eq!(
        storage.snapshots.current().and_then(|snapshot| snapshot.meta().last_log_id),
        Some(log_id(1, 5))
    );
    assert_eq!(
        files(dir.path(), "damaged"),
        [newest.with_extension("damaged")],
        "the corrupt file should be kept"
    );
}

#[tokio::test]
async fn corrupt_snapshot_fails_open_when_log_is_purged() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = three_snapshots(dir.path()).await;
    storage.log.purge(log_id(1, 7)).await.expect("the log is purged");
    drop(storage);
    flip_in_the_middle(&files(dir.path(), "snapshot").pop().expect("two snapshots"));
    let Err(OpenError::SnapshotMissing { purged_index, snapshot, .. }) = open(dir.path()) else {
        panic!("expected a missing snapshot error");
    };
    assert_eq!(purged_index, 7);
    assert!(snapshot.contains("ends at entry 5") && snapshot.contains("checksum"), "{snapshot}");
}

#[tokio::test]
async fn reopens_after_snapshot_and_purge() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = three_snapshots(dir.path()).await;
    storage.log.purge(log_id(1, 7)).await.expect("the log is purged");
    drop(storage);
    let mut storage = open(dir.path()).expect("the directory opens again");
    assert_eq!(crate::fixture::contents(&mut storage).await, [(1, 8)]);
    assert_eq!(crate::fixture::state(&mut storage).await.last_purged_log_id, Some(log_id(1, 7)));
}

#[tokio::test]
async fn reopens_log_that_starts_after_installed_snapshot() {
    let dir = TempDir::new().expect("a temporary directory");
    let source = TempDir::new().expect("a temporary directory");
    let current = three_snapshots(source.path()).await.snapshots.current().expect("a snapshot");
    {
        let mut storage = open(dir.path()).expect("a new directory opens");
        append(&mut storage, 1, 0..2).await;
        let mut machine = storage.machine(Journal::default()).expect("the apply worker starts");
        machine.install_snapshot(&current.meta().clone(), current).await.expect("the snapshot installs");
        storage.log.purge(log_id(1, 8)).await.expect("the log is purged");
        append(&mut storage, 1, 9..11).await;
    }
    let mut storage = open(dir.path()).expect("the directory opens again");
    assert_eq!(crate::fixture::contents(&mut storage).await, [(1, 9), (1, 10)]);
}

#[tokio::test]
async fn transfer_rejects_incomplete_or_corrupt_file() {
    let dir = TempDir::new().expect("a temporary directory");
    let storage = three_snapshots(dir.path()).await;
    let sent = storage.snapshots.current().expect("a snapshot");
    let bytes = sent.read_at(0, usize::MAX).expect("the snapshot is readable");

    let mut incoming = storage.snapshots.receive(sent.size_bytes()).expect("a temporary file");
    for chunk in bytes.chunks(7) {
        incoming.write(chunk).expect("space");
    }
    assert_eq!(incoming.finish().expect("the snapshot is complete").meta(), sent.meta());

    let mut truncated = storage.snapshots.receive(sent.size_bytes()).expect("a temporary file");
    truncated.write(&bytes[..bytes.len() - 1]).expect("space");
    assert!(truncated.finish().is_err(), "a truncated file should be rejected");

    let mut flipped = bytes.clone();
    flipped[bytes.len() / 2] ^= 1;
    let mut damaged = storage.snapshots.receive(sent.size_bytes()).expect("a temporary file");
    damaged.write(&flipped).expect("space");
    assert!(damaged.finish().is_err(), "a corrupt file should be rejected");

    let mut long = storage.snapshots.receive(sent.size_bytes()).expect("a temporary file");
    long.write(&bytes).expect("space");
    assert!(long.write(b"x").is_err(), "excess bytes should be rejected");
}

#[tokio::test]
async fn received_snapshot_leaves_no_temporary_file() {
    let sender = TempDir::new().expect("a directory");
    let dir = TempDir::new().expect("a directory");
    let sent = three_snapshots(sender.path()).await.snapshots.current().expect("a snapshot");
    let storage = open(dir.path()).expect("a new directory opens");
    let receive = || {
        let mut incoming = storage.snapshots.receive(sent.size_bytes()).expect("a temporary file");
        incoming.write(&sent.read_at(0, usize::MAX).expect("the snapshot is readable")).expect("space");
        incoming.finish().expect("the snapshot is complete")
    };
    drop(receive());
    assert_eq!(files(dir.path(), "tmp"), [] as [PathBuf; 0]);

    let mut machine = storage.machine(Journal::default()).expect("the apply worker starts");
    machine.install_snapshot(sent.meta(), receive()).await.expect("the snapshot installs");
    assert_eq!((files(dir.path(), "tmp").len(), files(dir.path(), "snapshot").len()), (0, 1));
}
