//! Runs one delivery job per container log and checkpoints its position.

use super::{Job, driver, read};
use crate::engine::{Shared, container_id};
use crate::error::AgentError;
use crate::task_client::InitializationError;
use barque_log_driver::LogDriverError;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;

/// Runs delivery jobs until the agent stops.
pub(crate) async fn run(shared: Arc<Shared>) -> Result<(), AgentError> {
    let mut jobs: JoinSet<Result<(), AgentError>> = JoinSet::new();
    loop {
        for job in shared.log_deliveries.take_new() {
            let shared = Arc::clone(&shared);
            jobs.spawn(async move { job.run(&shared).await });
        }
        tokio::select! {
            () = shared.stop.cancelled() => return Ok(()),
            () = shared.log_deliveries.new_entries.notified() => {}
            Some(result) = jobs.join_next() => {
                result.map_err(|error| AgentError::Internal(format!("log delivery task failed: {error}")))??;
            }
        }
    }
}

impl Job {
    async fn run(self, shared: &Shared) -> Result<(), AgentError> {
        let task = self.state.task.id;
        self.progress.send_modify(|progress| progress.delivered = self.after);
        if let Some(runtime_id) = read::runtime_id(shared, task, &self.container).await {
            let mut is_complete = self.is_complete.subscribe();
            let secret_options = tokio::select! {
                options = self.secret_options(shared) => options,
                _ = is_complete.wait_for(|is_complete| *is_complete) => return Ok(()),
            };
            let delivery =
                secret_options.map_err(|error| LogDriverError::Options(error.to_string())).and_then(
                    |options| driver::delivery(shared, &self.state, &self.container, &runtime_id, &options),
                );
            match delivery {
                Ok(delivery) => {
                    let (lines, receiver) = mpsc::channel(LINE_CHANNEL_CAPACITY);
                    let read = read::to_end(shared, task, &self.container, self.after, lines);
                    let work = async { tokio::join!(read, delivery.run(receiver, &self.progress)) };
                    tokio::select! {
                        _ = work => {}
                        _ = is_complete.wait_for(|is_complete| *is_complete) => return Ok(()),
                        result = self.checkpoint_periodically(shared) => result?,
                    }
                    self.save_position(shared).await?;
                }
                Err(error) => {
                    tracing::warn!(%task, container = self.container, %error, "failed to start log delivery");
                    self.progress.send_modify(|progress| progress.error = error.to_string());
                }
            }
        }
        self.is_complete.send_replace(true);
        Ok(())
    }

    /// Returns the secret options of the log driver. After an agent restart, this waits for a master.
    async fn secret_options(&self, shared: &Shared) -> Result<BTreeMap<String, String>, InitializationError> {
        let container = self.state.definition.spec.container(&self.container);
        // A log router gets the options in its own environment.
        let Some(container) = container.filter(|container| !container.logs_to_router()) else {
            return Ok(BTreeMap::new());
        };
        loop {
            match shared.secrets.log_options(&self.state.task, container).await {
                Err(InitializationError::Unreachable(_)) => {}
                options => return options,
            }
        }
    }

    /// Checkpoints the delivery position periodically.
    async fn checkpoint_periodically(&self, shared: &Shared) -> Result<(), AgentError> {
        let mut progress = self.progress.subscribe();
        while progress.changed().await.is_ok() {
            self.save_position(shared).await?;
            tokio::time::sleep(CHECKPOINT_INTERVAL).await;
        }
        Ok(())
    }

    async fn save_position(&self, shared: &Shared) -> Result<(), AgentError> {
        let delivered = self.progress.borrow().delivered;
        let task = self.state.task.id;
        let id = container_id(task, &self.container);
        if let Err(error) = shared.runtime.acknowledge_logs(&id, delivered).await {
            tracing::debug!(%task, %error, "failed to acknowledge delivered logs to the runtime");
        }
        shared.checkpoint.put_log_position(&(task, self.container.clone()), Some(delivered))
    }
}

/// Capacity of the channel between the log reader and the driver, in lines.
pub(super) const LINE_CHANNEL_CAPACITY: usize = 64;

/// Interval at which the delivery position is checkpointed.
pub(super) const CHECKPOINT_INTERVAL: Duration = Duration::from_secs(1);
