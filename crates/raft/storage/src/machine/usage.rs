//! Measures the log and the state, so that their sizes can decide when to take a snapshot.

use std::io::{self, Read, Write};

/// Added to the payload size of each entry, for the costs that do not depend on it: the record's header on
/// disk, its index in memory and the fixed part of its replay.
pub(super) const ENTRY_OVERHEAD_BYTES: u64 = 512;

/// The sizes of a node's log and state, and its snapshot work since it started.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Usage {
    /// Size of the entries applied since the state was last captured or restored: their payloads plus 512
    /// bytes each. A restart applies these entries again, which restores the count.
    pub log_bytes: u64,
    /// Uncompressed size of the state in the newest snapshot.
    pub state_bytes: u64,
    /// Index of the last entry in the newest snapshot.
    pub snapshot_index: Option<u64>,
    /// The same index for the snapshot before it, if this process has used that one.
    pub previous_snapshot_index: Option<u64>,
    /// Number of snapshots built. Received snapshots do not count.
    pub built_snapshots: u64,
    /// Total uncompressed size of the state in the snapshots built.
    pub built_bytes: u64,
}

impl Usage {
    /// Records a durable snapshot, unless a newer one was installed while it was being built.
    pub(super) fn record_snapshot(&mut self, index: Option<u64>, state_bytes: u64) {
        if index > self.snapshot_index {
            self.previous_snapshot_index = std::mem::replace(&mut self.snapshot_index, index);
            self.state_bytes = state_bytes;
        }
    }
}

/// A reader or writer that counts the bytes that pass through it.
pub(super) struct Counted<T> {
    inner: T,
    pub(super) bytes: u64,
}

impl<T> Counted<T> {
    pub(super) const fn new(inner: T) -> Self {
        Self { inner, bytes: 0 }
    }
}

impl<T: Read> Read for Counted<T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.inner.read(buffer).inspect(|count| self.bytes += *count as u64)
    }
}

impl<T: Write> Write for Counted<T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.inner.write(bytes).inspect(|count| self.bytes += *count as u64)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}
