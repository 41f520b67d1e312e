//! Records that come in the order of their keys, and go in it. Those that come together are kept together, as a *bundle*: to sled a
//! record costs about the same whatever its size, and more than all else about an entry of the log.
//!
//! All keys of a series are equally long. A bundle has the key of its last record and one byte more, which counts its records. Its value
//! is, compressed by zstd, for each of them `key, length: u32le, value`. A record that comes alone is kept as it is.

use crate::{Record, Records};
use std::io;
use std::ops::{Bound, Range, RangeInclusive};

/// Some kilobytes. sled writes a value again with its neighbours, and a large one to a file of its own.
const BUNDLE_MAX: u8 = 64;
/// The quickest of the usual ones: records of a kind are much alike.
const COMPRESSION_LEVEL: i32 = 1;

/// A range of keys that nobody else writes. Its errors are those of [`Records`], and `InvalidData` for a damaged bundle.
#[derive(Debug)]
pub struct Series {
    records: Records,
    keys: RangeInclusive<Vec<u8>>,
    count: usize,
}

impl Series {
    /// The series between the least and the greatest key that it can have.
    pub fn open(records: Records, keys: RangeInclusive<Vec<u8>>) -> io::Result<Self> {
        let count = records
            .sum(keys.clone(), |key| key.get(keys.start().len()).map_or(1, |count| usize::from(*count)))?;
        Ok(Self { records, keys, count })
    }

    /// How many records it has.
    #[must_use]
    pub const fn count(&self) -> usize {
        self.count
    }

    /// The key of the newest.
    pub fn last_key(&self) -> io::Result<Option<Vec<u8>>> {
        Ok(self.last(self.keys.start()..self.keys.end(), 1)?.pop().map(|(key, _)| key))
    }

    /// Adds records whose keys rise, and are above all that are there: all of them or, after a crash, none.
    pub fn append(&mut self, records: &[Record]) -> io::Result<()> {
        self.records.write(pack(records)?)?;
        self.count += records.len();
        Ok(())
    }

    /// At most so many records from a key on, in their order.
    pub fn first(&self, from: &[u8], count_max: usize) -> io::Result<Vec<Record>> {
        let (mut found, mut start) = (Vec::new(), Bound::Included(from.to_vec()));
        while found.len() < count_max
            && let Some(bundle) = self.next(start)?
        {
            start = Bound::Excluded(bundle.0.clone());
            found.extend(self.unpack(bundle)?.into_iter().filter(|(key, _)| key.as_slice() >= from));
        }
        found.truncate(count_max);
        Ok(found)
    }

    /// At most so many records of a range, the last one first.
    pub fn last(&self, keys: Range<&[u8]>, count_max: usize) -> io::Result<Vec<Record>> {
        let wanted = |records: Vec<Record>| {
            records.into_iter().rev().filter(|(key, _)| keys.contains(&key.as_slice()))
        };
        let (mut found, mut end) = (Vec::new(), keys.end.to_vec());
        // The first bundle that ends behind the range may begin in it.
        if let Some(bundle) = self.next(Bound::Included(end.clone()))? {
            found.extend(wanted(self.unpack(bundle)?));
        }
        while found.len() < count_max
            && let Some(bundle) = self.records.last(keys.start..end.as_slice(), 1)?.pop()
        {
            end.clone_from(&bundle.0);
            found.extend(wanted(self.unpack(bundle)?));
        }
        found.truncate(count_max);
        Ok(found)
    }

    /// Takes away the first records, as long as there are too many or their keys say that they are too old.
    pub fn trim(&mut self, count_max: usize, is_old: impl Fn(&[u8]) -> bool) -> io::Result<()> {
        while let Some(bundle) = self.next(Bound::Included(self.keys.start().clone()))? {
            let (key, excess) = (bundle.0.clone(), self.count.saturating_sub(count_max));
            let records = self.unpack(bundle)?;
            let over =
                records.iter().enumerate().take_while(|(at, (key, _))| *at < excess || is_old(key)).count();
            if over == 0 {
                break;
            }
            self.records.write([(key, None)].into_iter().chain(pack(&records[over..])?))?;
            self.count = self.count.saturating_sub(over);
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
        records.ok_or_else(|| io::Error::new(io::ErrorKind::InvalidData, "a bundle of records is damaged"))
    }
}

fn pack(records: &[Record]) -> io::Result<impl Iterator<Item = (Vec<u8>, Option<Vec<u8>>)>> {
    let (mut bundles, mut bytes) = (Vec::new(), Vec::new());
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
