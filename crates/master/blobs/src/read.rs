//! Reads a file from the first master that has it, and continues with another if that one fails or is slow.

use crate::Content;
use crate::master::{Master, describe};
use barque_proto::blobs::v1::File;
use futures::{StreamExt, stream};
use std::io;
use std::ops::Range;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A block that takes longer, as it does below 16 Mbit/s, is worth an attempt with another master.
const SLOW_BLOCK: Duration = Duration::from_millis(250);

struct Read {
    file: File,
    /// The bytes that have not been returned yet.
    range: Range<u64>,
    /// The masters that have not failed, except for the current source.
    masters: Vec<Arc<Master>>,
    errors: Vec<io::Error>,
}

/// Streams a range of a file. The error is `NotFound` only if every master has reported that it has no intact copy.
pub(crate) async fn open(masters: Vec<Arc<Master>>, file: &File, range: Range<u64>) -> io::Result<Content> {
    let mut read = Read { file: file.clone(), range, masters, errors: Vec::new() };
    let source = read.next_source().await?;
    let content = stream::try_unfold((read, source), |(mut read, (mut master, mut content))| async move {
        while !read.range.is_empty() {
            if read.has_faster_than(&master) {
                drop(content);
                read.masters.push(master);
                (master, content) = read.next_source().await?;
            }

            let requested_at = Instant::now();
            match content.next().await.unwrap_or_else(|| Err(io::ErrorKind::UnexpectedEof.into())) {
                Ok(data) => {
                    if !master.is_local() && requested_at.elapsed() > SLOW_BLOCK {
                        *master.delay.lock() = requested_at.elapsed();
                    }

                    read.range.start += data.len() as u64;
                    return Ok(Some((data, (read, (master, content)))));
                }
                Err(error) => read.record_failure(&master, &error),
            }
            (master, content) = read.next_source().await?;
        }
        Ok(None)
    });
    Ok(content.boxed())
}

impl Read {
    /// The margin keeps a reader whose own link is slow from switching back and forth.
    fn has_faster_than(&self, source: &Master) -> bool {
        let delay = *source.delay.lock();
        self.masters.iter().any(|other| *other.delay.lock() < delay / 2)
    }

    fn record_failure(&mut self, master: &Master, error: &io::Error) {
        if error.kind() != io::ErrorKind::NotFound {
            *master.delay.lock() = Duration::MAX;
        }
        self.errors.push(master.context(error));
    }

    async fn next_source(&mut self) -> io::Result<(Arc<Master>, Content)> {
        self.masters.sort_by_cached_key(|master| *master.delay.lock());

        while !self.masters.is_empty() {
            let master = self.masters.remove(0);
            match master.read(&self.file, self.range.clone()).await {
                Ok(content) => return Ok((master, content)),
                Err(error) => self.record_failure(&master, &error),
            }
        }
        let is_lost = self.errors.iter().all(|error| error.kind() == io::ErrorKind::NotFound);
        let kind = if is_lost { io::ErrorKind::NotFound } else { io::ErrorKind::Other };
        Err(io::Error::new(kind, format!("failed to read file {}: {}", self.file.id, describe(&self.errors))))
    }
}
