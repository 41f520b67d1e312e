//! Links, names and archives that want to lead elsewhere.

use crate::tree::{archive, copy, open, show, tree};
use barque_files::{FilesError, Owners, Top, pack, unpack};
use std::path::{Path, PathBuf};
use tar::{Builder, EntryType, Header};

/// An archive that says what no writer of archives would let it say.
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
async fn nothing_comes_to_lie_outside() {
    let outside = tree("644 word untouched");
    let place = outside.path().join("word").display().to_string();
    let directory = outside.path().display().to_string();
    let file = EntryType::Regular;
    for entries in [
        vec![("../word", file, "bad")],
        vec![("a/../../word", file, "bad")],
        vec![("link", EntryType::Symlink, directory.as_str()), ("link/word", file, "bad")],
        vec![("link", EntryType::Symlink, place.as_str()), ("link", file, "good")],
        vec![("twin", EntryType::Link, "../word"), ("twin", file, "bad")],
    ] {
        let to = tree("");
        let archive = archive(forged(&entries), true);
        let outcome = unpack(open(to.path()), PathBuf::from("."), archive, Top::Kept, Owners::Kept).await;
        // To replace a link is no way out.
        assert_eq!(outcome.is_ok(), entries.last().unwrap().2 == "good", "{entries:?}: {outcome:?}");
        assert!(show(outside.path()).ends_with(" untouched"), "{entries:?}");
    }
}

#[tokio::test]
async fn links_of_a_container_lead_no_further_than_its_root() {
    let root = tree("755 etc/\n644 etc/passwd ours\n777 up -> ../../../../etc\n777 all -> /");
    for path in ["/up/passwd", "/all/etc/passwd", "/all/up/passwd"] {
        let to = tree("");
        copy((root.path(), path), (to.path(), "."), Top::Kept).await.unwrap();
        assert!(show(to.path()).ends_with(" ours"), "{path}");
    }
    // The same on the way in.
    let new = tree("644 passwd new");
    copy((new.path(), "passwd"), (root.path(), "/up"), Top::Kept).await.unwrap();
    assert!(show(root.path()).contains(" new"));
}

#[tokio::test]
async fn what_the_kernel_makes_up_is_no_file() {
    let to = tree("");
    for path in ["/proc/version", "/proc/self/", "/sys"] {
        let refused = copy((Path::new("/"), path), (to.path(), "."), Top::Kept).await;
        assert!(matches!(refused, Err(FilesError::Kernel(_))), "{path}: {refused:?}");
    }
    let from = tree("644 word no");
    let refused = copy((from.path(), "word"), (Path::new("/"), "/proc/sys/kernel"), Top::Kept).await;
    assert!(matches!(refused, Err(FilesError::Kernel(_))), "{refused:?}");
}

/// An archive that says two MiB about a file before it comes.
fn wordy(mut header: Header, kind: EntryType) -> Vec<u8> {
    header.set_entry_type(kind);
    header.set_size(if kind.is_gnu_sparse() { 0 } else { 2 << 20 });
    let mut words = [b'a'; 512];
    if kind.is_gnu_sparse() {
        // Each block of holes says that there is another one.
        header.as_gnu_mut().unwrap().isextended = [1];
        words = [0; 512];
        words[504] = 1;
    }
    header.set_cksum();
    [header.as_bytes().as_slice(), &words.repeat(4096)].concat()
}

#[tokio::test]
async fn nobody_fills_the_memory_with_names() {
    let kinds = [EntryType::GNULongName, EntryType::GNULongLink, EntryType::XHeader, EntryType::GNUSparse];
    let unpacked = async |bytes| {
        let to = tree("");
        unpack(open(to.path()), PathBuf::from("."), archive(bytes, true), Top::Kept, Owners::Dropped).await
    };
    for kind in kinds {
        let outcome = unpacked(wordy(Header::new_gnu(), kind)).await;
        assert!(matches!(outcome, Err(FilesError::Wordy)), "{kind:?}: {outcome:?}");
    }
    // Of a format that has no such names.
    let outcome = unpacked(wordy(Header::new_old(), EntryType::XHeader)).await;
    assert!(matches!(outcome, Err(FilesError::Malformed(_))), "{outcome:?}");
}

#[tokio::test]
async fn an_archive_that_breaks_off_replaces_nothing() {
    let whole = forged(&[("word", EntryType::Regular, "after")]);
    // In the middle of the file; after it, where the next one might have begun; and with an end that comes too early.
    for (length, is_whole) in [(514, false), (whole.len(), false), (514, true)] {
        let to = tree("644 word before");
        let archive = archive(whole[..length].to_vec(), is_whole);
        let outcome = unpack(open(to.path()), PathBuf::from("."), archive, Top::Kept, Owners::Dropped).await;
        assert!(outcome.is_err(), "{length}");
        if length < whole.len() {
            assert_eq!(show(to.path()), "word 644 +0 before");
        }
    }
}

#[tokio::test]
async fn files_and_directories_do_not_take_each_others_place() {
    let from = tree("755 a/\n644 b file");
    for (path, name, expected) in [("a", "b", "is no directory"), ("b", "a", "is a directory")] {
        let outcome = copy((from.path(), path), (from.path(), "."), Top::Called(name.into())).await;
        assert!(outcome.unwrap_err().to_string().contains(expected), "{path}");
    }
}

#[tokio::test]
async fn a_source_that_is_not_there_is_said() {
    let root = tree("");
    let mut archive = pack(open(root.path()), PathBuf::from("/none"), Top::Kept, Owners::Kept);
    assert!(matches!(archive.recv().await, Some(Err(FilesError::NotFound(_)))));
}
