//! Measures container start time of both runtimes, `docker run` and `runc`, interleaved on the same host.
//!
//! Each container runs a sleeping program in its own task, without a network because `runc` provides none. It
//! counts as started when the start call returns. Every starter starts the same number with the same
//! concurrency, and their order rotates each round.

mod runc;

use crate::load::median;
use crate::measure::Measure;
use crate::options::BenchOptions;
use crate::peers::{run, sibling_binary};
use crate::subprocess::run_command;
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

/// Number of concurrent container starts.
const START_CONCURRENCY: usize = 4;
/// Image of all measured containers. Swarm and agents contact the registry before they use a cached image.
/// This address refuses connections immediately, whereas an unknown host name would add seconds of DNS
/// lookups.
pub(crate) const IMAGE: &str = "127.0.0.1:1/bench:1";
/// Target start rate, relative to Docker Engine.
const TARGET_VS_DOCKER: f64 = 5.0;

/// A way to start containers.
enum Starter {
    /// One of Barque's runtimes.
    Runtime(Arc<dyn Runtime>),
    /// The `docker run` command.
    DockerRun,
    Runc(Runc),
}

/// Results of one round.
struct Sample {
    per_second: f64,
    latencies_ms: Vec<f64>,
}

/// Measures start rate and latency for each available starter.
pub(crate) fn measure(options: &BenchOptions) -> anyhow::Result<Vec<Measure>> {
    let (rounds, count) = if options.quick { (1, 12) } else { (3, 40) };
    run(async {
        let directory = tempfile::tempdir()?;
        let starters = starters(options.program.clone(), &directory).await?;
        let mut samples: Vec<Vec<Sample>> = starters.iter().map(|_| Vec::new()).collect();
        for round in 0..rounds {
            for turn in 0..starters.len() {
                let index = (turn + round) % starters.len();
                let (name, starter) = &starters[index];
                let sample = start_all(starter, count).await.with_context(|| name.to_owned())?;
                samples[index].push(sample);
            }
        }
        if starters.iter().any(|(name, _)| name.starts_with("docker")) {
            remove_image().await;
        }
        Ok(comparison(&starters, &samples))
    })
}

type Named = (&'static str, Arc<Starter>);

/// Returns the available starters, and reports those that are skipped.
async fn starters(program: Option<PathBuf>, directory: &TempDir) -> anyhow::Result<Vec<Named>> {
    let sleeper = sleeper::EXECUTABLE;
    let oci = oci(program.map_or_else(sibling_binary, Ok)?, directory.path(), sleeper).await?;
    let mut starters = vec![("oci", oci)];
    match docker(directory.path(), sleeper).await {
        Ok(engine) => starters.extend([("docker", engine), ("docker run", Starter::DockerRun)]),
        Err(reason) => eprintln!("start: without Docker: {reason:#}"),
    }
    match Runc::prepare(directory.path(), sleeper).await {
        Ok(runc) => starters.push(("runc", Starter::Runc(runc))),
        Err(reason) => eprintln!("start: without runc: {reason:#}"),
    }
    Ok(starters.into_iter().map(|(name, starter)| (name, Arc::new(starter))).collect())
}

async fn oci(program: PathBuf, directory: &Path, sleeper: &[u8]) -> anyhow::Result<Starter> {
    if !nix::unistd::geteuid().is_root() {
        bail!("this suite requires root, for cgroups and runc");
    }
    let config = OciConfig::new(directory.join("oci"), vec![program.into(), "oci-shim".into()]);
    let runtime = OciRuntime::open(config).await?;
    runtime.images().build(IMAGE, &recipe(sleeper))?;
    Ok(Starter::Runtime(Arc::new(runtime)))
}

async fn docker(directory: &Path, sleeper: &[u8]) -> anyhow::Result<Starter> {
    let mut config = DockerConfig::from_env()?;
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

/// Builds the image in the store that the `oci` agents of `barque dev` use.
pub(crate) fn prepare(data_dir: &Path) -> anyhow::Result<()> {
    let recipe = recipe(sleeper::EXECUTABLE);
    let images = ImageStore::open(data_dir.join("images"));
    images.and_then(|images| images.build(IMAGE, &recipe)).map(drop).map_err(anyhow::Error::from)
}

/// Imports the image into Docker if it is not there yet.
pub(crate) async fn import() -> anyhow::Result<()> {
    if run_command("docker", &["image", "inspect", IMAGE]).await.is_ok() {
        return Ok(());
    }
    let directory = tempfile::tempdir()?;
    docker(directory.path(), sleeper::EXECUTABLE).await.map(drop)
}

/// Removes the image from Docker.
pub(crate) async fn remove_image() {
    if let Err(error) = run_command("docker", &["image", "rm", IMAGE]).await {
        eprintln!("the Engine keeps an image: {error:#}");
    }
}

/// Starts `count` containers and then removes them. Only the starts are timed.
async fn start_all(starter: &Arc<Starter>, count: usize) -> anyhow::Result<Sample> {
    let next = Arc::new(AtomicUsize::new(0));
    let start_time = Instant::now();
    let mut workers = JoinSet::new();
    for _ in 0..START_CONCURRENCY {
        let starter = Arc::clone(starter);
        let next = Arc::clone(&next);
        workers.spawn(async move {
            let mut started = Vec::new();
            while next.fetch_add(1, Ordering::Relaxed) < count {
                let start_time = Instant::now();
                let name = format!("{:032x}", rand::random::<u128>());
                starter.start(&name).await?;
                started.push((name, start_time.elapsed().as_secs_f64() * 1000.0));
            }
            anyhow::Ok(started)
        });
    }
    let mut started = Vec::new();
    while let Some(result) = workers.join_next().await {
        started.extend(result??);
    }
    let elapsed = start_time.elapsed();
    for (name, _) in &started {
        starter.remove(name).await?;
    }
    #[expect(clippy::cast_precision_loss, reason = "the container count is small")]
    let per_second = count as f64 / elapsed.as_secs_f64();
    Ok(Sample {
        per_second,
        latencies_ms: started.into_iter().map(|(_, latencies_ms)| latencies_ms).collect(),
    })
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
                run_command("docker", &["run", "--detach", "--network", "none", "--name", name, IMAGE]).await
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
            Self::DockerRun => run_command("docker", &["rm", "--force", name]).await,
            Self::Runc(runc) => runc.remove(name).await,
        }
    }
}

fn comparison(starters: &[Named], samples: &[Vec<Sample>]) -> Vec<Measure> {
    let rate = |samples: &[Sample]| median(samples.iter().map(|sample| sample.per_second).collect());
    let mut measures = Vec::new();
    for ((name, _), samples) in starters.iter().zip(samples) {
        let latencies_ms = samples.iter().flat_map(|sample| sample.latencies_ms.iter().copied()).collect();
        measures.push(Measure::new(format!("containers started: {name}"), rate(samples), "/s"));
        measures.push(Measure::new(
            format!("container start latency: {name}, median"),
            median(latencies_ms),
            "ms",
        ));
    }
    let Some(oci_rate) = samples.first().map(|samples| rate(samples)) else { return measures };
    for ((name, _), samples) in starters.iter().zip(samples).skip(1) {
        let ratio = Measure::new(
            format!("containers started: oci, relative to {name}"),
            oci_rate / rate(samples),
            "x",
        );
        measures.push(if name.starts_with("docker") { ratio.with_target(TARGET_VS_DOCKER) } else { ratio });
    }
    measures
}
