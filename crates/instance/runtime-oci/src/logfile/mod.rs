//! Container logs in files: written by a shim, read by an agent, at the same time and across the death of either.
//!
//! A log is a directory of segments `00000001.log`, `00000002.log`, ...; the highest is written to, the lowest are
//! removed. A line of a segment is `<unix ms> <o|e> <bytes>\n`: when it was read, where it came from (standard
//! output or error) and what was written, without its line end. A capital letter says that the next line of this source goes on
//! with it.
//!
//! **Invariants**
//! - Bytes are never changed. A line over [`LINE_BYTES_MAX`] becomes several.
//! - The files of a log never hold more than the writer's bound, give or take one line. Where none may be lost, the bound holds as
//!   long as the writer heeds [`LogWriter::is_full`].
//! - A reader sees lines in the order in which they were written; it misses only segments that were removed
//!   before it came to them.
//!
//! **Not here**: who writes (`oci`), sending logs elsewhere (`barque-log-driver`).

mod reader;
mod writer;

pub(crate) use reader::follow;
pub(crate) use writer::LogWriter;
pub use writer::Rotation;

/// Longer lines are split, as Docker does, so that a reader needs only so much memory.
pub(crate) const LINE_BYTES_MAX: usize = 16 << 10;

use std::path::{Path, PathBuf};
use std::{fs, io};

use barque_runtime::LogPosition;

/// Holds the number of the first segment that was not delivered as a whole.
const DELIVERED: &str = "delivered";

/// The numbers of the segments in `dir`, ascending. A directory that is not there has none.
fn segments(dir: &Path) -> Vec<u64> {
    let Ok(entries) = fs::read_dir(dir) else { return Vec::new() };
    let mut numbers: Vec<u64> = entries
        .filter_map(|entry| entry.ok()?.file_name().to_str()?.strip_suffix(".log")?.parse().ok())
        .collect();
    numbers.sort_unstable();
    numbers
}

fn segment_path(dir: &Path, number: u64) -> PathBuf {
    dir.join(format!("{number:08}.log"))
}

/// Notes that all lines up to a position have been delivered.
///
/// # Errors
/// Of the file system.
pub(crate) fn mark_delivered(dir: &Path, LogPosition(number, _): LogPosition) -> io::Result<()> {
    if undelivered(dir) == number {
        return Ok(());
    }
    // Renamed, so that no writer reads half a number.
    let unfinished = dir.join("delivered.tmp");
    fs::write(&unfinished, number.to_string())?;
    fs::rename(unfinished, dir.join(DELIVERED))
}

/// The first segment that has lines which were not delivered; 0 if none ever was.
fn undelivered(dir: &Path) -> u64 {
    fs::read_to_string(dir.join(DELIVERED)).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests;
