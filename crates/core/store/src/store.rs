//! The store's tables and reads.

use crate::commit::{Condition, Selector};
use crate::row::{Key, VersionedRow};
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
        self.counts.insert_mut(row.key.kind.clone(), self.count(&row.key.kind) + 1);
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
        match self.count(&key.kind) - 1 {
            0 => _ = self.counts.remove_mut(&key.kind),
            count => self.counts.insert_mut(key.kind.clone(), count),
        }
        self.size_bytes -= row.size_bytes();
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
