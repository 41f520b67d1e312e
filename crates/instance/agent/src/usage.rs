//! Samples the resource usage of containers every few seconds and reports it to the masters.

use crate::engine::{Shared, container_id};
use crate::error::AgentError;
use barque_model::task_definition::NetworkMode;
use barque_model::{TaskId, Timestamp};
use barque_model_codec::batch;
use barque_proto::agent::v1::{ContainerUsage, TaskUsage};
use barque_runtime::{ContainerStats, NetworkStats};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{MissedTickBehavior, interval_at, timeout};

/// Timeout for reading one container's statistics from the runtime.
const STATS_TIMEOUT: Duration = Duration::from_secs(5);

/// Maximum size of a usage report.
const REPORT_BYTES_MAX: usize = 1024 * 1024;

/// A container's counters at one point in time. Rates are computed from two samples.
struct Sample {
    at: Timestamp,
    stats: ContainerStats,
}

/// Samples by task and container.
type Samples = BTreeMap<(TaskId, String), Sample>;

/// Samples usage periodically until the agent stops.
pub(crate) async fn sample_periodically(shared: Arc<Shared>, period: Duration) -> Result<(), AgentError> {
    let stop = shared.stop.clone();
    let work = async {
        // Jitter keeps agents that started together from sampling together.
        let first = tokio::time::Instant::now() + period.mul_f64(rand::random());
        let mut ticker = interval_at(first, period);
        ticker.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut previous = Samples::new();
        loop {
            ticker.tick().await;
            let usage = shrink_to_limit(collect_usage(&shared, &mut previous).await);
            shared.usage.send_if_modified(|known| {
                let should_notify = !(known.is_empty() && usage.is_empty());
                *known = usage;
                should_notify
            });
        }
    };
    stop.run_until_cancelled(work).await;
    Ok(())
}

/// Shrinks an oversized report by dropping first the container names (masters only sum container usage), then
/// whole tasks. A report replaces the previous one, so it cannot be split.
fn shrink_to_limit(mut tasks: Vec<TaskUsage>) -> Vec<TaskUsage> {
    if tasks.iter().map(batch::element_bytes).sum::<usize>() > REPORT_BYTES_MAX {
        tasks.iter_mut().flat_map(|task| &mut task.containers).for_each(|container| container.name.clear());
    }
    batch::take(&mut tasks.into_iter().peekable(), REPORT_BYTES_MAX)
}

/// Returns the usage of each running container since its previous sample.
async fn collect_usage(shared: &Shared, previous: &mut Samples) -> Vec<TaskUsage> {
    let mut samples = Samples::new();
    let mut tasks = Vec::new();
    for task in shared.views.all() {
        let network = task.state.definition.spec.network_mode;
        let mut containers = Vec::new();
        for container in task.containers.iter().filter(|container| container.is_running) {
            let id = container_id(task.id, &container.name);
            let request = shared.runtime.stats(&id);
            // Skip containers that have exited in the meantime, and simulated ones, which report no usage.
            let Ok(Ok(stats)) = timeout(STATS_TIMEOUT, request).await else { continue };
            if stats == ContainerStats::default() {
                continue;
            }
            let key = (task.id, container.name.clone());
            let now = Sample { at: shared.clock.now(), stats };
            let started =
                || Sample { at: container.started_at.unwrap_or(now.at), stats: ContainerStats::default() };
            let mut usage = usage_between(&previous.remove(&key).unwrap_or_else(started), &now);
            usage.name.clone_from(&container.name);
            // Host network traffic is not attributed to the container, and a shared network is counted only
            // once.
            if network == NetworkMode::Host || network == NetworkMode::Awsvpc && !containers.is_empty() {
                (usage.received_bytes, usage.sent_bytes) = (0, 0);
            }
            containers.push(usage);
            samples.insert(key, now);
        }
        if !containers.is_empty() {
            tasks.push(TaskUsage { task: task.id.0.to_be_bytes().to_vec().into(), containers });
        }
    }
    *previous = samples;
    tasks
}

/// Computes the usage between two samples. Counters reset when a container restarts.
fn usage_between(before: &Sample, now: &Sample) -> ContainerUsage {
    let elapsed_ms = now.at.since_ms(before.at).max(1);
    let per_second = |now: u64, before: u64| now.saturating_sub(before).saturating_mul(1000) / elapsed_ms;
    let old = &before.stats;
    let new = &now.stats;
    let network =
        |stats: &ContainerStats, count: fn(&NetworkStats) -> u64| stats.networks.values().map(count).sum();
    let cpu_ns = new.cpu_usage_ns.saturating_sub(old.cpu_usage_ns);
    ContainerUsage {
        name: String::new(),
        cpu_thousandths: u32::try_from(cpu_ns / 1000 / elapsed_ms).unwrap_or(u32::MAX),
        memory_bytes: new.memory_usage_bytes,
        received_bytes: per_second(
            network(new, |counters| counters.rx_bytes),
            network(old, |counters| counters.rx_bytes),
        ),
        sent_bytes: per_second(
            network(new, |counters| counters.tx_bytes),
            network(old, |counters| counters.tx_bytes),
        ),
        read_bytes: per_second(new.block_read_bytes, old.block_read_bytes),
        written_bytes: per_second(new.block_write_bytes, old.block_write_bytes),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn sample(at_ms: u64, cpu_ms: u64, written_bytes: u64) -> Sample {
        let stats = ContainerStats {
            cpu_usage_ns: cpu_ms * 1_000_000,
            memory_usage_bytes: 4096,
            block_write_bytes: written_bytes,
            ..ContainerStats::default()
        };
        Sample { at: Timestamp(at_ms), stats }
    }

    #[test]
    fn computes_usage_since_previous_sample() {
        let usage = usage_between(&sample(1000, 500, 100), &sample(3000, 3500, 2100));
        assert_eq!((usage.cpu_thousandths, usage.written_bytes, usage.memory_bytes), (1500, 1000, 4096));
        let after_restart = usage_between(&sample(1000, 500, 100), &sample(3000, 100, 0));
        assert_eq!(
            (after_restart.cpu_thousandths, after_restart.written_bytes),
            (0, 0),
            "the counters were reset by a restart"
        );
    }

    #[test]
    fn oversized_report_drops_container_names_before_tasks() {
        let container =
            ContainerUsage { name: "c".repeat(255), memory_bytes: 1, ..ContainerUsage::default() };
        let report =
            shrink_to_limit(vec![
                TaskUsage { task: vec![1; 16].into(), containers: vec![container; 10] };
                7000
            ]);
        assert_eq!(report.len(), 7000);
        assert!(report.iter().map(batch::element_bytes).sum::<usize>() <= REPORT_BYTES_MAX);
    }
}
