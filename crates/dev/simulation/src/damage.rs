//! Corrupts the files of a stopped master: bit flips, truncation, and a file from another master.
//!
//! Only corruption that is distinguishable from a torn write is injected, because damage to a log's last
//! record cannot be detected as such.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::snapshots::files;
use barque_rng::Random;

/// Minimum log size for corruption. In a shorter log, no record may follow the damaged one.
const LOG_BYTES_MIN: u64 = 64 << 10;
/// Size of the log header, which is skipped because not all of it is verified.
const LOG_HEADER_BYTES: u64 = 69;

/// A corruption applied to a master's files.
#[derive(Debug)]
pub(crate) struct Damage {
    pub(crate) description: String,
    /// Whether the damage is unrecoverable, so that the master must refuse to start.
    pub(crate) is_fatal: bool,
}

/// Corrupts a random file in a master's directory. `other` is another master's directory. Returns `None` if
/// there was no suitable file.
///
/// # Errors
///
/// Returns an error if the real disk fails.
pub(crate) fn damage(dir: &Path, other: &Path, random: &mut Random) -> io::Result<Option<Damage>> {
    let raft = dir.join("raft");
    let (description, is_fatal) = match random.below(5) {
        0 => {
            fs::copy(other.join("raft/node.json"), raft.join("node.json"))?;
            ("node.json is replaced by another master's".to_owned(), true)
        }
        1 => {
            let owner = raft.join("node.json");
            (flip(&owner, 0..fs::metadata(&owner)?.len(), random)?, false)
        }
        2 | 3 => {
            let Some(snapshot) = pick(&raft.join("snapshot"), "snapshot", random)? else { return Ok(None) };
            let length = fs::metadata(&snapshot)?.len();
            // Favour bit flips, which are harder to detect than truncation.
            if random.chance(750) {
                (flip(&snapshot, 0..length, random)?, false)
            } else {
                File::options().write(true).open(&snapshot)?.set_len(random.below(length))?;
                (format!("{} is truncated", name(&snapshot)), false)
            }
        }
        _ => {
            let Some(log) = pick(&raft.join("log"), "raftlog", random)? else { return Ok(None) };
            let end = written_bytes(&log)?;
            if end < LOG_BYTES_MIN {
                return Ok(None);
            }
            (flip(&log, LOG_HEADER_BYTES..end / 2, random)?, true)
        }
    };
    Ok(Some(Damage { description, is_fatal }))
}

/// Flips a random bit within the byte range.
fn flip(path: &Path, bytes: Range<u64>, random: &mut Random) -> io::Result<String> {
    let file = File::options().read(true).write(true).open(path)?;
    let offset = random.within(bytes);
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ (1 << random.below(8))], offset)?;
    Ok(format!("a bit of {} is flipped at byte {offset}", name(path)))
}

/// Returns the file's length without the zeros that raft-engine preallocates.
fn written_bytes(path: &Path) -> io::Result<u64> {
    let bytes = fs::read(path)?;
    Ok(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1))
}

fn pick(dir: &Path, suffix: &str, random: &mut Random) -> io::Result<Option<PathBuf>> {
    let mut found = files(dir)?;
    found.retain(|path| path.extension().is_some_and(|extension| extension == suffix));
    let index = usize::try_from(random.below(found.len() as u64)).unwrap_or_default();
    Ok(found.into_iter().nth(index))
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
