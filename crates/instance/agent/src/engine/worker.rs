//! The worker of one task: steps its run, carries its actions out, remembers and reports.

use super::Shared;
use super::execute::execute;
use super::spec::task_key;
use super::view::TaskView;
use crate::assignment::Assigned;
use crate::checkpoint::TaskMemory;
use crate::clock::since_boot;
use crate::error::AgentError;
use barque_model::task_definition::{IpcMode, PidMode};
use barque_model::{DesiredStatus, Task, TaskReport, TaskStatus, Timestamp};
use barque_model_codec::ToProto;
use barque_task_engine::{Action, Fact, Observed, Phase, Progress, TaskRun};
use futures::StreamExt;
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// How often a task that must stop when no master is heard looks whether one is. Timers stand still while the machine sleeps:
/// a short one notices soon after it wakes that too much time has passed.
const FENCE_LOOK: Duration = Duration::from_millis(500);
/// How long the runtime may take to let go of what containers shared, and the pause before it is asked again.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(20);
const DISCONNECT_PAUSE: Duration = Duration::from_secs(1);

/// Messages that may wait for a worker.
pub(super) const INBOX_MAX: usize = 64;

/// What a worker is told. What is large is boxed: each inbox has room for dozens from the start.
#[derive(Debug)]
pub(super) enum Message {
    /// A newer assignment of its task.
    Assigned(Box<Assigned>),
    /// The masters do not know the task as ours any more.
    Removed,
    /// There are too many stopped tasks: clean this one up now.
    CleanUp,
    /// The report of its end is committed.
    EndCommitted,
    /// Something happened.
    Fact(Box<Fact>),
    /// What the runtime has of it, after events may have been lost.
    List {
        /// Its containers.
        observed: Vec<Observed>,
        /// When the runtime was asked.
        asked_at: Timestamp,
    },
}

pub(super) struct Worker {
    shared: Arc<Shared>,
    memory: Arc<TaskMemory>,
    run: TaskRun,
    inbox: mpsc::Receiver<Message>,
    actions: FuturesUnordered<BoxFuture<'static, Option<Fact>>>,
    /// Whether the checkpoint has `memory` as it is.
    is_remembered: bool,
    /// The part of its record that an assignment changes.
    assigned: Vec<u8>,
    reported: Option<TaskReport>,
    /// When an action last ended.
    acted_at: Timestamp,
    /// Nothing is left of what its containers shared, and nothing answers at its own address any more.
    is_disconnected: bool,
    /// The masters name the task no more, and no set of assignments that is older is followed any more.
    is_let_go: bool,
    /// When a new task came, on the boot clock: the silence of before is not its own.
    came_at: Option<Duration>,
    /// What was here before is looked after.
    has_resumed: bool,
}

impl Worker {
    /// A worker for a task that the runtime has `observed` of.
    pub(super) fn new(
        shared: Arc<Shared>,
        memory: TaskMemory,
        observed: &[Observed],
        inbox: mpsc::Receiver<Message>,
    ) -> Self {
        let definitions = memory.containers();
        let now = shared.clock.now();
        let is_new = memory.progress == Progress::default() && observed.is_empty();
        let was_here = !memory.progress.containers.is_empty() || !observed.is_empty();
        let mut run = TaskRun::resume(
            memory.task.id,
            definitions,
            shared.settings_of(memory.task.id),
            memory.progress.clone(),
        );
        run.adopt(observed, now);
        if memory.task.desired_status == DesiredStatus::Stopped {
            run.observe(Fact::StopWanted, now);
        }
        if memory.task.fence_after_s.is_some() {
            shared.is_fenced.store(true, Ordering::Relaxed);
        }
        Self {
            shared,
            assigned: memory.encode_assigned(),
            memory: Arc::new(memory),
            run,
            inbox,
            actions: FuturesUnordered::new(),
            is_remembered: false,
            reported: None,
            acted_at: Timestamp(0),
            is_disconnected: false,
            is_let_go: false,
            came_at: is_new.then(since_boot),
            has_resumed: !was_here,
        }
    }

    /// Works until nothing is left of the task, or the agent ends.
    pub(super) async fn run(&mut self) -> Result<(), AgentError> {
        let stop = self.shared.stop.clone();
        if stop.run_until_cancelled(self.shared.admitted.cancelled()).await.is_none() {
            return Ok(());
        }
        let mut stopped = pin!(stop.cancelled());
        loop {
            let is_watched = self.fence();
            let step = self.run.step(self.shared.clock.now());
            self.remember(step.actions.contains(&Action::RemoveSandbox)).await?;
            if stop.run_until_cancelled(self.disconnect()).await.is_none() {
                return Ok(());
            }
            self.report();
            if !std::mem::replace(&mut self.has_resumed, true) {
                self.deliver_logs();
            }
            for action in step.actions {
                let deadline_ms = self.run.deadline_ms(&action);
                let (shared, memory) = (Arc::clone(&self.shared), Arc::clone(&self.memory));
                self.actions.push(Box::pin(execute(shared, memory, action, deadline_ms)));
            }
            // Forgotten earlier, it would begin anew with a set of assignments that was made before its end was committed.
            if self.run.is_finished() && self.memory.end_is_committed && self.is_let_go {
                self.shared.views.remove(self.run.id());
                self.shared.log_deliveries.forget(self.run.id(), &self.shared.checkpoint)?;
                return self.shared.checkpoint.forget_task(self.run.id());
            }
            let wake_at = step.wake_at.map(|at| self.shared.clock.instant(at));
            tokio::select! {
                () = &mut stopped => return Ok(()),
                message = self.inbox.recv() => match message {
                    Some(message) => self.hear(message),
                    None => return Ok(()),
                },
                Some(fact) = self.actions.next() => {
                    if let Some(fact) = fact {
                        self.acted_at = self.shared.clock.now();
                        self.run.observe(fact, self.acted_at);
                    }
                }
                () = tokio::time::sleep_until(wake_at.unwrap_or_else(Instant::now)), if wake_at.is_some() => {}
                () = tokio::time::sleep(FENCE_LOOK), if is_watched => {}
            }
        }
    }

    /// Goes on with the logs of containers that an agent before this one has made.
    fn deliver_logs(&self) {
        let containers = self.memory.definition.spec.containers.iter().zip(&self.run.progress().containers);
        for (container, progress) in containers {
            if !matches!(progress.phase, Phase::Waiting | Phase::Pulled) {
                self.shared.deliver_log(&self.memory, container);
            }
        }
    }

    /// Stops the task if its masters have been silent for too long. Says whether that may still come.
    fn fence(&mut self) -> bool {
        let Some(after_s) = self.memory.task.fence_after_s else { return false };
        if self.run.progress().stop.is_some() {
            return false;
        }
        let here = self.came_at.map_or(Duration::MAX, |came| since_boot().saturating_sub(came));
        let silence_s = self.shared.contact.silence().min(here).as_secs();
        if silence_s < u64::from(after_s) {
            return true;
        }
        tracing::warn!(task = %self.run.id(), silence_s, "no master was heard for too long: stopping the task");
        self.run.observe(Fact::Fenced { silence_s }, self.shared.clock.now());
        false
    }

    fn hear(&mut self, message: Message) {
        let now = self.shared.clock.now();
        match message {
            Message::Assigned(assigned) => {
                if assigned.task.desired_status == DesiredStatus::Stopped {
                    self.run.observe(Fact::StopWanted, now);
                }
                self.is_let_go = false;
                // A master that is new to the agent names all of its tasks, and most are as they were.
                if assigned.generation != self.memory.generation
                    || assigned.task.desired_status > self.memory.task.desired_status
                {
                    let memory = self.memory_mut();
                    memory.generation = assigned.generation;
                    let task = Arc::make_mut(&mut memory.task);
                    task.desired_status = task.desired_status.max(assigned.task.desired_status);
                    self.assigned = memory.encode_assigned();
                }
                if assigned.is_of_before {
                    self.tell_again(&assigned.task);
                }
            }
            Message::Removed => {
                self.is_let_go = true;
                // A task that has stopped was removed because its end is committed: it keeps its time to be looked at. Nobody
                // else may have said so, if the session ended at that moment.
                if self.run.is_stopped() {
                    self.note_end_committed(true);
                } else {
                    self.run.observe(Fact::StopWanted, now);
                    self.run.observe(Fact::CleanUpWanted, now);
                }
            }
            Message::CleanUp => self.run.observe(Fact::CleanUpWanted, now),
            Message::EndCommitted => self.note_end_committed(true),
            Message::Fact(fact) => self.run.observe(*fact, now),
            // A list from before the last action would deny what that action did. Another one will come.
            Message::List { asked_at, .. } if asked_at <= self.acted_at => {}
            Message::List { observed, .. } => self.run.reconcile(&observed, now),
        }
    }

    /// The masters were brought back from an earlier state: what they have forgotten of the task they are told again.
    fn tell_again(&mut self, known: &Task) {
        let told = self.reported.as_ref();
        if told.is_some_and(|told| (told.last_status, told.health) != (known.last_status, known.health)) {
            self.note_end_committed(false);
            self.reported = None;
        }
    }

    fn memory_mut(&mut self) -> &mut TaskMemory {
        self.is_remembered = false;
        Arc::make_mut(&mut self.memory)
    }

    fn note_end_committed(&mut self, is_committed: bool) {
        if self.memory.end_is_committed != is_committed {
            self.memory_mut().end_is_committed = is_committed;
        }
    }

    /// Puts what changed into the checkpoint. Waits for the disk if the task is over, for then it will be reported for good; and before its
    /// containers are removed, for until then they tell a machine that has lost its last records that the task has run.
    async fn remember(&mut self, removes: bool) -> Result<(), AgentError> {
        if self.memory.progress != *self.run.progress() {
            self.memory_mut().progress = self.run.progress().clone();
        }
        let is_new = !std::mem::replace(&mut self.is_remembered, true);
        if is_new {
            self.shared.checkpoint.put_task(self.run.id(), self.memory.encode(&self.assigned))?;
        }
        if removes || is_new && self.run.is_stopped() && !self.memory.end_is_committed {
            self.shared.checkpoint.sync().await?;
        }
        Ok(())
    }

    /// Lets go of what the containers of a task that is over had together, before that is told: others may get its address then.
    async fn disconnect(&mut self) {
        let spec = &self.memory.definition.spec;
        let is_shared = self.memory.task.interface.is_some()
            || spec.pid_mode == Some(PidMode::Task)
            || spec.ipc_mode == Some(IpcMode::Task);
        let is_due = self.run.is_stopped() && is_shared && !self.memory.end_is_committed;
        if is_due && !self.is_disconnected && self.memory.task.interface.is_some() {
            let report = TaskReport { last_status: TaskStatus::Deprovisioning, ..self.run.report() };
            self.shared.outbox.put(self.run.id(), report.to_proto());
        }
        while is_due && !self.is_disconnected {
            let key = task_key(self.run.id());
            let asked = tokio::time::timeout(DISCONNECT_TIMEOUT, self.shared.runtime.disconnect(&key)).await;
            let why = match asked {
                Ok(Ok(())) => {
                    self.is_disconnected = true;
                    return;
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "the runtime does not answer".to_owned(),
            };
            tracing::warn!(task = %self.run.id(), why, "what the containers of an ended task shared is still there");
            tokio::time::sleep(DISCONNECT_PAUSE).await;
        }
    }

    /// Tells the masters and introspection, if there is news.
    fn report(&mut self) {
        let mut report = self.run.report();
        // Its interface is made together with its sandbox.
        let has_interface = self.memory.task.interface.is_none() || self.run.progress().has_sandbox;
        if report.last_status == TaskStatus::Pending && !has_interface {
            report.last_status = TaskStatus::Provisioning;
        }
        if self.reported.as_ref() == Some(&report) {
            return;
        }
        let is_on_its_way = match self.memory.task.desired_status {
            DesiredStatus::Running => report.last_status < TaskStatus::Running && report.stop_code.is_none(),
            DesiredStatus::Stopped => report.last_status < TaskStatus::Stopped,
        };
        // What was committed before a restart need not be told again.
        let is_known = report.last_status == TaskStatus::Stopped && self.memory.end_is_committed;
        if is_on_its_way {
            self.shared.outbox.put_quietly(self.run.id(), report.to_proto());
        } else if !is_known {
            self.shared.outbox.put(self.run.id(), report.to_proto());
        }
        self.shared.views.put(TaskView::new(&self.memory, &self.run, report.clone()));
        self.reported = Some(report);
    }
}
