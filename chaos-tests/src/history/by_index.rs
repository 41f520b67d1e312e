//! Checks linearizability against the log, by assigning each call a linearization point in it.
//!
//! A write's point is its entry. A read's point lies between the write that it observed and the next write to
//! that register, and not before the index in its response. A call that began after another one ended must
//! not have an earlier point, regardless of register, so one pass in time order suffices.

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

/// Half-open range of log indices at which a call can be linearized.
type PointRange = (u64, u64);

/// Checks the clients' responses against the committed writes.
///
/// # Errors
///
/// Returns a description of the first violation.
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
    check_real_time_order(calls)
}

/// Returns the log range, starting no earlier than `index`, in which the register holds `seen`.
fn seen_between(seen: Option<u64>, written: &[(u64, u64)], index: u64) -> Option<PointRange> {
    let next = match seen {
        None => 0,
        Some(number) => written.iter().position(|(_, written)| *written == number)? + 1,
    };
    let since = next.checked_sub(1).map_or(0, |last| written[last].0);
    Some((since.max(index), written.get(next).map_or(u64::MAX, |(index, _)| *index)))
}

/// Checks real-time order: no call is linearized before a call that ended before it began.
fn check_real_time_order(mut calls: Vec<(&Operation, PointRange)>) -> Result<(), Violation> {
    let mut ended: Vec<(Duration, u64, &Operation)> =
        calls.iter().filter_map(|(call, points)| Some((call.ended?, points.0, *call))).collect();
    ended.sort_by_key(|(time, ..)| *time);
    calls.sort_by_key(|(call, _)| call.began);
    let mut ended = ended.into_iter().peekable();
    let mut latest = None;
    for (call, (_, upper_bound)) in calls {
        while let Some((_, point, predecessor)) = ended.next_if(|(time, ..)| *time < call.began) {
            if latest.is_none_or(|(latest, _)| point > latest) {
                latest = Some((point, predecessor));
            }
        }
        // A write's point is exclusive, so calls that ended earlier must have a strictly earlier one.
        let limit = if matches!(call.call, Call::Write(_)) { upper_bound - 1 } else { upper_bound };
        if let Some((point, predecessor)) = latest.filter(|(point, _)| *point >= limit) {
            return Err(Violation::Reordered {
                later: call.clone(),
                earlier: predecessor.clone(),
                limit,
                observed: point,
            });
        }
    }
    Ok(())
}
