//! Supervises the task workers: routes assignments and runtime events to them and detects worker failures.

use super::Shared;
use super::execute::{observed, remove_sandbox};
use super::observer::Observer;
use super::spec::task_key;
use super::worker::{INBOX_MAX, Message, Worker};
use crate::assignment::{AssignedTask, AssignmentUpdate};
use crate::checkpoint::TaskState;
use crate::error::AgentError;
use barque_model::{DesiredStatus, StopCode, Task, TaskId, Timestamp};
use barque_runtime::{ContainerId, ObservedContainer, RuntimeError, RuntimeErrorKind, RuntimeEvent, TaskKey};
use barque_task_engine::{Fact, Progress, StopCause};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, oneshot};
use tokio::task::JoinSet;

/// Timeout for listing the runtime's containers.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);
/// Maximum attempts to list containers at startup, and the retry backoff between them.
const LIST_ATTEMPTS_MAX: u32 = 10;
const LIST_RETRY_BACKOFF: Duration = Duration::from_millis(500);
/// Timeout for removing an orphaned task.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(120);

/// A command for the supervisor.
#[derive(Debug)]
pub(crate) enum Command {
    /// An assignment update.
    Assignments(AssignmentUpdate),
    /// The masters have committed the stop of these tasks.
    StopsCommitted(Vec<TaskId>),
    /// Clean up these stopped tasks immediately.
    CleanUp(Vec<TaskId>),
    /// Stop these tasks, with this `stoppedReason`.
    Evict(Vec<TaskId>, &'static str),
    /// Stop all tasks, with this `stoppedReason`.
    EvictAll(&'static str),
    /// Reply to a liveness probe.
    Ping(oneshot::Sender<()>),
}

/// The owner of all task workers.
pub(crate) struct Supervisor {
    shared: Arc<Shared>,
    workers: BTreeMap<TaskId, mpsc::Sender<Message>>,
    joins: JoinSet<(TaskId, Result<(), AgentError>)>,
    /// Tasks that exist in the runtime but not in the checkpoint.
    orphans: BTreeSet<TaskKey>,
    /// Orphans that the masters have listed as assigned, but whose assignments have not yet arrived.
    claimed: BTreeSet<TaskKey>,
    /// Orphan removals in progress. A failed removal is retried after the next container listing.
    removals: JoinSet<(TaskKey, Result<(), RuntimeError>)>,
    /// Receives the IDs of tasks whose workers have finished.
    evicted: mpsc::Sender<TaskId>,
    events: mpsc::Receiver<RuntimeEvent>,
    /// Whether a COMPLETE set has been applied, after which any remaining orphan is known to be unassigned.
    has_complete_set: bool,
    /// The highest assignment generation among the containers found at agent startup.
    pub(crate) newest_generation: u64,
}

impl Supervisor {
    /// Lists the runtime's containers and starts a worker for each checkpointed task.
    pub(crate) async fn start(
        shared: Arc<Shared>,
        restored: BTreeMap<TaskId, TaskState>,
        evicted: mpsc::Sender<TaskId>,
    ) -> Result<Self, AgentError> {
        // Subscribe before listing so that no event is missed.
        let events = shared.runtime.events();
        let containers = list_with_retry(&shared).await?;
        let mut orphans: BTreeSet<TaskKey> =
            containers.iter().map(|container| container.id.task.clone()).collect();
        for id in restored.keys() {
            orphans.remove(&task_key(*id));
        }
        if !containers.is_empty() {
            tracing::info!(
                containers = containers.len(),
                unknown_tasks = orphans.len(),
                "found existing containers"
            );
        }
        let mut supervisor = Self {
            shared,
            workers: BTreeMap::new(),
            joins: JoinSet::new(),
            orphans,
            claimed: BTreeSet::new(),
            removals: JoinSet::new(),
            evicted,
            events,
            has_complete_set: false,
            newest_generation: containers.iter().map(|container| container.generation).max().unwrap_or(0),
        };
        for state in restored.into_values() {
            let observer = Observer::new(state.task.id);
            supervisor.spawn_worker(state, &containers, observer);
        }
        Ok(supervisor)
    }

    /// Runs until the agent shuts down or a component fails.
    pub(crate) async fn run(
        mut self,
        mut commands: mpsc::Receiver<Command>,
        list_interval: Duration,
    ) -> Result<(), AgentError> {
        let stop = self.shared.stop.clone();
        let mut list_ticker =
            tokio::time::interval(list_interval.mul_f64(0.75 + rand::random::<f64>() / 2.0));
        list_ticker.reset();
        loop {
            tokio::select! {
                () = stop.cancelled() => return self.shutdown().await,
                command = commands.recv() => match command {
                    Some(Command::Assignments(update)) => self.apply_update(update).await,
                    Some(Command::StopsCommitted(tasks)) => {
                        for task in tasks {
                            self.send_to_worker(task, Message::StopCommitted).await;
                        }
                    }
                    Some(Command::CleanUp(tasks)) => {
                        for task in tasks {
                            self.send_to_worker(task, Message::CleanUp).await;
                        }
                    }
                    Some(Command::Evict(tasks, reason)) => {
                        for task in tasks {
                            self.send_to_worker(task, Message::Fact(Box::new(Fact::Evicted { reason }))).await;
                        }
                    }
                    Some(Command::EvictAll(reason)) => {
                        for task in Vec::from_iter(self.workers.keys().copied()) {
                            self.send_to_worker(task, Message::Fact(Box::new(Fact::Evicted { reason }))).await;
                        }
                    }
                    // The probe may have been cancelled.
                    Some(Command::Ping(reply)) => reply.send(()).unwrap_or_default(),
                    None => return Ok(()),
                },
                event = self.events.recv() => match event {
                    Some(RuntimeEvent::Exited { id, exit_code, oom_killed, at_ms }) => {
                        self.exited(id, exit_code, oom_killed, Timestamp(at_ms)).await;
                    }
                    Some(RuntimeEvent::Lagged) => self.reconcile().await,
                    None => return Err(AgentError::Internal("the runtime's event stream ended".to_owned())),
                },
                _ = list_ticker.tick() => self.reconcile().await,
                Some(worker_result) = self.joins.join_next() => self.worker_exited(worker_result)?,
                Some(removal_result) = self.removals.join_next() => self.removal_finished(removal_result),
            }
        }
    }

    async fn shutdown(mut self) -> Result<(), AgentError> {
        self.workers.clear();
        while let Some(worker_result) = self.joins.join_next().await {
            self.worker_exited(worker_result)?;
        }
        Ok(())
    }

    fn spawn_worker(&mut self, state: TaskState, containers: &[ObservedContainer], observer: Observer) {
        let id = state.task.id;
        let (inbox, rx) = mpsc::channel(INBOX_MAX);
        let mut worker =
            Worker::new(Arc::clone(&self.shared), state, &observed(containers, id), rx, observer);
        self.workers.insert(id, inbox);
        self.joins.spawn(async move { (id, worker.run().await) });
    }

    fn worker_exited(
        &mut self,
        ended: Result<(TaskId, Result<(), AgentError>), tokio::task::JoinError>,
    ) -> Result<(), AgentError> {
        let (id, outcome) =
            ended.map_err(|error| AgentError::Internal(format!("task worker failed: {error}")))?;
        outcome?;
        if !self.shared.stop.is_cancelled() {
            self.workers.remove(&id);
            // A dropped notification only costs the session a few bytes.
            let _ = self.evicted.try_send(id);
        }
        Ok(())
    }

    async fn send_to_worker(&self, task: TaskId, message: Message) {
        if let Some(inbox) = self.workers.get(&task) {
            // A worker that has exited needs no more messages. `worker_exited` handles its exit.
            let _ = inbox.send(message).await;
        }
    }

    async fn exited(&self, id: ContainerId, exit_code: i32, oom_killed: bool, at: Timestamp) {
        if let Ok(task) = id.task.0.parse() {
            let exited = Fact::Exited { container: id.name, exit_code, oom_killed, at };
            self.send_to_worker(task, Message::Fact(Box::new(exited))).await;
        }
    }

    async fn apply_update(&mut self, mut update: AssignmentUpdate) {
        // Tasks that already have containers hold their reservations before any new task is admitted.
        update.assigned.sort_by_cached_key(|assigned| {
            let key = task_key(assigned.task.id);
            !self.orphans.contains(&key) && !self.claimed.contains(&key)
        });
        for assigned in update.assigned {
            self.assign(assigned).await;
        }
        let mut removed_tasks = update.removed;
        if let Some(complete_set) = update.complete_set {
            removed_tasks.extend(self.workers.keys().filter(|id| !complete_set.contains(id)));
            let kept: BTreeSet<TaskKey> = complete_set.into_iter().map(task_key).collect();
            let unassigned =
                std::mem::take(&mut self.orphans).into_iter().chain(std::mem::take(&mut self.claimed));
            (self.claimed, self.orphans) = unassigned.partition(|task| kept.contains(task));
            self.has_complete_set = true;
            self.remove_orphans();
        }
        for task in removed_tasks {
            self.orphans.extend(self.claimed.take(&task_key(task)));
            self.send_to_worker(task, Message::Removed).await;
        }
        self.enforce_stopped_limit().await;
    }

    async fn assign(&mut self, assigned: AssignedTask) {
        let id = assigned.task.id;
        if self.workers.contains_key(&id) {
            self.send_to_worker(id, Message::Assigned(Box::new(assigned))).await;
            return;
        }
        // An unknown task may already be running if its checkpoint record was lost or never written.
        let has_containers = self.orphans.remove(&task_key(id)) || self.claimed.remove(&task_key(id));
        let containers =
            if has_containers { list(&self.shared).await.unwrap_or_default() } else { Vec::new() };
        let progress = if has_containers {
            Progress::default()
        } else if assigned.predates_recovery {
            stopped_progress(
                &assigned.task,
                "It had ended before the masters were brought back from an earlier state",
            )
        } else if assigned.task.times.started_at.is_some() {
            stopped_progress(&assigned.task, crate::CONTAINERS_GONE_REASON)
        } else {
            Progress::default()
        };
        let mut observer = Observer::new(id);
        match assigned.task.desired_status {
            DesiredStatus::Running => observer.starting(&assigned.task, assigned.request),
            DesiredStatus::Stopped => observer.stopping(&assigned.task, assigned.request),
        }
        let state = TaskState {
            generation: assigned.generation,
            task: Arc::new(assigned.task),
            definition: Arc::new(assigned.definition),
            image_digests: Arc::new(assigned.image_digests),
            excluded_host_ports: assigned.excluded_host_ports.into(),
            progress,
            is_stop_committed: false,
        };
        self.spawn_worker(state, &containers, observer);
    }

    /// Removes the containers of orphaned tasks.
    fn remove_orphans(&mut self) {
        for orphan in std::mem::take(&mut self.orphans) {
            tracing::warn!(task = %orphan.0, "removing containers of a task that is not assigned to this instance");
            let shared = Arc::clone(&self.shared);
            self.removals.spawn(async move {
                // The orphan's containers are evidence of the agent's generation until the assignments
                // applied since then are durable.
                if let Err(error) = shared.checkpoint.sync().await {
                    return (
                        orphan,
                        Err(RuntimeError::new(RuntimeErrorKind::Unavailable, error.to_string())),
                    );
                }
                let removal = tokio::time::timeout(REMOVE_TIMEOUT, remove_sandbox(&shared, &orphan)).await;
                let outcome = removal.unwrap_or_else(|_| Err(timed_out("removing an orphaned task")));
                (orphan, outcome)
            });
        }
    }

    fn removal_finished(
        &mut self,
        removed: Result<(TaskKey, Result<(), RuntimeError>), tokio::task::JoinError>,
    ) {
        match removed {
            Ok((_, Ok(()))) => {}
            Ok((orphan, Err(error))) => {
                tracing::warn!(task = %orphan.0, %error, "failed to remove orphaned containers; will retry");
                self.orphans.insert(orphan);
            }
            Err(error) => tracing::error!(%error, "orphan removal task failed"),
        }
    }

    /// Reconciles the workers' state with the runtime's container list.
    async fn reconcile(&mut self) {
        let requested_at = self.shared.clock.now();
        let containers = match list(&self.shared).await {
            Ok(containers) => containers,
            Err(error) => {
                tracing::warn!(%error, "failed to list containers");
                return;
            }
        };
        let mut by_task: BTreeMap<TaskId, Vec<ObservedContainer>> =
            self.workers.keys().map(|id| (*id, Vec::new())).collect();
        for container in containers {
            if let Some(task_containers) =
                container.id.task.0.parse().ok().and_then(|id| by_task.get_mut(&id))
            {
                task_containers.push(container);
            }
        }
        for (task, containers) in by_task {
            self.send_to_worker(task, Message::List { observed: observed(&containers, task), requested_at })
                .await;
        }
        if self.has_complete_set {
            self.remove_orphans();
        }
        self.enforce_stopped_limit().await;
    }

    /// Cleans up stopped tasks early if their number exceeds the limit.
    async fn enforce_stopped_limit(&self) {
        for task in self.shared.views.stopped_beyond(self.shared.stopped_tasks_max) {
            self.send_to_worker(task, Message::CleanUp).await;
        }
    }
}

/// Returns the progress for a task that has already run and has no containers left here. Such a task must not
/// run again.
fn stopped_progress(task: &Task, reason: &str) -> Progress {
    let code = if task.service.is_some() {
        StopCode::ServiceSchedulerInitiated
    } else {
        StopCode::EssentialContainerExited
    };
    Progress { stop: Some(StopCause { code: Some(code), reason: reason.to_owned() }), ..Progress::default() }
}

async fn list(shared: &Shared) -> Result<Vec<ObservedContainer>, RuntimeError> {
    let listed = tokio::time::timeout(LIST_TIMEOUT, shared.runtime.list()).await;
    listed.unwrap_or_else(|_| Err(timed_out("listing containers")))
}

async fn list_with_retry(shared: &Shared) -> Result<Vec<ObservedContainer>, RuntimeError> {
    let mut attempts = 1;
    loop {
        match list(shared).await {
            Ok(containers) => return Ok(containers),
            Err(error) if attempts >= LIST_ATTEMPTS_MAX || shared.stop.is_cancelled() => return Err(error),
            Err(error) => tracing::warn!(%error, attempts, "the container runtime is not responding yet"),
        }
        attempts += 1;
        tokio::time::sleep(LIST_RETRY_BACKOFF.mul_f64(0.5 + rand::random::<f64>())).await;
    }
}

fn timed_out(operation: &str) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::Timeout, format!("{operation} timed out"))
}
