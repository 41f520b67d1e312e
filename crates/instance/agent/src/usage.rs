//! What containers use, looked at every few seconds and told to the masters.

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

/// How long a runtime may take to say what a container uses.
const LOOK_TIME_MAX: Duration = Duration::from_secs(5);

/// Size of a usage report at most.
const REPORT_BYTES_MAX: usize = 1024 * 1024;

/// What a container had used at some time. Rates come from two of them.
struct Sample {
    at: Timestamp,
    stats: ContainerStats,
}

/// Samples by task and container.
type Samples = BTreeMap<(TaskId, String), Sample>;

/// Looks until the agent stops.
pub(crate) async fn watch(shared: Arc<Shared>, every: Duration) -> Result<(), AgentError> {
    let stop = shared.stop.clone();
    let work = async {
        // Agents that began together should not look together.
        let first = tokio::time::Instant::now() + every.mul_f64(rand::random());
        let mut looks = interval_at(first, every);
        looks.set_missed_tick_behavior(MissedTickBehavior::Delay);
        let mut former = Samples::new();
        loop {
            looks.tick().await;
            let used = fit(look(&shared, &mut former).await);
            shared.usage.send_if_modified(|known| {
                let is_news = !(known.is_empty() && used.is_empty());
                *known = used;
                is_news
            });
        }
    };
    stop.run_until_cancelled(work).await;
    Ok(())
}

/// Shortens a report that is too large: first by the names of containers, whose usage masters only add up, then by whole tasks. A
/// report replaces the previous one, so it cannot be split.
fn fit(mut tasks: Vec<TaskUsage>) -> Vec<TaskUsage> {
    if tasks.iter().map(batch::element_bytes).sum::<usize>() > REPORT_BYTES_MAX {
        tasks.iter_mut().flat_map(|task| &mut task.containers).for_each(|container| container.name.clear());
    }
    batch::take(&mut tasks.into_iter().peekable(), REPORT_BYTES_MAX)
}

/// What each running container has used since it was looked at last.
async fn look(shared: &Shared, former: &mut Samples) -> Vec<TaskUsage> {
    let mut samples = Samples::new();
    let mut tasks = Vec::new();
    for task in shared.views.all() {
        let network = task.memory.definition.spec.network_mode;
        let mut containers = Vec::new();
        for container in task.containers.iter().filter(|container| container.is_running) {
            let id = container_id(task.id, &container.name);
            let asked = shared.runtime.stats(&id);
            // One that has ended since uses nothing. Simulated ones never do.
            let Ok(Ok(stats)) = timeout(LOOK_TIME_MAX, asked).await else { continue };
            if stats == ContainerStats::default() {
                continue;
            }
            let key = (task.id, container.name.clone());
            let now = Sample { at: shared.clock.now(), stats };
            let started =
                || Sample { at: container.started_at.unwrap_or(now.at), stats: ContainerStats::default() };
            let mut used = between(&former.remove(&key).unwrap_or_else(started), &now);
            used.name.clone_from(&container.name);
            // The machine's own network is none of the container's; a network that is shared is counted once.
            if network == NetworkMode::Host || network == NetworkMode::Awsvpc && !containers.is_empty() {
                (used.received_bytes, used.sent_bytes) = (0, 0);
            }
            containers.push(used);
            samples.insert(key, now);
        }
        if !containers.is_empty() {
            tasks.push(TaskUsage { task: task.id.0.to_be_bytes().to_vec().into(), containers });
        }
    }
    *former = samples;
    tasks
}

/// What was used from one sample to the next. Counters begin anew with a container that is started again.
fn between(before: &Sample, now: &Sample) -> ContainerUsage {
    let lasted_ms = now.at.since_ms(before.at).max(1);
    let per_second = |now: u64, before: u64| now.saturating_sub(before).saturating_mul(1000) / lasted_ms;
    let (old, new) = (&before.stats, &now.stats);
    let network =
        |stats: &ContainerStats, count: fn(&NetworkStats) -> u64| stats.networks.values().map(count).sum();
    let cpu_ns = new.cpu_usage_ns.saturating_sub(old.cpu_usage_ns);
    ContainerUsage {
        name: String::new(),
        cpu_thousandths: u32::try_from(cpu_ns / 1000 / lasted_ms).unwrap_or(u32::MAX),
        memory_bytes: new.memory_usage_bytes,
        received_bytes: per_second(network(new, |it| it.rx_bytes), network(old, |it| it.rx_bytes)),
        sent_bytes: per_second(network(new, |it| it.tx_bytes), network(old, |it| it.tx_bytes)),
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
    fn usage_is_what_came_since_the_last_look() {
        let used = between(&sample(1000, 500, 100), &sample(3000, 3500, 2100));
        assert_eq!((used.cpu_thousandths, used.written_bytes, used.memory_bytes), (1500, 1000, 4096));
        let anew = between(&sample(1000, 500, 100), &sample(3000, 100, 0));
        assert_eq!((anew.cpu_thousandths, anew.written_bytes), (0, 0), "it was started again");
    }

    #[test]
    fn a_large_report_loses_container_names_before_tasks() {
        let container =
            ContainerUsage { name: "c".repeat(255), memory_bytes: 1, ..ContainerUsage::default() };
        let report = fit(vec![TaskUsage { task: vec![1; 16].into(), containers: vec![container; 10] }; 7000]);
        assert_eq!(report.len(), 7000);
        assert!(report.iter().map(batch::element_bytes).sum::<usize>() <= REPORT_BYTES_MAX);
    }
}
