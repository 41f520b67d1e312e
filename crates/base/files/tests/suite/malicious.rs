//! Malicious links, names and archives.

use crate::tree::{archive, copy, open, show, tree};
use barque_files::{FilesError, Ownership, TopLevel, pack, unpack};
use std::path::{Path, PathBuf};
use tar::{Builder, EntryType, Header};

/// Builds an archive with entries that a tar writer would reject.
fn forged(entries: &[(&str, EntryType, &str)]) -> Vec<u8> {
    let mut builder = Builder::new(Vec::new());
    for (name, kind, text) in entries {
        let mut header = Header::new_gnu();
        header.as_gnu_mut().unwrap().name[..name.len()].copy_from_slice(name.as_bytes());
        header.set_entry_type(*kind);
        header.set_mode(0o644);
        let data = if kind.is_file() { text.as_bytes() } else { b"" };
        if !kind.is_file() {
            header.as_gnu_mut().unwrap().linkname[..text.len()].copy_from_slice(text.as_bytes());
        }
        header.set_size(data.len() as u64);
        header.set_cksum();
        builder.append(&header, data).unwrap();
    }
    builder.into_inner().unwrap()
}

#[tokio::test]
async fn entries_cannot_escape_destination() {
    let outside = tree("644 word untouched");
    let outside_file = outside.path().join("word").display().to_string();
    let directory = outside.path().display().to_string();
    let file = EntryType::Regular;
    for entries in [
        vec![("../word", file, "bad")],
        vec![("a/../../word", file, "bad")],
        vec![("link", EntryType::Symlink, directory.as_str()), ("link/word", file, "bad")],
        vec![("link", EntryType::Symlink, outside_file.as_str()), ("link", file, "good")],
        vec![("twin", EntryType::Link, "../word"), ("twin", file, "bad")],
    ] {
        let to = tree("");
        let archive = archive(forged(&entries), true);
        let outcome =
            unpack(open(to.path()), PathBuf::from("."), archive, TopLevel::Kept, Ownership::Kept).await;
        // Replacing a link does not escape the root.
        assert_eq!(outcome.is_ok(), entries.last().unwrap().2 == "good", "{entries:?}: {outcome:?}");
        assert!(show(outside.path()).ends_with(" untouched"), "{entries:?}");
    }
}

#[tokio::test]
async fn container_links_resolve_within_root() {
    let root = tree("755 etc/\n644 etc/passwd ours\n777 up -> ../../../../etc\n777 all -> /");
    for path in ["/up/passwd", "/all/etc/passwd", "/all/up/passwd"] {
        let to = tree("");
        copy((root.path(), path), (to.path(), "."), TopLevel::Kept).await.unwrap();
        assert!(show(to.path()).ends_with(" ours"), "{path}");
    }
    // Copying into the container is confined too.
    let new = tree("644 passwd new");
    copy((new.path(), "passwd"), (root.path(), "/up"), TopLevel::Kept).await.unwrap();
    assert!(show(root.path()).contains(" new"));
}

#[tokio::test]
async fn rejects_pseudo_file_systems() {
    let to = tree("");
    for path in ["/proc/version", "/proc/self/", "/sys"] {
        let result = copy((Path::new("/"), path), (to.path(), "."), TopLevel::Kept).await;
        assert!(matches!(result, Err(FilesError::Kernel(_))), "{path}: {result:?}");
    }
    let from = tree("644 word no");
    let result = copy((from.path(), "word"), (Path::new("/"), "/proc/sys/kernel"), TopLevel::Kept).await;
    assert!(matches!(result, Err(FilesError::Kernel(_))), "{result:?}");
}

/// Builds an archive with 2 MiB of metadata for one entry.
fn oversized_metadata(mut header: Header, kind: EntryType) -> Vec<u8> {
    header.set_entry_type(kind);
    header.set_size(if kind.is_gnu_sparse() { 0 } else { 2 << 20 });
    let mut block = [b'a'; 512];
    if kind.is_gnu_sparse() {
        // Each sparse map block announces another one.
        header.as_gnu_mut().unwrap().isextended = [1];
        block = [0; 512];
        block[504] = 1;
    }
    header.set_cksum();
    [header.as_bytes().as_slice(), &block.repeat(4096)].concat()
}

#[tokio::test]
async fn rejects_oversized_metadata() {
    let kinds = [EntryType::GNULongName, EntryType::GNULongLink, EntryType::XHeader, EntryType::GNUSparse];
    let unpacked = async |bytes| {
        let to = tree("");
        unpack(open(to.path()), PathBuf::from("."), archive(bytes, true), TopLevel::Kept, Ownership::Dropped)
            .await
    };
    for kind in kinds {
        let outcome = unpacked(oversized_metadata(Header::new_gnu(), kind)).await;
        assert!(matches!(outcome, Err(FilesError::MetadataTooLarge)), "{kind:?}: {outcome:?}");
    }
}

#[tokio::test]
async fn truncated_archive_replaces_nothing() {
    let complete = forged(&[("word", EntryType::Regular, "after")]);
    // Truncate within the file, at an entry boundary, and within the file but with an end marker.
    for (length, is_complete) in [(514, false), (complete.len(), false), (514, true)] {
        let to = tree("644 word before");
        let archive = archive(complete[..length].to_vec(), is_complete);
        let outcome =
            unpack(open(to.path()), PathBuf::from("."), archive, TopLevel::Kept, Ownership::Dropped).await;
        assert!(outcome.is_err(), "{length}");
        if length < complete.len() {
            assert_eq!(show(to.path()), "word 644 +0 before");
        }
    }
}

#[tokio::test]
async fn file_and_directory_cannot_replace_each_other() {
    let from = tree("755 a/\n644 b file");
    for (path, name, expected) in [("a", "b", "is not a directory"), ("b", "a", "is a directory")] {
        let outcome = copy((from.path(), path), (from.path(), "."), TopLevel::Renamed(name.into())).await;
        assert!(outcome.unwrap_err().to_string().contains(expected), "{path}");
    }
}

#[tokio::test]
async fn missing_source_returns_not_found() {
    let root = tree("");
    let mut archive = pack(open(root.path()), PathBuf::from("/none"), TopLevel::Kept, Ownership::Kept);
    assert!(matches!(archive.recv().await, Some(Err(FilesError::NotFound(_)))));
}
