//! Provides the states of alarms to ECS deployments.

use barque_context::{Consistency, MasterContext};
use barque_controller::{AlarmSource, FetchAlarms};
use barque_model::Timestamp;
use barque_monitoring::Alarm;
use barque_service_kit::{StoreError, read};
use std::collections::BTreeSet;

/// The controller's source of alarm states.
#[derive(Debug, Clone)]
pub struct DeploymentAlarms(pub MasterContext);

impl AlarmSource for DeploymentAlarms {
    fn fetch<'a>(&'a self, names: &'a BTreeSet<String>) -> FetchAlarms<'a> {
        Box::pin(async move {
            let alarms = read(&self.0, Consistency::Linearizable, |view| {
                let found = names.iter().filter_map(|name| view.get::<Alarm>(name).transpose());
                found.map(|alarm| Ok(state_of(alarm?.value))).collect::<Result<_, StoreError>>()
            });
            Ok(alarms.await?)
        })
    }
}

fn state_of(alarm: Alarm) -> barque_model::Alarm {
    let state = alarm.state();
    let status = alarm.status.unwrap_or_default();
    barque_model::Alarm {
        name: alarm.name,
        state,
        reason: status.reason,
        changed_at: Timestamp(status.changed_at_ms),
    }
}
