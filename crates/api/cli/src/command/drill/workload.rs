//! Compares the tasks and services before and after a drill.

use super::probe::bounded;
use super::report::TaskSummary;
use barque_client::{Channel, Paginated};
use barque_proto::control::v1::instance_service_client::InstanceServiceClient;
use barque_proto::control::v1::{
    DrillInstance, GetInstanceRequest, ListClustersRequest, ListServicesRequest, ListTasksRequest, TaskView,
};
use barque_proto::types::v1::Task;
use std::collections::{BTreeMap, BTreeSet};
use tonic::Status;

/// The workloads of all clusters before the fault.
pub(super) struct Workload {
    clusters: Vec<String>,
    /// IDs of the running tasks.
    tasks: BTreeSet<String>,
    /// Running and desired count, by `cluster/service`.
    services: BTreeMap<String, (u32, u32)>,
}

impl Workload {
    pub(super) async fn capture(channel: &Channel) -> Result<Self, Status> {
        let clusters = all(channel, ListClustersRequest::default())
            .await?
            .clusters
            .into_iter()
            .filter_map(|view| view.cluster);
        let clusters: Vec<String> =
            clusters.filter(|cluster| cluster.active).map(|cluster| cluster.name).collect();
        let tasks = list_tasks(channel, &clusters, "RUNNING").await?.into_iter().filter_map(|view| view.task);
        let tasks = tasks.filter(|task| task.last_status == "RUNNING").map(|task| task.id).collect();
        let services = services(channel, &clusters).await?;
        Ok(Self { clusters, tasks, services })
    }

    pub(super) fn task_count(&self) -> usize {
        self.tasks.len()
    }

    /// Returns the first agent or service that has not recovered, if there is one.
    pub(super) async fn pending(
        &self,
        channel: &Channel,
        instances: &[DrillInstance],
    ) -> Result<Option<String>, Status> {
        let mut client = InstanceServiceClient::new(channel.clone());
        for DrillInstance { id, name, cluster, .. } in instances {
            let request = GetInstanceRequest { cluster: cluster.clone(), instance: id.clone(), stale: false };
            let view = bounded(client.get_instance(request)).await?.instance;
            if !view.and_then(|view| view.instance).is_some_and(|instance| instance.connected) {
                return Ok(Some(format!("agent {name} is not connected")));
            }
        }
        let mut services = services(channel, &self.clusters).await?.into_iter();
        Ok(services.find_map(|(name, (running, desired))| {
            let expected = self.services.get(&name)?.0.min(desired);
            (running < expected).then(|| format!("service {name} runs {running} of {expected} tasks"))
        }))
    }

    /// Returns the tasks that services have started since `since_ms` on the masters' clock, and the tasks
    /// that ran before the fault and were stopped. A replacement counts even if it was stopped again, as
    /// happens when the original task's agent returns.
    pub(super) async fn changes(
        &self,
        channel: &Channel,
        since_ms: u64,
    ) -> Result<(Vec<TaskSummary>, Vec<TaskSummary>), Status> {
        // A task that is stopped between the two calls appears in both lists.
        let mut started = BTreeMap::new();
        let mut stopped = Vec::new();
        for desired in ["RUNNING", "STOPPED"] {
            for view in list_tasks(channel, &self.clusters, desired).await? {
                let Some(task) = &view.task else { continue };
                if self.tasks.contains(&task.id) {
                    stopped.extend((desired == "STOPPED").then(|| summary(&view, task, task.stopping_at_ms)));
                } else if task.created_at_ms >= since_ms && !task.service.is_empty() {
                    started.insert(task.id.clone(), summary(&view, task, task.created_at_ms));
                }
            }
        }
        Ok((started.into_values().collect(), stopped))
    }
}

/// The fields of a task that a drill reads.
const TASK_FIELDS: [&str; 8] = [
    "instance_name",
    "task.id",
    "task.cluster",
    "task.service",
    "task.last_status",
    "task.created_at_ms",
    "task.stopping_at_ms",
    "task.stopped_reason",
];

/// Returns the [`TASK_FIELDS`] of the tasks of all clusters that have this desired status.
async fn list_tasks(channel: &Channel, clusters: &[String], desired: &str) -> Result<Vec<TaskView>, Status> {
    let mut tasks = Vec::new();
    for cluster in clusters {
        let request = ListTasksRequest {
            cluster: cluster.clone(),
            desired_status: desired.to_owned(),
            page_size: 1000,
            read_mask: Some(barque_proto::read_mask(&TASK_FIELDS)),
            ..Default::default()
        };
        tasks.extend(all(channel, request).await?.tasks);
    }
    Ok(tasks)
}

fn summary(view: &TaskView, task: &Task, changed_at_ms: u64) -> TaskSummary {
    TaskSummary {
        id: task.id.clone(),
        cluster: task.cluster.clone(),
        service: Some(task.service.clone()).filter(|service| !service.is_empty()),
        instance: view.instance_name.clone(),
        stopped_reason: task.stopped_reason.clone(),
        changed_at_ms,
    }
}

async fn services(channel: &Channel, clusters: &[String]) -> Result<BTreeMap<String, (u32, u32)>, Status> {
    let mut counts = BTreeMap::new();
    for cluster in clusters {
        let request = ListServicesRequest { cluster: cluster.clone(), ..Default::default() };
        for view in all(channel, request).await?.services {
            let service = view.service.unwrap_or_default();
            counts.insert(format!("{cluster}/{}", service.name), (view.running_count, service.desired_count));
        }
    }
    Ok(counts)
}

/// Collects all pages of a list, with a timeout for each.
async fn all<R: Paginated>(channel: &Channel, mut request: R) -> Result<R::Response, Status> {
    let mut all = R::Response::default();
    loop {
        let mut page = bounded(channel.page(request.clone())).await?;
        let has_more = request.advance(&mut page);
        R::append(&mut all, page);
        if !has_more {
            return Ok(all);
        }
    }
}
