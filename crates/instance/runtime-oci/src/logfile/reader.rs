//! Reads a log from its oldest line and follows it across segments.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::os::unix::fs::FileExt;
use std::path::{Path, PathBuf};
use std::time::Duration;

use barque_runtime::{LogLine, LogPosition, LogQuery, LogSource};
use rustix::fs::inotify;
use tokio::net::unix::pipe;
use tokio::sync::mpsc;

use super::{segment_path, segments};

/// Maximum interval between checks for whether the writer has finished. New lines are signalled immediately
/// by inotify.
const DONE_CHECK_INTERVAL: Duration = Duration::from_millis(500);

/// Returns the existing lines that match `query`, ignoring its `follow` flag.
///
/// # Errors
///
/// Returns an I/O error if a segment cannot be read.
#[cfg(test)]
pub(super) fn read(dir: &Path, query: LogQuery) -> io::Result<Vec<LogLine>> {
    let mut cursor = Cursor::after(dir.to_owned(), query.after)?;
    let lines = cursor.tail(if query.tail == 0 { u32::MAX } else { query.tail })?;
    Ok(lines.into_iter().filter(|line| line.at_ms >= query.since_ms).collect())
}

/// Sends existing and new lines to `out`. Returns when `done` reports that the writer has finished and all
/// lines have been read, or when the receiver is dropped.
///
/// # Errors
///
/// Returns an I/O error if the directory cannot be watched or a segment cannot be read.
pub(crate) async fn follow(
    dir: &Path,
    query: LogQuery,
    out: &mpsc::Sender<LogLine>,
    done: impl Fn() -> bool + Send,
) -> io::Result<()> {
    // Watch before the first read so that no write between reading and waiting is missed.
    let watch = inotify::init(inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC)?;
    inotify::add_watch(&watch, dir, inotify::WatchFlags::MODIFY | inotify::WatchFlags::CREATE)?;
    // The reactor can treat an inotify descriptor like the read end of a pipe.
    let watch = pipe::Receiver::from_owned_fd_unchecked(watch)?;
    let mut cursor = Cursor::after(dir.to_owned(), query.after)?;
    let tail = if query.tail == 0 { Vec::new() } else { cursor.tail(query.tail)? };
    for line in tail {
        if line.at_ms >= query.since_ms && out.send(line).await.is_err() {
            return Ok(());
        }
    }
    loop {
        // Check before reading, so that everything written before the writer finished is read below.
        let finished = done();
        while let Some(line) = cursor.next()? {
            if line.at_ms >= query.since_ms && out.send(line).await.is_err() {
                return Ok(());
            }
        }
        if finished || out.is_closed() {
            return Ok(());
        }
        if let Ok(ready) = tokio::time::timeout(DONE_CHECK_INTERVAL, watch.readable()).await {
            ready?;
            // Drain the events; only the wakeup matters.
            while watch.try_read(&mut [0; 4096]).is_ok_and(|read| read > 0) {}
        }
    }
}

/// A read position in a log: a segment number and a byte offset.
struct Cursor {
    dir: PathBuf,
    number: u64,
    /// Byte offset in the current segment.
    read_bytes: u64,
    segment: Option<BufReader<File>>,
    /// Whether a later segment exists, so that this one no longer grows.
    is_sealed: bool,
    /// The start of a line that has not been completely written yet.
    partial: Vec<u8>,
    /// The line that takes the place of segments that were removed before the cursor reached them.
    gap_marker: Option<LogLine>,
}

impl Cursor {
    /// Creates a cursor just after a position, or at the current start of the log if that segment has been
    /// removed.
    fn after(dir: PathBuf, LogPosition(number, read_bytes): LogPosition) -> io::Result<Self> {
        let mut cursor = Self {
            dir,
            number,
            read_bytes,
            segment: None,
            is_sealed: false,
            partial: Vec::new(),
            gap_marker: None,
        };
        match File::open(segment_path(&cursor.dir, number)) {
            Ok(mut file) => {
                file.seek(SeekFrom::Start(read_bytes))?;
                cursor.segment = Some(BufReader::new(file));
            }
            Err(err) if err.kind() == io::ErrorKind::NotFound => {}
            Err(err) => return Err(err),
        }
        Ok(cursor)
    }

    /// Reads to the current end of the log and returns all parts of its last `count` lines.
    fn tail(&mut self, count: u32) -> io::Result<Vec<LogLine>> {
        let mut lines: VecDeque<Vec<LogLine>> = VecDeque::new();
        // The parts of the incomplete line of standard output and of standard error.
        let mut incomplete: [Vec<LogLine>; 2] = Default::default();
        while let Some(part) = self.next()? {
            let parts = &mut incomplete[usize::from(part.source == LogSource::Stderr)];
            let is_partial = part.is_partial;
            parts.push(part);
            if !is_partial {
                lines.push_back(std::mem::take(parts));
            }
            if lines.len() > count as usize {
                lines.pop_front();
            }
        }
        let mut parts: Vec<LogLine> = lines.into_iter().chain(incomplete).flatten().collect();
        parts.sort_by_key(|part| part.position);
        Ok(parts)
    }

    /// Returns the next complete line, or `None` if there is none yet.
    fn next(&mut self) -> io::Result<Option<LogLine>> {
        loop {
            if let Some(marker) = self.gap_marker.take() {
                return Ok(Some(marker));
            }

            let Some(segment) = &mut self.segment else {
                if !self.advance()? {
                    return Ok(None);
                }
                continue;
            };
            self.read_bytes += segment.read_until(b'\n', &mut self.partial)? as u64;
            if self.partial.last() == Some(&b'\n') {
                self.partial.pop();
                let line = parse(&self.partial, LogPosition(self.number, self.read_bytes));
                self.partial.clear();
                if line.is_some() {
                    return Ok(line);
                }
                continue;
            }
            if !self.is_sealed {
                self.is_sealed = segments(&self.dir).last().is_some_and(|last| *last > self.number);
                if !self.is_sealed {
                    return Ok(None);
                }
                // The segment may have grown between the last read and the creation of its successor.
                continue;
            }
            self.partial.clear();
            if !self.advance()? {
                return Ok(None);
            }
        }
    }

    /// Opens the next existing segment. Returns `false` if there is none.
    fn advance(&mut self) -> io::Result<bool> {
        for number in segments(&self.dir) {
            if number <= self.number {
                continue;
            }
            match File::open(segment_path(&self.dir, number)) {
                Ok(file) => {
                    let has_gap = self.number > 0 && number > self.number + 1;
                    self.gap_marker = has_gap.then(|| gap_marker(&file, number));
                    self.number = number;
                    self.read_bytes = 0;
                    self.is_sealed = false;
                    self.segment = Some(BufReader::new(file));
                    return Ok(true);
                }
                // Rotation removed the segment concurrently.
                Err(err) if err.kind() == io::ErrorKind::NotFound => {}
                Err(err) => return Err(err),
            }
        }
        Ok(false)
    }
}

/// Returns a line that reports a gap before the segment `number`, with the time of the segment's first line.
fn gap_marker(segment: &File, number: u64) -> LogLine {
    let position = LogPosition(number, 0);
    let mut start = [0; 32];
    let first = segment.read_at(&mut start, 0).ok().and_then(|_| parse(&start, position));

    LogLine {
        at_ms: first.map_or_else(crate::layout::now_ms, |line| line.at_ms),
        source: LogSource::Stderr,
        bytes: b"barque: lines are missing here, because the log files were rotated before they were read"
            .to_vec(),
        is_partial: false,
        position,
    }
}

fn parse(line: &[u8], position: LogPosition) -> Option<LogLine> {
    let mut parts = line.splitn(3, |byte| *byte == b' ');
    let at_ms = std::str::from_utf8(parts.next()?).ok()?.parse().ok()?;
    let (source, is_partial) = match parts.next()? {
        b"o" => (LogSource::Stdout, false),
        b"O" => (LogSource::Stdout, true),
        b"e" => (LogSource::Stderr, false),
        b"E" => (LogSource::Stderr, true),
        _ => return None,
    };
    Some(LogLine { at_ms, source, bytes: parts.next()?.to_vec(), is_partial, position })
}
