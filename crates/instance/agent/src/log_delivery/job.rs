//! Runs one delivery job per container log and checkpoints its position.

use super::{Job, driver, read};
use crate::engine::{Shared, container_id};
use crate::error::AgentError;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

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

/// Lines between the file and the driver.
pub(super) const LINES_WAITING_MAX: usize = 64;

/// How often it is written down how far a log has been delivered.
pub(super) const NOTE_EVERY: Duration = Duration::from_secs(1);
