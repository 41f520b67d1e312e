//! Logs a duplicate agent and raises its alarm.

use crate::inner::Inner;
use barque_model::InstanceId;
use barque_replica::MasterAction;
use std::sync::Arc;
use std::time::Instant;

/// Reports a duplicate agent that was rejected. `origin` names its host.
pub(crate) fn report_rejected(inner: &Arc<Inner>, instance: InstanceId, origin: &str) {
    let detail = format!("the copy on {origin} was rejected; follow the instructions in that agent's log");
    report(inner, instance, &detail);
}

/// Reports two agents that masters cannot distinguish.
pub(crate) fn report_conflict(inner: &Arc<Inner>, instance: InstanceId) {
    let detail = "two agents keep replacing each other's session; shut down the cloned machine, then follow \
                  deploy/docs/runbooks/agent-data-directory.md";
    report(inner, instance, detail);
}

pub(super) fn report(inner: &Arc<Inner>, instance: InstanceId, detail: &str) {
    let name = inner.replica.with_state(|state| state.instance(instance).map(|known| known.name.clone()));
    let message = format!(
        "duplicate agent for instance {instance} ({}): {detail}",
        name.as_deref().unwrap_or("not registered")
    );
    if !inner.duplicates.raise(instance, &message, Instant::now()) {
        return;
    }
    let replica = inner.replica.clone();
    inner.tasks.spawn(async move {
        let master = replica.consensus().name().unwrap_or_default();
        let action = "barque:ReportDuplicateAgent";
        let instance = instance.to_string();
        replica
            .record_action(MasterAction { action, master: &master, others: &[&instance], message: &message })
            .await;
    });
}
