//! An archive on its way, between threads that read and write files and tasks that must not wait for them.

use std::cell::Cell;
use std::io::{self, Read, Write};

use bytes::Bytes;
use tokio::sync::mpsc;

use crate::FilesError;

/// Bytes of a piece: small enough that others get between, large enough that their number does not matter.
pub const PIECE_BYTES: usize = 128 * 1024;
/// Pieces that may wait to be taken: a slow reader slows the writer down.
pub const PIECES_MAX: usize = 8;

/// A tar archive in pieces. An empty piece ends it; one that ends without has broken off.
pub type Archive = mpsc::Receiver<Piece>;

/// A part of an archive, or why there are no more.
pub type Piece = Result<Bytes, FilesError>;

/// Writes an archive, in a thread that may wait.
pub(crate) struct ArchiveWriter {
    pieces: mpsc::Sender<Piece>,
    has_failed: Cell<bool>,
}

impl ArchiveWriter {
    pub(crate) fn new(pieces: mpsc::Sender<Piece>) -> Self {
        Self { pieces, has_failed: Cell::new(false) }
    }

    /// Takes nothing any more: whoever wrote ends the archive as if it were whole when he lets go of it.
    pub(crate) fn give_up(&self) {
        self.has_failed.set(true);
    }

    /// Says that it is whole, or why it is not.
    pub(crate) fn end(&self, outcome: Result<(), FilesError>) {
        // Who does not listen any more has no use for the end.
        let _ = self.pieces.blocking_send(outcome.map(|()| Bytes::new()));
    }
}

impl Write for &ArchiveWriter {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        if self.has_failed.get() {
            return Err(io::ErrorKind::BrokenPipe.into());
        }
        let bytes = &bytes[..bytes.len().min(PIECE_BYTES)];
        if !bytes.is_empty() {
            let sent = self.pieces.blocking_send(Ok(Bytes::copy_from_slice(bytes)));
            sent.map_err(|_| io::Error::from(io::ErrorKind::BrokenPipe))?;
        }
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Reads an archive, in a thread that may wait.
pub(crate) struct ArchiveReader {
    archive: Archive,
    piece: Bytes,
    has_ended: bool,
    /// Why it broke off: who reads hears only that it did.
    failure: Option<FilesError>,
}

impl ArchiveReader {
    pub(crate) fn new(archive: Archive) -> Self {
        Self { archive, piece: Bytes::new(), has_ended: false, failure: None }
    }

    /// Reads what comes after the last file: without it the archive may have broken off there.
    ///
    /// # Errors
    /// Why it broke off, rather than what came of that.
    pub(crate) fn finish<T>(mut self, outcome: Result<T, FilesError>) -> Result<T, FilesError> {
        if outcome.is_ok() {
            // Its error is kept below.
            let _ = io::copy(&mut self, &mut io::sink());
        }
        self.failure.map_or(outcome, Err)
    }
}

impl Read for ArchiveReader {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        if self.piece.is_empty() && !self.has_ended {
            match self.archive.blocking_recv().unwrap_or(Err(FilesError::BrokenOff)) {
                Ok(piece) => self.piece = piece,
                Err(error) => self.failure = Some(error),
            }
            self.has_ended = self.piece.is_empty();
        }
        if self.failure.is_some() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        let count = self.piece.len().min(buffer.len());
        buffer[..count].copy_from_slice(&self.piece.split_to(count));
        Ok(count)
    }
}
