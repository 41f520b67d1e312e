//! Iterates over the entries of an untrusted tar archive.
//!
//! Each entry can be preceded by metadata: a long name, attributes or a sparse map. The `tar` crate buffers
//! all of it before it yields the entry, so this module bounds its size.

use std::cell::Cell;
use std::io::{self, Read};

use tar::{Archive, Entry};

use crate::FilesError;

/// Maximum size of the metadata for one entry, in bytes. Docker's reader has the same limit; Linux limits
/// paths to 4 KiB and attribute values to 64 KiB.
pub const METADATA_BYTES_MAX: u64 = 1 << 20;

/// Calls `visit` for each file entry, stopping at the first error. `map_error` converts archive errors to the
/// caller's error type.
///
/// # Errors
///
/// Returns the errors of `visit`, and [`FilesError::MetadataTooLarge`] or [`FilesError::Malformed`] converted
/// by `map_error`.
pub fn entries<E>(
    mut archive: impl Read,
    map_error: impl Fn(FilesError) -> E,
    mut visit: impl FnMut(&mut Entry<'_, &mut dyn Read>) -> Result<(), E>,
) -> Result<(), E> {
    let remaining = Cell::new(METADATA_BYTES_MAX);
    let mut bounded = BoundedReader { archive: &mut archive, remaining: &remaining };
    let mut archive = Archive::new(&mut bounded as &mut dyn Read);
    let malformed = |error: io::Error| {
        let is_over_limit = remaining.get() == 0;
        map_error(if is_over_limit {
            FilesError::MetadataTooLarge
        } else {
            FilesError::Malformed(error.to_string())
        })
    };
    let mut entries = archive.entries().map_err(malformed)?;
    loop {
        remaining.set(METADATA_BYTES_MAX);
        let Some(entry) = entries.next() else { return Ok(()) };
        let mut entry = entry.map_err(malformed)?;
        // The caller is responsible for limiting file contents.
        remaining.set(u64::MAX);
        let kind = entry.header().entry_type();
        if kind.is_pax_local_extensions() || kind.is_gnu_longname() || kind.is_gnu_longlink() {
            return Err(map_error(FilesError::Malformed(
                "an extension header has an unrecognized format".into(),
            )));
        }
        if !kind.is_pax_global_extensions() {
            visit(&mut entry)?;
        }
        // Drain unread contents so that they do not count as the next entry's metadata. Sparse entries are
        // not drained, because their holes can be arbitrarily large and a caller that reads one reads all of
        // it.
        if !kind.is_gnu_sparse() {
            io::copy(&mut entry, &mut io::sink()).map_err(malformed)?;
        }
    }
}

/// A reader that fails once its byte budget is exhausted.
struct BoundedReader<'a, R> {
    archive: R,
    remaining: &'a Cell<u64>,
}

impl<R: Read> Read for BoundedReader<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let remaining = self.remaining.get();
        if remaining == 0 {
            return Err(io::Error::other("tar entry metadata is too large"));
        }
        let length = usize::try_from(remaining).unwrap_or(usize::MAX).min(buffer.len());
        let count = self.archive.read(&mut buffer[..length])?;
        self.remaining.set(remaining - count as u64);
        Ok(count)
    }
}
