//! The worker for one task. It steps the task's state machine, executes its actions, and persists and reports
//! its state.

use super::Shared;
use super::execute::{execute, stop_sandbox};
use super::observer::Observer;
use super::spec::{container_id, task_key};
use super::view::TaskView;
use crate::assignment::AssignedTask;
use crate::checkpoint::TaskState;
use crate::clock::since_boot;
use crate::error::AgentError;
use crate::log_delivery::{FLUSH_TIMEOUT, goes_to_masters};
use barque_model::container_labels::awaits_client;
use barque_model::task_definition::{IpcMode, PidMode};
use barque_model::{DesiredStatus, Task, TaskReport, TaskStatus, Timestamp};
use barque_model_codec::ToProto;
use barque_task_engine::action::SIGKILL;
use barque_task_engine::{Action, Fact, Observed, Phase, Progress, TaskRun};
use futures::future::BoxFuture;
use futures::stream::FuturesUnordered;
use futures::{FutureExt, StreamExt};
use std::pin::pin;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::time::Instant;

/// Interval at which a fenceable task checks the time since last contact with a master. Timers pause while
/// the host is suspended, so a short interval detects an expired deadline soon after resume.
const FENCE_CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// Timeout for releasing the resources that a task's containers shared, and the retry backoff.
const DISCONNECT_TIMEOUT: Duration = Duration::from_secs(20);
const DISCONNECT_RETRY_BACKOFF: Duration = Duration::from_secs(1);

/// Capacity of a worker's inbox.
pub(super) const INBOX_MAX: usize = 64;

/// A message to a worker. Large variants are boxed because each inbox preallocates dozens of slots.
#[derive(Debug)]
pub(super) enum Message {
    /// A newer assignment of the task.
    Assigned(Box<AssignedTask>),
    /// The task is no longer assigned to this instance.
    Removed,
    /// Clean up this task now, because too many stopped tasks are retained.
    CleanUp,
    /// The masters have committed the task's stop report.
    StopCommitted,
    /// An observation about the task.
    Fact(Box<Fact>),
    /// The runtime's containers for the task, listed because events may have been lost.
    List {
        /// The task's containers.
        observed: Vec<Observed>,
        /// When the list was requested.
        requested_at: Timestamp,
    },
}

pub(super) struct Worker {
    shared: Arc<Shared>,
    state: Arc<TaskState>,
    run: TaskRun,
    inbox: mpsc::Receiver<Message>,
    actions: FuturesUnordered<BoxFuture<'static, Option<Fact>>>,
    /// Whether `state` has been written to the checkpoint since it last changed.
    is_persisted: bool,
    /// The encoded part of the checkpoint record that an assignment changes.
    encoded_assignment: Vec<u8>,
    reported: Option<TaskReport>,
    /// When the most recent action completed.
    last_action_at: Timestamp,
    /// Whether the containers' shared resources, including the task's address, have been released.
    is_disconnected: bool,
    /// Whether the sandbox has been stopped since the last action completed. A creation that was in flight
    /// when the task stopped can start processes again.
    is_sandbox_stopped: bool,
    /// Whether the masters have removed the assignment, so that no older assignment set can still be applied.
    is_unassigned: bool,
    /// When a new task arrived, on the boot clock. Loss of contact before then does not count toward its
    /// fencing.
    arrived_at: Option<Duration>,
    /// Whether log delivery has been resumed for preexisting containers.
    has_resumed: bool,
    observer: Observer,
}

impl Worker {
    /// Creates a worker for a task whose existing containers are `observed`.
    pub(super) fn new(
        shared: Arc<Shared>,
        state: TaskState,
        observed: &[Observed],
        inbox: mpsc::Receiver<Message>,
        observer: Observer,
    ) -> Self {
        let definitions = state.containers();
        let now = shared.clock.now();
        let is_new = state.progress == Progress::default() && observed.is_empty();
        let has_history = !state.progress.containers.is_empty() || !observed.is_empty();
        let mut run = TaskRun::resume(
            state.task.id,
            definitions,
            shared.settings_for(state.task.id),
            state.progress.clone(),
        );
        run.adopt(observed, now);
        shared.reservations.send_if_modified(|reservations| {
            reservations.restore(&state.task, &run);
            false
        });
        if state.task.desired_status == DesiredStatus::Stopped {
            run.observe(Fact::StopRequested, now);
        }
        if state.task.fence_after_s.is_some() {
            shared.has_fenced_tasks.store(true, Ordering::Relaxed);
        }
        Self {
            shared,
            encoded_assignment: state.encode_assignment(),
            state: Arc::new(state),
            run,
            inbox,
            actions: FuturesUnordered::new(),
            is_persisted: false,
            reported: None,
            last_action_at: Timestamp(0),
            is_disconnected: false,
            is_sandbox_stopped: false,
            is_unassigned: false,
            arrived_at: is_new.then(since_boot),
            has_resumed: !has_history,
            observer,
        }
    }

    /// Runs until the task has been fully cleaned up or the agent shuts down.
    pub(super) async fn run(&mut self) -> Result<(), AgentError> {
        let stop = self.shared.stop.clone();
        if stop.run_until_cancelled(self.shared.admitted.cancelled()).await.is_none() {
            return Ok(());
        }
        let mut stopped = pin!(stop.cancelled());
        let mut releases = self.shared.reservations.subscribe();
        loop {
            let may_fence = self.fence();
            self.admit();
            let step = self.run.step(self.shared.clock.now());
            self.persist(step.actions.contains(&Action::RemoveSandbox)).await?;
            if stop.run_until_cancelled(self.disconnect()).await.is_none() {
                return Ok(());
            }
            if self.run.is_stopped() && !self.is_sandbox_stopped && !self.state.is_stop_committed {
                stop.run_until_cancelled(Box::pin(self.flush_logs())).await;
            }
            self.shared.reservations.send_if_modified(|reservations| reservations.release(&self.run));
            self.report();
            if !std::mem::replace(&mut self.has_resumed, true) {
                self.resume_log_delivery();
                self.kill_abandoned_containers();
            }
            for action in step.actions {
                let deadline_ms = self.run.deadline_ms(&action);
                let shared = Arc::clone(&self.shared);
                let state = Arc::clone(&self.state);
                let observer = self.observer.action(&action);
                self.actions.push(Box::pin(observer.observe(execute(shared, state, action, deadline_ms))));
            }
            if self.run.is_stopped() && !std::mem::replace(&mut self.is_sandbox_stopped, true) {
                let stopped = stop_sandbox(Arc::clone(&self.shared), self.run.id());
                self.actions.push(Box::pin(stopped.map(|()| None)));
            }
            // If the task were evicted earlier, an assignment set built before its stop was committed would
            // start it again.
            if self.run.is_finished() && self.state.is_stop_committed && self.is_unassigned {
                self.shared.views.remove(self.run.id());
                self.shared.secrets.remove_task(self.run.id());
                self.shared.builtin_registry.remove_task(self.run.id());
                self.shared.log_deliveries.remove_task(self.run.id(), &self.shared.checkpoint)?;
                return self.shared.checkpoint.delete_task(self.run.id());
            }
            let wake_at = step.wake_at.map(|at| self.shared.clock.instant(at));
            tokio::select! {
                () = &mut stopped => return Ok(()),
                message = self.inbox.recv() => match message {
                    Some(message) => self.handle_message(message),
                    None => return Ok(()),
                },
                Some(fact) = self.actions.next() => {
                    if let Some(fact) = fact {
                        self.last_action_at = self.shared.clock.now();
                        self.run.observe(fact, self.last_action_at);
                        self.is_sandbox_stopped = false;
                    }
                }
                () = tokio::time::sleep_until(wake_at.unwrap_or_else(Instant::now)), if wake_at.is_some() => {}
                () = tokio::time::sleep(FENCE_CHECK_INTERVAL), if may_fence => {}
                _ = releases.changed(), if self.run.is_queued() => {}
            }
        }
    }

    /// Lets the task start, unless stopping tasks still hold what it reserves.
    fn admit(&mut self) {
        let was_queued = self.run.is_queued();
        self.shared.reservations.send_if_modified(|reservations| {
            reservations.admit(&self.state.task, &mut self.run);
            false
        });
        if self.run.is_queued() && !was_queued {
            tracing::info!(task = %self.run.id(), "waiting for stopping tasks to release resources or ports");
        }
    }

    /// Waits until the masters have the last lines of a stopped task.
    async fn flush_logs(&mut self) {
        let shared = &self.shared;
        let state = &self.state;
        let is_stored = |container: &str| goes_to_masters(shared, state, container);
        let is_reported =
            self.reported.as_ref().is_some_and(|report| report.last_status == TaskStatus::Stopped);
        if is_reported || !state.definition.spec.containers.iter().any(|container| is_stored(&container.name))
        {
            return;
        }
        // The deliveries learn from the view that their logs have ended.
        shared.views.put(TaskView::new(state, &self.run, self.run.report()));
        let drained = shared.log_deliveries.drain(state.task.id, &shared.views, is_stored);
        // After the timeout, delivery continues in the background.
        let _ = tokio::time::timeout(FLUSH_TIMEOUT, drained).await;
    }

    /// Resumes log delivery for containers created by a previous agent process.
    fn resume_log_delivery(&self) {
        let containers = self.state.definition.spec.containers.iter().zip(&self.run.progress().containers);
        for (container, progress) in containers {
            if !matches!(progress.phase, Phase::Waiting | Phase::Pulled) {
                self.shared.deliver_log(&self.state, container);
            }
        }
    }

    /// Kills the containers whose client was attached through the previous agent, because none can attach again.
    fn kill_abandoned_containers(&mut self) {
        let containers = self.state.definition.spec.containers.iter().zip(&self.run.progress().containers);

        for (container, progress) in containers {
            if awaits_client(container) && matches!(progress.phase, Phase::Created | Phase::Running) {
                let runtime = Arc::clone(&self.shared.runtime);
                let id = container_id(self.run.id(), &container.name);

                // The call fails if the container has not started, and a client can then still attach.
                self.actions.push(Box::pin(async move {
                    runtime.signal_container(&id, SIGKILL).await.ok().and(None)
                }));
            }
        }
    }

    /// Stops the task if contact with the masters has been lost for too long. Returns whether fencing may
    /// still occur later.
    fn fence(&mut self) -> bool {
        let Some(after_s) = self.state.task.fence_after_s else { return false };
        if self.run.progress().stop.is_some() {
            return false;
        }
        let since_arrival =
            self.arrived_at.map_or(Duration::MAX, |arrived_at| since_boot().saturating_sub(arrived_at));
        let silence_s = self.shared.last_contact.elapsed().min(since_arrival).as_secs();
        if silence_s < u64::from(after_s) {
            return true;
        }
        tracing::warn!(task = %self.run.id(), silence_s, "lost contact with the masters for too long; stopping the task");
        self.run.observe(Fact::Fenced { silence_s }, self.shared.clock.now());
        false
    }

    fn handle_message(&mut self, message: Message) {
        let now = self.shared.clock.now();
        match message {
            Message::Assigned(encoded_assignment) => {
                if encoded_assignment.task.desired_status == DesiredStatus::Stopped {
                    self.run.observe(Fact::StopRequested, now);
                }
                if encoded_assignment.task.desired_status > self.state.task.desired_status {
                    self.observer.stopping(&encoded_assignment.task, encoded_assignment.request);
                }
                self.is_unassigned = false;
                // After a change of master all tasks are resent, and most are unchanged.
                if encoded_assignment.generation != self.state.generation
                    || encoded_assignment.task.desired_status > self.state.task.desired_status
                {
                    let state = self.state_mut();
                    state.generation = encoded_assignment.generation;
                    let task = Arc::make_mut(&mut state.task);
                    task.desired_status = task.desired_status.max(encoded_assignment.task.desired_status);
                    self.encoded_assignment = state.encode_assignment();
                }
                if encoded_assignment.predates_recovery {
                    self.report_again(&encoded_assignment.task);
                }
            }
            Message::Removed => {
                self.is_unassigned = true;
                // A stopped task is removed because its stop was committed, so it keeps its normal retention
                // time. This may be the only notice of the commit if the session ended at that moment.
                if self.run.is_stopped() {
                    self.set_stop_committed(true);
                } else {
                    self.run.observe(Fact::StopRequested, now);
                    self.run.observe(Fact::CleanUpRequested, now);
                }
            }
            Message::CleanUp => self.run.observe(Fact::CleanUpRequested, now),
            Message::StopCommitted => self.set_stop_committed(true),
            Message::Fact(fact) => self.run.observe(*fact, now),
            // A list taken before the last action completed would contradict that action. Wait for the next
            // list.
            Message::List { requested_at, .. } if requested_at <= self.last_action_at => {}
            Message::List { observed, .. } => self.run.reconcile(&observed, now),
        }
    }

    /// Reports the task again if the masters lost its status by being restored from an earlier state.
    fn report_again(&mut self, known: &Task) {
        let reported = self.reported.as_ref();
        if reported.is_some_and(|reported| {
            (reported.last_status, reported.health) != (known.last_status, known.health)
        }) {
            self.set_stop_committed(false);
            self.reported = None;
        }
    }

    fn state_mut(&mut self) -> &mut TaskState {
        self.is_persisted = false;
        Arc::make_mut(&mut self.state)
    }

    fn set_stop_committed(&mut self, is_committed: bool) {
        if self.state.is_stop_committed != is_committed {
            self.state_mut().is_stop_committed = is_committed;
        }
    }

    /// Writes changes to the checkpoint. Waits for durability when the task has stopped, because that report
    /// is final. Also waits before containers are removed, because until then they prove that the task ran
    /// even if the latest records are lost.
    async fn persist(&mut self, removes_sandbox: bool) -> Result<(), AgentError> {
        if self.state.progress != *self.run.progress() {
            self.state_mut().progress = self.run.progress().clone();
        }
        let is_dirty = !std::mem::replace(&mut self.is_persisted, true);
        if is_dirty {
            self.shared.checkpoint.put_task(self.run.id(), self.state.encode(&self.encoded_assignment))?;
        }
        if removes_sandbox || is_dirty && self.run.is_stopped() && !self.state.is_stop_committed {
            self.shared.checkpoint.sync().await?;
        }
        Ok(())
    }

    /// Releases a stopped task's shared resources before the stop is reported, because its address may then
    /// be reassigned.
    async fn disconnect(&mut self) {
        let spec = &self.state.definition.spec;
        let is_shared = self.state.task.interface.is_some()
            || spec.pid_mode == Some(PidMode::Task)
            || spec.ipc_mode == Some(IpcMode::Task)
            || barque_model::function::is_function_task(&self.state.task, &self.state.definition);
        let is_due = self.run.is_stopped() && is_shared && !self.state.is_stop_committed;
        if is_due && !self.is_disconnected && self.state.task.interface.is_some() {
            let report = TaskReport { last_status: TaskStatus::Deprovisioning, ..self.run.report() };
            self.shared.outbox.put(self.run.id(), report.to_proto());
        }
        while is_due && !self.is_disconnected {
            let key = task_key(self.run.id());
            let result = tokio::time::timeout(DISCONNECT_TIMEOUT, self.shared.runtime.disconnect(&key)).await;
            let reason = match result {
                Ok(Ok(())) => {
                    self.is_disconnected = true;
                    return;
                }
                Ok(Err(error)) => error.to_string(),
                Err(_) => "the runtime did not respond".to_owned(),
            };
            tracing::warn!(task = %self.run.id(), reason, "failed to release a stopped task's shared resources");
            tokio::time::sleep(DISCONNECT_RETRY_BACKOFF).await;
        }
    }

    /// Publishes the task's status to the masters and to introspection if it has changed.
    fn report(&mut self) {
        let mut report = self.run.report();
        // The network interface is created with the sandbox.
        let has_interface = self.state.task.interface.is_none() || self.run.progress().has_sandbox;
        if report.last_status == TaskStatus::Pending && !has_interface {
            report.last_status = TaskStatus::Provisioning;
        }
        if self.reported.as_ref() == Some(&report) {
            // The report is the same before and after a restart in place, but the view is not.
            let is_restarting =
                |view: Arc<TaskView>| view.containers.iter().any(|it| it.phase == Phase::Restarting);
            if self.shared.views.get(self.run.id()).is_some_and(is_restarting) {
                self.shared.views.put(TaskView::new(&self.state, &self.run, report));
            }
            return;
        }
        self.observer.report(&report);
        let is_transitioning = match self.state.task.desired_status {
            DesiredStatus::Running => report.last_status < TaskStatus::Running && report.stop_code.is_none(),
            DesiredStatus::Stopped => report.last_status < TaskStatus::Stopped,
        };
        // A stop that was committed before an agent restart need not be reported again.
        let is_committed = report.last_status == TaskStatus::Stopped && self.state.is_stop_committed;
        if is_transitioning {
            self.shared.outbox.put_deferred(self.run.id(), report.to_proto());
        } else if !is_committed {
            self.shared.outbox.put(self.run.id(), report.to_proto());
        }
        self.shared.views.put(TaskView::new(&self.state, &self.run, report.clone()));
        self.reported = Some(report);
    }
}
