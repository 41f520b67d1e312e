//! The audit trail in the records.

use super::Open;
use crate::archive::key::{self, CallPlace};
use barque_model::{ChainedRecord, Timestamp};
use barque_model_codec::{FromProto, ToProto};
use barque_records::{Records, Series};
use prost::Message;
use std::io;

const FIRST: CallPlace = (0, Timestamp(0));
const LAST: CallPlace = (u64::MAX, Timestamp(u64::MAX));

/// The calls, and the number of the newest.
pub(super) fn open(records: &Records) -> io::Result<(Series, u64)> {
    let calls = Series::open(records.clone(), key::of_call(FIRST)..=key::of_call(LAST))?;
    let place = calls.last_key()?.as_deref().and_then(key::read_call);
    Ok((calls, place.map_or(0, |(number, _)| number)))
}

impl Open {
    /// Adds what is newer than the newest that is there: the log is applied again after a restart.
    pub(super) fn keep_calls(&mut self, calls: &[ChainedRecord]) -> io::Result<()> {
        let new = calls.iter().filter(|call| call.number > self.last_call);
        let record = |call: &ChainedRecord| {
            (key::of_call((call.number, call.record.at)), call.to_proto().encode_to_vec())
        };
        self.calls.append(&new.map(record).collect::<Vec<_>>())?;
        self.last_call = calls.last().map_or(0, |call| call.number).max(self.last_call);
        Ok(())
    }

    /// Takes away the oldest, where there are too many or they are too old.
    pub(super) fn trim_calls(&mut self, calls_max: usize, oldest: Timestamp) -> io::Result<()> {
        let is_old = |key: &[u8]| key::read_call(key).is_some_and(|(_, at)| at < oldest);
        self.calls.trim(calls_max, is_old)
    }

    pub(super) fn calls_after(&self, number: u64, count_max: usize) -> io::Result<Vec<ChainedRecord>> {
        let found = self.calls.first(&key::of_call((number.saturating_add(1), Timestamp(0))), count_max)?;
        found.iter().map(|(_, value)| read(value)).collect()
    }
}

/// Unlike other records none is passed over: the trail would look broken.
fn read(value: &[u8]) -> io::Result<ChainedRecord> {
    let proto = barque_proto::types::v1::ChainedRecord::decode(value).map_err(io::Error::other)?;
    ChainedRecord::from_proto(proto).map_err(io::Error::other)
}
