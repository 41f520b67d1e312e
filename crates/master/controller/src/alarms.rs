//! Polls the state of the alarms that guard deployments. States set through `SetAlarmState` by users or other
//! tools have the same effect.

use barque_model::{Alarm, ServiceStatus};
use barque_replica::Replica;
use barque_state::command::SetAlarmState;
use barque_state::{Command, RequestId, State};
use futures::future::BoxFuture;
use std::collections::BTreeSet;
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
    /// Fetches the state of the named alarms and when each last changed. Omitted alarms keep their current
    /// state.
    ///
    /// # Errors
    ///
    /// Returns an error if the source cannot be queried.
    fn fetch<'a>(&'a self, names: &'a BTreeSet<String>) -> BoxFuture<'a, Result<Vec<Alarm>, ProviderError>>;
}

/// A source that reports nothing, so that alarm states are only set manually (`barque alarm set`).
#[derive(Debug, Clone, Copy, Default)]
pub struct ManualAlarms;

impl AlarmSource for ManualAlarms {
    fn fetch<'a>(&'a self, _names: &'a BTreeSet<String>) -> BoxFuture<'a, Result<Vec<Alarm>, ProviderError>> {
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
    let names = replica.with_state(guard_alarms);
    if names.is_empty() {
        return;
    }
    let alarms = match source.fetch(&names).await {
        Ok(alarms) => alarms,
        Err(error) => {
            tracing::warn!(%error, "failed to fetch the states of deployment alarms");
            return;
        }
    };
    let is_new = |alarm: &Alarm| {
        let known = replica.with_state(|state| state.alarm(&alarm.name).map(|known| known.state));
        names.contains(&alarm.name) && known != Some(alarm.state)
    };
    for Alarm { name, state, reason, changed_at } in alarms.into_iter().filter(is_new) {
        let command = SetAlarmState { name, state: Some(state), reason, since: Some(changed_at) };
        let (request, command) = (RequestId(rand::random()), Command::SetAlarmState(command));
        if let Err(error) = replica.propose_under(&token, request, PRINCIPAL, command, PROPOSE_TIMEOUT).await
        {
            tracing::warn!(%error, "failed to propose an alarm state");
        }
    }
}

/// Returns the alarms that guard active services. Services without a deployment are included, because an
/// alarm's state must be known before a deployment starts.
fn guard_alarms(state: &State) -> BTreeSet<String> {
    let active = state.services().filter(|service| service.status == ServiceStatus::Active);
    let configurations = active.map(|service| &service.deployment_configuration.rollout.alarms);
    configurations.filter(|alarms| alarms.enable).flat_map(|alarms| alarms.names.iter().cloned()).collect()
}
