//! The list of active series, which ListMetrics returns and the quotas limit.

use barque_context::{Consistency, MasterContext};
use barque_service_kit::control::{decodable, skip_undecodable};
use barque_service_kit::{Resource, StoreError, Transaction, View, read, transact};
use std::collections::BTreeSet;

use crate::metric::BUILT_IN_PREFIX;
use crate::stored::{Series, SeriesUsage};
use crate::{DAY_MS, caller};

/// Maximum number of active series outside the namespaces that begin with `AWS/`.
pub const CUSTOM_SERIES_MAX: u32 = 10_000;
/// Maximum number of active series in the namespaces that begin with `AWS/`.
pub const BUILT_IN_SERIES_MAX: u32 = 100_000;
/// How long a series stays active after its row was refreshed: AWS's two weeks, plus the interval of refreshes.
const ACTIVE_MS: u64 = 15 * DAY_MS;
/// Maximum number of rows per transaction, which keeps the log entry small.
const BATCH_MAX: usize = 250;
const USAGE_ID: &str = "usage";

impl Resource for Series {
    const KIND: &'static str = "cloudwatch:series";
    const QUOTA: u32 = CUSTOM_SERIES_MAX + BUILT_IN_SERIES_MAX;

    fn id(&self) -> String {
        self.id.clone()
    }
}

impl Resource for SeriesUsage {
    const KIND: &'static str = "cloudwatch:series-usage";

    fn id(&self) -> String {
        USAGE_ID.to_owned()
    }
}

impl SeriesUsage {
    fn load(view: &View<'_>) -> Result<Self, StoreError> {
        Ok(view.get::<Self>(USAGE_ID)?.map(|usage| usage.value).unwrap_or_default())
    }

    /// Returns the count that includes a series, and its quota.
    fn of(&mut self, id: &str) -> (&mut u32, u32) {
        if id.starts_with(BUILT_IN_PREFIX) {
            (&mut self.built_in, BUILT_IN_SERIES_MAX)
        } else {
            (&mut self.custom, CUSTOM_SERIES_MAX)
        }
    }
}

/// Marks series as active, and returns those that exceed their quota. It writes only for a new series and once a day
/// for the others.
pub(crate) async fn activate<'a>(
    master: &MasterContext,
    ids: BTreeSet<&'a str>,
) -> Result<BTreeSet<&'a str>, StoreError> {
    let due = read(master, Consistency::Stale, |view| {
        let mut due = Vec::new();
        for id in ids {
            let Some(series) = skip_undecodable(view.get::<Series>(id))? else { continue };
            if series.is_none_or(|series| series.active_at_ms.saturating_add(DAY_MS) < view.now().0) {
                due.push(id);
            }
        }
        Ok::<_, StoreError>(due)
    })
    .await?;
    let mut rejected = BTreeSet::new();
    for batch in due.chunks(BATCH_MAX) {
        rejected.extend(transact(master, &caller(), |tx| put_rows(tx, batch)).await?);
    }
    Ok(rejected)
}

fn put_rows<'a>(tx: &mut Transaction<'_>, ids: &[&'a str]) -> Result<Vec<&'a str>, StoreError> {
    let mut usage = SeriesUsage::load(tx)?;
    let mut rejected = Vec::new();
    for id in ids {
        if tx.get::<Series>(id)?.is_none() {
            let (count, quota) = usage.of(id);
            if *count >= quota {
                rejected.push(*id);
                continue;
            }
            *count += 1;
        }
        tx.put(&Series { id: (*id).to_owned(), active_at_ms: tx.now().0 })?;
    }
    tx.put(&usage)?;
    Ok(rejected)
}

/// Removes the series that were inactive at `now_ms` from the list and the quota. Their points stay readable.
///
/// # Errors
///
/// Returns an error if the masters are unavailable.
pub async fn expire_series(master: &MasterContext, now_ms: u64) -> Result<(), StoreError> {
    let is_inactive = |series: &Series| series.active_at_ms.saturating_add(ACTIVE_MS) < now_ms;
    let inactive: Vec<_> = read(master, Consistency::Stale, |view| {
        let all = view.list::<Series>("", None);
        Ok::<_, StoreError>(all.filter_map(decodable).filter(|series| is_inactive(series)).collect())
    })
    .await?;
    for batch in inactive.chunks(BATCH_MAX) {
        transact(master, &caller(), |tx| {
            let mut usage = SeriesUsage::load(tx)?;
            for series in batch {
                if tx.get::<Series>(&series.id)?.is_some_and(|series| is_inactive(&series)) {
                    tx.delete::<Series>(&series.id)?;
                    let (count, _) = usage.of(&series.id);
                    *count = count.saturating_sub(1);
                }
            }
            tx.put(&usage)
        })
        .await?;
    }
    Ok(())
}
