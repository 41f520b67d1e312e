//! An append-only sequence of records, trimmed from the front. Records appended together are stored as one
//! *bundle*, because sled's cost per record is nearly independent of its size and would dominate the cost of
//! a log entry.
//!
//! All keys of a series have the same length. A bundle's key is the key of its last record plus one byte with
//! the record count. Its value is the zstd-compressed concatenation of `key, length: u32le, value` for each
//! record. A single record is stored as is.

use crate::{Record, Records};
use std::io;
use std::ops::{Bound, Range, RangeInclusive};

/// Maximum records per bundle, which is a few kilobytes. sled rewrites a value together with its neighbours,
/// and stores a large one in a separate file.
const BUNDLE_MAX: u8 = 64;
/// The fastest standard level, which suffices because records are very similar.
const COMPRESSION_LEVEL: i32 = 1;

/// A key range with a single writer. Methods return the errors of [`Records`], and `InvalidData` for a
/// corrupt bundle.
#[derive(Debug)]
pub struct Series {
    records: Records,
    keys: RangeInclusive<Vec<u8>>,
    count: usize,
}

impl Series {
    /// Opens the series whose keys lie in `keys`.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read.
    pub fn open(records: Records, keys: RangeInclusive<Vec<u8>>) -> io::Result<Self> {
        let count = records
            .sum(keys.clone(), |key| key.get(keys.start().len()).map_or(1, |count| usize::from(*count)))?;
        Ok(Self { records, keys, count })
    }

    /// Returns the number of records.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.count
    }

    /// Returns the key of the newest record.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read or a bundle is corrupt.
    pub fn last_key(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.last(self.keys.start()..self.keys.end(), 1)?.pop().map(|(key, _)| key))
    }

    /// Atomically appends records. Their keys must be ascending and greater than all existing keys.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be written.
    pub fn append(&mut self, records: &[Record]) -> io::Result<()> {
        self.records.write(pack(records)?)?;
        self.count += records.len();
        Ok(())
    }

    /// Returns up to `count_max` records starting at key `from`, in ascending order.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read or a bundle is corrupt.
    pub fn first(&self, from: &[u8], count_max: usize) -> io::Result<Vec<Record>> {
        let mut found = Vec::new();
        let mut start = Bound::Included(from.to_vec());
        while found.len() < count_max
            && let Some(bundle) = self.next(start)?
        {
            start = Bound::Excluded(bundle.0.clone());
            found.extend(self.unpack(bundle)?.into_iter().filter(|(key, _)| key.as_slice() >= from));
        }
        found.truncate(count_max);
        Ok(found)
    }

    /// Returns up to `count_max` records of a range, in descending order.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read or a bundle is corrupt.
    pub fn last(&self, keys: Range<&[u8]>, count_max: usize) -> io::Result<Vec<Record>> {
        let in_range = |records: Vec<Record>| {
            records.into_iter().rev().filter(|(key, _)| keys.contains(&key.as_slice()))
        };
        let mut found = Vec::new();
        let mut end = keys.end.to_vec();
        // The first bundle that ends after the range may start inside it.
        if let Some(bundle) = self.next(Bound::Included(end.clone()))? {
            found.extend(in_range(self.unpack(bundle)?));
        }
        while found.len() < count_max
            && let Some(bundle) = self.records.last(keys.start..end.as_slice(), 1)?.pop()
        {
            end.clone_from(&bundle.0);
            found.extend(in_range(self.unpack(bundle)?));
        }
        found.truncate(count_max);
        Ok(found)
    }

    /// Removes the oldest records while there are more than `count_max` or `is_old` accepts their key.
    ///
    /// # Errors
    ///
    /// Returns an error if the store cannot be read or written, or a bundle is corrupt.
    pub fn trim(&mut self, count_max: usize, is_old: impl Fn(&[u8]) -> bool) -> io::Result<()> {
        while let Some(bundle) = self.next(Bound::Included(self.keys.start().clone()))? {
            let key = bundle.0.clone();
            let excess = self.count.saturating_sub(count_max);
            let records = self.unpack(bundle)?;
            let expired = records
                .iter()
                .enumerate()
                .take_while(|(index, (key, _))| *index < excess || is_old(key))
                .count();
            if expired == 0 {
                break;
            }
            self.records.write([(key, None)].into_iter().chain(pack(&records[expired..])?))?;
            self.count = self.count.saturating_sub(expired);
        }
        Ok(())
    }

    fn next(&self, start: Bound<Vec<u8>>) -> io::Result<Option<Record>> {
        Ok(self.records.first((start, Bound::Included(self.keys.end().clone())), 1)?.pop())
    }

    fn unpack(&self, (key, value): Record) -> io::Result<Vec<Record>> {
        let key_bytes = self.keys.start().len();
        if key.len() == key_bytes {
            return Ok(vec![(key, value)]);
        }
        let records = zstd::decode_all(value.as_slice()).ok().and_then(|bytes| split(&bytes, key_bytes));
        records.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "a record bundle is corrupt"))
    }
}

fn pack(records: &[Record]) -> io::Result<impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)>> {
    let mut bundles = Vec::new();
    let mut bytes = Vec::new();
    let mut compressor = zstd::bulk::Compressor::new(COMPRESSION_LEVEL)?;
    for bundle in records.chunks(BUNDLE_MAX.into()) {
        let [_, .., (last, _)] = bundle else {
            bundles.extend_from_slice(bundle);
            continue;
        };
        bytes.clear();
        for (key, value) in bundle {
            bytes.extend_from_slice(key);
            bytes.extend(u32::try_from(value.len()).map_err(io::Error::other)?.to_le_bytes());
            bytes.extend_from_slice(value);
        }
        let count = u8::try_from(bundle.len()).unwrap_or(BUNDLE_MAX);
        bundles.push(([last.as_slice(), &[count]].concat(), compressor.compress(&bytes)?));
    }
    Ok(bundles.into_iter().map(|(key, value)| (key, Some(value))))
}

fn split(mut bytes: &[u8], key_bytes: usize) -> Option<Vec<Record>> {
    let mut records = Vec::new();
    while !bytes.is_empty() {
        let key = bytes.split_off(..key_bytes)?;
        let length = u32::from_le_bytes(bytes.split_off(..size_of::<u32>())?.try_into().ok()?);
        records.push((key.to_vec(), bytes.split_off(..usize::try_from(length).ok()?)?.to_vec()));
    }
    Some(records)
}

#[cfg(test)]
mod tests;
