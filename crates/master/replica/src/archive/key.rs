//! Keys of the archive: `t` with time and id leads to a task, in the order of time; `i` with the id leads to the time; `e`
//! with time, index and ordinal leads to an event; `a` with number and time to a call of the audit trail.

use barque_model::{PastEvent, Task, TaskId, Timestamp};

const TASK: u8 = b't';
const ID: u8 = b'i';
const EVENT: u8 = b'e';
const CALL: u8 = b'a';

/// When a task stopped, and its id: the order of the archive.
pub(super) type Place = (Timestamp, TaskId);

/// When something happened, the index of its entry and its ordinal there: the order of events.
pub(super) type EventPlace = (Timestamp, u64, u32);

pub(super) const FIRST: Place = (Timestamp(0), TaskId(0));
pub(super) const LAST: Place = (Timestamp(u64::MAX), TaskId(u128::MAX));
pub(super) const FIRST_EVENT: EventPlace = (Timestamp(0), 0, 0);
pub(super) const LAST_EVENT: EventPlace = (Timestamp(u64::MAX), u64::MAX, u32::MAX);

pub(super) fn place(task: &Task) -> Place {
    (task.times.stopped_at.unwrap_or_default(), task.id)
}

pub(super) fn of_place((at, id): Place) -> Vec<u8> {
    [[TASK].as_slice(), &at.0.to_be_bytes(), &id.0.to_be_bytes()].concat()
}

pub(super) fn read_place(key: &[u8]) -> Option<Place> {
    let (at, id) = key.strip_prefix(&[TASK])?.split_first_chunk::<8>()?;
    Some((Timestamp(u64::from_be_bytes(*at)), TaskId(u128::from_be_bytes(id.try_into().ok()?))))
}

pub(super) fn of_id(id: u128) -> Vec<u8> {
    [[ID].as_slice(), &id.to_be_bytes()].concat()
}

/// The place that a record under [`of_id`] leads to.
pub(super) fn read_id((key, value): &(Vec<u8>, Vec<u8>)) -> Option<Place> {
    let id = u128::from_be_bytes(key.strip_prefix(&[ID])?.try_into().ok()?);
    Some((Timestamp(u64::from_be_bytes(value.as_slice().try_into().ok()?)), TaskId(id)))
}

pub(super) const fn event_place(event: &PastEvent) -> EventPlace {
    (event.at, event.index, event.ordinal)
}

pub(super) fn of_event((at, index, ordinal): EventPlace) -> Vec<u8> {
    [[EVENT].as_slice(), &at.0.to_be_bytes(), &index.to_be_bytes(), &ordinal.to_be_bytes()].concat()
}

pub(super) fn read_event(key: &[u8]) -> Option<EventPlace> {
    let (at, rest) = key.strip_prefix(&[EVENT])?.split_first_chunk::<8>()?;
    let (index, ordinal) = rest.split_first_chunk::<8>()?;
    let ordinal = u32::from_be_bytes(ordinal.try_into().ok()?);
    Some((Timestamp(u64::from_be_bytes(*at)), u64::from_be_bytes(*index), ordinal))
}

/// The number of a call, and when it was: calls are in the order of their numbers.
pub(super) type CallPlace = (u64, Timestamp);

pub(super) fn of_call((number, at): CallPlace) -> Vec<u8> {
    [[CALL].as_slice(), &number.to_be_bytes(), &at.0.to_be_bytes()].concat()
}

pub(super) fn read_call(key: &[u8]) -> Option<CallPlace> {
    let (number, at) = key.strip_prefix(&[CALL])?.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*number), Timestamp(u64::from_be_bytes(at.try_into().ok()?))))
}
