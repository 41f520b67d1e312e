//! Streams an archive between blocking file I/O threads and async tasks.

use std::cell::Cell;
use std::io::{self, Read, Write};

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::FilesError;

/// Maximum chunk size: small enough to interleave with other traffic, large enough to make the per-chunk
/// overhead negligible.
pub const CHUNK_BYTES: usize = 128 * 1024;
/// Maximum number of buffered chunks. A slow reader applies backpressure to the writer.
pub const CHUNKS_MAX: usize = 8;

/// A tar archive as a stream of chunks. An empty chunk marks the end; a stream that closes without one is
/// truncated.
pub type Archive = mpsc::Receiver<Chunk>;

/// A chunk of an archive, or the error that ended the stream.
pub type Chunk = Result<Bytes, FilesError>;

/// Blocking writer for an archive stream.
pub(crate) struct ArchiveWriter {
    chunks: mpsc::Sender<Chunk>,
    has_failed: Cell<bool>,
}

impl ArchiveWriter {
    pub(crate) fn new(chunks: mpsc::Sender<Chunk>) -> Self {
        Self { chunks, has_failed: Cell::new(false) }
    }

    /// Rejects further writes. Otherwise the tar builder would write an end-of-archive marker when dropped,
    /// and the archive would look complete.
    pub(crate) fn abort(&self) {
        self.has_failed.set(true);
    }

    /// Sends the end marker, or the error that ended the archive.
    pub(crate) fn end(&self, outcome: Result<(), FilesError>) {
        // The receiver may already have been dropped.
        let _ = self.chunks.blocking_send(outcome.map(|()| Bytes::new()));
    }
}

impl Write for &ArchiveWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.has_failed.get() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let bytes = &bytes[..bytes.len().min(CHUNK_BYTES)];
        if !bytes.is_empty() {
            let sent = self.chunks.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
            sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Blocking reader for an archive stream.
#[derive(Debug)]
pub struct ArchiveReader {
    archive: Archive,
    chunk: Bytes,
    has_ended: bool,
    /// The stream's error. Callers of `read` see only an unexpected EOF.
    failure: Option<FilesError>,
}

impl ArchiveReader {
    /// Creates a reader, which fails at an error or at the truncation of `archive`.
    #[must_use]
    pub fn new(archive: Archive) -> Self {
        Self { archive, chunk: Bytes::new(), has_ended: false, failure: None }
    }

    /// Drains the stream after the last entry, to detect truncation at an entry boundary.
    ///
    /// # Errors
    ///
    /// Returns the stream's error in preference to any error in `outcome` that it caused.
    pub(crate) fn finish<T>(mut self, outcome: Result<T, FilesError>) -> Result<T, FilesError> {
        if outcome.is_ok() {
            // A read error is recorded in `self.failure`.
            let _ = io::copy(&mut self, &mut io::sink());
        }
        self.failure.map_or(outcome, Err)
    }
}

impl Read for ArchiveReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.chunk.is_empty() && !self.has_ended {
            match self.archive.blocking_recv().unwrap_or(Err(FilesError::Truncated)) {
                Ok(chunk) => self.chunk = chunk,
                Err(error) => self.failure = Some(error),
            }
            self.has_ended = self.chunk.is_empty();
        }
        if self.failure.is_some() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let count = self.chunk.len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.chunk.split_to(count));
        Ok(count)
    }
}
