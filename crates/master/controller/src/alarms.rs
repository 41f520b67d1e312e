//! Copies the states of the alarms that guard deployments into the state machine, where the service scheduler reads
//! them.

use barque_model::{Alarm, AlarmState, ServiceStatus};
use barque_state::command::SetAlarmState;
use barque_state::{Command, State};
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;

use crate::error::ProviderError;
use crate::execute::PRINCIPAL;
use crate::periodic::Periodic;
use crate::reconciler::Leader;

/// A source of alarm states.
pub trait AlarmSource: Debug + Send + Sync + 'static {
    /// Fetches the named alarms that exist.
    ///
    /// # Errors
    ///
    /// Returns an error if the source cannot be queried.
    fn fetch<'a>(&'a self, names: &'a BTreeSet<String>) -> FetchAlarms<'a>;
}

/// The result of [`AlarmSource::fetch`].
pub type FetchAlarms<'a> = BoxFuture<'a, Result<Vec<Alarm>, ProviderError>>;

/// The source of a master without CloudWatch.
#[derive(Debug, Clone, Copy, Default)]
pub struct NoAlarms;

impl AlarmSource for NoAlarms {
    fn fetch<'a>(&'a self, _names: &'a BTreeSet<String>) -> FetchAlarms<'a> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }
}

pub(crate) struct AlarmPoller(pub(crate) Arc<dyn AlarmSource>);

impl Periodic for AlarmPoller {
    type Memory = ();

    /// An alarm evaluates at least ten seconds of metrics before it triggers.
    const INTERVAL_MS: u64 = 2000;

    fn name(&self) -> &'static str {
        "ecs-deployment-alarms"
    }

    async fn run(&self, leader: &Leader, (): &mut ()) -> Result<(), ProviderError> {
        let names = leader.replica.with_state(guard_alarms);
        let mut copies = leader.replica.with_state(copied_states);
        if names.is_empty() && copies.is_empty() {
            return Ok(());
        }

        let mut changes = Vec::new();
        for Alarm { name, state, reason, changed_at } in self.0.fetch(&names).await? {
            if copies.remove(&name) != Some(state) {
                changes.push(SetAlarmState { name, state: Some(state), reason, since: Some(changed_at) });
            }
        }

        // The other copies belong to alarms that were deleted or that no service monitors any more.
        let removal = |name| SetAlarmState { name, state: None, reason: String::new(), since: None };
        for command in copies.into_keys().map(removal).chain(changes) {
            leader.propose(PRINCIPAL, Command::SetAlarmState(command)).await?;
        }
        Ok(())
    }
}

fn copied_states(state: &State) -> BTreeMap<String, AlarmState> {
    let copies = state.alarms().filter(|alarm| !alarm.name.starts_with(Alarm::DRILL_PREFIX));
    copies.map(|alarm| (alarm.name.clone(), alarm.state)).collect()
}

/// Returns the alarms that guard active services. Services without a deployment are included, because an
/// alarm's state must be known before a deployment starts.
fn guard_alarms(state: &State) -> BTreeSet<String> {
    let active = state.services().filter(|service| service.status == ServiceStatus::Active);
    let configurations = active.map(|service| &service.deployment_configuration.rollout.alarms);
    configurations.filter(|alarms| alarms.enable).flat_map(|alarms| alarms.names.iter().cloned()).collect()
}
