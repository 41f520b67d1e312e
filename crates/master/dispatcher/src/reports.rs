//! Commits an agent's task reports concurrently with its session, so that heartbeats are processed while a
//! commit waits for a leader.

use crate::config::MISSED_HEARTBEATS_MAX;
use crate::inner::Inner;
use crate::session::{SessionEnd, send};
use crate::sessions::SessionHandle;
use barque_model::{InstanceId, TaskId, TaskReport};
use barque_model_codec::FromProto;
use barque_proto::agent::v1::{StatusAck, StatusBatch, master_message};
use barque_replica::ProposeError;
use barque_state::Command;
use barque_state::command::ReportTasks;
use std::collections::BTreeMap;
use std::future::pending;
use std::time::Duration;
use tokio::sync::mpsc;

/// Maximum number of batches per commit.
const BATCHES_PER_COMMIT_MAX: usize = 16;
/// Retry backoff after a failed commit.
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

/// Commits the batches of one session. Batches that arrive during a commit are combined into the next one, so
/// busier masters receive fewer entries.
pub(crate) struct Committer<'a> {
    pub(crate) inner: &'a Inner,
    pub(crate) instance: InstanceId,
    pub(crate) principal: &'a str,
    pub(crate) handle: &'a SessionHandle,
}

/// Reports that are committed together.
#[derive(Default)]
struct PendingReports {
    /// The latest report of each task, which supersedes earlier ones.
    reports: BTreeMap<TaskId, TaskReport>,
    /// The batch numbers to acknowledge.
    batches: Vec<u64>,
}

impl Committer<'_> {
    /// Runs until the session ends, and ends it if a commit fails after the agent has left. Until then no
    /// batch is abandoned, because resending it would only add load.
    pub(crate) async fn run(&self, mut batches: mpsc::Receiver<StatusBatch>) -> SessionEnd {
        while let Some(first) = batches.recv().await {
            let mut combined = PendingReports::default();
            self.merge(&mut combined, first);
            self.merge_queued(&mut combined, &mut batches);
            while !self.commit(combined.reports.values().cloned().collect()).await {
                tokio::time::sleep(RETRY_BACKOFF).await;
                // The agent may have moved to another master and be sending newer reports there.
                let silence = self.handle.last_seen_at.lock().elapsed();
                if silence > self.inner.config.heartbeat_interval * MISSED_HEARTBEATS_MAX {
                    return SessionEnd::Disconnected;
                }
                self.merge_queued(&mut combined, &mut batches);
            }
            if let Err(end) = self.acknowledge(&combined) {
                return end;
            }
        }
        // The session has ended and reports its own reason.
        pending().await
    }

    fn acknowledge(&self, combined: &PendingReports) -> Result<(), SessionEnd> {
        let acks = combined.batches.iter().map(|number| StatusAck { number: *number });
        acks.map(master_message::Message::StatusAck).try_for_each(|ack| send(&self.handle.outbound, ack))
    }

    fn merge_queued(&self, combined: &mut PendingReports, batches: &mut mpsc::Receiver<StatusBatch>) {
        while combined.batches.len() < BATCHES_PER_COMMIT_MAX
            && let Ok(next) = batches.try_recv()
        {
            self.merge(combined, next);
        }
    }

    fn merge(&self, combined: &mut PendingReports, batch: StatusBatch) {
        combined.batches.push(batch.number);
        for report in batch.reports {
            match TaskReport::from_proto(report) {
                Ok(report) => drop(combined.reports.insert(report.task, report)),
                Err(error) => {
                    tracing::error!(instance = %self.instance, %error, "skipping a report that cannot be decoded")
                }
            }
        }
    }

    /// Commits reports and returns whether they may be acknowledged. A report that can never be committed
    /// counts as done, because it would otherwise be resent forever and block the others.
    async fn commit(&self, reports: Vec<TaskReport>) -> bool {
        let mut parts = vec![reports];
        while let Some(mut reports) = parts.pop() {
            if reports.is_empty() {
                continue;
            }
            let command =
                Command::ReportTasks(ReportTasks { instance: self.instance, reports: reports.clone() });
            match self.inner.replica.propose(self.principal, command).await {
                Ok(applied) => {
                    if let Err(rejection) = applied.outcome {
                        tracing::warn!(instance = %self.instance, %rejection, "task reports were rejected");
                    }
                }
                Err(ProposeError::TooLarge { .. }) if reports.len() > 1 => {
                    let rest = reports.split_off(reports.len() / 2);
                    parts.extend([rest, reports]);
                }
                Err(error @ ProposeError::TooLarge { .. }) => {
                    tracing::error!(instance = %self.instance, %error, "skipping a report that is too large");
                }
                Err(error) => {
                    tracing::debug!(instance = %self.instance, %error, "failed to commit task reports; retrying");
                    return false;
                }
            }
        }
        true
    }
}
