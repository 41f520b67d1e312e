//! Snapshots on the disks of simulated machines. Masters write them with the standard library, so this listens to what that asks libc.
//!
//! With the power a file loses its end if it was not synced; and the names in the directory may be those of its last sync.

use std::collections::BTreeMap;
use std::ffi::c_int;
use std::fs::{self, File};
use std::io;
use std::os::unix::fs::MetadataExt;
use std::path::{Path, PathBuf};
use std::sync::atomic::{AtomicU64, Ordering};

use parking_lot::Mutex;

use barque_rng::Random;

/// The length of each file at its last sync, by its inode.
static SYNCED: Mutex<BTreeMap<u64, u64>> = Mutex::new(BTreeMap::new());
/// Machines whose disk is full: a bit for each.
static FULL: AtomicU64 = AtomicU64::new(0);

/// Where snapshots are in the directory of a master, and where this keeps those whose names were synced.
const SNAPSHOTS: &str = "snapshot";
const SYNCED_NAMES: &str = "synced";

/// The path behind a descriptor, if it has to do with snapshots.
fn path_of(descriptor: c_int) -> Option<PathBuf> {
    let path = fs::read_link(format!("/proc/self/fd/{descriptor}")).ok()?;
    path.iter().any(|part| part == SNAPSHOTS).then_some(path)
}

/// Somebody syncs a file or a directory.
pub(crate) fn synced(descriptor: c_int) {
    let Some(path) = path_of(descriptor) else { return };
    if path.ends_with(SNAPSHOTS) {
        copy_names(&path, &path.with_file_name(SYNCED_NAMES)).expect("the real disk works");
    } else if let Ok(file) = fs::metadata(&path) {
        SYNCED.lock().insert(file.ino(), file.len());
    }
}

/// Whether somebody may write there.
pub(crate) fn has_room(descriptor: c_int) -> bool {
    let full = FULL.load(Ordering::Relaxed);
    let is_full = |path: PathBuf| {
        let machine =
            path.iter().find_map(|part| part.to_str()?.strip_prefix("machine-")?.parse::<u64>().ok());
        machine.is_some_and(|machine| full & bit(machine) != 0)
    };
    full == 0 || !path_of(descriptor).is_some_and(is_full)
}

/// The disk of a machine is full, or is not any more.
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

/// The power is gone.
///
/// # Errors
/// If the real disk fails.
pub(crate) fn lose_power(dir: &Path, random: &mut Random) -> io::Result<()> {
    let (snapshots, synced_names) = (dir.join("raft").join(SNAPSHOTS), dir.join("raft").join(SYNCED_NAMES));
    if !snapshots.exists() {
        return Ok(());
    }
    // A journal keeps names in their order: all that came after the last sync, or nothing of it.
    if random.chance(500) {
        copy_names(&synced_names, &snapshots)?;
    }
    for path in files(&snapshots)? {
        let file = File::options().write(true).open(&path)?;
        let (inode, length) = (file.metadata()?.ino(), file.metadata()?.len());
        if SYNCED.lock().get(&inode) != Some(&length) {
            file.set_len(random.below(length + 1))?;
        }
    }
    Ok(())
}

/// Makes the second directory hold the files of the first, and no others.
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

/// In the order of their names.
pub(crate) fn files(dir: &Path) -> io::Result<Vec<PathBuf>> {
    let mut files = fs::read_dir(dir)?.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    files.sort();
    Ok(files)
}
