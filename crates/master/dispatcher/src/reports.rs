//! Commits what an agent reports of its tasks, beside its session: heartbeats are heard while a commit waits for a leader.

use crate::config::BEATS_MISSED_MAX;
use crate::inner::Inner;
use crate::session::{Over, send};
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

/// Batches committed together at most.
const TOGETHER_MAX: usize = 16;
/// Pause before a commit that failed is tried again.
const PAUSE: Duration = Duration::from_millis(100);

/// Commits the batches of one session. Those that come while a commit is under way are the next one together: the busier the masters,
/// the fewer entries they are given.
pub(crate) struct Committer<'a> {
    pub(crate) inner: &'a Inner,
    pub(crate) instance: InstanceId,
    pub(crate) who: &'a str,
    pub(crate) handle: &'a SessionHandle,
}

/// What is committed together.
#[derive(Default)]
struct Gathered {
    /// The latest report of each task: it says all that earlier ones said.
    reports: BTreeMap<TaskId, TaskReport>,
    /// The numbers of the batches.
    batches: Vec<u64>,
}

impl Committer<'_> {
    /// Works until the session ends, and ends it if a commit fails and the agent has left. No batch is given up before: an agent that sends
    /// it again only adds to the work.
    pub(crate) async fn run(&self, mut batches: mpsc::Receiver<StatusBatch>) -> Over {
        while let Some(first) = batches.recv().await {
            let mut gathered = Gathered::default();
            self.gather(&mut gathered, first);
            self.gather_waiting(&mut gathered, &mut batches);
            while !self.commit(gathered.reports.values().cloned().collect()).await {
                tokio::time::sleep(PAUSE).await;
                // It may be with another master, and say newer things there.
                let silence = self.handle.heard_at.lock().elapsed();
                if silence > self.inner.config.heartbeat_interval * BEATS_MISSED_MAX {
                    return Over::Gone;
                }
                self.gather_waiting(&mut gathered, &mut batches);
            }
            if let Err(over) = self.acknowledge(&gathered) {
                return over;
            }
        }
        // The session itself has ended, and says how.
        pending().await
    }

    fn acknowledge(&self, gathered: &Gathered) -> Result<(), Over> {
        let acks = gathered.batches.iter().map(|number| StatusAck { number: *number });
        acks.map(master_message::Message::StatusAck).try_for_each(|ack| send(&self.handle.down, ack))
    }

    fn gather_waiting(&self, gathered: &mut Gathered, batches: &mut mpsc::Receiver<StatusBatch>) {
        while gathered.batches.len() < TOGETHER_MAX
            && let Ok(next) = batches.try_recv()
        {
            self.gather(gathered, next);
        }
    }

    fn gather(&self, gathered: &mut Gathered, batch: StatusBatch) {
        gathered.batches.push(batch.number);
        for report in batch.reports {
            match TaskReport::from_proto(report) {
                Ok(report) => drop(gathered.reports.insert(report.task, report)),
                Err(error) => {
                    tracing::error!(instance = %self.instance, %error, "a report cannot be read: left out")
                }
            }
        }
    }

    /// Commits reports; says whether they may be acknowledged. What can never be committed counts as done: it would come again
    /// and again, and keep the others back.
    async fn commit(&self, reports: Vec<TaskReport>) -> bool {
        let mut parts = vec![reports];
        while let Some(mut reports) = parts.pop() {
            if reports.is_empty() {
                continue;
            }
            let command =
                Command::ReportTasks(ReportTasks { instance: self.instance, reports: reports.clone() });
            match self.inner.replica.propose(self.who, command).await {
                Ok(applied) => {
                    if let Err(rejection) = applied.outcome {
                        tracing::warn!(instance = %self.instance, %rejection, "reports were refused");
                    }
                }
                Err(ProposeError::TooLarge { .. }) if reports.len() > 1 => {
                    let rest = reports.split_off(reports.len() / 2);
                    parts.extend([rest, reports]);
                }
                Err(error @ ProposeError::TooLarge { .. }) => {
                    tracing::error!(instance = %self.instance, %error, "a report is left out");
                }
                Err(error) => {
                    tracing::debug!(instance = %self.instance, %error, "reports could not be committed now");
                    return false;
                }
            }
        }
        true
    }
}
