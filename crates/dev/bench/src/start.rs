//! How fast containers start: through both runtimes, beside `docker run` and `runc`, in turns on the same machine.
//!
//! A container is a program that sleeps, in a task of its own and without a network, for `runc` gives none. It has started when whoever
//! was asked says so. Each starter gets the same number of them, some at a time; who comes first changes with each round.

mod runc;

use crate::load::median;
use crate::measure::Measure;
use crate::options::Wanted;
use crate::peers::{beside_this, run};
use crate::subprocess::said;
use anyhow::{Context, bail};
use barque_image::{ImageFile, ImageRecipe, ImageStore};
use barque_runtime::{ContainerId, ContainerSpec, NetworkMode, Runtime, SandboxSpec, TaskKey};
use barque_runtime_docker::sleeper;
use barque_runtime_docker::{DockerConfig, DockerRuntime};
use barque_runtime_oci::{OciConfig, OciRuntime};
use runc::Runc;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};
use tempfile::TempDir;
use tokio::task::JoinSet;
use tokio::time::Instant;

/// Containers that are being started at once.
const AT_ONCE: usize = 4;
/// The image of all containers that are measured. Swarm and agents ask its registry before they take what the Engine has: this one
/// refuses at once, where a name would cost seconds until no name server knows it.
pub(crate) const IMAGE: &str = "127.0.0.1:1/bench:1";
/// What we want: so many times the rate of a Docker Engine.
const TIMES_ENGINE: f64 = 5.0;

/// Who starts containers.
enum Starter {
    /// One of our runtimes.
    Runtime(Arc<dyn Runtime>),
    /// The command of people.
    DockerRun,
    Runc(Runc),
}

/// What a round came to.
struct Sample {
    per_second: f64,
    took_ms: Vec<f64>,
}

/// Starts a second and how long each takes, for each starter that is here.
pub(crate) fn measure(wanted: &Wanted) -> anyhow::Result<Vec<Measure>> {
    let (rounds, count) = if wanted.quick { (1, 12) } else { (3, 40) };
    run(async {
        let directory = tempfile::tempdir()?;
        let starters = starters(wanted.program.clone(), &directory).await?;
        let mut samples: Vec<Vec<Sample>> = starters.iter().map(|_| Vec::new()).collect();
        for round in 0..rounds {
            for turn in 0..starters.len() {
                let at = (turn + round) % starters.len();
                let (name, starter) = &starters[at];
                let sample = start_all(starter, count).await.with_context(|| name.to_owned())?;
                samples[at].push(sample);
            }
        }
        if starters.iter().any(|(name, _)| name.starts_with("docker")) {
            forget_image().await;
        }
        Ok(compared(&starters, &samples))
    })
}

type Named = (&'static str, Arc<Starter>);

/// All that are here. What is missing is said, and left out.
async fn starters(program: Option<PathBuf>, directory: &TempDir) -> anyhow::Result<Vec<Named>> {
    let sleeper = sleeper::EXECUTABLE;
    let oci = oci(program.map_or_else(beside_this, Ok)?, directory.path(), sleeper).await?;
    let mut starters = vec![("oci", oci)];
    match docker(directory.path(), sleeper).await {
        Ok(engine) => starters.extend([("docker", engine), ("docker run", Starter::DockerRun)]),
        Err(why) => eprintln!("start: without Docker: {why:#}"),
    }
    match Runc::prepare(directory.path(), sleeper).await {
        Ok(runc) => starters.push(("runc", Starter::Runc(runc))),
        Err(why) => eprintln!("start: without runc: {why:#}"),
    }
    Ok(starters.into_iter().map(|(name, starter)| (name, Arc::new(starter))).collect())
}

async fn oci(program: PathBuf, directory: &Path, sleeper: &[u8]) -> anyhow::Result<Starter> {
    if !nix::unistd::geteuid().is_root() {
        bail!("starts are compared as root: others have no control groups, and no runc");
    }
    let config = OciConfig::new(directory.join("oci"), vec![program.into(), "oci-shim".into()]);
    let runtime = OciRuntime::open(config).await?;
    runtime.images().build(IMAGE, &recipe(sleeper))?;
    Ok(Starter::Runtime(Arc::new(runtime)))
}

async fn docker(directory: &Path, sleeper: &[u8]) -> anyhow::Result<Starter> {
    let mut config = DockerConfig::of_environment()?;
    config.owner = directory.display().to_string();
    (config.log_dir, config.image_dir) = (directory.join("logs"), directory.join("images"));
    DockerRuntime::probe(&config).await?;
    let runtime = DockerRuntime::connect(config).await?;
    let mut header = tar::Header::new_gnu();
    header.set_mode(0o755);
    header.set_size(sleeper.len() as u64);
    let mut archive = tar::Builder::new(Vec::new());
    let appended = archive.append_data(&mut header, sleeper::PATH.trim_start_matches('/'), sleeper);
    let archive = appended.and_then(|()| archive.into_inner())?;
    let changes = [format!("CMD [\"{}\"]", sleeper::PATH)];
    runtime.import_image(IMAGE, archive.into(), &changes).await?;
    Ok(Starter::Runtime(Arc::new(runtime)))
}

fn recipe(sleeper: &[u8]) -> ImageRecipe {
    let file = ImageFile { path: sleeper::PATH.to_owned(), contents: sleeper.to_vec(), mode: 0o755 };
    ImageRecipe { files: vec![file], command: vec![sleeper::PATH.to_owned()], ..ImageRecipe::default() }
}

/// Puts the image where the agents of `barque dev` with the runtime `oci` look for it.
pub(crate) fn prepare(data_dir: &Path) -> anyhow::Result<()> {
    let recipe = recipe(sleeper::EXECUTABLE);
    let images = ImageStore::open(data_dir.join("images"));
    images.and_then(|images| images.build(IMAGE, &recipe)).map(drop).map_err(anyhow::Error::from)
}

/// Gives the image to the Engine, unless it has it.
pub(crate) async fn import() -> anyhow::Result<()> {
    if said("docker", &["image", "inspect", IMAGE]).await.is_ok() {
        return Ok(());
    }
    let directory = tempfile::tempdir()?;
    docker(directory.path(), sleeper::EXECUTABLE).await.map(drop)
}

/// Takes the image from the Engine again.
pub(crate) async fn forget_image() {
    if let Err(error) = said("docker", &["image", "rm", IMAGE]).await {
        eprintln!("the Engine keeps an image: {error:#}");
    }
}

/// Starts so many containers and removes them again, which is not counted.
async fn start_all(starter: &Arc<Starter>, count: usize) -> anyhow::Result<Sample> {
    let next = Arc::new(AtomicUsize::new(0));
    let begun = Instant::now();
    let mut workers = JoinSet::new();
    for _ in 0..AT_ONCE {
        let (starter, next) = (Arc::clone(starter), Arc::clone(&next));
        workers.spawn(async move {
            let mut started = Vec::new();
            while next.fetch_add(1, Ordering::Relaxed) < count {
                let begun = Instant::now();
                let name = format!("{:032x}", rand::random::<u128>());
                starter.start(&name).await?;
                started.push((name, begun.elapsed().as_secs_f64() * 1000.0));
            }
            anyhow::Ok(started)
        });
    }
    let mut started = Vec::new();
    while let Some(worked) = workers.join_next().await {
        started.extend(worked??);
    }
    let took = begun.elapsed();
    for (name, _) in &started {
        starter.remove(name).await?;
    }
    #[expect(clippy::cast_precision_loss, reason = "no bench starts so many containers")]
    let per_second = count as f64 / took.as_secs_f64();
    Ok(Sample { per_second, took_ms: started.into_iter().map(|(_, took_ms)| took_ms).collect() })
}

impl Starter {
    async fn start(&self, name: &str) -> anyhow::Result<()> {
        match self {
            Self::Runtime(runtime) => {
                let task = TaskKey(name.to_owned());
                let sandbox = SandboxSpec {
                    task: task.clone(),
                    family: "bench".to_owned(),
                    revision: 1,
                    network_mode: NetworkMode::None,
                    ..SandboxSpec::default()
                };
                let id = ContainerId { task, name: "main".to_owned() };
                let container =
                    ContainerSpec { id: id.clone(), image: IMAGE.to_owned(), ..ContainerSpec::default() };
                let start = async {
                    runtime.create_sandbox(&sandbox).await?;
                    runtime.create_container(&container).await?;
                    runtime.start_container(&id).await
                };
                start.await.map(drop).map_err(anyhow::Error::from)
            }
            Self::DockerRun => {
                said("docker", &["run", "--detach", "--network", "none", "--name", name, IMAGE]).await
            }
            Self::Runc(runc) => runc.start(name).await,
        }
    }

    async fn remove(&self, name: &str) -> anyhow::Result<()> {
        match self {
            Self::Runtime(runtime) => {
                let removed = runtime.remove_sandbox(&TaskKey(name.to_owned())).await;
                removed.map_err(anyhow::Error::from)
            }
            Self::DockerRun => said("docker", &["rm", "--force", name]).await,
            Self::Runc(runc) => runc.remove(name).await,
        }
    }
}

fn compared(starters: &[Named], samples: &[Vec<Sample>]) -> Vec<Measure> {
    let rate = |samples: &[Sample]| median(samples.iter().map(|sample| sample.per_second).collect());
    let mut measures = Vec::new();
    for ((name, _), samples) in starters.iter().zip(samples) {
        let took_ms = samples.iter().flat_map(|sample| sample.took_ms.iter().copied()).collect();
        measures.push(Measure::new(format!("containers started: {name}"), rate(samples), "/s"));
        measures.push(Measure::new(format!("a container started: {name}, median"), median(took_ms), "ms"));
    }
    let Some(ours) = samples.first().map(|samples| rate(samples)) else { return measures };
    for ((name, _), samples) in starters.iter().zip(samples).skip(1) {
        let times = Measure::new(format!("containers started: oci, times {name}"), ours / rate(samples), "x");
        measures.push(if name.starts_with("docker") { times.aiming_at(TIMES_ENGINE) } else { times });
    }
    measures
}
