//! Compact lists for dashboards.

use std::collections::BTreeSet;
use std::sync::Arc;

use barque_model::id::{ClusterName, InstanceId, ServiceKey};
use barque_model::{ContainerInstance, Service, ServiceName, ServiceStatus, Task, TaskStatus};
use barque_model_codec::ToProto;
use barque_operations::access::{Permission, ResourceType};
use barque_operations::{Consistency, ErrorKind, OperationError, Readable};
use barque_proto::control::v1::summary_service_server::SummaryService;
use barque_proto::control::v1::{
    InstanceSummary, ListInstanceSummariesRequest, ListInstanceSummariesResponse,
    ListServiceSummariesRequest, ListServiceSummariesResponse, ListTaskSummariesRequest,
    ListTaskSummariesResponse, ServiceSummary, TaskSummary,
};
use barque_reconcile::task_counts;
use barque_state::State;
use tonic::{Request, Response, Status};

use crate::call::Api;
use crate::error::status;
use crate::input::{invalid, non_empty};
use crate::listed::only;

// With names of the maximum length, each of these pages fits into one message.
const INSTANCES_MAX: usize = 5000;
const SERVICES_MAX: usize = 2000;
const TASKS_MAX: usize = 4000;

/// Maximum number of instances whose tasks one call lists.
const TASK_INSTANCES_MAX: usize = 200;

#[tonic::async_trait]
impl SummaryService for Api {
    async fn list_instance_summaries(
        &self,
        request: Request<ListInstanceSummariesRequest>,
    ) -> Result<Response<ListInstanceSummariesResponse>, Status> {
        let ListInstanceSummariesRequest { cluster, service, page_token, stale } = request.into_inner();
        let after = non_empty(&page_token).map(|token| instance_id(token, "page_token")).transpose()?;
        let service = non_empty(&service).map(ServiceName::new).transpose();
        let service = service.map_err(|error| status(error.into()))?;
        let in_cluster = non_empty(&cluster);
        let list_tasks = service.as_ref().map(|_| list_tasks(in_cluster));
        let required = [Permission::new("ecs:ListContainerInstances").on_cluster(in_cluster)]
            .into_iter()
            .chain(list_tasks);
        let query = |state: &State, cluster: &ClusterName| {
            let hosts: Option<BTreeSet<InstanceId>> = service.map(|name| {
                let key = ServiceKey { cluster: cluster.clone(), name };
                let live =
                    state.task_summaries_of(&key).filter(|task| task.last_status != TaskStatus::Stopped);
                live.filter_map(|task| task.instance).collect()
            });
            let rest = state
                .instances_of(cluster)
                .filter(|instance| after.is_none_or(|after| instance.id > after))
                .filter(|instance| hosts.as_ref().is_none_or(|hosts| hosts.contains(&instance.id)))
                .map(|instance| (Arc::clone(instance), instance_summary(state, instance)));
            take_page(rest, INSTANCES_MAX, |(_, instance)| &instance.id)
        };

        self.read(stale, async {
            let (found, next_page_token) = self.read_cluster(&cluster, required.collect(), query).await?;
            let instances = self.redact(found, |full| only!(InstanceSummary, full, id)).await?;
            Ok(ListInstanceSummariesResponse { instances, next_page_token })
        })
        .await
    }

    async fn list_task_summaries(
        &self,
        request: Request<ListTaskSummariesRequest>,
    ) -> Result<Response<ListTaskSummariesResponse>, Status> {
        let ListTaskSummariesRequest { cluster, instances, stale } = request.into_inner();
        if !(1..=TASK_INSTANCES_MAX).contains(&instances.len()) {
            return Err(invalid(format!("instances: expected 1 to {TASK_INSTANCES_MAX} IDs")));
        }
        let ids: Vec<_> =
            instances.iter().map(|id| instance_id(id, "instances")).collect::<Result<_, _>>()?;
        let query = |state: &State, cluster: &ClusterName| {
            let mut live = ids
                .into_iter()
                .flat_map(|id| state.tasks_on(id))
                .filter(|task| task.cluster == *cluster && task.last_status != TaskStatus::Stopped);
            let tasks =
                live.by_ref().take(TASKS_MAX).map(|task| (Arc::clone(task), task_summary(task))).collect();
            (tasks, live.next().is_some())
        };

        self.read(stale, async {
            let required = vec![list_tasks(non_empty(&cluster))];
            let (found, truncated) = self.read_cluster(&cluster, required, query).await?;
            let tasks = self.redact(found, |full| only!(TaskSummary, full, id, instance)).await?;
            Ok(ListTaskSummariesResponse { tasks, truncated })
        })
        .await
    }

    async fn list_service_summaries(
        &self,
        request: Request<ListServiceSummariesRequest>,
    ) -> Result<Response<ListServiceSummariesResponse>, Status> {
        let ListServiceSummariesRequest { cluster, page_token, stale } = request.into_inner();
        let query = |state: &State, cluster: &ClusterName| {
            let rest = state
                .services_of(cluster)
                .filter(|service| service.status != ServiceStatus::Inactive)
                .filter(|service| service.key.name.as_str() > page_token.as_str())
                .map(|service| (Arc::clone(service), service_summary(state, service)));
            take_page(rest, SERVICES_MAX, |(_, service)| &service.name)
        };

        self.read(stale, async {
            let required = vec![Permission::new("ecs:ListServices").in_cluster(non_empty(&cluster))];
            let (found, next_page_token) = self.read_cluster(&cluster, required, query).await?;
            let services = self.redact(found, |full| only!(ServiceSummary, full, name)).await?;
            Ok(ListServiceSummariesResponse { services, next_page_token })
        })
        .await
    }
}

impl Api {
    async fn read_cluster<T>(
        &self,
        cluster: &str,
        required: Vec<Permission>,
        query: impl FnOnce(&State, &ClusterName) -> T,
    ) -> Result<T, Status> {
        let name = self.operations.scope().parse_cluster(non_empty(cluster));
        let name = name.map_err(|error| status(error.into()))?;
        self.operations.authorize_all(Consistency::Stale, |_| required).await.map_err(status)?;

        let found =
            self.operations.replica().with_state(|state| state.cluster(&name).map(|_| query(state, &name)));
        found.ok_or_else(|| status(OperationError::new(ErrorKind::ClusterNotFound, "Cluster not found.")))
    }

    /// Reduces the summary of each object that the caller may not describe to its name.
    async fn redact<T: Readable, S>(&self, found: Vec<(T, S)>, name: fn(S) -> S) -> Result<Vec<S>, Status> {
        let (objects, summaries): (Vec<T>, Vec<S>) = found.into_iter().unzip();
        let marked = self.operations.mark_readable(objects).await.map_err(status)?;

        let redact = |(summary, (_, is_readable))| if is_readable { summary } else { name(summary) };
        Ok(summaries.into_iter().zip(marked).map(redact).collect())
    }
}

fn list_tasks(cluster: Option<&str>) -> Permission {
    Permission::new("ecs:ListTasks").in_cluster(cluster).on(ResourceType::Instance, [""])
}

fn instance_id(text: &str, field: &str) -> Result<InstanceId, Status> {
    text.parse().map_err(|_| invalid(format!("{field}: expected the ID of an instance")))
}

/// Takes up to `size` items. The token is the key of the last one if more follow.
fn take_page<T>(mut rest: impl Iterator<Item = T>, size: usize, key: fn(&T) -> &String) -> (Vec<T>, String) {
    let page: Vec<T> = rest.by_ref().take(size).collect();
    let token = rest.next().and(page.last()).map(key).cloned().unwrap_or_default();
    (page, token)
}

fn instance_summary(state: &State, instance: &ContainerInstance) -> InstanceSummary {
    let usage = state.usage(instance.id);
    InstanceSummary {
        id: instance.id.to_string(),
        name: instance.name.clone(),
        zone: instance.zone().to_owned(),
        status: instance.status.as_str().to_owned(),
        connected: instance.connected,
        registered: Some(instance.registered.to_proto()),
        reserved: usage.map(|usage| usage.reserved.to_proto()),
        running_task_count: usage.map_or(0, |usage| usage.running_tasks),
        pending_task_count: usage.map_or(0, |usage| usage.pending_tasks),
    }
}

fn task_summary(task: &Task) -> TaskSummary {
    TaskSummary {
        id: task.id.to_string(),
        instance: task.instance.map(|id| id.to_string()).unwrap_or_default(),
        service: task.service.as_ref().map(|(name, _)| name.to_string()).unwrap_or_default(),
        family: task.definition.family.to_string(),
        revision: task.definition.revision,
        last_status: task.last_status.as_str().to_owned(),
        desired_status: task.desired_status.as_str().to_owned(),
        health: task.health.as_str().to_owned(),
        reserved: Some(task.reserved.to_proto()),
    }
}

fn service_summary(state: &State, service: &Service) -> ServiceSummary {
    let total = task_counts(state, &service.key, None);
    let primary = service.primary();
    // Counting takes time linear in the service's tasks, and most services have one deployment.
    let of_primary = match primary {
        Some(primary) if service.deployments.len() > 1 => task_counts(state, &service.key, Some(primary.id)),
        Some(_) | None => total,
    };
    ServiceSummary {
        name: service.key.name.to_string(),
        status: service.status.as_str().to_owned(),
        scheduling_strategy: service.scheduling_strategy.as_str().to_owned(),
        desired_count: service.desired_count,
        running_count: total.running,
        pending_count: total.pending,
        primary: primary.map(ToProto::to_proto),
        primary_running_count: of_primary.running,
    }
}
