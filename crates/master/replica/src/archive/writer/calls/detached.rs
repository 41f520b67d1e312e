//! The audit records that the newest ones have pushed out of the trail before their retention period has ended.
//!
//! They share a second budget, which evicts from the principal that has the most. However many calls one principal
//! makes, it therefore evicts only its own records and those of principals that have more.

use super::read;
use crate::archive::key::{self, CallPosition};
use barque_model::audit::payer;
use barque_model::{ChainedRecord, Timestamp};
use barque_records::Records;
use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::io;

/// Number of records that are read at once when the archive opens.
const CHUNK: usize = 1000;

/// The positions of the records of each principal, oldest first.
#[derive(Debug, Default)]
pub(in crate::archive) struct Detached {
    by_principal: BTreeMap<String, VecDeque<CallPosition>>,
    /// The principals by their number of records.
    by_count: BTreeSet<(usize, String)>,
    count: usize,
    /// The number of the newest record that was added.
    last_number: u64,
}

impl Detached {
    pub(super) fn open(records: &Records) -> io::Result<Self> {
        let mut detached = Self::default();
        loop {
            let calls = Self::after(records, detached.last_number, CHUNK)?;
            if calls.is_empty() {
                return Ok(detached);
            }
            calls.iter().for_each(|call| detached.index(call));
        }
    }

    /// Returns up to `count_max` records after `number`.
    pub(super) fn after(records: &Records, number: u64, count_max: usize) -> io::Result<Vec<ChainedRecord>> {
        let from = key::for_detached_call((number.saturating_add(1), Timestamp(0)));
        let found = records.first(from..=key::for_detached_call(super::LAST), count_max)?;
        found.iter().map(|(_, value)| Ok(ChainedRecord { is_detached: true, ..read(value)? })).collect()
    }

    /// Adds encoded records, and then evicts until at most `count_max` remain.
    pub(super) fn add(
        &mut self,
        records: &Records,
        values: Vec<Vec<u8>>,
        count_max: usize,
    ) -> io::Result<()> {
        let mut changes = Vec::new();
        for value in values {
            // The record is here already if the process ended before it left the trail.
            let Some(call) = Some(read(&value)?).filter(|call| call.number > self.last_number) else {
                continue;
            };
            self.index(&call);
            changes.push((key::for_detached_call((call.number, call.record.at)), Some(value)));
        }

        while self.count > count_max
            && let Some((_, largest)) = self.by_count.last().cloned()
        {
            changes.extend(
                self.update(&largest, VecDeque::pop_front)
                    .map(|evicted| (key::for_detached_call(evicted), None)),
            );
        }
        if changes.is_empty() { Ok(()) } else { records.write(changes) }
    }

    /// Removes the records from before `oldest`.
    pub(super) fn expire(&mut self, records: &Records, oldest: Timestamp) -> io::Result<()> {
        while self.count > 0
            && let Some(first) = Self::after(records, 0, 1)?.pop().filter(|first| first.record.at < oldest)
        {
            records.write([(key::for_detached_call((first.number, first.record.at)), None)])?;
            self.update(payer(&first.record.principal), VecDeque::pop_front);
        }
        Ok(())
    }

    fn index(&mut self, call: &ChainedRecord) {
        self.update(payer(&call.record.principal), |positions| {
            positions.push_back((call.number, call.record.at))
        });
        self.last_number = call.number;
    }

    /// Changes the positions of one principal, and keeps the counts in step.
    fn update<T>(&mut self, principal: &str, change: impl FnOnce(&mut VecDeque<CallPosition>) -> T) -> T {
        let mut positions = self.by_principal.remove(principal).unwrap_or_default();
        self.by_count.remove(&(positions.len(), principal.to_owned()));
        self.count -= positions.len();

        let result = change(&mut positions);
        self.count += positions.len();
        if !positions.is_empty() {
            self.by_count.insert((positions.len(), principal.to_owned()));
            self.by_principal.insert(principal.to_owned(), positions);
        }
        result
    }
}
