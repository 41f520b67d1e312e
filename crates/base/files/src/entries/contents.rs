//! Reads the contents of an entry, and expands the holes of a sparse file.

use std::collections::VecDeque;
use std::fs::File;
use std::io::{self, BufWriter, Read, Seek, SeekFrom};

use super::fields::invalid;

/// The contents of a file. Reading fails if the archive ends before the file does.
pub struct Contents<'a> {
    archive: &'a mut dyn Read,
    /// The unread part, as the sizes in bytes of a hole and of the data that follows it.
    extents: VecDeque<(u64, u64)>,
}

impl<'a> Contents<'a> {
    /// `map` holds the offset and the length of each part of the file that the archive stores, in turn. The
    /// lengths must add up to `stored_bytes`.
    pub(super) fn new(
        archive: &'a mut dyn Read,
        map: &[u64],
        stored_bytes: u64,
        size_bytes: u64,
    ) -> io::Result<Self> {
        let invalid_map = || invalid("sparse map");
        let (parts, []) = map.as_chunks::<2>() else { return Err(invalid_map()) };
        let mut extents = VecDeque::new();
        let mut end = 0;
        for [offset, length] in parts.iter().chain([&[size_bytes, 0]]) {
            extents.push_back((offset.checked_sub(end).ok_or_else(invalid_map)?, *length));
            end = offset.checked_add(*length).ok_or_else(invalid_map)?;
        }
        let contents = Self { archive, extents };
        if contents.unread_stored_bytes() == stored_bytes { Ok(contents) } else { Err(invalid_map()) }
    }

    /// Writes the contents to an empty file, without allocating the holes.
    pub(crate) fn write_sparse(&mut self, file: &File) -> io::Result<()> {
        let capacity = usize::try_from(self.unread_stored_bytes().min(256 << 10)).unwrap_or_default();
        let mut out = BufWriter::with_capacity(capacity, file);
        let mut end = 0;
        while let Some((hole, data)) = self.extents.pop_front() {
            end = out.seek(SeekFrom::Start(end + hole))? + data;
            if io::copy(&mut Read::take(&mut self.archive, data), &mut out)? < data {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }

        out.into_inner()?.set_len(end)
    }

    /// Returns the number of bytes of this file that remain in the archive.
    pub(super) fn unread_stored_bytes(&self) -> u64 {
        self.extents.iter().map(|(_, data)| data).sum()
    }
}

impl Read for Contents<'_> {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        while self.extents.front() == Some(&(0, 0)) {
            self.extents.pop_front();
        }
        let Some((hole, data)) = self.extents.front_mut() else { return Ok(0) };
        let (count, remaining) = if *hole > 0 {
            (io::repeat(0).take(*hole).read(buffer)?, hole)
        } else {
            (Read::take(&mut self.archive, *data).read(buffer)?, data)
        };
        if count == 0 && !buffer.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        *remaining -= count as u64;
        Ok(count)
    }
}
