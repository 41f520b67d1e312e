//! Container resource usage in the Docker stats format, which ECS monitoring agents read.

use super::caller::{ByRuntimeId, Caller};
use crate::engine::{ContainerView, container_id};
use crate::naming::docker_name;
use axum::Json;
use axum::http::StatusCode;
use barque_runtime::ContainerStats;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) async fn container_stats(caller: Caller) -> Result<Json<Value>, StatusCode> {
    let container = caller.view.containers.iter().find(|container| container.name == caller.container.name);
    let found = sample(&caller, container.ok_or(StatusCode::NOT_FOUND)?).await;
    found.map(Json).ok_or(StatusCode::NOT_FOUND)
}

pub(super) async fn named_container_stats(caller: ByRuntimeId) -> Result<Json<Value>, StatusCode> {
    container_stats(caller.0).await
}

/// Returns stats keyed by runtime ID, with `null` for a container that is not running.
pub(super) async fn task_stats(caller: Caller) -> Json<Value> {
    let mut all = serde_json::Map::new();
    for container in &caller.view.containers {
        let found = sample(&caller, container).await;
        all.insert(container.runtime_id.clone(), found.unwrap_or_default());
    }
    Json(Value::Object(all))
}

async fn sample(caller: &Caller, container: &ContainerView) -> Option<Value> {
    let (view, listener) = (&caller.view, &caller.listener);
    let id = container_id(view.id, &container.name);
    let current = listener.endpoint.runtime.stats(&id).await.ok()?;
    let read = jiff::Timestamp::now().to_string();
    let previous = listener.previous_samples.0.lock().insert(id, (read.clone(), current.clone()));
    let (preread, before) =
        previous.unwrap_or_else(|| ("0001-01-01T00:00:00Z".to_owned(), ContainerStats::default()));
    let networks: BTreeMap<&String, Value> = current
        .networks
        .iter()
        .map(|(name, net)| {
            let counts = json!({
                "rx_bytes": net.rx_bytes, "rx_packets": net.rx_packets, "rx_errors": net.rx_errors, "rx_dropped": net.rx_dropped,
                "tx_bytes": net.tx_bytes, "tx_packets": net.tx_packets, "tx_errors": net.tx_errors, "tx_dropped": net.tx_dropped,
            });
            (name, counts)
        })
        .collect();
    Some(json!({
        "read": read,
        "preread": preread,
        "id": container.runtime_id,
        "name": format!("/{}", docker_name(view.id, &view.definition, &container.name)),
        "num_procs": 0,
        "pids_stats": { "current": current.pids },
        "cpu_stats": cpu(&current),
        "precpu_stats": cpu(&before),
        "memory_stats": { "usage": current.memory_usage_bytes, "limit": current.memory_limit_bytes },
        "blkio_stats": { "io_service_bytes_recursive": [
            { "major": 0, "minor": 0, "op": "Read", "value": current.block_read_bytes },
            { "major": 0, "minor": 0, "op": "Write", "value": current.block_write_bytes },
        ] },
        "networks": networks,
    }))
}

fn cpu(stats: &ContainerStats) -> Value {
    json!({
        "cpu_usage": { "total_usage": stats.cpu_usage_ns },
        "system_cpu_usage": stats.system_cpu_ns,
        "online_cpus": stats.online_cpus,
    })
}
