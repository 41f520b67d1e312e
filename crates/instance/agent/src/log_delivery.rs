//! Delivers container logs when the runtime does not, by tailing the runtime's log files and passing the
//! lines to a log driver (`barque-log-driver`).
//!
//! **Invariants**
//! - The log files are never modified, so `barque logs` can read them with any driver.
//! - Each log's delivery position is checkpointed. A killed agent resumes from there and resends what it sent
//!   in the last second.
//! - A task whose logs go to the masters is reported as stopped only after they have its last lines, or after
//!   [`FLUSH_TIMEOUT`]. Its machine may be terminated as soon as it has stopped.
//! - Task cleanup waits for the last lines, unless the disk is nearly full or too many stopped tasks remain.

mod driver;
mod job;
mod masters;
mod own;
mod read;

pub(crate) use driver::{capabilities, goes_to_masters, settings};
pub(crate) use job::run;
pub(crate) use masters::LogClient;
pub use own::OwnLog;

use crate::checkpoint::{Checkpoint, LogKey, TaskState};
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

/// Time that a delivery has to make progress when its task must be removed early.
pub(crate) const DRAIN_TIMEOUT: Duration = Duration::from_secs(30);

/// Maximum time that the report of a stopped task waits for its last lines to reach the masters.
pub(crate) const FLUSH_TIMEOUT: Duration = Duration::from_secs(3);

/// The registry of an agent's log deliveries.
pub(crate) struct LogDeliveries {
    /// The delivery position of each log at agent startup.
    restored_positions: BTreeMap<LogKey, LogPosition>,
    entries: Mutex<BTreeMap<LogKey, DeliveryEntry>>,
    new_entries: Notify,
}

/// A registered delivery.
struct DeliveryEntry {
    /// The task's state, held until a job takes over the delivery.
    state: Option<Arc<TaskState>>,
    progress: watch::Sender<Progress>,
    is_complete: watch::Sender<bool>,
}

impl LogDeliveries {
    pub(crate) fn new(restored_positions: BTreeMap<LogKey, LogPosition>) -> Self {
        Self { restored_positions, entries: Mutex::default(), new_entries: Notify::new() }
    }

    /// Registers a container's log for delivery. The runtime may not have created the log yet.
    pub(crate) fn register(&self, state: &Arc<TaskState>, container: &str) {
        let new = || DeliveryEntry {
            state: Some(Arc::clone(state)),
            progress: watch::Sender::default(),
            is_complete: watch::Sender::new(false),
        };
        self.entries.lock().entry((state.task.id, container.to_owned())).or_insert_with(new);
        self.new_entries.notify_one();
    }

    /// Returns a log's delivery progress, or `None` if the agent does not deliver it.
    pub(crate) fn progress(&self, task: TaskId, container: &str) -> Option<Progress> {
        let entries = self.entries.lock();
        entries.get(&(task, container.to_owned())).map(|entries| entries.progress.borrow().clone())
    }

    /// Returns how far each log of a task has been delivered.
    pub(crate) fn positions(&self, task: TaskId) -> Vec<LogPosition> {
        let entries = self.entries.lock();
        let of_task = entries.iter().filter(|((id, _), _)| *id == task);
        of_task.map(|(_, entry)| entry.progress.borrow().delivered).collect()
    }

    /// Waits until the logs of the task's exited containers that match the filter are fully delivered.
    pub(crate) async fn drain(&self, task: TaskId, views: &Views, filter: impl Fn(&str) -> bool) {
        let complete: Vec<_> = {
            let entries = self.entries.lock();
            let is_due = |name: &str| filter(name) && views.has_ended(task, name);
            let task_entries = entries.iter().filter(|((task_id, name), _)| *task_id == task && is_due(name));
            task_entries.map(|(_, entries)| entries.is_complete.subscribe()).collect()
        };
        for mut complete in complete {
            // A dropped delivery has nothing more to send.
            let _ = complete.wait_for(|is_complete| *is_complete).await;
        }
    }

    /// Removes the deliveries of a task that has been cleaned up.
    pub(crate) fn remove_task(&self, task: TaskId, checkpoint: &Checkpoint) -> Result<(), AgentError> {
        let mut entries = self.entries.lock();
        let removed: Vec<LogKey> = entries.keys().filter(|(task_id, _)| *task_id == task).cloned().collect();
        for key in removed {
            checkpoint.put_log_position(&key, None)?;
            if let Some(removed) = entries.remove(&key) {
                // Cancel the job if it is still retrying.
                removed.is_complete.send_replace(true);
            }
        }
        Ok(())
    }

    /// Takes the registered deliveries that have no job yet.
    fn take_new(&self) -> Vec<Job> {
        let mut entry = self.entries.lock();
        let job = |(key, entry): (&LogKey, &mut DeliveryEntry)| {
            Some(Job {
                state: entry.state.take()?,
                container: key.1.clone(),
                after: self.restored_positions.get(key).copied().unwrap_or_default(),
                progress: entry.progress.clone(),
                is_complete: entry.is_complete.clone(),
            })
        };
        entry.iter_mut().filter_map(job).collect()
    }
}

/// A job that delivers one log.
struct Job {
    state: Arc<TaskState>,
    container: String,
    after: LogPosition,
    progress: watch::Sender<Progress>,
    is_complete: watch::Sender<bool>,
}

/// Returns whether the agent implements a log driver that the runtime lacks.
pub(crate) fn is_agent_driver(driver: &str, capabilities: &[String]) -> bool {
    let attribute = format!("{LOGGING_DRIVER_PREFIX}{driver}");
    DRIVERS.contains(&driver) && !capabilities.contains(&attribute)
}

/// Returns the driver that actually transports the lines. A log router is reached through the `fluentd`
/// driver.
pub(crate) const fn transport_driver(driver: LogDriver) -> &'static str {
    if matches!(driver, LogDriver::Awsfirelens) { LogDriver::Fluentd.as_str() } else { driver.as_str() }
}

/// Prefix of log driver attributes.
const LOGGING_DRIVER_PREFIX: &str = "com.amazonaws.ecs.capability.logging-driver.";
