//! File-based container logs. A shim writes them while an agent reads them, and either process may crash.
//!
//! A log is a directory of segments `00000001.log`, `00000002.log`, and so on. The highest is being written,
//! and the lowest are removed. Each line is `<unix ms> <o|e> <bytes>\n`: the time it was read, its source
//! (standard output or standard error) and its content without the newline. An upper-case source letter marks
//! a partial line that continues in the next line from the same source.
//!
//! **Invariants**
//! - Bytes are never modified. A line longer than [`LINE_BYTES_MAX`] is split.
//! - A log never exceeds the writer's size limit by more than one line. If undelivered lines are retained,
//!   the limit holds as long as the writer respects [`LogWriter::is_full`].
//! - A reader sees lines in the order in which they were written. It misses only segments that were removed
//!   before it reached them.
//!
//! **Not here**: capturing container output (`oci`), forwarding logs (`barque-log-driver`).

mod reader;
mod writer;

pub(crate) use reader::follow;
pub(crate) use writer::LogWriter;
pub use writer::Rotation;

/// Maximum line length. As in Docker, longer lines are split to bound the reader's memory.
pub(crate) const LINE_BYTES_MAX: usize = 16 << 10;

use std::path::{Path, PathBuf};
use std::{fs, io};

use barque_runtime::LogPosition;

/// The file that holds the number of the first segment that has not been fully delivered.
const DELIVERED: &str = "delivered";

/// Returns the segment numbers in `dir` in ascending order. A missing directory has no segments.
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

/// Records that all lines up to a position have been delivered.
///
/// # Errors
///
/// Returns an I/O error if the marker file cannot be written.
pub(crate) fn mark_delivered(dir: &Path, LogPosition(number, _): LogPosition) -> io::Result<()> {
    if first_undelivered(dir) == number {
        return Ok(());
    }
    // Write and rename so that the log writer never reads a partial number.
    let temp_path = dir.join("delivered.tmp");
    fs::write(&temp_path, number.to_string())?;
    fs::rename(temp_path, dir.join(DELIVERED))
}

/// Returns the first segment with undelivered lines, or 0 if nothing has been delivered yet.
fn first_undelivered(dir: &Path) -> u64 {
    fs::read_to_string(dir.join(DELIVERED)).ok().and_then(|text| text.parse().ok()).unwrap_or(0)
}

#[cfg(test)]
mod tests;
