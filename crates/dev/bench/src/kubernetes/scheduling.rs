//! Measures how long kube-scheduler takes to bind pods that already exist.
//!
//! The clock starts at the first binding, so it excludes the creation of the pods and the scheduler's startup.
//! Progress is read from the scheduler's metrics, because a watch would add work for the API server.

use super::control_plane::ControlPlane;
use super::{PLACED, Stopwatch, TASK_CPU_UNITS, TASK_MEMORY_MIB, TASKS_PER_NODE, TIME_LIMIT, spread};
use crate::daemon::{fetch_json, poll, send};
use crate::measure::Measure;
use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use reqwest::Method;
use serde_json::{Value, json};
use std::time::Duration;

const PODS: &str = "/api/v1/namespaces/default/pods";
const CREATE_CONCURRENCY: usize = 64;
const POLL_INTERVAL: Duration = Duration::from_millis(250);

pub(super) async fn measure(nodes: u32, percentage: u32) -> anyhow::Result<Vec<Measure>> {
    let plane = ControlPlane::start().await?;
    let pods = nodes.saturating_mul(TASKS_PER_NODE);
    create(&plane, "/api/v1/nodes", (0..nodes).map(node)).await?;
    let stopwatch = Stopwatch::start(plane.processes())?;
    create(&plane, PODS, (0..pods).map(pod)).await?;
    let created = stopwatch.read(pods, "created without placement")?;

    let scheduler = plane.start_scheduler(percentage)?;
    let bound = async || plane.scheduler_metrics().await.map(|metrics| bound_count(&metrics));
    scheduler.until("the first pod is bound", async || Ok(bound().await? > 0.0)).await?;
    let stopwatch = Stopwatch::start([plane.processes(), vec![scheduler.pid()]].concat())?;
    let scheduler_only = Stopwatch::start(vec![scheduler.pid()])?;
    let are_bound = async || Ok(bound().await? >= f64::from(pods));
    poll("all pods are bound", (TIME_LIMIT, POLL_INTERVAL), are_bound).await?;
    let mut measures = [stopwatch.read(pods, PLACED)?, created].concat();
    let scheduler_s = scheduler_only.cpu_time_s()?;
    measures.push(Measure::new(format!("CPU time of kube-scheduler until {PLACED}"), scheduler_s, "s"));

    let list = fetch_json(plane.request(Method::GET, PODS)).await?;
    let items = list["items"].as_array().context("the pod list has no items")?;
    let node_name = |pod: &Value| pod["spec"]["nodeName"].as_str().unwrap_or_default().to_owned();
    measures.push(spread(&items.iter().map(node_name).collect::<Vec<_>>(), pods)?);
    Ok(measures)
}

async fn create(
    plane: &ControlPlane,
    path: &str,
    objects: impl Iterator<Item = Value>,
) -> anyhow::Result<()> {
    let requests = objects.map(|object| send(plane.request(Method::POST, path).body(object.to_string())));
    stream::iter(requests).buffer_unordered(CREATE_CONCURRENCY).map_ok(drop).try_collect().await
}

/// Returns a node with the resources and zones of Barque's simulated instances.
fn node(number: u32) -> Value {
    let name = format!("node-{number}");
    let labels = json!({ "kubernetes.io/hostname": name, "topology.kubernetes.io/zone": format!("zone-{}", number % 3) });
    let resources = json!({ "cpu": "4", "memory": "16Gi", "pods": "110" });
    let conditions = json!([{ "type": "Ready", "status": "True" }]);
    json!({
        "metadata": { "name": name, "labels": labels },
        "status": { "capacity": resources, "allocatable": resources, "conditions": conditions },
    })
}

/// Returns a pod without spread constraints, which are slower. The default `LeastAllocated` score spreads it.
fn pod(number: u32) -> Value {
    let requests = json!({ "cpu": format!("{}m", TASK_CPU_UNITS * 1000 / 1024), "memory": format!("{TASK_MEMORY_MIB}Mi") });
    json!({
        "metadata": { "name": format!("pod-{number}") },
        "spec": { "containers": [{ "name": "main", "image": "any", "resources": { "requests": requests } }] },
    })
}

/// Returns the number of bindings that the API server has acknowledged to the scheduler.
fn bound_count(metrics: &str) -> f64 {
    let attempts = metrics.lines().filter(|line| line.starts_with("scheduler_schedule_attempts_total{"));
    let scheduled = attempts.filter(|line| line.contains("result=\"scheduled\""));
    scheduled.filter_map(|line| line.rsplit(' ').next()?.parse::<f64>().ok()).sum()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn counts_only_successful_attempts() {
        let metrics = "scheduler_schedule_attempts_total{profile=\"default-scheduler\",result=\"error\"} 3\n\
                       scheduler_schedule_attempts_total{profile=\"default-scheduler\",result=\"scheduled\"} 120\n\
                       scheduler_scheduling_attempt_duration_seconds_count{result=\"scheduled\"} 120\n";
        assert_eq!(bound_count(metrics), 120.0);
    }
}
