//! Applies commits.

use crate::commit::{Commit, Condition, Selector, Write};
use crate::limits::{READ_UNITS_MAX, RESERVE_DIVISOR, SHARE_PER_FREE, STORE_BYTES_MAX, WRITE_UNITS_MAX};
use crate::rejection::StoreRejection;
use crate::row::{IndexEntry, Key, OnDelete, Row, VersionedRow};
use crate::store::Store;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec;
use alloc::vec::Vec;

impl Store {
    /// Applies all writes of `commit` or none, and returns the keys of the rows that were put or deleted.
    /// `version` must be higher than that of every earlier commit.
    ///
    /// # Errors
    ///
    /// Returns the first condition, constraint or limit that the commit violates.
    pub fn commit(&mut self, version: u64, commit: &Commit) -> Result<BTreeSet<Key>, StoreRejection> {
        self.check_conditions(&commit.conditions)?;
        let mut batch = Batch { store: self.clone(), version, changed: BTreeSet::new(), units: 0 };
        for write in &commit.writes {
            match write {
                Write::Put { row, quota } => batch.put(row, *quota)?,
                Write::Delete(key) => batch.delete(key)?,
            }
        }

        let exceeds_share = |write: &Write| {
            let Write::Put { row, .. } = write else { return false };
            let held_bytes = self.charged_bytes(row);
            batch.store.charged_bytes(row) > held_bytes
                && holds_share(row, held_bytes, self.size_bytes() as u64, STORE_BYTES_MAX as u64)
        };
        let is_overfull = batch.store.size_bytes() > STORE_BYTES_MAX.max(self.size_bytes());
        if is_overfull || commit.writes.iter().any(exceeds_share) {
            return Err(StoreRejection::Full);
        }
        *self = batch.store;
        Ok(batch.changed)
    }

    fn check_conditions(&self, conditions: &[Condition]) -> Result<(), StoreRejection> {
        let units = conditions.iter().map(|condition| condition.count.saturating_add(1));
        if units.fold(0, u64::saturating_add) > READ_UNITS_MAX {
            return Err(StoreRejection::Invalid(format!(
                "The request depends on more than {READ_UNITS_MAX} resources."
            )));
        }
        let is_current = conditions.iter().all(|condition| self.satisfies(condition));
        if is_current { Ok(()) } else { Err(StoreRejection::Conflict) }
    }

    /// Checks the references and unique index entries of a row that is in the store.
    pub(crate) fn check_constraints(&self, row: &Row) -> Result<(), StoreRejection> {
        if let Some(missing) = row.references.iter().find(|each| self.get(&each.target).is_none()) {
            return Err(StoreRejection::MissingReference(missing.target.clone()));
        }
        for entry in &row.indexes {
            // A row that holds the value as unique is its only holder, so one other row decides.
            let mut holders = self.select(&entry.selector(&row.key.kind), None);
            let Some(other) = holders.find(|other| other.row.key != row.key) else { continue };
            if entry.is_unique || holds_uniquely(&other.row, entry) {
                let existing = other.row.key.clone();
                return Err(StoreRejection::Duplicate { index: entry.name.clone(), existing });
            }
        }
        Ok(())
    }
}

/// Returns whether the payer of `row`, which has `held` of the `used` units, may take no more of `total`.
fn holds_share(row: &Row, held: u64, used: u64, total: u64) -> bool {
    let reserve = if row.owner.is_empty() { 0 } else { total / RESERVE_DIVISOR };
    let free = total.saturating_sub(reserve).saturating_sub(used);

    (held > 0 || !row.owner.is_empty()) && held >= free.saturating_mul(SHARE_PER_FREE)
}

fn holds_uniquely(row: &Row, entry: &IndexEntry) -> bool {
    row.indexes.iter().any(|each| each.is_unique && each.name == entry.name && each.value == entry.value)
}

/// A commit in progress. It writes to a snapshot, which is discarded on rejection.
struct Batch {
    store: Store,
    version: u64,
    changed: BTreeSet<Key>,
    /// The work so far, counted as for [`WRITE_UNITS_MAX`].
    units: usize,
}

impl Batch {
    fn put(&mut self, row: &Arc<Row>, quota: u32) -> Result<(), StoreRejection> {
        row.validate()?;
        let replaced_units = self.store.get(&row.key).map(|old| old.row.write_units());
        if replaced_units.is_none() && self.store.count(&row.key.kind) >= u64::from(quota) {
            return Err(StoreRejection::QuotaExceeded { kind: row.key.kind.clone(), quota });
        }
        charge(&mut self.units, row.write_units() + replaced_units.unwrap_or_default())?;
        self.check_share(row, quota)?;
        self.store.insert(VersionedRow { version: self.version, row: Arc::clone(row) });
        self.changed.insert(row.key.clone());
        self.store.check_constraints(row)
    }

    /// Rejects a new row whose owner already holds its share of the kind's quota.
    fn check_share(&self, row: &Row, quota: u32) -> Result<(), StoreRejection> {
        let count = self.store.owned_count(row);
        let used = self.store.count(&row.key.kind);
        if self.store.get(&row.key).is_none() && holds_share(row, count, used, quota.into()) {
            let quota = u32::try_from(count).unwrap_or(quota);
            return Err(StoreRejection::QuotaExceeded { kind: row.key.kind.clone(), quota });
        }
        Ok(())
    }

    fn delete(&mut self, key: &Key) -> Result<(), StoreRejection> {
        let Some(root) = self.store.get(key) else { return charge(&mut self.units, 1) };
        let mut deleted = BTreeSet::from([key.clone()]);
        let mut pending = vec![&root.row];
        let mut restrictions = Vec::new();
        while let Some(target) = pending.pop() {
            charge(&mut self.units, target.write_units())?;
            for VersionedRow { row, .. } in self.store.select(&Selector::Referrers(target.key.clone()), None)
            {
                charge(&mut self.units, 1)?;
                let mut references = row.references.iter().filter(|each| each.target == target.key);
                if references.any(|each| each.on_delete == OnDelete::Restrict) {
                    restrictions.push((&target.key, &row.key));
                } else if deleted.insert(row.key.clone()) {
                    pending.push(row);
                }
            }
        }
        if let Some((key, referrer)) = restrictions.into_iter().find(|(_, each)| !deleted.contains(each)) {
            return Err(StoreRejection::InUse { key: key.clone(), referrer: referrer.clone() });
        }
        for key in deleted {
            self.store.remove(&key);
            self.changed.insert(key);
        }
        Ok(())
    }
}

fn charge(total: &mut usize, units: usize) -> Result<(), StoreRejection> {
    *total += units;
    if *total <= WRITE_UNITS_MAX {
        return Ok(());
    }
    Err(StoreRejection::Invalid(format!(
        "The request affects more than {WRITE_UNITS_MAX} resources and references. Split it, or delete \
         dependent resources first."
    )))
}
