//! Key layout of the archive: `t` + time + ID maps to a task, `i` + ID to its time, `e` + time + index +
//! ordinal to an event, and `a` + number + time to an audit record.

use barque_model::{PastEvent, Task, TaskId, Timestamp};

const TASK: u8 = b't';
const ID: u8 = b'i';
const EVENT: u8 = b'e';
const CALL: u8 = b'a';
const DETACHED_CALL: u8 = b'd';

/// Sort key of a task: its stop time and ID.
pub(super) type TaskPosition = (Timestamp, TaskId);

/// Sort key of an event: its time, the index of its entry and its ordinal within the entry.
pub(super) type EventPosition = (Timestamp, u64, u32);

pub(super) const FIRST: TaskPosition = (Timestamp(0), TaskId(0));
pub(super) const LAST: TaskPosition = (Timestamp(u64::MAX), TaskId(u128::MAX));
pub(super) const FIRST_EVENT: EventPosition = (Timestamp(0), 0, 0);
pub(super) const LAST_EVENT: EventPosition = (Timestamp(u64::MAX), u64::MAX, u32::MAX);

pub(super) fn task_position(task: &Task) -> TaskPosition {
    (task.times.stopped_at.unwrap_or_default(), task.id)
}

pub(super) fn for_task((at, id): TaskPosition) -> Vec<u8> {
    [[TASK].as_slice(), &at.0.to_be_bytes(), &id.0.to_be_bytes()].concat()
}

pub(super) fn read_task(key: &[u8]) -> Option<TaskPosition> {
    let (at, id) = key.strip_prefix(&[TASK])?.split_first_chunk::<8>()?;
    Some((Timestamp(u64::from_be_bytes(*at)), TaskId(u128::from_be_bytes(id.try_into().ok()?))))
}

pub(super) fn for_id(id: u128) -> Vec<u8> {
    [[ID].as_slice(), &id.to_be_bytes()].concat()
}

/// Decodes the task position from a record stored under [`for_id`].
pub(super) fn read_id((key, value): &(Vec<u8>, Vec<u8>)) -> Option<TaskPosition> {
    let id = u128::from_be_bytes(key.strip_prefix(&[ID])?.try_into().ok()?);
    Some((Timestamp(u64::from_be_bytes(value.as_slice().try_into().ok()?)), TaskId(id)))
}

pub(super) const fn event_position(event: &PastEvent) -> EventPosition {
    (event.at, event.index, event.ordinal)
}

pub(super) fn for_event((at, index, ordinal): EventPosition) -> Vec<u8> {
    [[EVENT].as_slice(), &at.0.to_be_bytes(), &index.to_be_bytes(), &ordinal.to_be_bytes()].concat()
}

pub(super) fn read_event(key: &[u8]) -> Option<EventPosition> {
    let (at, rest) = key.strip_prefix(&[EVENT])?.split_first_chunk::<8>()?;
    let (index, ordinal) = rest.split_first_chunk::<8>()?;
    let ordinal = u32::from_be_bytes(ordinal.try_into().ok()?);
    Some((Timestamp(u64::from_be_bytes(*at)), u64::from_be_bytes(*index), ordinal))
}

/// Sort key of an audit record: its number and time.
pub(super) type CallPosition = (u64, Timestamp);

pub(super) fn for_call((number, at): CallPosition) -> Vec<u8> {
    [[CALL].as_slice(), &number.to_be_bytes(), &at.0.to_be_bytes()].concat()
}

pub(super) fn for_detached_call(position: CallPosition) -> Vec<u8> {
    let mut key = for_call(position);
    key[0] = DETACHED_CALL;
    key
}

pub(super) fn read_call(key: &[u8]) -> Option<CallPosition> {
    let (number, at) = key.strip_prefix(&[CALL])?.split_first_chunk::<8>()?;
    Some((u64::from_be_bytes(*number), Timestamp(u64::from_be_bytes(at.try_into().ok()?))))
}
