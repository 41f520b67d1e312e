//! Merges the statuses of the proxy processes into the machine's.

use super::Workers;
use barque_proxy_api::{ListenerError, NodeStatus, ProxyConfig, ProxyStatus};
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::Instant;

/// The interval for reports in which at most the counters have changed. The protocol allows 5 seconds.
const REPORT_INTERVAL: Duration = Duration::from_secs(3);

#[derive(Default)]
pub(super) struct Reporter {
    /// The last report without its counters, and its time.
    last: Option<(ProxyStatus, Instant)>,
    /// The index of the configuration for which the status was last computed, while that is up to date.
    computed_for: Option<u64>,
}

impl Reporter {
    /// Notes that a process has reported or ended, or that the configuration was saved.
    pub(super) fn invalidate(&mut self) {
        self.computed_for = None;
    }

    /// Publishes the status if it has changed or is due. `saved_index` is that of the configuration on disk.
    pub(super) fn report(
        &mut self,
        sender: &watch::Sender<ProxyStatus>,
        config: &ProxyConfig,
        workers: &Workers,
        saved_index: u64,
    ) {
        let is_due = self.last.as_ref().is_none_or(|(_, at)| at.elapsed() >= REPORT_INTERVAL)
            && !config.nodes.is_empty();
        if self.computed_for.replace(config.index) == Some(config.index) && !is_due {
            return;
        }
        let Some(mut status) = merge(config, workers) else { return };
        // A restart would go back to the saved configuration.
        status.applied_index = status.applied_index.min(saved_index);
        let mut essential = status.clone();
        for node in essential.nodes.values_mut() {
            node.counters.clear();
            node.target_groups.values_mut().for_each(|group| group.counters.clear());
        }
        if is_due || self.last.as_ref().is_none_or(|(last, _)| *last != essential) {
            self.last = Some((essential, Instant::now()));
            sender.send_replace(status);
        }
    }
}

/// Returns `None` while a process is starting.
fn merge(config: &ProxyConfig, workers: &Workers) -> Option<ProxyStatus> {
    let statuses =
        workers.all.iter().map(|worker| Some((worker.is_draining, worker.status.as_ref()?.status.as_ref()?)));
    let statuses: Vec<(bool, &ProxyStatus)> = statuses.collect::<Option<_>>()?;
    let mut merged = match statuses.iter().rfind(|(is_draining, _)| !is_draining) {
        Some((_, serving)) => ProxyStatus::clone(serving),
        None => {
            let message = format!(
                "the proxy is not running: {}",
                workers.failure.as_deref().unwrap_or("it is starting")
            );
            let errors = vec![ListenerError { listener: String::new(), message }];
            let failed = NodeStatus { errors, ..NodeStatus::default() };
            let nodes = config.nodes.keys().map(|id| (id.clone(), failed.clone())).collect();
            ProxyStatus { applied_index: config.index, nodes, ..ProxyStatus::default() }
        }
    };
    if workers.all.iter().rfind(|worker| !worker.is_draining).is_some_and(super::Worker::is_silent) {
        let error = ListenerError { listener: String::new(), message: "the proxy does not respond".into() };
        merged.nodes.values_mut().for_each(|node| node.errors.push(error.clone()));
    }
    for (_, status) in statuses {
        merged.applied_index = merged.applied_index.min(status.applied_index);
        for (node_id, node) in &status.nodes {
            for (group_id, group) in
                node.target_groups.iter().filter(|(_, group)| !group.busy_targets.is_empty())
            {
                let groups = &mut merged.nodes.entry(node_id.clone()).or_default().target_groups;
                let busy = &mut groups.entry(group_id.clone()).or_default().busy_targets;
                busy.extend_from_slice(&group.busy_targets);
                busy.sort();
                busy.dedup();
            }
        }
    }
    Some(merged)
}
