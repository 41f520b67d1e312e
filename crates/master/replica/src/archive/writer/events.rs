//! Storage of past events in the archive.

use super::{CHUNK, Store, scan_backwards};
use crate::archive::key::{self, FIRST_EVENT, LAST_EVENT};
use crate::archive::{PastEventPage, PastEventSearch};
use barque_model::{PastEvent, Timestamp};
use barque_model_codec::{FromProto, ToProto};
use barque_records::{Records, Series};
use prost::Message;
use std::io;

/// Opens the event series and returns it with the index of the newest event.
pub(super) fn open(records: &Records) -> io::Result<(Series, u64)> {
    let events = Series::open(records.clone(), key::for_event(FIRST_EVENT)..=key::for_event(LAST_EVENT))?;
    let position = events.last_key()?.as_deref().and_then(key::read_event);
    Ok((events, position.map_or(0, |(_, index, _)| index)))
}

impl Store {
    /// Appends the events that are not yet archived.
    pub(super) fn add_events(&mut self, events: &[PastEvent]) -> io::Result<()> {
        let new = events.iter().filter(|event| event.index > self.last_event_index);
        let new =
            new.map(|event| (key::for_event(key::event_position(event)), event.to_proto().encode_to_vec()));
        self.events.append(&new.collect::<Vec<_>>())?;
        self.last_event_index = events.last().map_or(0, |event| event.index).max(self.last_event_index);
        Ok(())
    }

    /// Removes the oldest events that exceed the count or age limit.
    pub(super) fn trim_events(&mut self, events_max: usize, oldest: Timestamp) -> io::Result<()> {
        let is_old = |key: &[u8]| key::read_event(key).is_some_and(|position| position.0 < oldest);
        self.events.trim(events_max, is_old)
    }

    pub(super) fn search_events(&self, search: &PastEventSearch) -> io::Result<PastEventPage> {
        let from = key::for_event((search.since, 0, 0));
        let end = key::for_event(search.before.unwrap_or(LAST_EVENT));
        let filter = |value: &[u8]| read(value).filter(|event| (search.filter)(event));
        let (events, next) =
            scan_backwards(|keys| self.events.last(keys, CHUNK), &from, end, search.count_max, filter)?;
        Ok(PastEventPage { events, next: next.as_deref().and_then(key::read_event) })
    }
}

/// Decodes an event, skipping one written by a later release that cannot be decoded.
fn read(value: &[u8]) -> Option<PastEvent> {
    PastEvent::from_proto(barque_proto::types::v1::PastEvent::decode(value).ok()?).ok()
}
