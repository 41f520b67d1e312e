//! What happens to the files of a master that does not run: a bit flips, an end is missing, a file is another master's.
//!
//! Only such damage is done as can be told from a torn write: nobody can know that the last record of a log was once whole.

use std::fs::{self, File};
use std::io;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};

use crate::snapshots::files;
use barque_rng::Random;

/// A log shorter than this may have nothing after the damage.
const LOG_BYTES_MIN: u64 = 64 << 10;
/// What stands before the first record of a log, and is not all needed.
const LOG_HEADER_BYTES: u64 = 69;

/// What was done to a master's files.
#[derive(Debug)]
pub(crate) struct Damage {
    pub(crate) what: String,
    /// Nothing makes up for it: this master must not start again.
    pub(crate) is_fatal: bool,
}

/// Damages something of a master's directory. `other` is that of another master. Says what was done, if there was anything to damage.
///
/// # Errors
/// If the real disk fails.
pub(crate) fn damage(dir: &Path, other: &Path, random: &mut Random) -> io::Result<Option<Damage>> {
    let raft = dir.join("raft");
    let (what, is_fatal) = match random.below(5) {
        0 => {
            fs::copy(other.join("raft/node.json"), raft.join("node.json"))?;
            ("node.json is another master's".to_owned(), true)
        }
        1 => {
            let owner = raft.join("node.json");
            (flip(&owner, 0..fs::metadata(&owner)?.len(), random)?, false)
        }
        2 | 3 => {
            let Some(snapshot) = pick(&raft.join("snapshot"), "snapshot", random)? else { return Ok(None) };
            let length = fs::metadata(&snapshot)?.len();
            // What is cut short shows at once; a bit has to be looked for.
            if random.chance(750) {
                (flip(&snapshot, 0..length, random)?, false)
            } else {
                File::options().write(true).open(&snapshot)?.set_len(random.below(length))?;
                (format!("{} is cut short", name(&snapshot)), false)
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
    Ok(Some(Damage { what, is_fatal }))
}

/// Flips a bit somewhere in these bytes.
fn flip(path: &Path, bytes: Range<u64>, random: &mut Random) -> io::Result<String> {
    let file = File::options().read(true).write(true).open(path)?;
    let offset = random.within(bytes);
    let mut byte = [0];
    file.read_exact_at(&mut byte, offset)?;
    file.write_all_at(&[byte[0] ^ (1 << random.below(8))], offset)?;
    Ok(format!("a bit of {} flips at byte {offset}", name(path)))
}

/// The log's engine allocates ahead.
fn written_bytes(path: &Path) -> io::Result<u64> {
    let bytes = fs::read(path)?;
    Ok(bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last as u64 + 1))
}

fn pick(dir: &Path, suffix: &str, random: &mut Random) -> io::Result<Option<PathBuf>> {
    let mut found = files(dir)?;
    found.retain(|path| path.extension().is_some_and(|extension| extension == suffix));
    let at = usize::try_from(random.below(found.len() as u64)).unwrap_or_default();
    Ok(found.into_iter().nth(at))
}

fn name(path: &Path) -> String {
    path.file_name().unwrap_or_default().to_string_lossy().into_owned()
}
