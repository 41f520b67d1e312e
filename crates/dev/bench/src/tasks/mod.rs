//! Services beside Docker Swarm's, on the same Engine and with the same image: how long until all tasks run, how long to replace them one
//! after the other, and how long a killed container is missed, and the tasks of a lost machine.
//!
//! The containers use the host's network, which costs nobody anything. What runs is read from whoever started it, in the same intervals.

mod barque;
mod lost;
mod plain;
mod swarm;

use crate::control::until;
use crate::load::median;
use crate::measure::Measure;
use crate::options::Wanted;
use crate::peers::run;
use crate::start::{forget_image, import};
use barque::Installation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use swarm::Swarm;
use tokio::time::Instant;
use tonic::Status;

const UPDATED: u32 = 10;
const PATIENCE: (Duration, Duration) = (Duration::from_secs(300), Duration::from_millis(20));
/// What we want of `oci`: so many times as fast as Swarm.
const TIMES_SWARM: f64 = 5.0;
/// What we want of `docker`: so much of what the Engine can do.
const TIMES_ENGINE: f64 = 0.9;

/// Who runs services. Only one at a time is there.
enum Orchestrator {
    Swarm(Swarm),
    Barque(Box<Installation>),
}

/// Who starts containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Starter {
    Swarm,
    DockerRun,
    /// With this runtime.
    Barque(&'static str),
}

const ALL: [Starter; 4] =
    [Starter::Swarm, Starter::DockerRun, Starter::Barque("docker"), Starter::Barque("oci")];

/// What is timed.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Create(u32),
    Update,
    Kill,
    Lose,
}

pub(crate) fn measure(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    let counts = wanted.sizes(if wanted.quick { &[10] } else { &[10, 50, 100] });
    run(async {
        import().await?;
        let mut took: BTreeMap<(Step, Starter), Vec<f64>> = BTreeMap::new();
        for round in 0..wanted.rounds() {
            for starter in ALL.into_iter().cycle().skip(round).take(ALL.len()) {
                let note = |(step, took_s)| took.entry((step, starter)).or_default().push(took_s);
                if let Err(why) = starter.take_turn(wanted, &counts, note).await {
                    // The other rounds still count.
                    eprintln!("tasks: {}, round {round}: {why:#}", starter.name());
                }
            }
        }
        forget_image().await;
        Ok(compared(&took.into_iter().map(|(what, took_s)| (what, median(took_s))).collect()))
    })
}

fn compared(took: &BTreeMap<(Step, Starter), f64>) -> Vec<Measure> {
    let mut measures = Vec::new();
    for (&(step, starter), &took_s) in took {
        let what = match step {
            Step::Create(count) => format!("{count} tasks created until all run"),
            Step::Update => format!("{UPDATED} tasks replaced one by one"),
            Step::Kill => "container killed until another one runs".to_owned(),
            Step::Lose => "machine lost until its tasks run elsewhere".to_owned(),
        };
        let name = starter.name();
        measures.push(Measure::new(format!("{what}: {name}"), took_s, "s"));
        let (other, aim) = match starter {
            Starter::Barque("oci") => (Starter::Swarm, TIMES_SWARM),
            Starter::Barque(_) => (Starter::DockerRun, TIMES_ENGINE),
            Starter::Swarm | Starter::DockerRun => continue,
        };
        measures.extend(took.get(&(step, other)).map(|theirs| {
            Measure::new(format!("{name}, times {}: {what}", other.name()), theirs / took_s, "x")
                .aiming_at(aim)
        }));
    }
    measures
}

impl Starter {
    fn name(self) -> String {
        match self {
            Self::Swarm => "Swarm".to_owned(),
            Self::DockerRun => "docker run".to_owned(),
            Self::Barque(runtime) => format!("Barque with {runtime}"),
        }
    }

    async fn take_turn(
        self,
        wanted: &Wanted,
        counts: &[u32],
        mut note: impl FnMut((Step, f64)),
    ) -> anyhow::Result<()> {
        let orchestrator = match self {
            Self::Swarm => Orchestrator::Swarm(Swarm::start().await?),
            Self::Barque(runtime) => {
                Orchestrator::Barque(Box::new(Installation::start(wanted, runtime, 1).await?))
            }
            Self::DockerRun => {
                counts.iter().copied().map(Step::Create).zip(plain::start(counts).await?).for_each(note);
                return Ok(());
            }
        };
        let lived = orchestrator.live(counts).await;
        // However it went: the Engine is to be as it was.
        orchestrator.stop().await?;
        lived?.into_iter().for_each(&mut note);
        if !wanted.quick {
            let took_s = if let Self::Barque(runtime) = self {
                lost::of_barque(wanted, runtime).await
            } else {
                lost::of_swarm().await
            };
            note((Step::Lose, took_s?));
        }
        Ok(())
    }
}

impl Orchestrator {
    async fn live(&self, counts: &[u32]) -> anyhow::Result<Vec<(Step, f64)>> {
        let mut took = Vec::new();
        for count in counts {
            let name = format!("bench-{count}");
            let begun = Instant::now();
            self.create(&name, *count).await?;
            self.until(&name, *count, |_| true).await?;
            took.push((Step::Create(*count), begun.elapsed().as_secs_f64()));
        }
        let name = format!("bench-{UPDATED}");
        if !counts.contains(&UPDATED) {
            self.create(&name, UPDATED).await?;
            self.until(&name, UPDATED, |_| true).await?;
        }
        let before = self.running(&name).await.map_err(crate::control::said)?;
        let begun = Instant::now();
        self.redeploy(&name).await?;
        self.until(&name, UPDATED, |now| now.is_disjoint(&before)).await?;
        took.push((Step::Update, begun.elapsed().as_secs_f64()));

        let before = self.running(&name).await.map_err(crate::control::said)?;
        let begun = self.kill_one(&name).await?;
        self.until(&name, UPDATED, |now| *now != before).await?;
        took.push((Step::Kill, begun.elapsed().as_secs_f64()));
        Ok(took)
    }

    /// Waits until so many tasks run, and they are as they should be.
    async fn until(
        &self,
        name: &str,
        count: u32,
        is_right: impl Fn(&BTreeSet<String>) -> bool,
    ) -> anyhow::Result<()> {
        let waited = until(name, PATIENCE, async || {
            let running = self.running(name).await?;
            Ok(u32::try_from(running.len()).is_ok_and(|there| there == count) && is_right(&running))
        });
        waited.await.map(drop)
    }

    async fn create(&self, name: &str, count: u32) -> anyhow::Result<()> {
        match self {
            Self::Swarm(swarm) => swarm.create(name, count).await,
            Self::Barque(installation) => installation.create(name, count).await,
        }
    }

    async fn redeploy(&self, name: &str) -> anyhow::Result<()> {
        match self {
            Self::Swarm(swarm) => swarm.redeploy(name).await,
            Self::Barque(installation) => installation.control.redeploy(name).await,
        }
    }

    /// Ids of the tasks that run and should.
    async fn running(&self, name: &str) -> Result<BTreeSet<String>, Status> {
        match self {
            Self::Swarm(swarm) => {
                let tasks =
                    swarm.tasks(name).await.map_err(|error| Status::unavailable(format!("{error:#}")))?;
                Ok(tasks.into_iter().map(|task| task.id).collect())
            }
            Self::Barque(installation) => installation.running(name).await,
        }
    }

    /// Kills the container of any task. Says when.
    async fn kill_one(&self, name: &str) -> anyhow::Result<Instant> {
        match self {
            Self::Swarm(swarm) => swarm.kill_one(name).await,
            Self::Barque(installation) => installation.kill_one(name).await,
        }
    }

    async fn stop(self) -> anyhow::Result<()> {
        match self {
            Self::Swarm(swarm) => swarm.stop().await,
            Self::Barque(installation) => installation.stop().await,
        }
    }
}
