//! Asking how the alarms are that guard deployments. What people and other programs say of them counts as much
//! (`SetAlarmState`).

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

use crate::carry::{DEADLINE, PRINCIPAL};
use crate::error::ProviderError;

/// How often the source is asked. An alarm looks at metrics of ten seconds or more before it goes off.
const LOOK: Duration = Duration::from_secs(2);

/// Whoever knows how alarms are.
pub trait AlarmSource: Debug + Send + Sync + 'static {
    /// How these alarms are, and since when. What is left out stays as somebody else said.
    fn look<'a>(&'a self, names: &'a BTreeSet<String>) -> BoxFuture<'a, Result<Vec<Alarm>, ProviderError>>;
}

/// Knows nothing: alarms are as somebody says (`barque alarm set`).
#[derive(Debug, Clone, Copy, Default)]
pub struct Hearsay;

impl AlarmSource for Hearsay {
    fn look<'a>(&'a self, _names: &'a BTreeSet<String>) -> BoxFuture<'a, Result<Vec<Alarm>, ProviderError>> {
        Box::pin(std::future::ready(Ok(Vec::new())))
    }
}

/// Asks again and again, as long as this master leads.
pub(crate) async fn watch(replica: Replica, source: Arc<dyn AlarmSource>, stop: CancellationToken) {
    let watching = async {
        loop {
            tokio::time::sleep(LOOK).await;
            look(&replica, source.as_ref()).await;
        }
    };
    tokio::select! {
        () = stop.cancelled() => {}
        () = watching => {}
    }
}

async fn look(replica: &Replica, source: &dyn AlarmSource) {
    let Some(token) = replica.consensus().leader_token() else { return };
    let names = replica.with_state(guarding);
    if names.is_empty() {
        return;
    }
    let alarms = match source.look(&names).await {
        Ok(alarms) => alarms,
        Err(error) => {
            tracing::warn!(%error, "nobody says how the alarms are that guard deployments");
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
        if let Err(error) = replica.propose_under(&token, request, PRINCIPAL, command, DEADLINE).await {
            tracing::warn!(%error, "the state of an alarm was not proposed");
        }
    }
}

/// Also those of services at rest: what is on before a deployment begins must be known by then.
fn guarding(state: &State) -> BTreeSet<String> {
    let active = state.services().filter(|service| service.status == ServiceStatus::Active);
    let guards = active.map(|service| &service.deployment_configuration.rollout.alarms);
    guards.filter(|guard| guard.enable).flat_map(|guard| guard.names.iter().cloned()).collect()
}
