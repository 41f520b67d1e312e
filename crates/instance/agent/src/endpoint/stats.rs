//! Container resource usage in the Docker stats format, which ECS monitoring agents read.

use super::caller::Caller;
use super::document::Version;
use super::state::Sample;
use crate::engine::container_id;
use crate::naming::docker_name;
use barque_model::LaunchType;
use barque_model::task_definition::NetworkMode;
use barque_runtime::{BlockCounter, ContainerId, ContainerStats, NetworkStats};
use futures::future::join_all;
use serde_json::{Map, Value, json};
use std::time::Duration;

/// Interval between the two samples of a request that has no previous sample.
const FIRST_SAMPLE_INTERVAL: Duration = Duration::from_millis(100);
/// Age at which a previous sample is evicted.
const SAMPLE_LIFETIME: Duration = Duration::from_secs(300);

/// Returns stats by runtime ID. A container that has exited has `{}` in version 4 and `null` before.
pub(super) async fn of_task(caller: &Caller, version: Version) -> Map<String, Value> {
    let mut requests = Vec::new();
    for container in caller.view.containers.iter().filter(|container| !container.runtime_id.is_empty()) {
        requests.push(async move {
            let absent = if version == Version::V4 { json!({}) } else { Value::Null };
            let stats = of_container(caller, version, &container.name).await;
            (container.runtime_id.clone(), stats.unwrap_or(absent))
        });
    }
    join_all(requests).await.into_iter().collect()
}

/// Returns the stats of a container in the caller's task, or `None` if it is not running.
pub(super) async fn of_container(caller: &Caller, version: Version, name: &str) -> Option<Value> {
    let view = &caller.view;
    let container = view.containers.iter().find(|container| container.name == name)?;
    let (before, now) = two_samples(caller, container_id(view.id, name)).await?;
    let stats = &now.stats;
    let details = &now.stats.details;
    let name = match view.state.task.launch_type {
        LaunchType::Fargate => name.to_owned(),
        LaunchType::Ec2 | LaunchType::External => {
            format!("/{}", docker_name(view.id, &view.definition, name))
        }
    };
    let mut document = json!({
        "read": now.at.to_string(),
        "preread": before.at.to_string(),
        "id": container.runtime_id,
        "name": name,
        "num_procs": 0,
        "storage_stats": {},
        "pids_stats": without_nulls(json!({ "current": stats.pids, "limit": details.pids_limit })),
        "cpu_stats": cpu(stats),
        "precpu_stats": cpu(&before.stats),
        "memory_stats": memory(stats),
        "blkio_stats": {
            "io_service_bytes_recursive": blocks(&details.block_bytes),
            "io_serviced_recursive": blocks(&details.block_operations),
            // Only the CFQ scheduler, which Linux 5.0 removed, had these counters.
            "io_queue_recursive": [], "io_service_time_recursive": [], "io_wait_time_recursive": [],
            "io_merged_recursive": [], "io_time_recursive": [], "sectors_recursive": [],
        },
    });
    // The host's traffic is not attributed to a container.
    if view.state.definition.spec.network_mode != NetworkMode::Host && !stats.networks.is_empty() {
        let fields = document.as_object_mut()?;
        let networks = stats.networks.iter().map(|(name, counters)| (name.clone(), network(counters)));
        fields.insert("networks".to_owned(), Value::Object(networks.collect()));
        if version == Version::V4 {
            fields.insert("network_rate_stats".to_owned(), network_rates(&before, &now));
        }
    }
    Some(document)
}

/// Returns the previous and the current sample, from which clients compute rates.
async fn two_samples(caller: &Caller, id: ContainerId) -> Option<(Sample, Sample)> {
    let listener = &caller.listener;
    let mut now = sample(caller, &id).await?;
    let previous = {
        let mut samples = listener.previous_samples.0.lock();
        samples.retain(|_, sample| sample.taken.elapsed() < SAMPLE_LIFETIME);
        // Counters reset when a container restarts.
        samples.get(&id).filter(|sample| sample.stats.cpu_usage_ns <= now.stats.cpu_usage_ns).cloned()
    };
    let before = if let Some(previous) = previous {
        previous
    } else {
        tokio::time::sleep(FIRST_SAMPLE_INTERVAL).await;
        std::mem::replace(&mut now, sample(caller, &id).await?)
    };
    listener.previous_samples.0.lock().insert(id, now.clone());
    Some((before, now))
}

async fn sample(caller: &Caller, id: &ContainerId) -> Option<Sample> {
    let stats = caller.listener.endpoint.runtime.stats(id).await.ok()?;
    Some(Sample { at: jiff::Timestamp::now(), taken: std::time::Instant::now(), stats })
}

fn cpu(stats: &ContainerStats) -> Value {
    let details = &stats.details;
    json!({
        "cpu_usage": without_nulls(json!({
            "total_usage": stats.cpu_usage_ns,
            "percpu_usage": Some(&details.per_cpu_ns).filter(|usage| !usage.is_empty()),
            "usage_in_kernelmode": details.cpu_kernel_ns,
            "usage_in_usermode": details.cpu_user_ns,
        })),
        "system_cpu_usage": stats.system_cpu_ns,
        "online_cpus": stats.online_cpus,
        "throttling_data": {
            "periods": details.periods,
            "throttled_periods": details.throttled_periods,
            "throttled_time": details.throttled_ns,
        },
    })
}

fn memory(stats: &ContainerStats) -> Value {
    // Docker reports the host's memory as the limit of an unlimited container. Clients divide by it.
    let limit = match stats.memory_limit_bytes {
        0 => nix::sys::sysinfo::sysinfo().map_or(0, |host| host.ram_total()),
        limit => limit,
    };
    without_nulls(json!({
        "usage": stats.memory_usage_bytes,
        "max_usage": stats.details.memory_peak_bytes,
        "stats": stats.details.memory,
        "failcnt": stats.details.memory_limit_hits.filter(|hits| *hits > 0),
        "limit": limit,
    }))
}

fn blocks(counters: &[BlockCounter]) -> Value {
    let entry = |counter: &BlockCounter| json!({ "major": counter.major, "minor": counter.minor, "op": counter.operation, "value": counter.value });
    counters.iter().map(entry).collect()
}

fn network(net: &NetworkStats) -> Value {
    json!({
        "rx_bytes": net.rx_bytes, "rx_packets": net.rx_packets, "rx_errors": net.rx_errors, "rx_dropped": net.rx_dropped,
        "tx_bytes": net.tx_bytes, "tx_packets": net.tx_packets, "tx_errors": net.tx_errors, "tx_dropped": net.tx_dropped,
    })
}

fn network_rates(before: &Sample, now: &Sample) -> Value {
    let elapsed_us = now.taken.saturating_duration_since(before.taken).as_micros().max(1);
    let rate = |count: fn(&NetworkStats) -> u64| {
        let total = |sample: &Sample| sample.stats.networks.values().map(count).sum::<u64>();
        let bytes = u128::from(total(now).saturating_sub(total(before)));
        u64::try_from(bytes * 1_000_000 / elapsed_us).unwrap_or(u64::MAX)
    };
    json!({ "rx_bytes_per_sec": rate(|net| net.rx_bytes), "tx_bytes_per_sec": rate(|net| net.tx_bytes) })
}

/// Removes the members that Docker omits when it has no value for them.
fn without_nulls(mut object: Value) -> Value {
    if let Some(members) = object.as_object_mut() {
        members.retain(|_, value| !value.is_null());
    }
    object
}
