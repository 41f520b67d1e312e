//! Compares the tasks and services before and after a drill.

use super::probe::bounded;
use super::report::StoppedTask;
use crate::connection::MESSAGE_BYTES_MAX;
use barque_proto::control::v1::clusters_client::ClustersClient;
use barque_proto::control::v1::instances_client::InstancesClient;
use barque_proto::control::v1::services_client::ServicesClient;
use barque_proto::control::v1::tasks_client::TasksClient;
use barque_proto::control::v1::{
    DrillInstance, GetInstanceRequest, GetTaskRequest, ListClustersRequest, ListServicesRequest,
    ListTasksRequest,
};
use std::collections::BTreeMap;
use tonic::Status;
use tonic::transport::Channel;

/// Number of stopped tasks whose stop reason is fetched.
const REASONS_MAX: usize = 100;

/// The workloads of all clusters before the fault.
pub(super) struct Workload {
    clusters: Vec<String>,
    tasks: BTreeMap<String, StoppedTask>,
    /// Running and desired count, by `cluster/service`.
    services: BTreeMap<String, (u32, u32)>,
}

impl Workload {
    pub(super) async fn capture(channel: &Channel) -> Result<Self, Status> {
        let mut client = ClustersClient::new(channel.clone());
        let clusters = pages(async |page_token| {
            let request = ListClustersRequest { page_token, ..ListClustersRequest::default() };
            let page = bounded(client.list_clusters(request)).await?;
            Ok((page.clusters, page.next_page_token))
        });
        let clusters = clusters.await?.into_iter().filter_map(|view| view.cluster);
        let clusters: Vec<String> = clusters.filter(|cluster| cluster.active).map(|cluster| cluster.name).collect();
        let (tasks, services) = (tasks(channel, &clusters).await?, services(channel, &clusters).await?);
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
        let mut client = InstancesClient::new(channel.clone());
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

    /// Returns the tasks that ran before the fault and no longer do.
    pub(super) async fn stopped_tasks(&self, channel: &Channel) -> Result<Vec<StoppedTask>, Status> {
        let running = tasks(channel, &self.clusters).await?;
        let stopped = self.tasks.values().filter(|task| !running.contains_key(&task.id));
        let mut stopped: Vec<StoppedTask> = stopped.cloned().collect();
        let mut client = TasksClient::new(channel.clone());
        for task in stopped.iter_mut().take(REASONS_MAX) {
            let request = GetTaskRequest { cluster: task.cluster.clone(), task: task.id.clone(), stale: false };
            // The reason is optional: the task may have been garbage collected.
            let found = bounded(client.get_task(request)).await.ok().and_then(|response| response.task?.task);
            task.reason = found.map(|found| found.stopped_reason).unwrap_or_default();
        }
        Ok(stopped)
    }
}

/// Returns the tasks that are running and are meant to, by ID.
async fn tasks(channel: &Channel, clusters: &[String]) -> Result<BTreeMap<String, StoppedTask>, Status> {
    let mut client = TasksClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut running = BTreeMap::new();
    for cluster in clusters {
        let views = pages(async |page_token| {
            let (cluster, desired_status) = (cluster.clone(), "RUNNING".to_owned());
            let request =
                ListTasksRequest { cluster, desired_status, page_token, page_size: 1000, ..Default::default() };
            let page = bounded(client.list_tasks(request)).await?;
            Ok((page.tasks, page.next_page_token))
        });
        for view in views.await? {
            let Some(task) = view.task.filter(|task| task.last_status == "RUNNING") else { continue };
            let entry = StoppedTask {
                id: task.id.clone(),
                cluster: cluster.clone(),
                service: Some(task.service).filter(|service| !service.is_empty()),
                instance: view.instance_name,
                reason: String::new(),
            };
            running.insert(task.id, entry);
        }
    }
    Ok(running)
}

async fn services(channel: &Channel, clusters: &[String]) -> Result<BTreeMap<String, (u32, u32)>, Status> {
    let mut client = ServicesClient::new(channel.clone()).max_decoding_message_size(MESSAGE_BYTES_MAX);
    let mut counts = BTreeMap::new();
    for cluster in clusters {
        let views = pages(async |page_token| {
            let request = ListServicesRequest { cluster: cluster.clone(), page_token, ..Default::default() };
            let page = bounded(client.list_services(request)).await?;
            Ok((page.services, page.next_page_token))
        });
        for view in views.await? {
            let service = view.service.unwrap_or_default();
            counts.insert(format!("{cluster}/{}", service.name), (view.running_count, service.desired_count));
        }
    }
    Ok(counts)
}

/// Collects all pages of a list.
async fn pages<T>(
    mut fetch: impl AsyncFnMut(String) -> Result<(Vec<T>, String), Status>,
) -> Result<Vec<T>, Status> {
    let (mut items, mut token) = fetch(String::new()).await?;
    while !token.is_empty() {
        let (page, next) = fetch(token).await?;
        items.extend(page);
        token = next;
    }
    Ok(items)
}
