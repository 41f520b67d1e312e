//! Measures how a fleet recovers from failures.

use super::{Fleet, HEARTBEAT_TIMEOUT, PROCESSES, WAIT};
use crate::control::{Control, status_message, until};
use crate::measure::Measure;
use anyhow::Context;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Poll interval. Long, because listing all tasks is expensive.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

impl Fleet {
    /// Kills the leader in the middle of a rolling update.
    pub(super) async fn kill_leader(&mut self) -> anyhow::Result<Vec<Measure>> {
        let started = Instant::now();
        let control = &self.control;
        let total = self.total();
        // Polls concurrently, because with many services the first may finish before the last starts.
        let in_progress = until("the update is in progress", WAIT, async || {
            let status = control.status().await?;
            Ok(status.running_task_count + status.pending_task_count > total + total / 10)
        });
        tokio::try_join!(self.redeploy(), in_progress)?;
        let leader = self.masters.leader().await.context("no leader is elected")?;
        let mut others = self.masters.addresses();
        others.remove(leader);
        let others = Control::connect(&others).await?;
        self.masters.kill(leader)?;
        let killed = Instant::now();
        self.control = others;
        let updated = async {
            self.until_steady().await?;
            let elapsed_s = started.elapsed().as_secs_f64();
            // A new leader waits a full heartbeat timeout before it expires any instance.
            sleep((HEARTBEAT_TIMEOUT * 3 / 2).saturating_sub(killed.elapsed())).await;
            anyhow::Ok(elapsed_s)
        };
        let (elapsed_s, lost) = self.counting_lost(updated).await?;
        let mut wasted: BTreeMap<String, u32> = BTreeMap::new();
        for service in &self.services {
            let view = self.control.service(&service.name).await.map_err(status_message)?;
            let newest = view.service.and_then(|service| service.deployments.first().map(|first| first.id));
            let stopped = self.control.tasks(&service.name, "STOPPED").await.map_err(status_message)?;
            let stopped = stopped.into_iter().filter_map(|view| view.task);
            for task in stopped.filter(|task| Some(task.deployment) == newest) {
                *wasted.entry(task.stopped_reason).or_default() += 1;
            }
        }
        for (reason, count) in &wasted {
            eprintln!("{count} tasks were started unnecessarily: {reason}");
        }
        Ok(vec![
            Measure::new("rolling update with the leader killed midway", elapsed_s, "s"),
            Measure::new("leader killed: instances marked lost", f64::from(lost), "").with_target(0.0),
            Measure::new(
                "leader killed: tasks started unnecessarily",
                f64::from(wasted.values().sum::<u32>()),
                "",
            )
            .with_target(0.0),
        ])
    }

    /// Runs `work` and returns its result with the peak number of instances marked lost.
    pub(super) async fn counting_lost<T>(
        &self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<(T, u32)> {
        let mut lost = 0;
        let output = tokio::select! {
            output = work => output?,
            never = self.count_lost(&mut lost) => match never {},
        };
        Ok((output, lost))
    }

    /// Tracks the peak number of disconnected instances, because they reconnect before an update finishes.
    async fn count_lost(&self, peak: &mut u32) -> Infallible {
        loop {
            if let Ok(status) = self.control.status().await {
                *peak = self.count.saturating_sub(status.connected_instance_count).max(*peak);
            }
            sleep(POLL_INTERVAL).await;
        }
    }

    /// Kills a third of the instances and waits until all tasks are running on the rest.
    pub(super) async fn lose_a_third(&mut self) -> anyhow::Result<Measure> {
        let started = Instant::now();
        let mut third = self.instances.pop().context("no instances are running")?;
        third.kill().await?;
        let control = &self.control;
        let remaining = self.count - self.count / PROCESSES;
        until("a third of the instances is marked lost", WAIT, async || {
            Ok(control.status().await?.connected_instance_count == remaining)
        })
        .await?;
        for service in &self.services {
            until("all tasks are running on the remaining instances", (WAIT.0, POLL_INTERVAL), async || {
                let tasks = self.control.tasks(&service.name, "RUNNING").await?;
                let runs = |status: &str| status == "RUNNING";
                let running = tasks.iter().filter(|view| {
                    view.connected && view.task.as_ref().is_some_and(|task| runs(&task.last_status))
                });
                Ok(running.count() >= usize::try_from(service.tasks).unwrap_or(usize::MAX))
            })
            .await?;
        }
        Ok(Measure::new(
            "a third of the instances lost: time until all tasks are replaced",
            started.elapsed().as_secs_f64(),
            "s",
        ))
    }
}
