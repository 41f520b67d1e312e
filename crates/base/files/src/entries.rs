//! The entries of an archive, whoever wrote it.
//!
//! Before an entry an archive says what there is to say about it: a long name, attributes, where a sparse file has its holes. `tar`
//! takes all of that into memory before it shows the entry, so here it is bounded.

use std::cell::Cell;
use std::io::{self, Read};

use tar::{Archive, Entry};

use crate::FilesError;

/// What an archive may say about one entry, in bytes. Docker's reader takes as much: names of Linux have at most 4 KiB, the values of
/// attributes 64 KiB.
pub const WORDS_BYTES_MAX: u64 = 1 << 20;

/// Gives every entry that is a file to `take`, until it has enough or there are no more. `refuse` says in the caller's words what is
/// wrong with the archive.
///
/// # Errors
/// Those of `take`, and [`FilesError::Wordy`] or [`FilesError::Malformed`] as `refuse` tells them.
pub fn entries<E>(
    mut archive: impl Read,
    refuse: impl Fn(FilesError) -> E,
    mut take: impl FnMut(&mut Entry<'_, &mut dyn Read>) -> Result<(), E>,
) -> Result<(), E> {
    let left = Cell::new(WORDS_BYTES_MAX);
    let mut bounded = Bounded { archive: &mut archive, left: &left };
    let mut archive = Archive::new(&mut bounded as &mut dyn Read);
    let malformed = |error: io::Error| {
        let is_wordy = left.get() == 0;
        refuse(if is_wordy { FilesError::Wordy } else { FilesError::Malformed(error.to_string()) })
    };
    let mut entries = archive.entries().map_err(malformed)?;
    loop {
        left.set(WORDS_BYTES_MAX);
        let Some(entry) = entries.next() else { return Ok(()) };
        let mut entry = entry.map_err(malformed)?;
        // How much of a file is written is the caller's affair.
        left.set(u64::MAX);
        let kind = entry.header().entry_type();
        if kind.is_pax_local_extensions() || kind.is_gnu_longname() || kind.is_gnu_longlink() {
            return Err(refuse(FilesError::Malformed("it names a file in a way that no format has".into())));
        }
        if !kind.is_pax_global_extensions() {
            take(&mut entry)?;
        }
        // What nobody took are no words about the next one. A sparse file may have holes without an end, and whoever wants one takes all.
        if !kind.is_gnu_sparse() {
            io::copy(&mut entry, &mut io::sink()).map_err(malformed)?;
        }
    }
}

/// Reads no more than what is left.
struct Bounded<'a, R> {
    archive: R,
    left: &'a Cell<u64>,
}

impl<R: Read> Read for Bounded<'_, R> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        let left = self.left.get();
        if left == 0 {
            return Err(io::Error::other("more than may be said about one file"));
        }
        let length = usize::try_from(left).unwrap_or(usize::MAX).min(buffer.len());
        let count = self.archive.read(&mut buffer[..length])?;
        self.left.set(left - count as u64);
        Ok(count)
    }
}
