//! Past events in the records.

use super::{CHUNK, Open, descend};
use crate::archive::key::{self, FIRST_EVENT, LAST_EVENT};
use crate::archive::{PastEventPage, PastEventSearch};
use barque_model::{PastEvent, Timestamp};
use barque_model_codec::{FromProto, ToProto};
use barque_records::{Records, Series};
use prost::Message;
use std::io;

/// The events, and the index of the newest.
pub(super) fn open(records: &Records) -> io::Result<(Series, u64)> {
    let events = Series::open(records.clone(), key::of_event(FIRST_EVENT)..=key::of_event(LAST_EVENT))?;
    let place = events.last_key()?.as_deref().and_then(key::read_event);
    Ok((events, place.map_or(0, |(_, index, _)| index)))
}

impl Open {
    /// Adds what is newer than the newest that is there.
    pub(super) fn keep_events(&mut self, events: &[PastEvent]) -> io::Result<()> {
        let new = events.iter().filter(|event| event.index > self.told_index);
        let new = new.map(|event| (key::of_event(key::event_place(event)), event.to_proto().encode_to_vec()));
        self.events.append(&new.collect::<Vec<_>>())?;
        self.told_index = events.last().map_or(0, |event| event.index).max(self.told_index);
        Ok(())
    }

    /// Takes away the oldest, where there are too many or they are too old.
    pub(super) fn trim_events(&mut self, events_max: usize, oldest: Timestamp) -> io::Result<()> {
        let is_old = |key: &[u8]| key::read_event(key).is_some_and(|place| place.0 < oldest);
        self.events.trim(events_max, is_old)
    }

    pub(super) fn search_events(&self, search: &PastEventSearch) -> io::Result<PastEventPage> {
        let from = key::of_event((search.since, 0, 0));
        let end = key::of_event(search.before.unwrap_or(LAST_EVENT));
        let wanted = |value: &[u8]| read(value).filter(|event| (search.wanted)(event));
        let (events, next) =
            descend(|keys| self.events.last(keys, CHUNK), &from, end, search.count_max, wanted)?;
        Ok(PastEventPage { events, next: next.as_deref().and_then(key::read_event) })
    }
}

/// A record of a later release may not be readable any more; the others are.
fn read(value: &[u8]) -> Option<PastEvent> {
    PastEvent::from_proto(barque_proto::types::v1::PastEvent::decode(value).ok()?).ok()
}
