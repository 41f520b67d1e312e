//! The leader's loop. It keeps no state of its own, so a new leader continues where its predecessor stopped.

use barque_context::{Caller, Consistency, MasterContext};
use barque_monitoring::Alarm;
use barque_monitoring::alarm::ACTION_INDEX;
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State, Timestamp};
use barque_service_kit::{Error, Key, Resource, View, read, transact};

use crate::plan::{self, Plan};
use crate::stored::{ScalableTarget, ScalingPolicy, ScheduledAction};

/// The principal of the loop's proposals.
const PRINCIPAL: &str = "barque:application-autoscaling";
/// Maximum number of transactions per target and pass.
const STEPS_MAX: usize = 4;

pub(crate) struct Scaler(pub(crate) MasterContext);

impl Reconciler for Scaler {
    type Key = Key;
    type Memory = ();

    fn name(&self) -> &'static str {
        "service-scaling"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::keys::<ScalableTarget>(state, "")
    }

    /// Tasks matter only during an activity or while a trigger waits, and the target polls then.
    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        let rows =
            control::changed(events, &[ScalableTarget::KIND, ScalingPolicy::KIND, ScheduledAction::KIND]);
        let of_rows = rows.filter_map(|key| key.id.split('|').next());

        let actions = control::changed(events, &[Alarm::KIND])
            .flat_map(|key| control::index_values(state, key, ACTION_INDEX));
        let of_alarms =
            actions.filter_map(|arn| arn.split(':').find_map(|part| part.strip_prefix("resource/ecs/")));

        let services = events.iter().filter_map(|event| event.service());
        let of_services = services
            .map(|key| ScalableTarget::key(&format!("service/{}/{}", key.cluster, key.name)))
            .filter(|key| state.store().get(key).is_some());

        of_rows.chain(of_alarms).map(ScalableTarget::key).chain(of_services).collect()
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, (): &mut ()) -> PassResult {
        Ok(reconcile(&self.0, &key.id, leader.now().0).await?.map(Timestamp))
    }
}

/// Applies a target's alarm triggers and scheduled actions that are due at `now_ms`, ends its activity, and deregisters
/// it if its service was deleted. Returns when to call it again, in Unix milliseconds. Concurrent calls are safe.
///
/// # Errors
///
/// Returns an error if a row of the target is malformed or the masters are unavailable.
pub async fn reconcile(master: &MasterContext, resource_id: &str, now_ms: u64) -> Result<Option<u64>, Error> {
    let caller = Caller { principal: PRINCIPAL.to_owned() };
    let next = |view: &View<'_>| -> Result<_, Error> {
        let Some(target) = view.get::<ScalableTarget>(resource_id)? else { return Ok(None) };
        Ok(Plan::next(view, &target, now_ms)?.map(|plan| (plan, target.value)))
    };

    for _ in 0..STEPS_MAX {
        if read(master, Consistency::Stale, next).await?.is_none() {
            break;
        }

        // The transaction plans again, so its commit is conditional on everything that the plan has read.
        transact(master, &caller, |tx| next(tx)?.map_or(Ok(()), |(plan, target)| plan.apply(tx, target)))
            .await?;
    }

    read(master, Consistency::Stale, |view| plan::wake_at_ms(view, resource_id, now_ms)).await
}
