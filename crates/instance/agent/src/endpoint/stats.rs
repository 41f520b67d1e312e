//! What containers use, in the shape of Docker's stats: monitoring agents for ECS read that.

use super::visitor::{ByRuntimeId, Visitor};
use crate::engine::{ContainerView, container_id};
use crate::naming::docker_name;
use axum::Json;
use axum::http::StatusCode;
use barque_runtime::ContainerStats;
use serde_json::{Value, json};
use std::collections::BTreeMap;

pub(super) async fn of_container(visitor: Visitor) -> Result<Json<Value>, StatusCode> {
    let container = visitor.view.containers.iter().find(|container| container.name == visitor.container.name);
    let found = sample(&visitor, container.ok_or(StatusCode::NOT_FOUND)?).await;
    found.map(Json).ok_or(StatusCode::NOT_FOUND)
}

pub(super) async fn of_named_container(visitor: ByRuntimeId) -> Result<Json<Value>, StatusCode> {
    of_container(visitor.0).await
}

/// By the runtime's ids; a container that does not run has `null`.
pub(super) async fn of_task(visitor: Visitor) -> Json<Value> {
    let mut all = serde_json::Map::new();
    for container in &visitor.view.containers {
        let found = sample(&visitor, container).await;
        all.insert(container.runtime_id.clone(), found.unwrap_or_default());
    }
    Json(Value::Object(all))
}

async fn sample(visitor: &Visitor, container: &ContainerView) -> Option<Value> {
    let (view, door) = (&visitor.view, &visitor.door);
    let id = container_id(view.id, &container.name);
    let now = door.endpoint.runtime.stats(&id).await.ok()?;
    let read = jiff::Timestamp::now().to_string();
    let former = door.earlier.0.lock().insert(id, (read.clone(), now.clone()));
    let (preread, before) =
        former.unwrap_or_else(|| ("0001-01-01T00:00:00Z".to_owned(), ContainerStats::default()));
    let networks: BTreeMap<&String, Value> = now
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
        "pids_stats": { "current": now.pids },
        "cpu_stats": cpu(&now),
        "precpu_stats": cpu(&before),
        "memory_stats": { "usage": now.memory_usage_bytes, "limit": now.memory_limit_bytes },
        "blkio_stats": { "io_service_bytes_recursive": [
            { "major": 0, "minor": 0, "op": "Read", "value": now.block_read_bytes },
            { "major": 0, "minor": 0, "op": "Write", "value": now.block_write_bytes },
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
