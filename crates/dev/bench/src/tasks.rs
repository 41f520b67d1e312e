//! Compares services with Docker Swarm, on the same daemon and image: time to start all tasks, to replace
//! them one by one, and to recover from a killed container or a lost host.
//!
//! Containers use the host network, which has no setup cost in either system. Each orchestrator is polled for
//! its running tasks at the same interval.

mod barque;
mod lost;
mod plain;
pub(crate) mod scale_up;
mod swarm;

use crate::control::until;
use crate::load::median;
use crate::measure::Measure;
use crate::options::BenchOptions;
use crate::peers::run;
use crate::start::{import, remove_image};
use barque::Installation;
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use swarm::Swarm;
use tokio::time::Instant;
use tonic::Status;

const UPDATE_TASKS: u32 = 10;
const WAIT: (Duration, Duration) = (Duration::from_secs(300), Duration::from_millis(20));
/// Target speed of the `oci` runtime, relative to Swarm.
const TARGET_VS_SWARM: f64 = 5.0;
/// Target speed of the `docker` runtime, relative to plain `docker run`.
const TARGET_VS_DOCKER: f64 = 0.9;

/// The orchestrator under test. Only one runs at a time.
enum Orchestrator {
    Swarm(Swarm),
    Barque(Box<Installation>),
}

/// A way to start containers.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Starter {
    Swarm,
    DockerRun,
    /// Barque with the given runtime.
    Barque(&'static str),
}

const ALL: [Starter; 4] =
    [Starter::Swarm, Starter::DockerRun, Starter::Barque("docker"), Starter::Barque("oci")];

/// A timed step.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Step {
    Create(u32),
    Update,
    Kill,
    Lose,
}

pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    let counts = options.sizes(if options.quick { &[10] } else { &[10, 50, 100] });
    run(async {
        import().await?;
        let mut timings: BTreeMap<(Step, Starter), Vec<f64>> = BTreeMap::new();
        for round in 0..options.rounds() {
            for starter in ALL.into_iter().cycle().skip(round).take(ALL.len()) {
                let record = |(step, elapsed_s)| timings.entry((step, starter)).or_default().push(elapsed_s);
                if let Err(reason) = starter.run_steps(options, &counts, record).await {
                    // Continue with the other rounds.
                    eprintln!("tasks: {}, round {round}: {reason:#}", starter.name());
                }
            }
        }
        remove_image().await;
        Ok(comparison(&timings.into_iter().map(|(label, elapsed_s)| (label, median(elapsed_s))).collect()))
    })
}

fn comparison(timings: &BTreeMap<(Step, Starter), f64>) -> Vec<Measure> {
    let mut measures = Vec::new();
    for (&(step, starter), &elapsed_s) in timings {
        let label = match step {
            Step::Create(count) => format!("{count} tasks created until all are running"),
            Step::Update => format!("{UPDATE_TASKS} tasks replaced one by one"),
            Step::Kill => "container killed until its replacement is running".to_owned(),
            Step::Lose => "host lost until its tasks are replaced".to_owned(),
        };
        let name = starter.name();
        measures.push(Measure::new(format!("{label}: {name}"), elapsed_s, "s"));
        let (other, target) = match starter {
            Starter::Barque("oci") => (Starter::Swarm, TARGET_VS_SWARM),
            Starter::Barque(_) => (Starter::DockerRun, TARGET_VS_DOCKER),
            Starter::Swarm | Starter::DockerRun => continue,
        };
        measures.extend(timings.get(&(step, other)).map(|baseline_s| {
            Measure::new(
                format!("{name}, speed relative to {}: {label}", other.name()),
                baseline_s / elapsed_s,
                "x",
            )
            .with_target(target)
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

    async fn run_steps(
        self,
        options: &BenchOptions,
        counts: &[u32],
        mut record: impl FnMut((Step, f64)),
    ) -> anyhow::Result<()> {
        let orchestrator = match self {
            Self::Swarm => Orchestrator::Swarm(Swarm::start().await?),
            Self::Barque(runtime) => {
                Orchestrator::Barque(Box::new(Installation::start(options, runtime, 1).await?))
            }
            Self::DockerRun => {
                counts.iter().copied().map(Step::Create).zip(plain::start(counts).await?).for_each(record);
                return Ok(());
            }
        };
        let results = orchestrator.run_lifecycle(counts).await;
        // Clean up the daemon even if a step failed.
        orchestrator.stop().await?;
        results?.into_iter().for_each(&mut record);
        if !options.quick {
            let elapsed_s = if let Self::Barque(runtime) = self {
                lost::measure_barque(options, runtime).await
            } else {
                lost::measure_swarm().await
            };
            record((Step::Lose, elapsed_s?));
        }
        Ok(())
    }
}

impl Orchestrator {
    async fn run_lifecycle(&self, counts: &[u32]) -> anyhow::Result<Vec<(Step, f64)>> {
        let mut timings = Vec::new();
        for count in counts {
            let name = format!("bench-{count}");
            let started = Instant::now();
            self.create(&name, *count).await?;
            self.until(&name, *count, |_| true).await?;
            timings.push((Step::Create(*count), started.elapsed().as_secs_f64()));
        }
        let name = format!("bench-{UPDATE_TASKS}");
        if !counts.contains(&UPDATE_TASKS) {
            self.create(&name, UPDATE_TASKS).await?;
            self.until(&name, UPDATE_TASKS, |_| true).await?;
        }
        let before = self.running(&name).await.map_err(crate::control::status_message)?;
        let started = Instant::now();
        self.redeploy(&name).await?;
        self.until(&name, UPDATE_TASKS, |current| current.is_disjoint(&before)).await?;
        timings.push((Step::Update, started.elapsed().as_secs_f64()));

        let before = self.running(&name).await.map_err(crate::control::status_message)?;
        let started = self.kill_one(&name).await?;
        self.until(&name, UPDATE_TASKS, |current| *current != before).await?;
        timings.push((Step::Kill, started.elapsed().as_secs_f64()));
        Ok(timings)
    }

    /// Waits until exactly `count` tasks are running and their IDs satisfy `condition`.
    async fn until(
        &self,
        name: &str,
        count: u32,
        condition: impl Fn(&BTreeSet<String>) -> bool,
    ) -> anyhow::Result<()> {
        let waited = until(name, WAIT, async || {
            let running = self.running(name).await?;
            Ok(u32::try_from(running.len()).is_ok_and(|actual| actual == count) && condition(&running))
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

    /// Returns the IDs of the tasks whose actual and desired status is running.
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

    /// Kills the container of an arbitrary task and returns the time of the kill.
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
