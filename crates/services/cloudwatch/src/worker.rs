//! The leader's loops.

use barque_context::MasterContext;
use barque_monitoring::alarm::CHILD_INDEX;
use barque_monitoring::{Alarm, EVALUATION_DELAY_MS, EvaluatorProgress, Series, expire_series};
use barque_service_kit::control::{
    self, Event, Leader, PassResult, Periodic, ProviderError, Reconciler, State, skip_undecodable,
};
use barque_service_kit::{Key, Resource};

use crate::evaluator::{TICK_MS, evaluate_metric_alarms, reconcile_alarm};

/// Evaluates the metric alarms together, because they share their reads.
pub(crate) struct Evaluator(pub(crate) MasterContext);

impl Periodic for Evaluator {
    type Memory = ();

    const INTERVAL_MS: u64 = TICK_MS;
    const PHASE_MS: u64 = EVALUATION_DELAY_MS % TICK_MS;
    const KINDS: &'static [&'static str] = &[Alarm::KIND, EvaluatorProgress::KIND];

    fn name(&self) -> &'static str {
        "alarm-evaluation"
    }

    async fn run(&self, leader: &Leader, (): &mut ()) -> Result<(), ProviderError> {
        Ok(evaluate_metric_alarms(&self.0, leader.now().0).await?)
    }
}

/// Removes inactive metrics.
pub(crate) struct SeriesExpiry(pub(crate) MasterContext);

impl Periodic for SeriesExpiry {
    type Memory = ();

    const INTERVAL_MS: u64 = 3_600_000;
    const KINDS: &'static [&'static str] = &[Series::KIND];

    fn name(&self) -> &'static str {
        "metric-series"
    }

    async fn run(&self, leader: &Leader, (): &mut ()) -> Result<(), ProviderError> {
        skip_undecodable(expire_series(&self.0, leader.now().0).await)?;
        Ok(())
    }
}

/// Evaluates composite alarms, and reports the metric alarms that [`Evaluator`] has to skip.
pub(crate) struct Alarms(pub(crate) MasterContext);

impl Reconciler for Alarms {
    type Key = Key;
    type Memory = ();

    /// Composite alarms that depend on each other can change without end.
    const PAUSE_MS: u64 = 200;

    fn name(&self) -> &'static str {
        "alarms"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        control::keys::<Alarm>(state, "")
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        let parents = |key: &Key| control::indexed_keys::<Alarm>(state, CHILD_INDEX, &key.id);
        control::changed(events, &[Alarm::KIND])
            .flat_map(|key| parents(key).into_iter().chain([key.clone()]))
            .collect()
    }

    async fn reconcile(&self, _: &Leader, key: &Key, (): &mut ()) -> PassResult {
        reconcile_alarm(&self.0, &key.id).await?;
        Ok(None)
    }
}
