//! Simulates power loss for snapshots. Masters write them with the standard library, so this module
//! intercepts its libc calls.
//!
//! On power loss, an unsynced file is truncated, and the directory may revert to its entries at the last
//! sync.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use barque_rng::Random;

/// Length of each file at its last sync, by inode.
static SYNCED: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());
/// Bit set of the machines whose disk is full.
static FULL: AtomicU64 = AtomicU64::new(0);

/// A master's snapshot directory, and the directory in which this module keeps its last synced entries.
const SNAPSHOTS: &str = "snapshot";
const SYNCED_NAMES: &str = "synced";

/// Returns the path of a descriptor if it is in a snapshot directory.
fn path_of(descriptor: c_int) -> Option<PathBuf> {
    let path = fs::read_link(format!("/proc/self/fd/{descriptor}")).ok()?;
    path.iter().any(|part| part == SNAPSHOTS).then_some(path)
}

/// Records the sync of a file or directory.
pub(crate) fn record_sync(descriptor: c_int) {
    let Some(path) = path_of(descriptor) else { return };
    if path.ends_with(SNAPSHOTS) {
        copy_names(&path, &path.with_file_name(SYNCED_NAMES)).expect("the real disk should work");
    } else if let Ok(file) = fs::metadata(&path) {
        SYNCED.lock().insert(file.ino(), file.len());
    }
}

/// Returns whether the descriptor's disk has free space.
pub(crate) fn has_space(descriptor: c_int) -> bool {
    let full = FULL.load(Ordering::Relaxed);
    let is_full = |path: PathBuf| {
        let machine =
            path.iter().find_map(|part| part.to_str()?.strip_prefix("machine-")?.parse::<u64>().ok());
        machine.is_some_and(|machine| full & bit(machine) != 0)
    };
    full == 0 || !path_of(descriptor).is_some_and(is_full)
}

/// Marks a machine's disk as full or not full.
pub(crate) fn set_full(machine: u64, is_full: bool) {
    if is_full {
        FULL.fetch_or(bit(machine), Ordering::Relaxed);
    } else {
        FULL.fetch_and(!bit(machine), Ordering::Relaxed);
    }
}

const fn bit(machine: u64) -> u64 {
    1 << (machine % 64)
}

/// Applies a power loss to the snapshots under `dir`.
///
/// # Errors
///
/// Returns an error if the real disk fails.
pub(crate) fn lose_power(dir: &Path, random: &mut Random) -> io::Result<()> {
    let snapshots = dir.join("raft").join(SNAPSHOTS);
    let synced_names = dir.join("raft").join(SYNCED_NAMES);
    if !snapshots.exists() {
        return Ok(());
    }
    // Journaling keeps directory changes in order, so model all or none of those since the last sync.
    if random.chance(500) {
        copy_names(&synced_names, &snapshots)?;
    }
    for path in files(&snapshots)? {
        let file = File::options().write(true).open(&path)?;
        let inode = file.metadata()?.ino();
        let length = file.metadata()?.len();
        if SYNCED.lock().get(&inode) != Some(&length) {
            file.set_len(random.below(length + 1))?;
        }
    }
    Ok(())
}

/// Makes `to` contain exactly the files of `from`, as hard links.
fn copy_names(from: &Path, to: &Path) -> io::Result<()> {
    fs::create_dir_all(from)?;
    fs::create_dir_all(to)?;
    for path in files(to)? {
        fs::remove_file(path)?;
    }
    for path in files(from)? {
        fs::hard_link(&path, to.join(path.file_name().unwrap_or_default()))?;
    }
    Ok(())
}

/// Lists the files in `dir`, sorted by name.
///
/// # Errors
///
/// Returns an error if the directory cannot be read.
pub(crate) fn files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    files.sort();
    Ok(files)
}
