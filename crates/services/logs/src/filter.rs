//! Applies metric and subscription filters to the events that this master has stored, once per second.
//!
//! The backlog is in memory. If the master crashes, its events are stored but never filtered.

mod delivery;
mod metric;
mod points;
pub(crate) mod subscription;

use barque_context::{Consistency, MasterContext};
use barque_service_kit::{Error, Resource, StoreError, Transaction, View, read};
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval};

use crate::append::Appended;
use crate::blocking;
use crate::queue::Queue;
use crate::shapes::code;
use crate::status::{Counter, report};
use crate::stored::{Group, MetricFilter, Subscription};
use delivery::Pending;
use points::Points;

const PASS_INTERVAL: Duration = Duration::from_secs(1);

/// The stored events of groups that have filters.
#[derive(Default)]
pub(crate) struct Backlog(pub(crate) Queue);

pub(crate) fn exists(view: &View<'_>, group: &Group) -> bool {
    let prefix = group.child_id("");
    view.list::<MetricFilter>(&prefix, None).next().is_some()
        || view.list::<Subscription>(&prefix, None).next().is_some()
}

fn of<R: Resource>(view: &View<'_>, group: &Group) -> Result<Vec<R>, StoreError> {
    view.list::<R>(&group.child_id(""), None).map(|filter| Ok(filter?.value)).collect()
}

/// Creates or replaces a filter, of which a group can have `count_max`.
fn put<R: Resource>(
    tx: &mut Transaction<'_>,
    group: &Group,
    filter: &R,
    count_max: usize,
) -> Result<(), Error> {
    tx.put(filter)?;
    if of::<R>(tx, group)?.len() > count_max {
        let message = format!("A log group can have at most {count_max} filters of this type.");
        return Err(Error::new(code::LIMIT_EXCEEDED, message));
    }
    Ok(())
}

fn delete<R: Resource>(tx: &mut Transaction<'_>, group: &str, name: &str) -> Result<(), Error> {
    let id = Group::find(tx, group)?.child_id(name);
    let missing = || Error::new(code::RESOURCE_NOT_FOUND, "The specified filter does not exist.");
    tx.delete::<R>(&id)?.then_some(()).ok_or_else(missing)
}

pub(crate) async fn run(master: MasterContext) -> Infallible {
    let backlog = master.local::<Backlog>();
    let mut pending = Pending::default();
    let mut passes = interval(PASS_INTERVAL);
    passes.set_missed_tick_behavior(MissedTickBehavior::Delay);
    loop {
        if pending.is_empty() {
            backlog.0.wait().await;
        }
        passes.tick().await;
        let mut groups = BTreeMap::<String, Vec<Arc<Appended>>>::new();
        for batch in backlog.0.take(usize::MAX) {
            groups.entry(batch.group.uid.clone()).or_default().push(batch);
        }
        let mut points = Points::default();
        for batches in groups.into_values() {
            let name = batches[0].group.name.clone();
            let events = batches.iter().map(|batch| batch.events.len()).sum();
            match apply(&master, batches).await {
                Ok((new_points, matched)) => {
                    points.extend(new_points);
                    pending.extend(&master, matched);
                }
                Err(error) => report(&master, Counter::NotFiltered, events, &name, error),
            }
        }
        tokio::join!(points.publish(&master), pending.deliver(&master));
    }
}

/// Applies the filters of one group to its batches, of which there is at least one.
async fn apply(
    master: &MasterContext,
    batches: Vec<Arc<Appended>>,
) -> Result<(Points, Vec<delivery::Matched>), Error> {
    let filters = read(master, Consistency::Stale, |view| {
        Ok::<_, Error>((
            of::<MetricFilter>(view, &batches[0].group)?,
            of::<Subscription>(view, &batches[0].group)?,
        ))
    });
    let (metric_filters, subscriptions) = filters.await?;
    blocking(move || {
        let mut points = Points::default();
        let mut matched = Vec::new();
        let since =
            |created_at_ms| batches.iter().filter(move |batch| batch.events.ingested_at_ms >= created_at_ms);
        for filter in &metric_filters {
            let compiled = points::Compiled::new(filter)?;
            since(filter.created_at_ms).for_each(|batch| points.add(&compiled, batch));
        }
        for subscription in subscriptions {
            matched.extend(delivery::select(since(subscription.created_at_ms), subscription)?);
        }
        Ok((points, matched))
    })
    .await?
}
