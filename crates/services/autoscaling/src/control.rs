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

use barque_compute::{BY_GROUP, Instance};
use barque_context::{Caller, Consistency, MasterContext};
use barque_controller::MachineProvisioner;
use barque_monitoring::Alarm;
use barque_monitoring::alarm::ACTION_INDEX;
use barque_service_kit::control::{
    self, Event, Leader, Loop, PassResult, Reconciler, State, Timestamp, drive,
};
use barque_service_kit::{Error, Key, Resource, View, read, transact};
use std::sync::Arc;

use crate::stored::{self, Activity, Group, Hook, Policy, Refresh, ScheduledAction};

/// Interval between passes while no change affects a group, for timeouts, schedules and managed scaling.
const POLL_INTERVAL_MS: u64 = 1000;
/// Delay after an order has failed.
const ORDER_BACKOFF_MS: u64 = 5000;
/// The kinds whose IDs start with the name of their group.
const GROUP_KINDS: &[&str] =
    &[Group::KIND, Activity::KIND, Hook::KIND, Policy::KIND, Refresh::KIND, ScheduledAction::KIND];

/// Returns the control loops of Auto Scaling groups. Without a `driver`, launches fail with a message in their
/// activities.
#[must_use]
pub fn loops(master: &MasterContext, driver: Option<Arc<dyn MachineProvisioner>>) -> Vec<Loop> {
    let caller = Caller { principal: "barque:autoscaling".to_owned() };
    let groups = Groups { master: master.clone(), caller, driver };

    vec![drive(master.replica(), Machines(groups.clone())), drive(master.replica(), groups)]
}

/// Makes the decisions about groups.
#[derive(Clone)]
struct Groups {
    master: MasterContext,
    caller: Caller,
    driver: Option<Arc<dyn MachineProvisioner>>,
}

impl Reconciler for Groups {
    type Key = Key;
    type Memory = ();

    fn name(&self) -> &'static str {
        "auto-scaling-groups"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::keys::<Group>(state, "")
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        if state.store().count(Group::KIND) == 0 {
            return Vec::new();
        }

        let of_rows = control::changed(events, GROUP_KINDS).filter_map(|key| key.id.split(':').next());

        let actions = control::changed(events, &[Alarm::KIND])
            .flat_map(|key| control::index_values(state, key, ACTION_INDEX));
        let of_alarms = actions
            .filter_map(|arn| arn.split(':').find_map(|part| part.strip_prefix("autoScalingGroupName/")));

        let hosts = events.iter().filter_map(|event| event.instance().or_else(|| event.task()?.instance));
        let of_hosts = hosts.filter_map(|id| Some(state.instance(id)?.group()));

        let named = of_rows.chain(of_alarms).chain(of_hosts).map(Group::key);
        named
            .filter(|key| state.store().get(key).is_some())
            .chain(groups_of_instances(state, events))
            .collect()
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, (): &mut ()) -> PassResult {
        let next = |view: &View<'_>| -> Result<_, Error> {
            let Some(snapshot) = read_snapshot(view, &key.id)? else { return Ok(None) };
            Ok(Some((change::next(view, &snapshot, leader.since.0)?, snapshot)))
        };

        // Most passes find nothing to do, and need no read barrier for that.
        let Some((change, snapshot)) = read(&self.master, Consistency::Stale, next).await? else {
            return Ok(None);
        };
        self.update_container_instances(&snapshot).await?;

        if change.is_some() {
            transact(&self.master, &self.caller, |tx| {
                let Some((Some(change), current)) = next(tx)? else { return Ok(()) };

                // A container instance that has registered since has no profile yet. Its event causes another pass.
                if !current.container_ids().eq(snapshot.container_ids()) {
                    return Ok(());
                }
                change::apply(tx, current, change)
            })
            .await?;
        }
        Ok(Some(leader.now().plus_ms(POLL_INTERVAL_MS)))
    }
}

/// Sends the orders of groups to the machine driver.
struct Machines(Groups);

impl Reconciler for Machines {
    type Key = Key;
    type Memory = ();

    /// An order can take minutes, so no group may have to wait for a turn.
    const CONCURRENCY_MAX: usize = Group::QUOTA as usize;

    fn name(&self) -> &'static str {
        "auto-scaling-machines"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        self.0.all(state)
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        groups_of_instances(state, events)
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, (): &mut ()) -> PassResult {
        // A deposed leader must not launch an instance that its successor has terminated.
        let snapshot =
            read(&self.0.master, Consistency::Linearizable, |view| read_snapshot(view, &key.id)).await?;
        let Some(snapshot) = snapshot.filter(machines::has_work) else { return Ok(None) };

        // An order covers only one batch.
        self.0.order_machines(&snapshot).await?;
        Ok(Some(leader.now().plus_ms(POLL_INTERVAL_MS)))
    }

    fn retry_at(&self, now: Timestamp, _: u32) -> Timestamp {
        now.plus_ms(ORDER_BACKOFF_MS)
    }
}

fn read_snapshot(view: &View<'_>, name: &str) -> Result<Option<Snapshot>, Error> {
    stored::get::<Group>(view, name)?.map(|group| Snapshot::read(view, group)).transpose()
}

fn groups_of_instances(state: &State, events: &[&Event]) -> Vec<Key> {
    let instances = control::changed(events, &[Instance::KIND]);
    instances.flat_map(|key| control::index_values(state, key, BY_GROUP)).map(Group::key).collect()
}
