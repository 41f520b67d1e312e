//! Storage of the audit trail in the archive.

mod detached;

pub(super) use detached::Detached;

use super::{CHUNK, Store};
use crate::archive::key::{self, CallPosition};
use barque_model::{ChainedRecord, Timestamp};
use barque_model_codec::{FromProto, ToProto};
use barque_records::{Records, Series};
use prost::Message;
use std::io;

const FIRST: CallPosition = (0, Timestamp(0));
const LAST: CallPosition = (u64::MAX, Timestamp(u64::MAX));

/// Opens the audit series and returns it with the number of the newest record, and the detached records.
pub(super) fn open(records: &Records) -> io::Result<(Series, u64, Detached)> {
    let calls = Series::open(records.clone(), key::for_call(FIRST)..=key::for_call(LAST))?;
    let position = calls.last_key()?.as_deref().and_then(key::read_call);
    Ok((calls, position.map_or(0, |(number, _)| number), Detached::open(records)?))
}

impl Store {
    /// Appends the records that are not yet archived, skipping those reapplied after a restart.
    pub(super) fn add_calls(&mut self, calls: &[ChainedRecord]) -> io::Result<()> {
        let new = calls.iter().filter(|call| call.number > self.last_call);
        let record = |call: &ChainedRecord| {
            (key::for_call((call.number, call.record.at)), call.to_proto().encode_to_vec())
        };
        self.calls.append(&new.map(record).collect::<Vec<_>>())?;
        self.last_call = calls.last().map_or(0, |call| call.number).max(self.last_call);
        Ok(())
    }

    /// Removes the records that exceed the age limit, and detaches the oldest that exceed the count.
    pub(super) fn trim_calls(&mut self, calls_max: usize, oldest: Timestamp) -> io::Result<()> {
        let is_old = |key: &[u8]| key::read_call(key).is_some_and(|(_, at)| at < oldest);
        self.calls.trim(usize::MAX, is_old)?;
        self.detached.expire(&self.records, oldest)?;

        while self.calls.count() > calls_max {
            let count = (self.calls.count() - calls_max).min(CHUNK);
            let excess = self.calls.first(&key::for_call(FIRST), count)?;
            if excess.is_empty() {
                break;
            }
            self.detached.add(
                &self.records,
                excess.into_iter().map(|(_, value)| value).collect(),
                calls_max,
            )?;
            self.calls.trim(self.calls.count() - count, |_| false)?;
        }
        Ok(())
    }

    pub(super) fn calls_after(&self, number: u64, count_max: usize) -> io::Result<Vec<ChainedRecord>> {
        let mut calls = Detached::after(&self.records, number, count_max)?;

        let after = calls.last().map_or(number, |call| call.number);
        let found = self
            .calls
            .first(&key::for_call((after.saturating_add(1), Timestamp(0))), count_max - calls.len())?;
        calls.extend(found.iter().map(|(_, value)| read(value)).collect::<io::Result<Vec<_>>>()?);
        Ok(calls)
    }
}

/// Decodes an audit record. Unlike other records, an undecodable one is an error, because skipping it would
/// break the hash chain.
fn read(value: &[u8]) -> io::Result<ChainedRecord> {
    let proto = barque_proto::types::v1::ChainedRecord::decode(value).map_err(io::Error::other)?;
    ChainedRecord::from_proto(proto).map_err(io::Error::other)
}
