//! Copies the states of the alarms that guard deployments into the state machine, where the service scheduler reads
//! them.

use barque_model::{Alarm, AlarmState, ServiceStatus};
use barque_replica::Replica;
use barque_state::command::SetAlarmState;
use barque_state::{Command, RequestId, State};
use futures::future::BoxFuture;
use std::collections::{BTreeMap, BTreeSet};
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

use crate::error::ProviderError;
use crate::execute::{PRINCIPAL, PROPOSE_TIMEOUT};

/// Interval between polls. An alarm evaluates at least ten seconds of metrics before it triggers.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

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

/// Polls the source while this master is the leader, until `stop` is cancelled.
pub(crate) async fn watch(replica: Replica, source: Arc<dyn AlarmSource>, stop: CancellationToken) {
    let watching = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            poll(&replica, source.as_ref()).await;
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = watching => {}
    }
}

async fn poll(replica: &Replica, source: &dyn AlarmSource) {
    let Some(token) = replica.consensus().leader_token() else { return };
    let (names, mut copies) = replica.with_state(|state| (guard_alarms(state), copied_states(state)));
    if names.is_empty() && copies.is_empty() {
        return;
    }
    let alarms = match source.fetch(&names).await {
        Ok(alarms) => alarms,
        Err(error) => {
            tracing::warn!(%error, "failed to fetch the states of deployment alarms");
            return;
        }
    };
    let mut changes = Vec::new();
    for Alarm { name, state, reason, changed_at } in alarms {
        if copies.remove(&name) != Some(state) {
            changes.push(SetAlarmState { name, state: Some(state), reason, since: Some(changed_at) });
        }
    }
    // The other copies belong to alarms that were deleted or that no service monitors any more.
    let removal = |name| SetAlarmState { name, state: None, reason: String::new(), since: None };
    for command in copies.into_keys().map(removal).chain(changes) {
        let request = RequestId(rand::random());
        let command = Command::SetAlarmState(command);
        if let Err(error) = replica.propose_under(&token, request, PRINCIPAL, command, PROPOSE_TIMEOUT).await
        {
            tracing::warn!(%error, "failed to propose an alarm state");
        }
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
