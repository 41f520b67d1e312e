//! The leader's control loop. Each group is reconciled separately, so a slow driver call delays no other group and
//! no decision.
//!
//! ```text
//! rows, container instances, alarms --change--> one transaction per change
//!                                   --containers--> instance profiles, draining
//!                                   --machines--> orders to the driver --> launched, terminated
//! ```

mod change;
mod containers;
mod machines;
mod snapshot;

pub(crate) use snapshot::Snapshot;

use barque_controller::MachineProvisioner;
use barque_operations::{Caller, Consistency, Operations};
use barque_service_kit::{Error, Resource, read, transact};
use futures::stream::{FuturesUnordered, StreamExt};
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Notify;

use crate::stored::{self, Group};

/// Interval between rounds while the state does not change, for timeouts and schedules.
const IDLE_INTERVAL: Duration = Duration::from_secs(1);
/// Minimum interval between rounds.
const ROUND_INTERVAL: Duration = Duration::from_millis(50);
/// Time between rounds for each group and each hundred instances, which bounds the loops' share of the CPU.
const ROUND_INTERVAL_PER_UNIT: Duration = Duration::from_millis(10);
/// Delay after a failure.
const RETRY_BACKOFF: Duration = Duration::from_secs(5);

/// Reconciles Auto Scaling groups whenever this master is the leader, until the future is dropped. Without a
/// `driver`, launches fail with a message in their activities.
pub async fn run(operations: Operations, driver: Option<Arc<dyn MachineProvisioner>>) -> Infallible {
    let mut leadership = operations.replica().consensus().watch_leader();
    while leadership.wait_for(|leader| leader.is_local).await.is_ok() {
        let caller = Caller { principal: "autoscaling.amazonaws.com".to_owned() };
        let since_ms = operations.replica().now().0;
        let leader = Leader { operations: &operations, caller, driver: driver.as_deref(), since_ms };
        tokio::select! {
            () = Box::pin(leader.lead()) => break,
            _ = leadership.wait_for(|leader| !leader.is_local) => {}
        }
    }
    std::future::pending().await
}

struct Leader<'a> {
    operations: &'a Operations,
    caller: Caller,
    driver: Option<&'a dyn MachineProvisioner>,
    /// When this master became the leader. Agents could not connect while there was none.
    since_ms: u64,
}

impl Leader<'_> {
    /// Runs a loop for each group. Returns when the replica stops.
    async fn lead(&self) {
        let mut groups = self.operations.replica().subscribe_rows(&[Group::KIND]);
        let mut names = BTreeSet::new();
        let mut loops = FuturesUnordered::new();
        let all = barque_state::store::Selector::Prefix(Group::key(""));
        loop {
            self.operations.replica().with_state(|state| {
                for name in state.store().select(&all, None).map(|found| &found.row.key.id) {
                    if !names.contains(name) {
                        names.insert(name.clone());
                        loops.push(self.manage(name.clone()));
                    }
                }
            });
            tokio::select! {
                changed = groups.changed() => if changed.is_err() { return },
                Some(name) = loops.next() => drop(names.remove(&name)),
            }
        }
    }

    /// Reconciles a group until it is deleted, and returns its name.
    async fn manage(&self, name: String) -> String {
        let changed = Notify::new();
        let decide = async {
            let mut applied = self.operations.replica().applied();
            loop {
                applied.mark_unchanged();
                match self.round(&name, &changed).await {
                    Ok(Some(interval)) => {
                        tokio::time::sleep(interval).await;
                        // A timeout starts the next round, like a change.
                        let _ = tokio::time::timeout(IDLE_INTERVAL, applied.changed()).await;
                    }
                    Ok(None) => return,
                    Err(error) => {
                        tracing::warn!(group = name, %error, "failed to reconcile an Auto Scaling group; retrying");
                        tokio::time::sleep(RETRY_BACKOFF).await;
                    }
                }
            }
        };
        let order = async {
            loop {
                changed.notified().await;
                if let Err(error) = self.order_machines(&name).await {
                    tracing::warn!(group = name, %error, "failed to launch or terminate machines; retrying");
                    tokio::time::sleep(RETRY_BACKOFF).await;
                }
            }
        };
        tokio::select! {
            () = decide => {}
            () = order => {}
        }
        name
    }

    /// Makes the next change to a group, and notifies `driver_work` if machines wait for the driver. Returns the time
    /// until the next round, or `None` if the group does not exist.
    async fn round(&self, name: &str, driver_work: &Notify) -> Result<Option<Duration>, Error> {
        // Most rounds find nothing to do, and need no read barrier for that.
        let found = read(self.operations, Consistency::Stale, |view| {
            let Some(group) = stored::get::<Group>(view, name)? else { return Ok::<_, Error>(None) };
            let snapshot = Snapshot::read(view, group)?;
            let has_change = change::next(view, &snapshot, self.since_ms)?.is_some();
            let units = view.total::<Group>() + view.total::<barque_compute::Instance>() / 100;
            Ok(Some((snapshot, has_change, u32::try_from(units).unwrap_or(u32::MAX))))
        });
        let Some((snapshot, has_change, units)) = found.await? else { return Ok(None) };
        if machines::has_work(&snapshot) {
            driver_work.notify_one();
        }
        self.update_container_instances(&snapshot).await?;
        if has_change {
            transact(self.operations, &self.caller, |tx| {
                let Some(group) = stored::get::<Group>(tx, name)? else { return Ok(()) };
                let snapshot = Snapshot::read(tx, group)?;
                let change = change::next(tx, &snapshot, self.since_ms)?;
                change.map_or(Ok(()), |change| change::apply(tx, snapshot, change))
            })
            .await?;
        }
        Ok(Some(if has_change {
            Duration::ZERO
        } else {
            ROUND_INTERVAL.max(ROUND_INTERVAL_PER_UNIT * units)
        }))
    }
}
