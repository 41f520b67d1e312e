//! Counts the bytes of an archive, and stops a copy that must not continue.

use super::{ArchiveError, Transfer};
use std::io::{self, Read, Write};
use std::os::fd::OwnedFd;
use std::time::{Duration, Instant};

/// A copy leaves the smaller of these free, so that running tasks can still write.
const FREE_PERCENT_MIN: u64 = 5;
const FREE_BYTES_MIN: u64 = 2 << 30;
/// Amount of data between two checks of the free space.
const CHECK_INTERVAL_BYTES: u64 = 1 << 20;

/// Passes reads or writes on to `inner`.
pub(super) struct Meter<'a, T> {
    inner: T,
    transfer: &'a Transfer,
    done_bytes: u64,
    /// A file on the disk that the copy fills, and the count at which to check it next.
    disk: Option<(&'a OwnedFd, u64)>,
    time_limit: Option<(Instant, Duration)>,
    /// Why the meter stopped the copy, whose own error only names the file at which it stopped.
    failure: Option<ArchiveError>,
}

impl<'a, T> Meter<'a, T> {
    pub(super) const fn new(inner: T, transfer: &'a Transfer) -> Self {
        Self { inner, transfer, done_bytes: 0, disk: None, time_limit: None, failure: None }
    }

    /// Stops the copy when the disk of `file` is nearly full.
    pub(super) fn filling(self, file: &'a OwnedFd) -> Self {
        Self { disk: Some((file, 0)), ..self }
    }

    /// Stops the copy after `limit`.
    pub(super) fn within(self, limit: Duration) -> Self {
        Self { time_limit: Some((Instant::now(), limit)), ..self }
    }

    /// Runs `copy`, and returns the inner reader or writer.
    pub(super) fn run<E: Into<ArchiveError>>(
        mut self,
        copy: impl FnOnce(&mut Self) -> Result<(), E>,
    ) -> Result<T, ArchiveError> {
        let copied = copy(&mut self).map_err(Into::into);
        self.failure.map_or(copied, Err).map(|()| self.inner)
    }

    fn count(&mut self, bytes: usize) -> io::Result<usize> {
        self.done_bytes += bytes as u64;
        self.transfer.progress.lock().done_bytes = self.done_bytes;

        if let Err(error) = self.check() {
            self.failure.get_or_insert(error);
        }
        if self.failure.is_some() { Err(io::ErrorKind::BrokenPipe.into()) } else { Ok(bytes) }
    }

    fn check(&mut self) -> Result<(), ArchiveError> {
        if self.transfer.cancel.is_cancelled() {
            return Err(ArchiveError::Cancelled);
        }
        if let Some((_, limit)) = self.time_limit.filter(|(started, limit)| started.elapsed() > *limit) {
            return Err(ArchiveError::PauseTimeout(limit.as_secs()));
        }

        let Some((file, _)) = self.disk.filter(|(_, at)| *at <= self.done_bytes) else { return Ok(()) };
        self.disk = Some((file, self.done_bytes + CHECK_INTERVAL_BYTES));
        let disk = rustix::fs::fstatvfs(file).map_err(io::Error::from)?;
        let reserve_bytes = (disk.f_blocks * disk.f_frsize / 100 * FREE_PERCENT_MIN).min(FREE_BYTES_MIN);
        if disk.f_bavail * disk.f_frsize < reserve_bytes { Err(ArchiveError::DiskFull) } else { Ok(()) }
    }
}

impl<T: Write> Write for Meter<'_, T> {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let count = self.inner.write(bytes)?;
        self.count(count)
    }

    fn flush(&mut self) -> io::Result<()> {
        self.inner.flush()
    }
}

impl<T: Read> Read for Meter<'_, T> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let count = self.inner.read(buffer)?;
        self.count(count)
    }
}
