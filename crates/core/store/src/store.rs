//! The store's tables and reads.

use crate::commit::{Condition, Selector};
use crate::row::{Key, Row, VersionedRow};
use alloc::boxed::Box;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use core::ops::Bound::{Included, Unbounded};
use rpds::RedBlackTreeMapSync as Map;

/// All rows and their secondary indexes. A clone is a constant-time snapshot.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Store {
    rows: Map<Key, VersionedRow>,
    /// The rows that each index or referrer selector matches.
    secondary: Map<(Selector, Key), VersionedRow>,
    /// Number of rows of each kind that has any.
    counts: Map<String, u64>,
    /// Number of rows by owner and kind, for the rows that have an owner.
    owned_counts: Map<(String, String), u64>,
    /// Size of the rows of each [payer](crate::Row::payer).
    charged_bytes: Map<String, u64>,
    size_bytes: usize,
}

impl Store {
    /// Returns a row.
    #[must_use]
    pub fn get(&self, key: &Key) -> Option<&VersionedRow> {
        self.rows.get(key)
    }

    /// Returns all rows in key order.
    pub fn rows(&self) -> impl Iterator<Item = &VersionedRow> {
        self.rows.values()
    }

    /// Returns the rows that match `selector` in key order, skipping those with keys below `start`.
    pub fn select<'a>(
        &'a self,
        selector: &Selector,
        start: Option<&Key>,
    ) -> Box<dyn Iterator<Item = &'a VersionedRow> + 'a> {
        let start = start.cloned().unwrap_or_else(|| Key::new("", ""));
        match selector.clone() {
            Selector::Key(key) => Box::new(self.get(&key).filter(|_| key >= start).into_iter()),
            Selector::Prefix(prefix) => {
                let rows = self.rows.range((Included(start.max(prefix.clone())), Unbounded));
                let rows = rows
                    .take_while(move |(key, _)| key.kind == prefix.kind && key.id.starts_with(&prefix.id));
                Box::new(rows.map(|(_, row)| row))
            }
            selector @ (Selector::Index { .. } | Selector::Referrers(_)) => {
                let rows = self.secondary.range((Included((selector.clone(), start)), Unbounded));
                Box::new(rows.take_while(move |((each, _), _)| *each == selector).map(|(_, row)| row))
            }
        }
    }

    /// Returns the condition that holds until the rows that match `selector` change.
    #[must_use]
    pub fn condition(&self, selector: Selector) -> Condition {
        let (count, version) = summarize(self.select(&selector, None));
        Condition { selector, count, version }
    }

    /// Checks a condition, visiting at most one row more than it expects.
    pub(crate) fn satisfies(&self, condition: &Condition) -> bool {
        let rows_max = usize::try_from(condition.count.saturating_add(1)).unwrap_or(usize::MAX);
        let rows = self.select(&condition.selector, None).take(rows_max);
        summarize(rows) == (condition.count, condition.version)
    }

    /// Returns the number of rows of a kind.
    #[must_use]
    pub fn count(&self, kind: &str) -> u64 {
        self.counts.get(kind).copied().unwrap_or_default()
    }

    /// Returns the number of rows that have the owner and the kind of `row`.
    pub(crate) fn owned_count(&self, row: &Row) -> u64 {
        self.owned_counts.get(&(row.owner.clone(), row.key.kind.clone())).copied().unwrap_or_default()
    }

    /// Returns the size of the rows that have the payer of `row`.
    pub(crate) fn charged_bytes(&self, row: &Row) -> u64 {
        self.charged_bytes.get(row.payer()).copied().unwrap_or_default()
    }

    /// Returns the total [size](crate::Row::size_bytes) of all rows.
    #[must_use]
    pub const fn size_bytes(&self) -> usize {
        self.size_bytes
    }

    /// Returns the dangling references and duplicate unique values, found by a full scan.
    #[must_use]
    pub fn check(&self) -> Vec<String> {
        let violation = |VersionedRow { row, .. }: &VersionedRow| {
            self.check_constraints(row).err().map(|rejection| format!("row {}: {rejection}", row.key))
        };
        self.rows().filter_map(violation).collect()
    }

    /// Inserts or replaces a row without checking any constraint.
    pub(crate) fn insert(&mut self, versioned: VersionedRow) {
        let row = &versioned.row;
        self.remove(&row.key);
        for selector in row.secondary_selectors() {
            self.secondary.insert_mut((selector, row.key.clone()), versioned.clone());
        }
        self.account(row, u64::saturating_add);
        self.size_bytes += row.size_bytes();
        self.rows.insert_mut(row.key.clone(), versioned);
    }

    /// Removes a row without checking any constraint.
    pub(crate) fn remove(&mut self, key: &Key) {
        let Some(VersionedRow { row, .. }) = self.get(key).cloned() else { return };
        self.rows.remove_mut(key);
        for selector in row.secondary_selectors() {
            self.secondary.remove_mut(&(selector, key.clone()));
        }
        self.account(&row, u64::saturating_sub);
        self.size_bytes -= row.size_bytes();
    }

    /// Adds a row to the totals of its kind and its owner, or subtracts it.
    fn account(&mut self, row: &Row, change: fn(u64, u64) -> u64) {
        let kind = &row.key.kind;
        update(&mut self.counts, kind.clone(), |count| change(count, 1));
        update(&mut self.charged_bytes, row.payer().clone(), |bytes| change(bytes, row.size_bytes() as u64));
        if !row.owner.is_empty() {
            update(&mut self.owned_counts, (row.owner.clone(), kind.clone()), |count| change(count, 1));
        }
    }
}

/// Changes a total. A total of 0 has no entry, so that equal stores compare equal.
fn update<K: Ord>(totals: &mut Map<K, u64>, key: K, change: impl FnOnce(u64) -> u64) {
    match change(totals.get(&key).copied().unwrap_or_default()) {
        0 => _ = totals.remove_mut(&key),
        total => totals.insert_mut(key, total),
    }
}

/// Restores a store from its rows and rebuilds the indexes.
impl FromIterator<VersionedRow> for Store {
    fn from_iter<I: IntoIterator<Item = VersionedRow>>(rows: I) -> Self {
        let mut store = Self::default();
        for row in rows {
            store.insert(row);
        }
        store
    }
}

/// Returns the number of rows and their highest version.
fn summarize<'a>(rows: impl Iterator<Item = &'a VersionedRow>) -> (u64, u64) {
    rows.fold((0, 0), |(count, version), row| (count + 1, version.max(row.version)))
}
