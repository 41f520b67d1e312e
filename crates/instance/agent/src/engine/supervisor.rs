//! The supervisor of all workers: brings orders and events to the right one, and notices when one breaks.

use super::Shared;
use super::execute::{observed, remove_sandbox};
use super::spec::task_key;
use super::worker::{INBOX_MAX, Message, Worker};
use crate::assignment::{Assigned, Orders};
use crate::checkpoint::TaskMemory;
use crate::error::AgentError;
use barque_model::{StopCode, Task, TaskId, Timestamp};
use barque_runtime::{ContainerId, ObservedContainer, RuntimeError, RuntimeErrorKind, RuntimeEvent, TaskKey};
use barque_task_engine::{Fact, Progress, StopCause};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// How long the runtime may take to list its containers.
const LIST_TIMEOUT: Duration = Duration::from_secs(20);
/// How often an agent asks its runtime at the start before it gives up, and the pause between.
const LIST_TRIES: u32 = 10;
const LIST_PAUSE: Duration = Duration::from_millis(500);
/// How long what nobody knows may take to be removed.
const REMOVE_TIMEOUT: Duration = Duration::from_secs(120);

/// What the supervisor is told.
#[derive(Debug)]
pub(crate) enum Command {
    /// A set of assignments.
    Orders(Orders),
    /// The ends of these tasks are committed.
    EndsCommitted(Vec<TaskId>),
    /// What these finished tasks left has to go now.
    CleanUp(Vec<TaskId>),
}

/// Owns the workers.
pub(crate) struct Supervisor {
    shared: Arc<Shared>,
    workers: BTreeMap<TaskId, mpsc::Sender<Message>>,
    joins: JoinSet<(TaskId, Result<(), AgentError>)>,
    /// Tasks that the runtime has and we do not remember.
    orphans: BTreeSet<TaskKey>,
    /// Such tasks that the masters have named, until their assignments arrive.
    claimed: BTreeSet<TaskKey>,
    /// Orphans that are being removed; one that failed is tried again with the next list.
    removals: JoinSet<(TaskKey, Result<(), RuntimeError>)>,
    /// Told of tasks that are forgotten.
    forgotten: mpsc::Sender<TaskId>,
    events: mpsc::Receiver<RuntimeEvent>,
    stopped_tasks_max: usize,
    /// A COMPLETE set was followed: what is still an orphan is nobody's.
    knows_all: bool,
    /// The latest assignment that any container here was made for, when the agent started.
    pub(crate) newest_generation: u64,
}

impl Supervisor {
    /// Asks the runtime what there is, and takes up every task that was remembered.
    pub(crate) async fn start(
        shared: Arc<Shared>,
        remembered: BTreeMap<TaskId, TaskMemory>,
        stopped_tasks_max: usize,
        forgotten: mpsc::Sender<TaskId>,
    ) -> Result<Self, AgentError> {
        // From before the list on, so that nothing falls between.
        let events = shared.runtime.events();
        let containers = list_patiently(&shared).await?;
        let mut orphans: BTreeSet<TaskKey> =
            containers.iter().map(|container| container.id.task.clone()).collect();
        for id in remembered.keys() {
            orphans.remove(&task_key(*id));
        }
        if !containers.is_empty() {
            tracing::info!(
                containers = containers.len(),
                unknown_tasks = orphans.len(),
                "found containers of ours"
            );
        }
        let mut supervisor = Self {
            shared,
            workers: BTreeMap::new(),
            joins: JoinSet::new(),
            orphans,
            claimed: BTreeSet::new(),
            removals: JoinSet::new(),
            forgotten,
            events,
            stopped_tasks_max,
            knows_all: false,
            newest_generation: containers.iter().map(|container| container.generation).max().unwrap_or(0),
        };
        for memory in remembered.into_values() {
            supervisor.begin(memory, &containers);
        }
        Ok(supervisor)
    }

    /// Works until the agent ends or a part of it breaks.
    pub(crate) async fn run(
        mut self,
        mut commands: mpsc::Receiver<Command>,
        list_interval: Duration,
    ) -> Result<(), AgentError> {
        let stop = self.shared.stop.clone();
        let mut lists = tokio::time::interval(list_interval.mul_f64(0.75 + rand::random::<f64>() / 2.0));
        lists.reset();
        loop {
            tokio::select! {
                () = stop.cancelled() => return self.wind_up().await,
                command = commands.recv() => match command {
                    Some(Command::Orders(orders)) => self.follow(orders).await,
                    Some(Command::EndsCommitted(tasks)) => {
                        for task in tasks {
                            self.tell(task, Message::EndCommitted).await;
                        }
                    }
                    Some(Command::CleanUp(tasks)) => {
                        for task in tasks {
                            self.tell(task, Message::CleanUp).await;
                        }
                    }
                    None => return Ok(()),
                },
                event = self.events.recv() => match event {
                    Some(RuntimeEvent::Exited { id, exit_code, oom_killed, at_ms }) => {
                        self.exited(id, exit_code, oom_killed, Timestamp(at_ms)).await;
                    }
                    Some(RuntimeEvent::Lagged) => self.compare().await,
                    None => return Err(AgentError::Broken("the runtime's events ended".to_owned())),
                },
                _ = lists.tick() => self.compare().await,
                Some(ended) = self.joins.join_next() => self.ended(ended)?,
                Some(removed) = self.removals.join_next() => self.removed(removed),
            }
        }
    }

    async fn wind_up(mut self) -> Result<(), AgentError> {
        self.workers.clear();
        while let Some(ended) = self.joins.join_next().await {
            self.ended(ended)?;
        }
        Ok(())
    }

    fn begin(&mut self, memory: TaskMemory, containers: &[ObservedContainer]) {
        let id = memory.task.id;
        let (inbox, rx) = mpsc::channel(INBOX_MAX);
        let mut worker = Worker::new(Arc::clone(&self.shared), memory, &observed(containers, id), rx);
        self.workers.insert(id, inbox);
        self.joins.spawn(async move { (id, worker.run().await) });
    }

    fn ended(
        &mut self,
        ended: Result<(TaskId, Result<(), AgentError>), tokio::task::JoinError>,
    ) -> Result<(), AgentError> {
        let (id, outcome) = ended.map_err(|error| AgentError::Broken(format!("a task's worker: {error}")))?;
        outcome?;
        if !self.shared.stop.is_cancelled() {
            self.workers.remove(&id);
            // Missing it costs the session a few bytes, no more.
            let _ = self.forgotten.try_send(id);
        }
        Ok(())
    }

    async fn tell(&self, task: TaskId, message: Message) {
        if let Some(inbox) = self.workers.get(&task) {
            // A worker that is gone has nothing left to do; `ended` notices it.
            let _ = inbox.send(message).await;
        }
    }

    async fn exited(&self, id: ContainerId, exit_code: i32, oom_killed: bool, at: Timestamp) {
        if let Ok(task) = id.task.0.parse() {
            let exited = Fact::Exited { container: id.name, exit_code, oom_killed, at };
            self.tell(task, Message::Fact(Box::new(exited))).await;
        }
    }

    async fn follow(&mut self, orders: Orders) {
        for assigned in orders.assigned {
            self.assign(assigned).await;
        }
        let mut gone = orders.removed;
        if let Some(only) = orders.only {
            gone.extend(self.workers.keys().filter(|id| !only.contains(id)));
            let kept: BTreeSet<TaskKey> = only.into_iter().map(task_key).collect();
            let unassigned =
                std::mem::take(&mut self.orphans).into_iter().chain(std::mem::take(&mut self.claimed));
            (self.claimed, self.orphans) = unassigned.partition(|task| kept.contains(task));
            self.knows_all = true;
            self.remove_orphans();
        }
        for task in gone {
            self.orphans.extend(self.claimed.take(&task_key(task)));
            self.tell(task, Message::Removed).await;
        }
        self.bound_stopped().await;
    }

    async fn assign(&mut self, assigned: Assigned) {
        let id = assigned.task.id;
        if self.workers.contains_key(&id) {
            self.tell(id, Message::Assigned(Box::new(assigned))).await;
            return;
        }
        // What we do not remember may run all the same: the checkpoint was lost, or never written.
        let runs = self.orphans.remove(&task_key(id)) || self.claimed.remove(&task_key(id));
        let containers = if runs { list(&self.shared).await.unwrap_or_default() } else { Vec::new() };
        let progress = if runs {
            Progress::default()
        } else if assigned.is_of_before {
            over(&assigned.task, "It had ended before the masters were brought back from an earlier state")
        } else if assigned.task.times.started_at.is_some() {
            over(&assigned.task, crate::CONTAINERS_GONE_REASON)
        } else {
            Progress::default()
        };
        let memory = TaskMemory {
            generation: assigned.generation,
            task: Arc::new(assigned.task),
            definition: Arc::new(assigned.definition),
            image_digests: Arc::new(assigned.image_digests),
            progress,
            end_is_committed: false,
        };
        self.begin(memory, &containers);
    }

    /// Removes what nobody knows.
    fn remove_orphans(&mut self) {
        for orphan in std::mem::take(&mut self.orphans) {
            tracing::warn!(task = %orphan.0, "removing containers of a task that is not assigned to this instance");
            let shared = Arc::clone(&self.shared);
            self.removals.spawn(async move {
                // It tells how far the agent was, until what was followed since is on the disk.
                if let Err(error) = shared.checkpoint.sync().await {
                    return (
                        orphan,
                        Err(RuntimeError::new(RuntimeErrorKind::Unavailable, error.to_string())),
                    );
                }
                let removal = tokio::time::timeout(REMOVE_TIMEOUT, remove_sandbox(&shared, &orphan)).await;
                let outcome = removal.unwrap_or_else(|_| Err(timed_out("removing a task's remains")));
                (orphan, outcome)
            });
        }
    }

    fn removed(&mut self, removed: Result<(TaskKey, Result<(), RuntimeError>), tokio::task::JoinError>) {
        match removed {
            Ok((_, Ok(()))) => {}
            Ok((orphan, Err(error))) => {
                tracing::warn!(task = %orphan.0, %error, "containers that are none of ours could not be removed yet");
                self.orphans.insert(orphan);
            }
            Err(error) => tracing::error!(%error, "a removal broke"),
        }
    }

    /// Compares what we believe with what the runtime has.
    async fn compare(&mut self) {
        let asked_at = self.shared.clock.now();
        let containers = match list(&self.shared).await {
            Ok(containers) => containers,
            Err(error) => {
                tracing::warn!(%error, "the runtime cannot list its containers now");
                return;
            }
        };
        let mut by_task: BTreeMap<TaskId, Vec<ObservedContainer>> =
            self.workers.keys().map(|id| (*id, Vec::new())).collect();
        for container in containers {
            if let Some(of_task) = container.id.task.0.parse().ok().and_then(|id| by_task.get_mut(&id)) {
                of_task.push(container);
            }
        }
        for (task, containers) in by_task {
            self.tell(task, Message::List { observed: observed(&containers, task), asked_at }).await;
        }
        if self.knows_all {
            self.remove_orphans();
        }
        self.bound_stopped().await;
    }

    /// Cleans stopped tasks up early if there are too many.
    async fn bound_stopped(&self) {
        for task in self.shared.views.stopped_beyond(self.stopped_tasks_max) {
            self.tell(task, Message::CleanUp).await;
        }
    }
}

/// The progress of a task that has run before and of which nothing is left here: it must not run again.
fn over(task: &Task, reason: &str) -> Progress {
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

async fn list_patiently(shared: &Shared) -> Result<Vec<ObservedContainer>, RuntimeError> {
    let mut tries = 1;
    loop {
        match list(shared).await {
            Ok(containers) => return Ok(containers),
            Err(error) if tries >= LIST_TRIES || shared.stop.is_cancelled() => return Err(error),
            Err(error) => tracing::warn!(%error, tries, "the container runtime does not answer yet"),
        }
        tries += 1;
        tokio::time::sleep(LIST_PAUSE.mul_f64(0.5 + rand::random::<f64>())).await;
    }
}

fn timed_out(what: &str) -> RuntimeError {
    RuntimeError::new(RuntimeErrorKind::Timeout, format!("{what} took too long"))
}
