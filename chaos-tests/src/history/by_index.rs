//! Whether answers fit the log: one point in it for each call, between its beginning and its end.
//!
//! A write's point is its entry. A read saw the log from what it read on until that register was written again, and at least up to the index
//! that its answer names. Whoever began after another had ended must have a later point, whatever register either asked: so one pass in the
//! order of time is enough.

use super::log::Entry;
use super::{Call, Operation};
use std::collections::BTreeMap;
use std::time::Duration;

/// A history is not linearizable.
#[derive(Debug, thiserror::Error)]
pub enum Violation {
    /// The log contains one write twice.
    #[error("value {number} was written at index {first} and again at index {second}")]
    DuplicateWrite {
        /// The written value.
        number: u64,
        /// The index of its first entry.
        first: u64,
        /// The index of its second entry.
        second: u64,
    },
    /// An acknowledged write is missing from the log.
    #[error("an acknowledged write was lost: {0:?}")]
    LostWrite(Operation),
    /// A read returned a value that is not in the log.
    #[error("a read returned a value that was never written: {0:?}")]
    UnwrittenValue(Operation),
    /// A read returned a value that had been overwritten at the index it reported.
    #[error("a read missed a write that precedes its reported index: {0:?}")]
    StaleValue(Operation),
    /// A write reported an index at or after its own log entry.
    #[error("a write reported an index that does not precede its entry {1}: {0:?}")]
    WriteIndex(Operation, u64),
    /// An operation is ordered before one that completed before it began.
    #[error("{later:?} precedes index {limit}, but began after {earlier:?} had observed index {observed}")]
    Reordered {
        /// The operation that began later.
        later: Operation,
        /// The operation that completed earlier.
        earlier: Operation,
        /// The index before which `later` took effect.
        limit: u64,
        /// The index that `earlier` observed.
        observed: u64,
    },
}

/// The least point that a call can have, and the first one that it cannot.
type Points = (u64, u64);

/// Compares what clients were answered with the writes that happened.
///
/// # Errors
/// What cannot be, in words.
pub fn check(operations: &[Operation], log: &[Entry]) -> Result<(), Violation> {
    let mut writes = BTreeMap::new();
    let mut registers: BTreeMap<&str, Vec<(u64, u64)>> = BTreeMap::new();
    for Entry { index, register, number } in log {
        if let Some(first) = writes.insert(*number, *index) {
            return Err(Violation::DuplicateWrite { number: *number, first, second: *index });
        }
        registers.entry(register).or_default().push((*index, *number));
    }
    let mut calls = Vec::new();
    for operation in operations {
        let points = match operation.call {
            Call::Write(number) => match writes.get(&number) {
                Some(index) => (*index, index + 1),
                None if operation.ended.is_none() => continue,
                None => return Err(Violation::LostWrite(operation.clone())),
            },
            Call::Read(seen) => {
                let written = registers.get(operation.register.as_str()).map_or(&[][..], Vec::as_slice);
                seen_between(seen, written, operation.index)
                    .ok_or_else(|| Violation::UnwrittenValue(operation.clone()))?
            }
        };
        if points.0 >= points.1 {
            return Err(Violation::StaleValue(operation.clone()));
        }
        if matches!(operation.call, Call::Write(_)) && operation.index >= points.0 {
            return Err(Violation::WriteIndex(operation.clone(), points.0));
        }
        calls.push((operation, points));
    }
    in_order(calls)
}

/// From where to where in the log a register holds `seen`, and at least from `index`.
fn seen_between(seen: Option<u64>, written: &[(u64, u64)], index: u64) -> Option<Points> {
    let next = match seen {
        None => 0,
        Some(number) => written.iter().position(|(_, written)| *written == number)? + 1,
    };
    let since = next.checked_sub(1).map_or(0, |last| written[last].0);
    Some((since.max(index), written.get(next).map_or(u64::MAX, |(index, _)| *index)))
}

/// Nobody has a point before that of a call that had ended when he began.
fn in_order(mut calls: Vec<(&Operation, Points)>) -> Result<(), Violation> {
    let mut ended: Vec<(Duration, u64, &Operation)> =
        calls.iter().filter_map(|(call, points)| Some((call.ended?, points.0, *call))).collect();
    ended.sort_by_key(|(at, ..)| *at);
    calls.sort_by_key(|(call, _)| call.began);
    let (mut ended, mut latest) = (ended.into_iter().peekable(), None);
    for (call, (_, too_late)) in calls {
        while let Some((_, point, before)) = ended.next_if(|(at, ..)| *at < call.began) {
            if latest.is_none_or(|(latest, _)| point > latest) {
                latest = Some((point, before));
            }
        }
        // A write has a point that nobody else has: who had ended before has an earlier one.
        let limit = if matches!(call.call, Call::Write(_)) { too_late - 1 } else { too_late };
        if let Some((point, before)) = latest.filter(|(point, _)| *point >= limit) {
            return Err(Violation::Reordered {
                later: call.clone(),
                earlier: before.clone(),
                limit,
                observed: point,
            });
        }
    }
    Ok(())
}
