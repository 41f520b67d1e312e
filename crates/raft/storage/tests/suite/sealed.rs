//! Encryption at rest of the log and snapshots.

use crate::fixture::{CLUSTER_ID, Journal, NODE_ID, append, config, contents, entry, log_id, state};
use barque_seal::{DataKey, Sealer};
use barque_storage::{ClusterSeed, DurableMachine, Node, OpenError, Owner, Storage, StorageConfig};
use futures::stream;
use openraft::storage::{
    RaftLogReader as _, RaftLogStorage as _, RaftSnapshotBuilder as _, RaftStateMachine as _,
};
use std::fs;
use std::path::Path;
use tempfile::TempDir;

fn open(dir: &Path, sealer: &Sealer) -> Result<Storage, OpenError> {
    Storage::open_sealed(&config(dir), sealer.clone())
}

/// Applies the whole log and builds a snapshot.
async fn snapshot(storage: &mut Storage) -> DurableMachine {
    let mut machine = storage.machine(Journal::default()).expect("the apply worker starts");
    let entries = storage.log.get_log_reader().await.try_get_log_entries(..).await.expect("entries");
    machine
        .apply(stream::iter(entries.into_iter().map(|entry| Ok((entry, None)))))
        .await
        .expect("the entries apply");
    machine.get_snapshot_builder().await.build_snapshot().await.expect("a snapshot is built");
    machine
}

/// Returns the files below `dir` that contain `needle`, in plain or compressed form.
fn files_containing(dir: &Path, needle: &[u8]) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        if entry.is_dir() {
            found.extend(files_containing(&entry, needle));
            continue;
        }
        let bytes = fs::read(&entry).expect("a file");
        let contains = |bytes: &[u8]| bytes.windows(needle.len()).any(|window| window == needle);
        // A snapshot's zstd stream starts after a header of variable length.
        let frames = bytes.windows(4).enumerate().filter(|(_, window)| *window == [0x28, 0xb5, 0x2f, 0xfd]);
        let mut texts =
            frames.filter_map(|(at, _)| zstd::decode_all(&bytes[at..bytes.len().saturating_sub(24)]).ok());
        if contains(&bytes) || texts.any(|text| contains(&text)) {
            found.push(entry.file_name().expect("a name").to_string_lossy().into_owned());
        }
    }
    found
}

#[tokio::test]
async fn data_is_unreadable_without_key() {
    let needle = b"entry 2 of term 1";
    for (sealer, is_readable) in [(Sealer::default(), true), (Sealer::new(DataKey::generate()), false)] {
        let dir = TempDir::new().expect("a temporary directory");
        let mut storage = open(dir.path(), &sealer).expect("a new directory opens");
        append(&mut storage, 1, 0..5).await;
        drop(snapshot(&mut storage).await);
        drop(storage);
        let found = files_containing(dir.path(), needle);
        assert_eq!(found.len(), if is_readable { 2 } else { 0 }, "log and snapshot: {found:?}");
        let mut storage = open(dir.path(), &sealer).expect("the directory opens again");
        assert_eq!(contents(&mut storage).await.len(), 5);
        assert!(storage.snapshots.current().is_some());
        drop(storage);
        if !is_readable {
            let error = open(dir.path(), &Sealer::default())
                .err()
                .expect("opening without the key should fail")
                .to_string();
            assert!(error.contains("no key"), "{error}");
            assert!(open(dir.path(), &sealer).is_ok(), "the failed open should not quarantine anything");
        }
    }
}

#[tokio::test]
async fn wrong_key_fails_open_without_changes() {
    let dir = TempDir::new().expect("a temporary directory");
    let sealer = Sealer::new(DataKey::generate());
    let mut storage = open(dir.path(), &sealer).expect("a new directory opens");
    append(&mut storage, 1, 0..5).await;
    drop(snapshot(&mut storage).await);
    storage.log.purge(log_id(1, 4)).await.expect("the log is purged");
    drop(storage);
    let error = open(dir.path(), &Sealer::new(DataKey::generate()))
        .err()
        .expect("opening with another key should fail")
        .to_string();
    assert!(error.contains("encrypted with another key"), "{error}");
    let storage = open(dir.path(), &sealer).expect("the right key still opens it");
    assert!(storage.snapshots.current().is_some());
}

#[tokio::test]
async fn plaintext_directory_continues_with_key() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path(), &Sealer::default()).expect("a new directory opens");
    append(&mut storage, 1, 0..3).await;
    drop(snapshot(&mut storage).await);
    drop(storage);
    let sealer = Sealer::new(DataKey::generate());
    let mut storage = open(dir.path(), &sealer).expect("the directory opens with a key");
    append(&mut storage, 2, 3..5).await;
    drop(storage);
    let mut storage = open(dir.path(), &sealer).expect("the directory opens again");
    let entries =
        storage.log.get_log_reader().await.try_get_log_entries(..).await.expect("the log is readable");
    assert_eq!(entries, [entry(1, 0), entry(1, 1), entry(1, 2), entry(2, 3), entry(2, 4)]);
    assert!(files_containing(dir.path(), b"entry 3 of term 2").is_empty());
}

#[tokio::test]
async fn snapshot_is_sent_decrypted_and_stored_with_receiver_key() {
    let sender_dir = TempDir::new().expect("a directory");
    let receiver_dir = TempDir::new().expect("a directory");
    let mut sender = open(sender_dir.path(), &Sealer::new(DataKey::generate())).expect("opens");
    append(&mut sender, 1, 0..5).await;
    let _machine = snapshot(&mut sender).await;
    let receiver = open(receiver_dir.path(), &Sealer::new(DataKey::generate())).expect("opens");
    let sent = sender.snapshots.current().expect("a snapshot exists");
    let mut incoming = receiver.snapshots.receive(sent.size_bytes()).expect("the disk has space");
    let mut offset = 0;
    while offset < sent.size_bytes() {
        let chunk = sent.read_at(offset, 100).expect("a chunk");
        assert!(offset > 0 || chunk.starts_with(b"BQSNAP"));
        incoming.write(&chunk).expect("the disk has space");
        offset += chunk.len() as u64;
    }
    let received = incoming.finish().expect("the snapshot is complete");
    assert_eq!(received.meta(), sent.meta());
    assert!(files_containing(receiver_dir.path(), b"entry 2 of term 1").is_empty());
}

#[tokio::test]
async fn cluster_seed_replaces_old_directory() {
    let dir = TempDir::new().expect("a temporary directory");
    let sealer = Sealer::new(DataKey::generate());
    let mut old = open(dir.path(), &sealer).expect("a new directory opens");
    append(&mut old, 1, 0..5).await;
    let seed = ClusterSeed {
        node_id: NODE_ID,
        node: Node { name: "m-1".into(), ..Node::default() },
        cluster_id: "next".into(),
        former_cluster_ids: vec![CLUSTER_ID.into()],
        index: 1 << 40,
        term: 7,
    };
    // An attempt interrupted before the swap leaves only the staging directory.
    fs::create_dir(dir.path().join("beginning")).expect("a directory");
    let written = seed.write(dir.path(), sealer.clone(), |writer| writer.write_all(b"the state\n")).await;
    written.expect("the seed is written");
    drop(old);

    let owner = Owner::from_data_dir(dir.path()).expect("readable").expect("the directory has an owner");
    assert_eq!((owner.cluster_id.as_str(), owner.former_cluster_ids), ("next", vec![CLUSTER_ID.to_owned()]));
    let error = open(dir.path(), &sealer).err().expect("the old cluster ID should be rejected");
    assert!(matches!(error, OpenError::Foreign { .. }), "{error}");
    let next = StorageConfig { cluster_id: "next".into(), ..config(dir.path()) };
    let mut storage = Storage::open_sealed(&next, sealer).expect("opens");
    let begins_after = Some(log_id(7, 1 << 40));
    let log = state(&mut storage).await;
    assert_eq!((log.last_purged_log_id, log.last_log_id), (begins_after, begins_after));
    assert_eq!(storage.snapshots.former_cluster_ids(), [CLUSTER_ID]);
    let meta = storage.snapshots.current().expect("a snapshot exists").meta().clone();
    assert_eq!(meta.last_log_id, begins_after);
    assert_eq!(meta.last_membership.membership().voter_ids().collect::<Vec<_>>(), [NODE_ID]);
    let kept = dir.path().join(format!("raft-of-{CLUSTER_ID}"));
    assert!(kept.join("log").is_dir() && !dir.path().join("beginning").exists());
    // Later snapshots keep the former cluster IDs.
    append(&mut storage, 8, (1 << 40) + 1..(1 << 40) + 3).await;
    drop(snapshot(&mut storage).await);
    assert_eq!(storage.snapshots.former_cluster_ids(), [CLUSTER_ID]);
    drop(storage);

    // Simulate a crash right after the swap, followed by a second recovery.
    let staging = dir.path().join("beginning");
    fs::create_dir(&staging).expect("a directory");
    fs::rename(&kept, staging.join("raft")).expect("the old data is moved back");
    let second_seed = ClusterSeed {
        cluster_id: "third".into(),
        former_cluster_ids: vec![CLUSTER_ID.into(), "next".into()],
        ..seed
    };
    second_seed
        .write(dir.path(), Sealer::default(), |writer| writer.write_all(b"the state\n"))
        .await
        .expect("the seed is written");
    assert!(
        kept.join("log").is_dir() && dir.path().join("raft-of-next/log").is_dir(),
        "both old directories should be kept"
    );
}
