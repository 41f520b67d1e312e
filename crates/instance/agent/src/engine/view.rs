//! The tasks as introspection and streams see them.

use crate::checkpoint::TaskMemory;
use crate::cleanup::full_name;
use barque_model::task::NetworkBinding;
use barque_model::{ClusterName, DesiredStatus, TaskDefinitionId, TaskId, TaskReport, TaskStatus, Timestamp};
use barque_task_engine::{Phase, TaskRun};
use parking_lot::Mutex;
use std::cmp::Reverse;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::watch;

/// All tasks of an agent. Cheap to clone.
#[derive(Debug, Clone, Default)]
pub(crate) struct Views {
    tasks: Arc<Mutex<BTreeMap<TaskId, Arc<TaskView>>>>,
    /// How the last health check of each container ended.
    checks: Arc<Mutex<BTreeMap<(TaskId, String), HealthCheck>>>,
    /// Tells that one has changed.
    changes: watch::Sender<()>,
}

/// How a health check ended.
#[derive(Debug, Clone, Default)]
pub(crate) struct HealthCheck {
    pub(crate) exit_code: i32,
    pub(crate) output: String,
}

/// One task.
#[derive(Debug)]
pub(crate) struct TaskView {
    /// What it was assigned.
    pub(crate) memory: Arc<TaskMemory>,
    /// What the masters were told of it.
    pub(crate) report: TaskReport,
    pub(crate) id: TaskId,
    pub(crate) cluster: ClusterName,
    pub(crate) definition: TaskDefinitionId,
    pub(crate) desired_status: DesiredStatus,
    pub(crate) last_status: TaskStatus,
    pub(crate) stopped_at: Option<Timestamp>,
    pub(crate) containers: Vec<ContainerView>,
}

/// One container.
#[derive(Debug)]
pub(crate) struct ContainerView {
    pub(crate) name: String,
    pub(crate) image: String,
    /// Its name by which it was asked for.
    pub(crate) pulled_image: String,
    pub(crate) image_digest: String,
    pub(crate) runtime_id: String,
    pub(crate) essential: bool,
    pub(crate) is_running: bool,
    pub(crate) has_ended: bool,
    pub(crate) health_since: Option<Timestamp>,
    pub(crate) created_at: Option<Timestamp>,
    pub(crate) started_at: Option<Timestamp>,
    pub(crate) finished_at: Option<Timestamp>,
    pub(crate) ports: Vec<NetworkBinding>,
    /// How often it was started again in place; `None` if nobody wants that.
    pub(crate) restarts: Option<u32>,
}

impl TaskView {
    /// One that runs as its run says.
    pub(crate) fn new(memory: &Arc<TaskMemory>, run: &TaskRun, report: TaskReport) -> Self {
        let (task, progress) = (&memory.task, run.progress());
        let containers = memory.definition.spec.containers.iter().zip(&progress.containers);
        Self {
            memory: Arc::clone(memory),
            report,
            id: task.id,
            cluster: task.cluster.clone(),
            definition: memory.definition.id.clone(),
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
                    pulled_image: memory.image_of(definition),
                    image_digest: progress.image_digest.clone(),
                    runtime_id: progress.runtime_id.clone(),
                    essential: definition.essential,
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
    pub(crate) fn put(&self, view: TaskView) {
        self.tasks.lock().insert(view.id, Arc::new(view));
        self.changes.send_replace(());
    }

    pub(crate) fn put_check(&self, id: TaskId, container: &str, check: HealthCheck) {
        self.checks.lock().insert((id, container.to_owned()), check);
    }

    pub(crate) fn check_of(&self, id: TaskId, container: &str) -> Option<HealthCheck> {
        self.checks.lock().get(&(id, container.to_owned())).cloned()
    }

    pub(crate) fn remove(&self, id: TaskId) {
        self.tasks.lock().remove(&id);
        self.checks.lock().retain(|(task, _), _| *task != id);
        self.changes.send_replace(());
    }

    pub(crate) fn get(&self, id: TaskId) -> Option<Arc<TaskView>> {
        self.tasks.lock().get(&id).cloned()
    }

    /// Whether a container will never write anything again: it has ended for good, or is not known here.
    pub(crate) fn has_ended(&self, id: TaskId, container: &str) -> bool {
        let is_over = self.tasks.lock().get(&id).is_none_or(|task| task.last_status == TaskStatus::Stopped);
        is_over || self.of_container(id, container, |container| container.has_ended).unwrap_or(true)
    }

    /// Whether a container will never run, so that nobody need wait for its id. The end of a short one may be told before its start.
    pub(crate) fn never_runs(&self, id: TaskId, container: &str) -> bool {
        let is_over = self.tasks.lock().get(&id).is_none_or(|task| task.last_status == TaskStatus::Stopped);
        let never_runs = |container: &ContainerView| container.has_ended && container.started_at.is_none();
        is_over || self.of_container(id, container, never_runs).unwrap_or(true)
    }

    /// The runtime's id of a container that has been started.
    pub(crate) fn runtime_id(&self, id: TaskId, container: &str) -> Option<String> {
        self.of_container(id, container, |container| container.runtime_id.clone()).filter(|id| !id.is_empty())
    }

    /// `sha256:...` of a container's image.
    pub(crate) fn image_digest(&self, id: TaskId, container: &str) -> Option<String> {
        self.of_container(id, container, |container| container.image_digest.clone())
    }

    fn of_container<T>(&self, id: TaskId, name: &str, of: impl FnOnce(&ContainerView) -> T) -> Option<T> {
        let tasks = self.tasks.lock();
        tasks.get(&id)?.containers.iter().find(|container| container.name == name).map(of)
    }

    /// Waits until a container does not run any more.
    pub(crate) async fn until_ended(&self, id: TaskId, container: &str) {
        let mut changes = self.changes.subscribe();
        loop {
            let runs = self.tasks.lock().get(&id).is_some_and(|task| {
                task.containers.iter().any(|known| known.name == container && known.is_running)
            });
            if !runs || changes.changed().await.is_err() {
                return;
            }
        }
    }

    pub(crate) fn all(&self) -> Vec<Arc<TaskView>> {
        self.tasks.lock().values().cloned().collect()
    }

    /// Whether a task has a container of this image, or will have one. Finished tasks count until they are cleared away.
    pub(crate) fn need(&self, image: &str) -> bool {
        let image = full_name(image);
        let tasks = self.tasks.lock();
        let mut containers = tasks.values().flat_map(|task| &task.containers);
        containers.any(|container| full_name(&container.pulled_image) == image)
    }

    /// The stopped tasks to remove so that `kept` remain, in the order of removal. The service or family with the most stopped tasks
    /// loses its oldest first, so that one that fails in a loop does not displace the logs of others.
    pub(crate) fn stopped_beyond(&self, kept: usize) -> Vec<TaskId> {
        let tasks = self.tasks.lock();
        let mut groups: BTreeMap<_, Vec<(Timestamp, TaskId)>> = BTreeMap::new();
        for task in tasks.values() {
            let Some(stopped_at) = task.stopped_at else { continue };
            let group = match &task.memory.task.service {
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
        let beyond = ranked.len().saturating_sub(kept);
        ranked.into_iter().take(beyond).map(|(_, (_, id))| id).collect()
    }
}
