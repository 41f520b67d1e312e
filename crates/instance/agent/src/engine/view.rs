//! Read-only task snapshots for introspection and streams.

use crate::checkpoint::TaskState;
use crate::cleanup::full_name;
use barque_model::task::NetworkBinding;
use barque_model::{
    ClusterName, DesiredStatus, Task, TaskDefinitionId, TaskId, TaskReport, TaskStatus, Timestamp,
};
use barque_task_engine::{Phase, TaskRun};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::net::Ipv4Addr;
use std::sync::Arc;
use tokio::sync::watch;

/// Values by task and container name.
type ByContainer<T> = Arc<Mutex<BTreeMap<(TaskId, String), T>>>;

/// Snapshots of all tasks on an agent. It is cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Views {
    tasks: Arc<Mutex<BTreeMap<TaskId, Arc<TaskView>>>>,
    /// The latest health check result of each container.
    checks: ByContainer<HealthCheck>,
    /// The addresses in the network namespace of each container that has its own.
    addresses: ByContainer<Vec<Ipv4Addr>>,
    /// Signals that a task snapshot has changed.
    changes: watch::Sender<()>,
}

/// The result of a health check.
#[derive(Debug, Clone, Default)]
pub(crate) struct HealthCheck {
    pub(crate) exit_code: i32,
    pub(crate) output: String,
}

/// A snapshot of one task.
#[derive(Debug)]
pub(crate) struct TaskView {
    /// The task's assignment and persistent state.
    pub(crate) state: Arc<TaskState>,
    /// The status reported to the masters.
    pub(crate) report: TaskReport,
    pub(crate) id: TaskId,
    pub(crate) cluster: ClusterName,
    pub(crate) definition: TaskDefinitionId,
    pub(crate) desired_status: DesiredStatus,
    pub(crate) last_status: TaskStatus,
    pub(crate) stopped_at: Option<Timestamp>,
    pub(crate) containers: Vec<ContainerView>,
}

/// A snapshot of one container.
#[derive(Debug)]
pub(crate) struct ContainerView {
    pub(crate) name: String,
    pub(crate) image: String,
    /// The image reference used for the pull.
    pub(crate) pulled_image: String,
    pub(crate) image_digest: String,
    pub(crate) runtime_id: String,
    pub(crate) essential: bool,
    pub(crate) phase: Phase,
    pub(crate) is_running: bool,
    pub(crate) has_ended: bool,
    pub(crate) health_since: Option<Timestamp>,
    pub(crate) created_at: Option<Timestamp>,
    pub(crate) started_at: Option<Timestamp>,
    pub(crate) finished_at: Option<Timestamp>,
    pub(crate) ports: Vec<NetworkBinding>,
    /// The number of in-place restarts, or `None` if no restart policy is enabled.
    pub(crate) restarts: Option<u32>,
}

impl TaskView {
    /// Creates a snapshot from the current state of `run`.
    pub(crate) fn new(state: &Arc<TaskState>, run: &TaskRun, report: TaskReport) -> Self {
        let task = &state.task;
        let progress = run.progress();
        let containers = state.definition.spec.containers.iter().zip(&progress.containers);
        Self {
            state: Arc::clone(state),
            report,
            id: task.id,
            cluster: task.cluster.clone(),
            definition: state.definition.id.clone(),
            desired_status: if progress.stop.is_some() {
                DesiredStatus::Stopped
            } else {
                task.desired_status
            },
            last_status: run.status(),
            stopped_at: progress.stopped_at,
            containers: containers
                .map(|(definition, progress)| ContainerView {
                    name: definition.name.clone(),
                    image: definition.image.clone(),
                    pulled_image: state.image_reference(definition),
                    image_digest: progress.image_digest.clone(),
                    runtime_id: progress.runtime_id.clone(),
                    essential: definition.essential,
                    phase: progress.phase,
                    is_running: progress.phase == Phase::Running,
                    has_ended: progress.phase == Phase::Ended,
                    health_since: progress.health_since,
                    created_at: progress.created_at,
                    started_at: progress.started_at,
                    finished_at: progress.finished_at,
                    ports: progress.bindings.clone(),
                    restarts: definition
                        .restart_policy
                        .as_ref()
                        .filter(|policy| policy.enabled)
                        .map(|_| progress.restarts),
                })
                .collect(),
        }
    }
}

impl Views {
    /// Returns a receiver that is notified whenever a snapshot changes.
    pub(crate) fn subscribe(&self) -> watch::Receiver<()> {
        self.changes.subscribe()
    }

    pub(crate) fn put(&self, view: TaskView) {
        self.tasks.lock().insert(view.id, Arc::new(view));
        self.changes.send_replace(());
    }

    pub(crate) fn put_check(&self, id: TaskId, container: &str, check: HealthCheck) {
        self.checks.lock().insert((id, container.to_owned()), check);
    }

    pub(crate) fn last_check(&self, id: TaskId, container: &str) -> Option<HealthCheck> {
        self.checks.lock().get(&(id, container.to_owned())).cloned()
    }

    pub(crate) fn put_addresses(&self, id: TaskId, container: &str, addresses: Vec<Ipv4Addr>) {
        self.addresses.lock().insert((id, container.to_owned()), addresses);
    }

    pub(crate) fn addresses(&self, id: TaskId, container: &str) -> Vec<Ipv4Addr> {
        self.addresses.lock().get(&(id, container.to_owned())).cloned().unwrap_or_default()
    }

    pub(crate) fn remove(&self, id: TaskId) {
        self.tasks.lock().remove(&id);
        self.checks.lock().retain(|(task, _), _| *task != id);
        self.addresses.lock().retain(|(task, _), _| *task != id);
        self.changes.send_replace(());
    }

    pub(crate) fn get(&self, id: TaskId) -> Option<Arc<TaskView>> {
        self.tasks.lock().get(&id).cloned()
    }

    /// Returns whether a container will produce no more output, because it has exited permanently or is
    /// unknown.
    pub(crate) fn has_ended(&self, id: TaskId, container: &str) -> bool {
        let is_task_stopped =
            self.tasks.lock().get(&id).is_none_or(|task| task.last_status == TaskStatus::Stopped);
        is_task_stopped || self.with_container(id, container, |container| container.has_ended).unwrap_or(true)
    }

    /// Returns whether a container will never run, so that callers need not wait for its runtime ID. A
    /// short-lived container's exit may be reported before its start.
    pub(crate) fn never_runs(&self, id: TaskId, container: &str) -> bool {
        let is_task_stopped =
            self.tasks.lock().get(&id).is_none_or(|task| task.last_status == TaskStatus::Stopped);
        let never_runs = |container: &ContainerView| container.has_ended && container.started_at.is_none();
        is_task_stopped || self.with_container(id, container, never_runs).unwrap_or(true)
    }

    /// Returns the runtime ID of a container that has been started.
    pub(crate) fn runtime_id(&self, id: TaskId, container: &str) -> Option<String> {
        self.with_container(id, container, |container| container.runtime_id.clone())
            .filter(|id| !id.is_empty())
    }

    /// Returns the `sha256:...` digest of a container's image.
    pub(crate) fn image_digest(&self, id: TaskId, container: &str) -> Option<String> {
        self.with_container(id, container, |container| container.image_digest.clone())
    }

    fn with_container<T>(
        &self,
        id: TaskId,
        name: &str,
        project: impl FnOnce(&ContainerView) -> T,
    ) -> Option<T> {
        let tasks = self.tasks.lock();
        tasks.get(&id)?.containers.iter().find(|container| container.name == name).map(project)
    }

    /// Waits until the start of a container has been recorded.
    pub(crate) async fn wait_for_start(&self, id: TaskId, container: &str) {
        self.wait_while(id, container, |container| container.phase <= Phase::Created).await;
    }

    /// Waits until a container is no longer running.
    pub(crate) async fn wait_for_exit(&self, id: TaskId, container: &str) {
        self.wait_while(id, container, |container| container.is_running).await;
    }

    async fn wait_while(&self, id: TaskId, container: &str, condition: fn(&ContainerView) -> bool) {
        let mut changes = self.changes.subscribe();
        while self.with_container(id, container, condition) == Some(true) && changes.changed().await.is_ok() {
        }
    }

    pub(crate) fn all(&self) -> Vec<Arc<TaskView>> {
        self.tasks.lock().values().cloned().collect()
    }

    /// Returns the host ports that the routed tasks of other services have had since `task` was placed. Its assignment
    /// excludes only the ports that the masters knew of then.
    pub(crate) fn routed_ports_since(&self, task: &Task) -> Vec<u16> {
        let service = |task: &Task| task.service.as_ref().map(|(name, _)| name.clone());
        let own = service(task);
        let is_foreign = |other: &Task| other.id != task.id && (own.is_none() || service(other) != own);

        let tasks = self.tasks.lock();
        let routed =
            tasks.values().filter(|it| it.state.task.routing.is_some() && is_foreign(&it.state.task));
        let recent = routed.filter(|it| it.stopped_at.is_none_or(|at| at >= task.times.created_at));

        let bindings = recent.flat_map(|it| &it.containers).flat_map(|container| &container.ports);
        bindings.flat_map(|it| (it.host_port..=u16::MAX).take(it.port_count.into())).collect()
    }

    /// Returns whether any task uses or will use this image. Stopped tasks count until they are cleaned up.
    pub(crate) fn is_image_in_use(&self, image: &str) -> bool {
        let image = full_name(image);
        let tasks = self.tasks.lock();
        let mut containers = tasks.values().flat_map(|task| &task.containers);
        containers.any(|container| full_name(&container.pulled_image) == image)
    }

    /// The stopped tasks to remove so that `kept` remain, in the order of removal. The service or family with
    /// the most stopped tasks loses its oldest first, so that one that fails in a loop does not displace the
    /// logs of others.
    pub(crate) fn stopped_beyond(&self, kept: usize) -> Vec<TaskId> {
        let tasks = self.tasks.lock();
        let mut groups: BTreeMap<_, Vec<(Timestamp, TaskId)>> = BTreeMap::new();
        for task in tasks.values() {
            let Some(stopped_at) = task.stopped_at else { continue };
            let group = match &task.state.task.service {
                Some((service, _)) => (true, service.as_str()),
                None => (false, task.definition.family.as_str()),
            };
            groups.entry(group).or_default().push((stopped_at, task.id));
        }
        let mut ranked = Vec::new();
        for mut group in groups.into_values() {
            group.sort_unstable();
            let newest_first = group.into_iter().rev().enumerate();
            ranked.extend(newest_first.map(|(newer_count, task)| (Reverse(newer_count), task)));
        }
        ranked.sort_unstable();
        let excess = ranked.len().saturating_sub(kept);
        ranked.into_iter().take(excess).map(|(_, (_, id))| id).collect()
    }
}
