//! What becomes of a fleet when something dies.

use super::{Fleet, LOST_AFTER, PATIENCE, PROCESSES};
use crate::control::{Control, said, until};
use crate::measure::Measure;
use anyhow::Context;
use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// Lists of all tasks are long.
const LOOK: Duration = Duration::from_millis(500);

impl Fleet {
    /// Kills the leader in the middle of a rolling update.
    pub(super) async fn kill_leader(&mut self) -> anyhow::Result<Vec<Measure>> {
        let begun = Instant::now();
        let (control, total) = (&self.control, self.total());
        // Of many services the first ones may be done before the last one begins.
        let under_way = until("the update is under way", PATIENCE, async || {
            let status = control.status().await?;
            Ok(status.running_task_count + status.pending_task_count > total + total / 10)
        });
        tokio::try_join!(self.redeploy(), under_way)?;
        let leader = self.masters.leader().await.context("there is no leader")?;
        let mut others = self.masters.addresses();
        others.remove(leader);
        let others = Control::connect(&others).await?;
        self.masters.kill(leader)?;
        let killed = Instant::now();
        self.control = others;
        let updated = async {
            self.until_steady().await?;
            let took_s = begun.elapsed().as_secs_f64();
            // A new leader listens for the whole silence before it calls anybody lost.
            sleep((LOST_AFTER * 3 / 2).saturating_sub(killed.elapsed())).await;
            anyhow::Ok(took_s)
        };
        let (took_s, lost) = self.counting_lost(updated).await?;
        let mut in_vain: BTreeMap<String, u32> = BTreeMap::new();
        for service in &self.services {
            let view = self.control.service(&service.name).await.map_err(said)?;
            let newest = view.service.and_then(|service| service.deployments.first().map(|first| first.id));
            let stopped = self.control.tasks(&service.name, "STOPPED").await.map_err(said)?;
            let stopped = stopped.into_iter().filter_map(|view| view.task);
            for task in stopped.filter(|task| Some(task.deployment) == newest) {
                *in_vain.entry(task.stopped_reason).or_default() += 1;
            }
        }
        for (reason, count) in &in_vain {
            eprintln!("{count} tasks were started in vain: {reason}");
        }
        Ok(vec![
            Measure::new("the same with the leader killed in its middle", took_s, "s"),
            Measure::new("leader killed: instances called lost", f64::from(lost), "").aiming_at(0.0),
            Measure::new(
                "leader killed: tasks started in vain",
                f64::from(in_vain.values().sum::<u32>()),
                "",
            )
            .aiming_at(0.0),
        ])
    }

    /// What comes of `work`, and the most instances that were called lost at a time meanwhile.
    pub(super) async fn counting_lost<T>(
        &self,
        work: impl Future<Output = anyhow::Result<T>>,
    ) -> anyhow::Result<(T, u32)> {
        let mut lost = 0;
        let done = tokio::select! {
            done = work => done?,
            never = self.count_lost(&mut lost) => match never {},
        };
        Ok((done, lost))
    }

    /// Keeps the most instances that are called lost at a time: by the end of an update they are back.
    async fn count_lost(&self, most: &mut u32) -> Infallible {
        loop {
            if let Ok(status) = self.control.status().await {
                *most = self.count.saturating_sub(status.connected_instance_count).max(*most);
            }
            sleep(LOOK).await;
        }
    }

    /// Kills a third of the instances, and waits until all tasks run on the others.
    pub(super) async fn lose_a_third(&mut self) -> anyhow::Result<Measure> {
        let begun = Instant::now();
        let mut third = self.instances.pop().context("there are no instances")?;
        third.kill().await?;
        let (control, left) = (&self.control, self.count - self.count / PROCESSES);
        until("a third of the instances is missed", PATIENCE, async || {
            Ok(control.status().await?.connected_instance_count == left)
        })
        .await?;
        for service in &self.services {
            until("all tasks run on the instances that are left", (PATIENCE.0, LOOK), async || {
                let tasks = self.control.tasks(&service.name, "RUNNING").await?;
                let runs = |status: &str| status == "RUNNING";
                let there = tasks.iter().filter(|view| {
                    view.connected && view.task.as_ref().is_some_and(|task| runs(&task.last_status))
                });
                Ok(there.count() >= usize::try_from(service.tasks).unwrap_or(usize::MAX))
            })
            .await?;
        }
        Ok(Measure::new(
            "a third of the instances lost: until all tasks run elsewhere",
            begun.elapsed().as_secs_f64(),
            "s",
        ))
    }
}
