//! Delivers what containers write, where their runtime does not do it by itself: reads the runtime's log files on and gives the lines to
//! a log driver (`barque-log-driver`).
//!
//! **Invariants**
//! - The log files stay as they are: `barque logs` reads them, whatever the driver.
//! - How far a log has been delivered is in the checkpoint. An agent that is killed goes on there, and sends again what it had sent
//!   within the last second.
//! - The remains of a task wait for its last lines, but not for ever: a destination that is gone must not fill the disk.

mod driver;
mod job;
mod read;

pub(crate) use driver::{abilities, settings};
pub(crate) use job::run;

use crate::checkpoint::{Checkpoint, LogKey, TaskMemory};
use crate::engine::Views;
use crate::error::AgentError;
use barque_log_driver::{DRIVERS, Progress};
use barque_model::TaskId;
use barque_model::container_definition::LogDriver;
use barque_runtime::LogPosition;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{Notify, watch};

/// How long what a task left waits for its last lines to be taken, beyond the time that it stays anyway.
pub(crate) const LAST_LINES_TIME_MAX: Duration = Duration::from_secs(30);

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

/// The delivery of one log.
struct Job {
    memory: Arc<TaskMemory>,
    container: String,
    after: LogPosition,
    progress: watch::Sender<Progress>,
    is_complete: watch::Sender<bool>,
}

/// Whether the agent delivers the logs of a driver: if it can, and the runtime does not.
pub(crate) fn is_ours(driver: &str, capabilities: &[String]) -> bool {
    let attribute = format!("{LOGGING_DRIVER}{driver}");
    DRIVERS.contains(&driver) && !capabilities.contains(&attribute)
}

/// The driver that really takes the lines: a log router is spoken to as any Fluentd.
pub(crate) const fn carried_by(driver: LogDriver) -> &'static str {
    if matches!(driver, LogDriver::Awsfirelens) { LogDriver::Fluentd.as_str() } else { driver.as_str() }
}

/// Beginning of the attribute for a log driver.
const LOGGING_DRIVER: &str = "com.amazonaws.ecs.capability.logging-driver.";
