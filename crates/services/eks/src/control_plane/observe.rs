//! Observes a control plane: its services and tasks in the replicated state, and their health through probes.

use super::definitions::{self, API_RESERVATION, ETCD_RESERVATION};
use super::etcd::{Etcd, Peer};
use super::plan::{ApiServer, Host, HostState, MemberState, Observation, ServiceState, ZoneState};
use super::{API_SERVER, API_SERVER_PORT, ZONES};
use crate::driver::{ClusterContext, definition_digest, registered_digest, task_failure};
use crate::settings;
use crate::stored::{Member, Stage};
use crate::tunnel::{Connection, Server};
use barque_model::{
    ClusterName, ContainerInstance, HealthStatus, InstanceStatus, Service, ServiceStatus, Task, TaskStatus,
    capability,
};
use barque_state::State;
use futures::future::join_all;
use hyper::Method;
use std::sync::Arc;
use std::time::Duration;

/// A member without a quorum does not respond, so this is also the duration of a round without one.
const PROBE_TIMEOUT: Duration = Duration::from_secs(4);

/// The attributes that an instance needs for the tasks of a control plane.
const CAPABILITIES: [&str; 4] = [
    "ecs.capability.task-eni",
    capability::SECURITY_GROUPS,
    capability::SECRET_FILES,
    barque_model::managed::KEYS_CAPABILITY,
];

pub(super) async fn observe(context: &ClusterContext, is_endpoint_ready: bool) -> Observation {
    let members =
        join_all(context.control_plane.members.iter().map(|member| observe_member(context, member)));
    let (members, zones) =
        tokio::join!(members, join_all((0..ZONES).map(|zone| observe_zone(context, zone))));
    let peers = members.iter().find_map(|(_, peers)| peers.clone());
    let numbers = context.control_plane.members.iter().map(|member| member.number);

    let etcd_image = settings::etcd_image(&context.master);
    let images = zones.iter().map(|zone| zone.image.clone()).chain([etcd_image.clone()]).collect();
    let missing_images = context.missing_images(images).await;

    Observation {
        now: context.master.replica().now(),
        is_endpoint_ready,
        etcd_image,
        missing_images,
        members: numbers.zip(members.into_iter().map(|(state, _)| state)).collect(),
        peers,
        zones,
    }
}

/// Returns the instances of a zone that can take a new etcd member.
pub(super) fn hosts(state: &State, cluster: &str, zone: &str) -> Vec<Host> {
    let Ok(cluster) = ClusterName::new(cluster) else { return Vec::new() };
    let free = |instance: &ContainerInstance| {
        let reserved = state.usage(instance.id).map(|usage| usage.reserved).unwrap_or_default();
        instance.registered.checked_sub(reserved)?.checked_sub(ETCD_RESERVATION)
    };
    let is_eligible = |instance: &&Arc<ContainerInstance>| {
        instance.zone() == zone
            && instance.accepts_tasks()
            && !instance.is_fargate()
            && CAPABILITIES.iter().all(|name| instance.attribute(name).is_some())
    };
    let host = |instance: &Arc<ContainerInstance>| {
        let is_roomy = free(instance)?.checked_sub(API_RESERVATION).is_some();
        Some(Host { id: instance.id.to_string(), name: instance.name.clone(), is_roomy })
    };
    state.instances_of(&cluster).filter(is_eligible).filter_map(host).collect()
}

/// Returns whether a task may have processes on an instance that the masters can reach.
pub(super) fn is_present(state: &State, task: &Task) -> bool {
    !task.is_stopped() && state.instance_of(task).is_some_and(|instance| instance.connected)
}

fn is_running(task: &Task) -> bool {
    task.last_status == TaskStatus::Running && !task.is_terminating()
}

/// Returns an active service with those of its tasks that are present.
fn find_service<'s>(
    context: &ClusterContext,
    state: &'s State,
    name: &str,
) -> Option<(&'s Service, ServiceState, Vec<Arc<Task>>)> {
    let key = context.service_key(name)?;
    let service = state.service(&key).filter(|service| service.status == ServiceStatus::Active)?;
    let tasks = Vec::from_iter(state.tasks_of_service(&key).filter(|task| is_present(state, task)).cloned());
    let summary = ServiceState {
        failure: task_failure(state, &key),
        is_starting: tasks
            .iter()
            .any(|task| task.last_status < TaskStatus::Running && !task.is_terminating()),
        deployed_at: service.primary()?.created_at,
    };
    Some((service, summary, tasks))
}

/// Also returns etcd's members, if this one is healthy.
async fn observe_member(context: &ClusterContext, member: &Member) -> (MemberState, Option<Vec<Peer>>) {
    let row = &context.control_plane;
    let name = if member.stage() == Stage::Restoring {
        row.restore_service(member)
    } else {
        row.member_name(member)
    };
    let mut seen = context.master.replica().with_state(|state| {
        let (service, tasks) =
            find_service(context, state, &name).map(|(_, service, tasks)| (service, tasks)).unzip();
        let host = match member.instance.parse().ok().and_then(|id| state.instance(id)) {
            Some(instance) if !instance.connected => HostState::Disconnected,
            Some(instance) if instance.status == InstanceStatus::Active => HostState::Active,
            Some(_) => HostState::Draining,
            None => HostState::Deregistered,
        };
        let task = tasks.into_iter().flatten().find(|task| is_running(task));
        let started_at = task.as_ref().map(|task| task.times.created_at);
        MemberState { host, service, task, started_at, is_healthy: false }
    });
    let probe = async {
        let task = seen.task.as_ref().filter(|_| member.is_wanted() || member.stage() == Stage::Leaving)?;
        let members = async { Etcd::connect(context, task).await?.members().await };
        members
            .await
            .inspect_err(|error| tracing::debug!(service = name, %error, "an etcd member is unhealthy"))
            .ok()
    };
    let peers = tokio::time::timeout(PROBE_TIMEOUT, probe).await.ok().flatten();
    seen.is_healthy = peers.is_some();
    (seen, peers)
}

async fn observe_zone(context: &ClusterContext, zone: usize) -> ZoneState {
    let row = &context.control_plane;
    let desired =
        row.serving_member(zone).map(|etcd| definition_digest(&definitions::api_server(context, zone, etcd)));
    let (hosts, found) = context.master.replica().with_state(|state| {
        let found =
            find_service(context, state, &row.api_service(zone)).and_then(|(service, summary, tasks)| {
                let primary = service.primary()?;
                let is_outdated =
                    state.task_definition(&primary.definition).and_then(|it| registered_digest(it))
                        != desired.as_deref();
                Some((summary, is_outdated, primary.id, tasks))
            });
        (hosts(state, context.ecs_cluster(), row.zone_name(zone)), found)
    });

    let version = row.zones.get(zone).map_or("", |zone| &zone.version);
    let image = settings::control_plane_image(&context.master, version, API_SERVER);
    let Some((service, is_outdated, deployment, tasks)) = found else {
        return ZoneState { hosts, image, ..ZoneState::default() };
    };
    let servers = tasks.iter().map(|task| async move {
        ApiServer {
            is_current: !task.is_terminating()
                && task.service.as_ref().is_some_and(|(_, id)| *id == deployment),
            is_running: is_running(task),
            is_ready: is_running(task) && is_ready(context, task).await,
            is_complete: task.containers.iter().all(|container| container.last_status != TaskStatus::Stopped),
            started_at: task.times.created_at,
        }
    });
    ZoneState { hosts, image, service: Some(service), is_outdated, servers: join_all(servers).await }
}

/// Returns whether an API server receives traffic and is ready. The load balancer alone would notice a change only
/// after ten seconds.
async fn is_ready(context: &ClusterContext, task: &Task) -> bool {
    let server =
        Server { task, container: API_SERVER, port: API_SERVER_PORT, authority: &context.pki.cluster };
    let probe =
        async { Connection::open(&context.master, server).await?.call(Method::GET, "/readyz", None).await };
    task.target_status() == Some(HealthStatus::Healthy)
        && matches!(tokio::time::timeout(PROBE_TIMEOUT, probe).await, Ok(Ok(_)))
}

/// Returns the running task of a service, if its agent is connected.
pub(super) fn running_task(context: &ClusterContext, service: &str) -> Option<Arc<Task>> {
    let tasks =
        context.master.replica().with_state(|state| Some(find_service(context, state, service)?.2))?;
    tasks.into_iter().find(|task| is_running(task))
}
