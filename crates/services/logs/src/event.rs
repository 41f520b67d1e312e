//! Log events: their IDs and their stored form.

mod page;
mod put;
mod search;
mod tail;

use barque_chunks::Record;
use barque_service_kit::{Code, Error};
use prost::Message as _;
use std::fmt;

use crate::stored::Events;

/// The highest timestamp that an ID can hold.
const TIMESTAMP_MS_MAX: u64 = 9_999_999_999_999_999;

/// Identifies an event and orders it within its group. Its text has 56 digits, as on AWS, and sorts the same way.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct EventId {
    pub(crate) timestamp_ms: u64,
    source: u64,
    position: u64,
}

impl EventId {
    /// Returns the lowest ID with this timestamp.
    fn first_at(timestamp_ms: u64) -> Self {
        Self { timestamp_ms: timestamp_ms.min(TIMESTAMP_MS_MAX), source: 0, position: 0 }
    }

    /// Returns the lowest ID above this one.
    fn successor(self) -> Self {
        let (position, carry) = self.position.overflowing_add(1);
        let (source, carry) = self.source.overflowing_add(carry.into());
        Self { timestamp_ms: self.timestamp_ms + u64::from(carry), source, position }
    }

    fn parse(text: &str) -> Option<Self> {
        let number = |range| text.get(range).and_then(|digits: &str| digits.parse().ok());
        let id = Self { timestamp_ms: number(0..16)?, source: number(16..36)?, position: number(36..56)? };
        (text.len() == 56).then_some(id)
    }
}

impl fmt::Display for EventId {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:016}{:020}{:020}", self.timestamp_ms, self.source, self.position)
    }
}

/// An event before it is stored.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Input<'a> {
    pub(crate) timestamp_ms: u64,
    pub(crate) position: u64,
    pub(crate) message: &'a str,
}

impl Events {
    /// Appends events, none of which precedes `start_ms`.
    pub(crate) fn with(mut self, start_ms: u64, inputs: &[Input<'_>]) -> Self {
        self.text.reserve_exact(inputs.iter().map(|input| input.message.len()).sum());
        let mut position = 0;
        for input in inputs {
            self.offsets_ms.push(input.timestamp_ms - start_ms);
            self.position_steps
                .push(input.position.wrapping_sub(std::mem::replace(&mut position, input.position)));
            self.sizes_bytes.push(input.message.len() as u32);
            self.text.push_str(input.message);
        }
        self
    }

    fn of(record: &Record) -> Result<Self, Error> {
        Self::decode(record.data.as_ref()).map_err(undecodable)
    }

    pub(crate) fn len(&self) -> usize {
        self.sizes_bytes.len()
    }

    /// Returns the ID and the message of each event. `start_ms` is the start of the record.
    pub(crate) fn iter(&self, start_ms: u64) -> impl Iterator<Item = (EventId, &str)> {
        let mut position = 0_u64;
        let mut rest = self.text.as_str();
        let columns = self.offsets_ms.iter().zip(&self.position_steps).zip(&self.sizes_bytes);
        columns.map_while(move |((offset_ms, step), size_bytes)| {
            let (message, after) = rest.split_at_checked(*size_bytes as usize)?;
            (position, rest) = (position.wrapping_add(*step), after);
            Some((EventId { timestamp_ms: start_ms + offset_ms, source: self.source, position }, message))
        })
    }
}

fn undecodable(error: prost::DecodeError) -> Error {
    Error::new(Code::Internal, format!("Failed to decode stored log events: {error}"))
}
