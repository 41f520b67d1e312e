//! Writes a log: splits bytes into lines, stamps them, rotates.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use barque_runtime::LogSource;

use super::{LINE_BYTES_MAX, segment_path, segments, undelivered};

/// When to start a new segment, and how many to keep.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Rotation {
    /// A segment that has grown to this is followed by a new one.
    pub segment_bytes: u64,
    /// Segments kept, the current one included; at least 1.
    pub segments: usize,
    /// No segment goes before all its lines are delivered ([`super::mark_delivered`]).
    pub keeps_undelivered: bool,
}

impl Default for Rotation {
    /// 5 segments of 10 MiB.
    fn default() -> Self {
        Self { segment_bytes: 10 << 20, segments: 5, keeps_undelivered: false }
    }
}

/// The one writer of a log.
#[derive(Debug)]
pub(crate) struct LogWriter {
    dir: PathBuf,
    rotation: Rotation,
    file: File,
    number: u64,
    written: u64,
    /// Bytes after the last line end, by source.
    partial: [Vec<u8>; 2],
}

impl LogWriter {
    /// Opens the log in `dir`, making it if it is not there; goes on after what is in it.
    ///
    /// # Errors
    /// Of the file system.
    pub(crate) fn open(dir: &Path, rotation: Rotation) -> io::Result<Self> {
        fs::create_dir_all(dir)?;
        let number = segments(dir).last().copied().unwrap_or(1);
        let file = File::options().create(true).append(true).open(segment_path(dir, number))?;
        let written = file.metadata()?.len();
        Ok(Self { dir: dir.to_owned(), rotation, file, number, written, partial: Default::default() })
    }

    /// Takes bytes as they came from the container, read at `at_ms` (Unix time in milliseconds).
    ///
    /// # Errors
    /// Of the file system; the lines it concerns are lost, later ones are tried again.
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

    /// Writes what has no line end yet; called when a source has ended.
    ///
    /// # Errors
    /// Of the file system.
    pub(crate) fn finish(&mut self, source: LogSource, at_ms: u64) -> io::Result<()> {
        let partial = std::mem::take(&mut self.partial[index(source)]);
        if partial.is_empty() {
            return Ok(());
        }
        let mut out = Vec::with_capacity(partial.len() + 32);
        append_line(&mut out, source, at_ms, &partial, true);
        self.append(&out)
    }

    /// Whether it is full of lines that nobody has delivered: then whoever writes should wait. Others make room by themselves.
    #[must_use]
    pub(crate) fn is_full(&self) -> bool {
        if !self.rotation.keeps_undelivered || self.written < self.rotation.segment_bytes {
            return false;
        }
        let numbers = segments(&self.dir);
        numbers.len() >= self.rotation.segments && numbers.first() >= Some(&undelivered(&self.dir))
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
        let kept_from = if self.rotation.keeps_undelivered { undelivered(&self.dir) } else { u64::MAX };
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

fn append_line(out: &mut Vec<u8>, source: LogSource, at_ms: u64, line: &[u8], ends: bool) {
    // A line of 16 KiB and more that came in one piece is split here.
    let mut rest = line;
    loop {
        let (part, left) = rest.split_at(rest.len().min(LINE_BYTES_MAX));
        let letter = match (source, ends && left.is_empty()) {
            (LogSource::Stdout, true) => 'o',
            (LogSource::Stdout, false) => 'O',
            (LogSource::Stderr, true) => 'e',
            (LogSource::Stderr, false) => 'E',
        };
        // Writing into memory does not fail.
        let _ = write!(out, "{at_ms} {letter} ");
        out.extend_from_slice(part);
        out.push(b'\n');
        rest = left;
        if rest.is_empty() {
            return;
        }
    }
}
