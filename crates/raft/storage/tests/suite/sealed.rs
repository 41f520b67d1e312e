//! What readers of a disk find: nothing, once there is a key.

use crate::fixture::{CLUSTER_ID, Journal, NODE_ID, append, config, contents, entry, log_id, state};
use barque_seal::{DataKey, Sealer};
use barque_storage::{Beginning, DurableMachine, Node, OpenError, Owner, Storage, StorageConfig};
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

/// Applies what the log has, and writes a snapshot.
async fn snapshot(storage: &mut Storage) -> DurableMachine {
    let mut machine = storage.machine(Journal::default()).expect("a thread");
    let entries = storage.log.get_log_reader().await.try_get_log_entries(..).await.expect("entries");
    machine
        .apply(stream::iter(entries.into_iter().map(|entry| Ok((entry, None)))))
        .await
        .expect("they apply");
    machine.get_snapshot_builder().await.build_snapshot().await.expect("a snapshot is built");
    machine
}

/// Files below a directory that hold these bytes, as they are or compressed.
fn holding(dir: &Path, needle: &[u8]) -> Vec<String> {
    let mut found = Vec::new();
    for entry in fs::read_dir(dir).expect("a directory").map(|entry| entry.expect("an entry").path()) {
        if entry.is_dir() {
            found.extend(holding(&entry, needle));
            continue;
        }
        let bytes = fs::read(&entry).expect("a file");
        let holds = |bytes: &[u8]| bytes.windows(needle.len()).any(|window| window == needle);
        // A snapshot is compressed behind its header, wherever that ends.
        let frames = bytes.windows(4).enumerate().filter(|(_, window)| *window == [0x28, 0xb5, 0x2f, 0xfd]);
        let mut texts =
            frames.filter_map(|(at, _)| zstd::decode_all(&bytes[at..bytes.len().saturating_sub(24)]).ok());
        if holds(&bytes) || texts.any(|text| holds(&text)) {
            found.push(entry.file_name().expect("a name").to_string_lossy().into_owned());
        }
    }
    found
}

#[tokio::test]
async fn a_disk_is_readable_only_to_who_has_its_key() {
    let needle = b"entry 2 of term 1";
    for (sealer, is_readable) in [(Sealer::default(), true), (Sealer::new(DataKey::generate()), false)] {
        let dir = TempDir::new().expect("a temporary directory");
        let mut storage = open(dir.path(), &sealer).expect("a new directory opens");
        append(&mut storage, 1, 0..5).await;
        drop(snapshot(&mut storage).await);
        drop(storage);
        let found = holding(dir.path(), needle);
        assert_eq!(found.len(), if is_readable { 2 } else { 0 }, "log and snapshot: {found:?}");
        let mut storage = open(dir.path(), &sealer).expect("it opens again");
        assert_eq!(contents(&mut storage).await.len(), 5);
        assert!(storage.snapshots.current().is_some());
        drop(storage);
        if !is_readable {
            let error = open(dir.path(), &Sealer::default()).err().expect("not without the key").to_string();
            assert!(error.contains("no key"), "{error}");
            assert!(open(dir.path(), &sealer).is_ok(), "nothing was put aside for that");
        }
    }
}

#[tokio::test]
async fn with_a_wrong_key_nothing_opens_and_nothing_changes() {
    let dir = TempDir::new().expect("a temporary directory");
    let sealer = Sealer::new(DataKey::generate());
    let mut storage = open(dir.path(), &sealer).expect("a new directory opens");
    append(&mut storage, 1, 0..5).await;
    drop(snapshot(&mut storage).await);
    storage.log.purge(log_id(1, 4)).await.expect("all of it goes");
    drop(storage);
    let refused = open(dir.path(), &Sealer::new(DataKey::generate())).err().expect("another key").to_string();
    assert!(refused.contains("encrypted with another key"), "{refused}");
    let storage = open(dir.path(), &sealer).expect("the right key still opens it");
    assert!(storage.snapshots.current().is_some());
}

#[tokio::test]
async fn a_directory_from_before_there_was_a_key_goes_on() {
    let dir = TempDir::new().expect("a temporary directory");
    let mut storage = open(dir.path(), &Sealer::default()).expect("a new directory opens");
    append(&mut storage, 1, 0..3).await;
    drop(snapshot(&mut storage).await);
    drop(storage);
    let sealer = Sealer::new(DataKey::generate());
    let mut storage = open(dir.path(), &sealer).expect("it opens with a key, too");
    append(&mut storage, 2, 3..5).await;
    drop(storage);
    let mut storage = open(dir.path(), &sealer).expect("it opens again");
    let entries = storage.log.get_log_reader().await.try_get_log_entries(..).await.expect("all of them");
    assert_eq!(entries, [entry(1, 0), entry(1, 1), entry(1, 2), entry(2, 3), entry(2, 4)]);
    assert!(holding(dir.path(), b"entry 3 of term 2").is_empty());
}

#[tokio::test]
async fn a_snapshot_is_sent_as_it_is_and_kept_under_the_key_of_who_gets_it() {
    let (one, other) = (TempDir::new().expect("a directory"), TempDir::new().expect("a directory"));
    let mut sender = open(one.path(), &Sealer::new(DataKey::generate())).expect("opens");
    append(&mut sender, 1, 0..5).await;
    let _machine = snapshot(&mut sender).await;
    let receiver = open(other.path(), &Sealer::new(DataKey::generate())).expect("opens");
    let sent = sender.snapshots.current().expect("there is one");
    let mut incoming = receiver.snapshots.receive(sent.size_bytes()).expect("room");
    let mut offset = 0;
    while offset < sent.size_bytes() {
        let chunk = sent.read_at(offset, 100).expect("a chunk");
        assert!(offset > 0 || chunk.starts_with(b"BQSNAP"));
        incoming.write(&chunk).expect("room");
        offset += chunk.len() as u64;
    }
    let received = incoming.finish().expect("it is whole");
    assert_eq!(received.meta(), sent.meta());
    assert!(holding(other.path(), b"entry 2 of term 1").is_empty());
}

#[tokio::test]
async fn a_directory_that_begins_with_a_state_takes_the_place_of_the_old_one() {
    let dir = TempDir::new().expect("a temporary directory");
    let sealer = Sealer::new(DataKey::generate());
    let mut old = open(dir.path(), &sealer).expect("a new directory opens");
    append(&mut old, 1, 0..5).await;
    let beginning = Beginning {
        node_id: NODE_ID,
        node: Node { name: "m-1".into(), ..Node::default() },
        cluster_id: "next".into(),
        former_cluster_ids: vec![CLUSTER_ID.into()],
        index: 1 << 40,
        term: 7,
    };
    // A try that was interrupted before it took effect leaves only this.
    fs::create_dir(dir.path().join("beginning")).expect("a directory");
    let written =
        beginning.write(dir.path(), sealer.clone(), |writer| writer.write_all(b"the state\n")).await;
    written.expect("it begins");
    drop(old);

    let owner = Owner::of(dir.path()).expect("readable").expect("it has one");
    assert_eq!((owner.cluster_id.as_str(), owner.former_cluster_ids), ("next", vec![CLUSTER_ID.to_owned()]));
    let refused = open(dir.path(), &sealer).err().expect("the old cluster has no part in it");
    assert!(matches!(refused, OpenError::Foreign { .. }), "{refused}");
    let next = StorageConfig { cluster_id: "next".into(), ..config(dir.path()) };
    let mut storage = Storage::open_sealed(&next, sealer).expect("opens");
    let begins_after = Some(log_id(7, 1 << 40));
    let log = state(&mut storage).await;
    assert_eq!((log.last_purged_log_id, log.last_log_id), (begins_after, begins_after));
    assert_eq!(storage.snapshots.former_cluster_ids(), [CLUSTER_ID]);
    let meta = storage.snapshots.current().expect("the state").meta().clone();
    assert_eq!(meta.last_log_id, begins_after);
    assert_eq!(meta.last_membership.membership().voter_ids().collect::<Vec<_>>(), [NODE_ID]);
    let kept = dir.path().join(format!("raft-of-{CLUSTER_ID}"));
    assert!(kept.join("log").is_dir() && !dir.path().join("beginning").exists());
    // Snapshots of the new cluster go on saying whose place it has taken.
    append(&mut storage, 8, (1 << 40) + 1..(1 << 40) + 3).await;
    drop(snapshot(&mut storage).await);
    assert_eq!(storage.snapshots.former_cluster_ids(), [CLUSTER_ID]);
    drop(storage);

    // As if it had been killed right after the exchange, and somebody did it again.
    let aside = dir.path().join("beginning");
    fs::create_dir(&aside).expect("a directory");
    fs::rename(&kept, aside.join("raft")).expect("it is put back");
    let again = Beginning {
        cluster_id: "third".into(),
        former_cluster_ids: vec![CLUSTER_ID.into(), "next".into()],
        ..beginning
    };
    again
        .write(dir.path(), Sealer::default(), |writer| writer.write_all(b"the state\n"))
        .await
        .expect("it begins");
    assert!(kept.join("log").is_dir() && dir.path().join("raft-of-next/log").is_dir(), "both are kept");
}
