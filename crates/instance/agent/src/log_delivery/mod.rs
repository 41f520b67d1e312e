//! Delivers what containers write, where their runtime does not do it by itself: reads the runtime's log files on and gives the lines to
//! a log driver (`barque-log-driver`).
//!
//! **Invariants**
//! - The log files stay as they are: `barque logs` reads them, whatever the driver.
//! - How far a log has been delivered is in the checkpoint. An agent that is killed goes on there, and sends again what it had sent
//!   within the last second.
//! - The remains of a task wait for its last lines, but not for ever: a destination that is gone must not fill the disk.

mod driver;
mod read;

pub use driver::AwsLogs;
pub(crate) use driver::{abilities, carried_by, is_ours, settings};

use crate::checkpoint::{Checkpoint, TaskMemory};
use crate::engine::{Shared, Views, container_id};
use crate::error::AgentError;
use barque_log_driver::Progress;
use barque_model::TaskId;
use barque_runtime::LogPosition;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, mpsc, watch};
use tokio::task::JoinSet;

/// Lines between the file and the driver.
const LINES_WAITING_MAX: usize = 64;
/// How often it is written down how far a log has been delivered.
const NOTE_EVERY: Duration = Duration::from_secs(1);
/// How long what a task left waits for its last lines to be taken, beyond the time that it stays anyway.
pub(crate) const LAST_LINES_TIME_MAX: Duration = Duration::from_secs(30);

/// A container of a task.
pub(crate) type LogKey = (TaskId, String);

/// The deliveries of an agent.
pub(crate) struct LogDeliveries {
    /// How far each log had been delivered when the agent started.
    remembered: BTreeMap<LogKey, LogPosition>,
    known: Mutex<BTreeMap<LogKey, Known>>,
    has_more: Notify,
}

/// A delivery that was asked for.
struct Known {
    /// What has to be delivered, until somebody does it.
    memory: Option<Arc<TaskMemory>>,
    progress: watch::Sender<Progress>,
    is_complete: watch::Sender<bool>,
}

impl LogDeliveries {
    pub(crate) fn new(remembered: BTreeMap<LogKey, LogPosition>) -> Self {
        Self { remembered, known: Mutex::default(), has_more: Notify::new() }
    }

    /// Delivers the log of a container from now on. Its runtime has it already, or will soon.
    pub(crate) fn begin(&self, memory: &Arc<TaskMemory>, container: &str) {
        let new = || Known {
            memory: Some(Arc::clone(memory)),
            progress: watch::Sender::default(),
            is_complete: watch::Sender::new(false),
        };
        self.known.lock().entry((memory.task.id, container.to_owned())).or_insert_with(new);
        self.has_more.notify_one();
    }

    /// How far the delivery of a log is; `None` if it is not the agent's to deliver.
    pub(crate) fn progress(&self, task: TaskId, container: &str) -> Option<Progress> {
        let known = self.known.lock();
        known.get(&(task, container.to_owned())).map(|known| known.progress.borrow().clone())
    }

    /// Waits until all that the ended containers of a task have said was taken, of those that are meant.
    pub(crate) async fn last_lines(&self, task: TaskId, views: &Views, is_meant: impl Fn(&str) -> bool) {
        let complete: Vec<_> = {
            let known = self.known.lock();
            let is_due = |name: &str| is_meant(name) && views.has_ended(task, name);
            let of_task = known.iter().filter(|((of, name), _)| *of == task && is_due(name));
            of_task.map(|(_, known)| known.is_complete.subscribe()).collect()
        };
        for mut complete in complete {
            // A delivery that is gone delivers nothing more.
            let _ = complete.wait_for(|is_complete| *is_complete).await;
        }
    }

    /// Forgets the deliveries of a task of which nothing is left.
    pub(crate) fn forget(&self, task: TaskId, checkpoint: &Checkpoint) -> Result<(), AgentError> {
        let mut known = self.known.lock();
        let gone: Vec<LogKey> = known.keys().filter(|(of, _)| *of == task).cloned().collect();
        for key in gone {
            checkpoint.note_delivered(&key, None)?;
            if let Some(gone) = known.remove(&key) {
                // One that still tries has nobody to try for.
                gone.is_complete.send_replace(true);
            }
        }
        Ok(())
    }

    /// The deliveries that nobody has taken up yet.
    fn take_new(&self) -> Vec<Job> {
        let mut known = self.known.lock();
        let job = |(key, known): (&LogKey, &mut Known)| {
            Some(Job {
                memory: known.memory.take()?,
                container: key.1.clone(),
                after: self.remembered.get(key).copied().unwrap_or_default(),
                progress: known.progress.clone(),
                is_complete: known.is_complete.clone(),
            })
        };
        known.iter_mut().filter_map(job).collect()
    }
}

/// Delivers until the agent stops.
pub(crate) async fn run(shared: Arc<Shared>) -> Result<(), AgentError> {
    let mut jobs: JoinSet<Result<(), AgentError>> = JoinSet::new();
    loop {
        for job in shared.log_deliveries.take_new() {
            let shared = Arc::clone(&shared);
            jobs.spawn(async move { job.run(&shared).await });
        }
        tokio::select! {
            () = shared.stop.cancelled() => return Ok(()),
            () = shared.log_deliveries.has_more.notified() => {}
            Some(ended) = jobs.join_next() => {
                ended.map_err(|error| AgentError::Broken(format!("the delivery of a log: {error}")))??;
            }
        }
    }
}

/// The delivery of one log.
struct Job {
    memory: Arc<TaskMemory>,
    container: String,
    after: LogPosition,
    progress: watch::Sender<Progress>,
    is_complete: watch::Sender<bool>,
}

impl Job {
    async fn run(self, shared: &Shared) -> Result<(), AgentError> {
        let task = self.memory.task.id;
        self.progress.send_modify(|progress| progress.delivered = self.after);
        if let Some(runtime_id) = read::runtime_id(shared, task, &self.container).await {
            match driver::delivery(shared, &self.memory, &self.container, &runtime_id) {
                Ok(delivery) => {
                    let (lines, receiver) = mpsc::channel(LINES_WAITING_MAX);
                    let read = read::to_end(shared, task, &self.container, self.after, lines);
                    let work = async { tokio::join!(read, delivery.run(receiver, &self.progress)) };
                    let mut is_complete = self.is_complete.subscribe();
                    tokio::select! {
                        _ = work => {}
                        _ = is_complete.wait_for(|is_over| *is_over) => return Ok(()),
                        noted = self.note(shared) => noted?,
                    }
                    self.write_down(shared).await?;
                }
                Err(error) => {
                    tracing::warn!(%task, container = self.container, %error, "a log is not delivered");
                    self.progress.send_modify(|progress| progress.trouble = error.to_string());
                }
            }
        }
        self.is_complete.send_replace(true);
        Ok(())
    }

    /// Writes down how far it is, again and again.
    async fn note(&self, shared: &Shared) -> Result<(), AgentError> {
        let mut progress = self.progress.subscribe();
        while progress.changed().await.is_ok() {
            self.write_down(shared).await?;
            tokio::time::sleep(NOTE_EVERY).await;
        }
        Ok(())
    }

    async fn write_down(&self, shared: &Shared) -> Result<(), AgentError> {
        let delivered = self.progress.borrow().delivered;
        let task = self.memory.task.id;
        let id = container_id(task, &self.container);
        if let Err(error) = shared.runtime.log_delivered(&id, delivered).await {
            tracing::debug!(%task, %error, "the runtime was not told how far a log is delivered");
        }
        shared.checkpoint.note_delivered(&(task, self.container.clone()), Some(delivered))
    }
}
