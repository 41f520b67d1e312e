//! The role of an agent.

mod cleanup;
mod config;
mod error;
mod fleet;
mod identity;
mod images;
mod last_stop;
mod program;
mod protected_paths;
mod registries;
mod report;
mod settings;
mod simulation;
mod span;
mod timeouts;

pub(crate) use config::{AgentFile, RuntimeChoice};
pub(crate) use identity::file as identity_file;

use crate::error::Error;
use crate::program::{Update, trial};
use crate::{logging, shutdown};
use barque_agent::{Agent, AgentConfig, ImageLoader, Program};
use barque_model::Attribute;
use barque_model::attribute::AGENT_UPDATE;
use barque_runtime::Runtime;
use barque_runtime_docker::DockerRuntime;
use barque_runtime_oci::{OciConfig, OciRuntime, probe};
use barque_runtime_sim::{SimConfig, SimRuntime};
use clap::Args;
use images::{DockerImages, OciImages};
use program::{Installed, PART};
use settings::Flags;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Options of `barque agent`.
#[derive(Debug, Args)]
pub(crate) struct AgentOptions {
    /// Configuration file (TOML): see deploy/agent.toml
    #[arg(long, value_name = "FILE", env = "BARQUE_AGENT_CONFIG")]
    config: Option<PathBuf>,
    /// Variables of ECS's agent, read if the file is there
    #[arg(long, value_name = "FILE", env = ECS_CONFIG_VARIABLE, default_value = "/etc/ecs/ecs.config")]
    ecs_config: PathBuf,
    #[command(flatten)]
    settings: Flags,
    /// Stop when standard input ends: for supervisors
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
    /// Say so when a master has accepted this agent, stop when standard input ends, and leave containers alone: for an agent that
    /// tries another program in its place
    #[arg(long, hide = true)]
    on_trial: bool,
}

/// Names another file with variables of ECS's agent.
const ECS_CONFIG_VARIABLE: &str = "BARQUE_ECS_CONFIG";

/// Lets an agent that is about to be started go by its file, whatever this machine and this shell say: for whoever starts several,
/// each with a cluster and a directory of its own.
pub(crate) fn by_its_file(command: &mut Command) {
    command.env(ECS_CONFIG_VARIABLE, "/dev/null").env_remove("ECS_CLUSTER").env_remove("ECS_DATADIR");
}

type Driver = (Arc<dyn Runtime>, Option<Arc<dyn ImageLoader>>);

/// Runs an agent until it is told to stop. Containers run on, unless the file says otherwise.
pub(crate) fn run(options: AgentOptions) -> Result<(), Error> {
    let variable = |name: &str| {
        let is_proxy = name.ends_with("_PROXY");
        // Many programs know these in small letters only.
        std::env::var(name)
            .ok()
            .or_else(|| std::env::var(name.to_ascii_lowercase()).ok().filter(|_| is_proxy))
    };
    let told = settings::read(options.config.as_deref(), &options.ecs_config, variable, &options.settings)?;
    let config = told.file;
    logging::start(config.log_level.unwrap_or_default());
    for ignored in told.ignored {
        tracing::warn!("{ignored}");
    }
    // Registries are asked over TLS; ring is the one provider in this program.
    rustls::crypto::ring::default_provider()
        .install_default()
        .map_err(|_| "a TLS provider is installed already")?;
    let runtime = threads(&config).enable_all().thread_name("agent").build()?;
    let (program, updates) = Installed::new(options.config.as_deref())?;
    let path = program.path().to_owned();
    let role = live(&options, &config, Arc::new(program), updates);
    match runtime.block_on(role)? {
        None => Ok(()),
        Some(update) => Err(format!("the update failed: {}", PART.become_new(&path, &update)).into()),
    }
}

/// The instances of a simulated fleet take turns on one thread, strictly in order: none waits much longer than the others.
fn threads(config: &AgentFile) -> Builder {
    if let (RuntimeChoice::Sim, Some(_)) = (config.runtime, config.instances) {
        return Builder::new_current_thread();
    }
    let mut threads = Builder::new_multi_thread();
    threads.worker_threads(2);
    threads
}

/// The agent with all updates that it gets; the one that this process is to become, if that is how it ends.
async fn live(
    options: &AgentOptions,
    config: &AgentFile,
    program: Arc<Installed>,
    mut updates: mpsc::Receiver<Update>,
) -> Result<Option<Update>, Error> {
    let stop = shutdown::on_signals()?;
    if options.stop_with_stdin || options.on_trial {
        shutdown::with_parent(stop.clone());
    }
    if let (RuntimeChoice::Sim, Some(count)) = (config.runtime, config.instances) {
        return fleet::run(config, count, stop).await.map(|()| None);
    }
    let mut last_update = PART.last_update();
    loop {
        let mut agent = AgentConfig { program: updatable(config, &program), ..config.agent()? };
        agent
            .tasks
            .denied_paths
            .extend(protected_paths::find(options.config.as_deref(), &options.ecs_config));
        let agent = with_outcome(agent, last_update.as_deref());
        let Some(update) = serve(options, config, agent, &mut updates, &stop).await? else { return Ok(None) };
        match trial::run(PART, &update, &stop).await {
            Ok(()) => return Ok(Some(update)),
            Err(why) => {
                tracing::error!(%why, "the new program is no good as agent: going on with the old one");
                last_update = Some(format!("FAILED {} {why}", update.id));
            }
        }
    }
}

/// Simulated containers live in the agent: they would not run on.
fn updatable(config: &AgentFile, program: &Arc<Installed>) -> Option<Arc<dyn Program>> {
    (config.runtime != RuntimeChoice::Sim).then(|| Arc::<Installed>::clone(program) as Arc<dyn Program>)
}

/// Lets the instance tell how the last update went.
fn with_outcome(mut agent: AgentConfig, outcome: Option<&str>) -> AgentConfig {
    let plain = |letter: char| letter.is_ascii_alphanumeric() || " .:/-".contains(letter);
    let value = outcome.map(|outcome| outcome.chars().filter(|letter| plain(*letter)).take(128).collect());
    let attribute = value.map(|value: String| Attribute {
        name: AGENT_UPDATE.to_owned(),
        value: Some(value.trim().to_owned()),
    });
    agent.attributes.extend(attribute);
    agent
}

/// One life of the agent: until it is told to stop, or to make way for an update.
async fn serve(
    options: &AgentOptions,
    config: &AgentFile,
    agent: AgentConfig,
    updates: &mut mpsc::Receiver<Update>,
    stop: &CancellationToken,
) -> Result<Option<Update>, Error> {
    if Agent::is_copy(&agent) {
        let Some(security) = stop.run_until_cancelled(identity::prepare(config)).await else {
            return Ok(None);
        };
        Agent::refuse_copy(&AgentConfig { security: security?, ..agent.clone() }).await?;
    }
    let (driver, image_loader) = driver(config).await?;
    tracing::info!(runtime = driver.name(), "containers run by this");
    warn_of_leftovers(config, driver.as_ref()).await;
    let security = tokio::select! {
        // An agent that has a certificate is told to stop below, where that ends its tasks too.
        biased;
        security = identity::prepare(config) => security?,
        () = stop.cancelled() => return Ok(None),
    };
    let agent = AgentConfig { image_loader, security: security.clone(), ..agent };
    let welcomed = agent.welcomed.clone();
    let file = identity::file(config);
    let life = stop.child_token();
    let mut run = std::pin::pin!(Agent::run(agent, Arc::clone(&driver), life.clone()));
    let mut keep = std::pin::pin!(identity::keep(&file, &config.masters, &security));
    let mut passed = std::pin::pin!(async {
        welcomed.cancelled().await;
        trial::pass();
        std::future::pending::<()>().await;
    });
    let update = tokio::select! {
        ended = &mut run => { ended?; None }
        Some(update) = updates.recv() => Some(update),
        () = &mut keep => None,
        () = &mut passed, if options.on_trial => None,
    };
    if update.is_some() {
        life.cancel();
        run.await?;
    } else if config.stop_tasks_on_exit && !options.on_trial {
        last_stop::stop_all(driver.as_ref()).await?;
    }
    Ok(update)
}

/// Reports containers that outlived the data directory. Joining may wait for a new token, and only a master can disown them.
async fn warn_of_leftovers(config: &AgentFile, runtime: &dyn Runtime) {
    if config.join_token.is_none() || identity::file(config).exists() {
        return;
    }
    for container in runtime.list().await.unwrap_or_default() {
        let container = container.id;
        tracing::warn!(%container, "found a container of a deleted data directory; it is removed after joining");
    }
}

async fn driver(config: &AgentFile) -> Result<Driver, Error> {
    match config.runtime {
        RuntimeChoice::Oci => oci(config).await,
        RuntimeChoice::Docker => docker(config).await,
        RuntimeChoice::Sim => Ok((sim(config), None)),
        RuntimeChoice::Auto => match probe() {
            Ok(_) => oci(config).await,
            Err(why) => {
                tracing::info!(%why, "the oci runtime does not work here; trying a Docker Engine");
                docker(config).await.map_err(|no_engine| format!("oci: {why}; docker: {no_engine}").into())
            }
        },
    }
}

async fn oci(config: &AgentFile) -> Result<Driver, Error> {
    for warning in probe()?.warnings {
        tracing::warn!(warning, "the oci runtime works with a restriction");
    }
    let shim = vec![std::env::current_exe()?.into_os_string(), "oci-shim".into()];
    let mut settings = OciConfig::new(config.data_dir.join("oci"), shim);
    if let Some(images) = &config.images_dir {
        settings.images.clone_from(images);
    }
    settings.pull = config.pulls()?;
    settings.dynamic_ports = config.dynamic_ports()?.unwrap_or(settings.dynamic_ports);
    settings.bridge.blocks_instance_metadata = config.blocks_instance_metadata();
    let runtime = OciRuntime::open(settings).await?;
    let images = OciImages(runtime.images().clone());
    Ok((Arc::new(runtime), Some(Arc::new(images))))
}

async fn docker(config: &AgentFile) -> Result<Driver, Error> {
    if !registries::settings(&config.registries)?.is_empty() {
        tracing::warn!(
            "a Docker Engine is told only users of `[registries]`: how it reaches them is its own configuration"
        );
    }
    if config.http_proxy.is_some() || config.https_proxy.is_some() {
        tracing::warn!(
            "the Docker Engine pulls images by itself and does not know this agent's proxy: tell it the same one, as \"proxies\" in \
             /etc/docker/daemon.json or as HTTP_PROXY and HTTPS_PROXY of its service, and restart it"
        );
    }
    let runtime = Arc::new(DockerRuntime::connect(config.engine()?).await?);
    Ok((Arc::<DockerRuntime>::clone(&runtime), Some(Arc::new(DockerImages(runtime)))))
}

fn sim(config: &AgentFile) -> Arc<dyn Runtime> {
    let instance = config.data_dir.display().to_string();
    let simulation = config.simulation.clone().unwrap_or_default();
    Arc::new(SimRuntime::new(SimConfig { instance, ..simulation.config() }))
}
