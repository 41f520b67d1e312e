//! Writes a log: splits output into lines, timestamps them and rotates segments.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use barque_runtime::LogSource;

use super::{LINE_BYTES_MAX, first_undelivered, segment_path, segments};

/// The rotation policy of a log.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rotation {
    /// Size in bytes at which a new segment is started.
    pub segment_bytes: u64,
    /// Number of segments to retain, including the current one; at least 1.
    pub segments: usize,
    /// Whether to retain a segment until all its lines are delivered (see `mark_delivered`).
    pub retains_undelivered: bool,
}

impl Default for Rotation {
    /// 5 segments of 10 MiB.
    fn default() -> Self {
        Self { segment_bytes: 10 << 20, segments: 5, retains_undelivered: false }
    }
}

/// The single writer of a log.
#[derive(Debug)]
pub(crate) struct LogWriter {
    dir: PathBuf,
    rotation: Rotation,
    file: File,
    number: u64,
    written: u64,
    /// Bytes after the last newline, per source.
    partial: [Vec<u8>; 2],
}

impl LogWriter {
    /// Opens or creates the log in `dir` for appending.
    ///
    /// # Errors
    ///
    /// Returns an I/O error if the directory or segment cannot be opened.
    pub(crate) fn open(dir: &Path, rotation: Rotation) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let number = segments(dir).last().copied().unwrap_or(1);
        let file = File::options().create(true).append(true).open(segment_path(dir, number))?;
        let written = file.metadata()?.len();
        Ok(Self { dir: dir.to_owned(), rotation, file, number, written, partial: Default::default() })
    }

    /// Appends raw container output that was read at `at_ms` (Unix time in milliseconds).
    ///
    /// # Errors
    ///
    /// Returns an I/O error if the write fails. The affected lines are lost, but later writes may succeed.
    pub(crate) fn write(&mut self, source: LogSource, at_ms: u64, mut bytes: &[u8]) -> io::Result<()> {
        let mut out = Vec::with_capacity(bytes.len() + 64);
        let mut partial = std::mem::take(&mut self.partial[index(source)]);
        while let Some(end) = bytes.iter().position(|byte| *byte == b'\n') {
            partial.extend_from_slice(&bytes[..end]);
            append_line(&mut out, source, at_ms, &partial, true);
            partial.clear();
            bytes = &bytes[end + 1..];
        }
        partial.extend_from_slice(bytes);
        while partial.len() > LINE_BYTES_MAX {
            let rest = partial.split_off(LINE_BYTES_MAX);
            append_line(&mut out, source, at_ms, &partial, false);
            partial = rest;
        }
        self.partial[index(source)] = partial;
        self.append(&out)
    }

    /// Flushes an unterminated final line. Call this when a source is closed.
    ///
    /// # Errors
    ///
    /// Returns an I/O error if the write fails.
    pub(crate) fn finish(&mut self, source: LogSource, at_ms: u64) -> io::Result<()> {
        let partial = std::mem::take(&mut self.partial[index(source)]);
        if partial.is_empty() {
            return Ok(());
        }
        let mut out = Vec::with_capacity(partial.len() + 32);
        append_line(&mut out, source, at_ms, &partial, true);
        self.append(&out)
    }

    /// Returns whether the log is full of undelivered lines, in which case the caller should wait. A log that
    /// does not retain undelivered lines is never full.
    #[must_use]
    pub(crate) fn is_full(&self) -> bool {
        if !self.rotation.retains_undelivered || self.written < self.rotation.segment_bytes {
            return false;
        }
        let numbers = segments(&self.dir);
        numbers.len() >= self.rotation.segments && numbers.first() >= Some(&first_undelivered(&self.dir))
    }

    fn append(&mut self, lines: &[u8]) -> io::Result<()> {
        if lines.is_empty() {
            return Ok(());
        }
        if self.written >= self.rotation.segment_bytes {
            self.rotate()?;
        }
        self.file.write_all(lines)?;
        self.written += lines.len() as u64;
        Ok(())
    }

    fn rotate(&mut self) -> io::Result<()> {
        self.file =
            File::options().create(true).append(true).open(segment_path(&self.dir, self.number + 1))?;
        self.number += 1;
        self.written = 0;
        let numbers = segments(&self.dir);
        let surplus = numbers.len().saturating_sub(self.rotation.segments.max(1));
        let kept_from =
            if self.rotation.retains_undelivered { first_undelivered(&self.dir) } else { u64::MAX };
        for number in numbers[..surplus].iter().filter(|number| **number < kept_from) {
            fs::remove_file(segment_path(&self.dir, *number))?;
        }
        Ok(())
    }
}

fn index(source: LogSource) -> usize {
    match source {
        LogSource::Stdout => 0,
        LogSource::Stderr => 1,
    }
}

fn append_line(out: &mut Vec<u8>, source: LogSource, at_ms: u64, line: &[u8], is_complete: bool) {
    // Split a line longer than 16 KiB that arrived in a single read.
    let mut rest = line;
    loop {
        let (part, remainder) = rest.split_at(rest.len().min(LINE_BYTES_MAX));
        let letter = match (source, is_complete && remainder.is_empty()) {
            (LogSource::Stdout, true) => 'o',
            (LogSource::Stdout, false) => 'O',
            (LogSource::Stderr, true) => 'e',
            (LogSource::Stderr, false) => 'E',
        };
        // Writing to a `Vec` cannot fail.
        let _ = write!(out, "{at_ms} {letter} ");
        out.extend_from_slice(part);
        out.push(b'\n');
        rest = remainder;
        if rest.is_empty() {
            return;
        }
    }
}
