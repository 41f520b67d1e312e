//! Reads a log, from its oldest line on, and follows it across segments.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufRead, BufReader, Seek, SeekFrom};
use std::path::{Path, PathBuf};
use std::time::Duration;

use barque_runtime::{LogLine, LogPosition, LogQuery, LogSource};
use rustix::fs::inotify;
use tokio::net::unix::pipe;
use tokio::sync::mpsc;

use super::{segment_path, segments};

/// How long a follower waits at most before it asks again whether the writer is done. Lines come by inotify at once.
const DONE_CHECK: Duration = Duration::from_millis(500);

/// The lines that are there now, as `query` says (its `follow` does not matter here).
///
/// # Errors
/// Of the file system.
#[cfg(test)]
pub(super) fn read(dir: &Path, query: LogQuery) -> io::Result<Vec<LogLine>> {
    let mut cursor = Cursor::after(dir.to_owned(), query.after)?;
    let mut lines = VecDeque::new();
    while let Some(line) = cursor.next()? {
        if line.at_ms >= query.since_ms {
            lines.push_back(line);
            if query.tail != 0 && lines.len() > query.tail as usize {
                lines.pop_front();
            }
        }
    }
    Ok(lines.into())
}

/// Sends the lines of a log to `out`, then new ones as they come, until `done` says that nothing more will be written
/// and everything has been read, or until the receiver is gone.
///
/// # Errors
/// Of the file system.
pub(crate) async fn follow(
    dir: &Path,
    query: LogQuery,
    out: &mpsc::Sender<LogLine>,
    done: impl Fn() -> bool + Send,
) -> io::Result<()> {
    // Watched before the first look, so that nothing falls between the look and the wait.
    let watch = inotify::init(inotify::CreateFlags::NONBLOCK | inotify::CreateFlags::CLOEXEC)?;
    inotify::add_watch(&watch, dir, inotify::WatchFlags::MODIFY | inotify::WatchFlags::CREATE)?;
    // To the reactor an inotify descriptor is like the end of a pipe: it becomes readable, and is read.
    let watch = pipe::Receiver::from_owned_fd_unchecked(watch)?;
    let mut cursor = Cursor::after(dir.to_owned(), query.after)?;
    let mut first = VecDeque::new();
    if query.tail != 0 {
        while let Some(line) = cursor.next()? {
            first.push_back(line);
            if first.len() > query.tail as usize {
                first.pop_front();
            }
        }
    }
    for line in first {
        if line.at_ms >= query.since_ms && out.send(line).await.is_err() {
            return Ok(());
        }
    }
    loop {
        // Asked before reading: what was written before it was done is read below.
        let finished = done();
        while let Some(line) = cursor.next()? {
            if line.at_ms >= query.since_ms && out.send(line).await.is_err() {
                return Ok(());
            }
        }
        if finished || out.is_closed() {
            return Ok(());
        }
        if let Ok(ready) = tokio::time::timeout(DONE_CHECK, watch.readable()).await {
            ready?;
            // What happened does not matter, only that something did.
            while watch.try_read(&mut [0; 4096]).is_ok_and(|read| read > 0) {}
        }
    }
}

/// A place in a log. Its positions are the number of a segment and that of a byte in it.
struct Cursor {
    dir: PathBuf,
    number: u64,
    /// Bytes of the segment that were read.
    read_bytes: u64,
    segment: Option<BufReader<File>>,
    /// A later segment exists: this one grows no more.
    ended: bool,
    /// Start of a line whose end has not been written yet.
    partial: Vec<u8>,
}

impl Cursor {
    /// Where that line ended; where the log begins now, if the line's segment has been removed.
    fn after(dir: PathBuf, LogPosition(number, read_bytes): LogPosition) -> io::Result<Self> {
        let mut cursor = Self { dir, number, read_bytes, segment: None, ended: false, partial: Vec::new() };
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

    /// The next whole line, or `None` if there is none yet.
    fn next(&mut self) -> io::Result<Option<LogLine>> {
        loop {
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
            if !self.ended {
                self.ended = segments(&self.dir).last().is_some_and(|last| *last > self.number);
                if !self.ended {
                    return Ok(None);
                }
                // It may have grown between the last read and the birth of its successor.
                continue;
            }
            self.partial.clear();
            if !self.advance()? {
                return Ok(None);
            }
        }
    }

    /// Goes to the next segment there is. False if there is none.
    fn advance(&mut self) -> io::Result<bool> {
        for number in segments(&self.dir) {
            if number <= self.number {
                continue;
            }
            match File::open(segment_path(&self.dir, number)) {
                Ok(file) => {
                    self.number = number;
                    self.read_bytes = 0;
                    self.ended = false;
                    self.segment = Some(BufReader::new(file));
                    return Ok(true);
                }
                // Removed by rotation in this very moment.
                Err(err) if err.kind() == io::ErrorKind::NotFound => {}
                Err(err) => return Err(err),
            }
        }
        Ok(false)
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
