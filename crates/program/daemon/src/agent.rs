//! The `barque agent` command.

mod binary;
mod cleanup;
mod config;
mod error;
mod fleet;
mod identity;
mod images;
mod monitoring;
mod protected_paths;
mod proxy;
mod registries;
mod removal;
mod report;
mod settings;
mod shortages;
mod simulation;
mod span;
mod stop_on_exit;
mod timeouts;

pub use config::MONITORING_ADDR;
pub use config::{AgentFile, RuntimeChoice};
pub use identity::file as identity_file;
pub use removal::remove_tasks;
pub use report::tail as log_tail;

use crate::error::Error;
use crate::self_update::{Update, trial};
use crate::{logging, shutdown, systemd};
use barque_agent::{Agent, AgentBinary, AgentConfig, ImageLoader};
use barque_model::Attribute;
use barque_model::attribute::AGENT_UPDATE;
use barque_proxy_api::ProxyLink;
use barque_runtime::Runtime;
use barque_runtime_docker::DockerRuntime;
use barque_runtime_oci::{OciConfig, OciRuntime, probe};
use barque_runtime_sim::{SimConfig, SimRuntime};
use binary::{InstalledBinary, TRIAL_ROLE};
use clap::Args;
use images::{DockerImages, OciImages};
use settings::Flags;
use std::path::PathBuf;
use std::process::Command;
use std::sync::Arc;
use tokio::runtime::Builder;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;

/// Options of `barque agent`.
#[derive(Debug, Args)]
pub struct AgentOptions {
    /// Configuration file (TOML); see deploy/agent.toml
    #[arg(long, value_name = "FILE", env = "BARQUE_AGENT_CONFIG")]
    pub config: Option<PathBuf>,
    /// File with ECS agent variables, read if it exists
    #[arg(long, value_name = "FILE", env = ECS_CONFIG_VARIABLE, default_value = ECS_CONFIG_FILE)]
    ecs_config: PathBuf,
    #[command(flatten)]
    settings: Flags,
    /// Stop when standard input is closed (for supervisors)
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
    /// Trial run for an agent update: report when a master accepts this agent, stop when standard input is
    /// closed, and leave containers running
    #[arg(long, hide = true)]
    on_trial: bool,
}

/// Environment variable that overrides the path of `ecs.config`.
pub const ECS_CONFIG_VARIABLE: &str = "BARQUE_ECS_CONFIG";
pub const ECS_CONFIG_FILE: &str = "/etc/ecs/ecs.config";

/// Makes a spawned agent ignore the host's `ecs.config`, `ECS_CLUSTER` and `ECS_DATADIR`. Used when starting
/// several agents, each with its own cluster and data directory.
pub fn ignore_host_settings(command: &mut Command) {
    command.env(ECS_CONFIG_VARIABLE, "/dev/null").env_remove("ECS_CLUSTER").env_remove("ECS_DATADIR");
    systemd::detach(command);
}

/// Returns the settings that the agent's service has with the configuration `table`, which `ecs.config`
/// overrides.
///
/// # Errors
///
/// Returns an error if a setting is invalid, or if `zone` or `masters` is missing.
pub fn with_host_settings(table: toml::Table) -> Result<AgentFile, Error> {
    let ecs_config =
        std::env::var_os(ECS_CONFIG_VARIABLE).map_or_else(|| ECS_CONFIG_FILE.into(), PathBuf::from);
    Ok(settings::merge(table, &ecs_config, |_| None, &Flags::default())?.file)
}

/// Returns the cluster into which the agent of `file` registers, if `ecs_config` is its only other source of settings.
pub(crate) fn effective_cluster(file: &AgentFile, ecs_config: &std::path::Path) -> Option<String> {
    let merged = settings::merge(toml::Table::try_from(file).ok()?, ecs_config, |_| None, &Flags::default());
    Some(merged.ok()?.file.cluster)
}

type Driver = (Arc<dyn Runtime>, Option<Arc<dyn ImageLoader>>);

/// Runs the agent until shutdown. Containers keep running unless the host is shutting down or
/// `stop_tasks_on_exit` is set.
pub fn run(options: AgentOptions) -> Result<(), Error> {
    let variable = |name: &str| std::env::var(name).ok();
    let loaded = settings::read(options.config.as_deref(), &options.ecs_config, variable, &options.settings)?;
    let config = loaded.file;

    // Only a process with a single thread can change its user namespace.
    if matches!(config.runtime, RuntimeChoice::Oci | RuntimeChoice::Auto) {
        barque_runtime_oci::acquire_subordinate_ids(&config.data_dir.join("oci"))?;
    }

    let own_log = config.awslogs.agent_log.then(barque_agent::OwnLog::default);
    match own_log.clone() {
        Some(copy) => logging::start_with_copy(config.log_level.unwrap_or_default(), copy),
        None => logging::start(config.log_level.unwrap_or_default()),
    }
    for ignored in loaded.ignored {
        tracing::warn!("{ignored}");
    }
    // Registry requests use TLS, and ring is the only crypto provider in this binary.
    rustls::crypto::ring::default_provider()
        .install_default()
        .map_err(|_| "a TLS provider is already installed")?;
    let _spans = crate::otlp::start("barque-agent", config.name.as_deref());
    let runtime = runtime_builder(&config).enable_all().thread_name("agent").build()?;
    let (program, updates) = InstalledBinary::new(options.config.as_deref())?;
    let path = program.path().to_owned();
    let role = run_with_updates(&options, &config, Arc::new(program), updates, own_log);
    match runtime.block_on(systemd::with_watchdog(role))? {
        None => Ok(()),
        Some(update) => {
            Err(format!("failed to update the agent: {}", TRIAL_ROLE.install_and_exec(&path, &update)).into())
        }
    }
}

/// Returns the runtime builder. A simulated fleet runs on one thread, whose FIFO scheduling keeps delays even
/// across instances.
fn runtime_builder(config: &AgentFile) -> Builder {
    if let (RuntimeChoice::Sim, Some(_)) = (config.runtime, config.instances) {
        return Builder::new_current_thread();
    }
    let mut threads = Builder::new_multi_thread();
    threads.worker_threads(2);
    threads
}

/// Runs the agent, restarting it after each failed update trial. Returns the update to execute, or `None` on
/// shutdown.
async fn run_with_updates(
    options: &AgentOptions,
    config: &AgentFile,
    program: Arc<InstalledBinary>,
    mut updates: mpsc::Receiver<Update>,
    own_log: Option<barque_agent::OwnLog>,
) -> Result<Option<Update>, Error> {
    let stop = shutdown::on_signals()?;
    if options.stop_with_stdin || options.on_trial {
        shutdown::on_stdin_close(stop.clone());
    }
    if let (RuntimeChoice::Sim, Some(count)) = (config.runtime, config.instances) {
        systemd::ready("running");
        return fleet::run(config, count, stop).await.map(|()| None);
    }
    let mut last_update = TRIAL_ROLE.last_update();
    loop {
        let mut agent = AgentConfig { program: updatable(config, &program), ..config.agent_config()? };
        agent.own_log.clone_from(&own_log);
        agent.dns_standby = Some(Arc::new(crate::dns_standby::Launcher));
        agent
            .tasks
            .denied_paths
            .extend(protected_paths::find(options.config.as_deref(), &options.ecs_config));
        let agent =
            AgentConfig { proxy: Some(ProxyLink::default()), ..with_outcome(agent, last_update.as_deref()) };
        let router = monitoring::router(config, &agent);
        let serving = Box::pin(serve(options, config, agent, &mut updates, &stop));
        let Some(update) = monitoring::serve_during(config.monitoring()?, router, serving).await? else {
            return Ok(None);
        };
        match trial::run(TRIAL_ROLE, &update, &stop).await {
            Ok(()) => return Ok(Some(update)),
            Err(reason) => {
                tracing::error!(%reason, "the new binary failed its trial run; continuing with the current binary");
                last_update = Some(format!("FAILED {} {reason}", update.id));
            }
        }
    }
}

/// Returns the update handle, or `None` for the `sim` runtime, whose containers would not survive an update.
fn updatable(config: &AgentFile, program: &Arc<InstalledBinary>) -> Option<Arc<dyn AgentBinary>> {
    (config.runtime != RuntimeChoice::Sim)
        .then(|| Arc::<InstalledBinary>::clone(program) as Arc<dyn AgentBinary>)
}

/// Adds the outcome of the last update as an instance attribute.
fn with_outcome(mut agent: AgentConfig, outcome: Option<&str>) -> AgentConfig {
    let is_allowed = |letter: char| letter.is_ascii_alphanumeric() || " .:/-".contains(letter);
    let value =
        outcome.map(|outcome| outcome.chars().filter(|letter| is_allowed(*letter)).take(128).collect());
    let attribute = value.map(|value: String| Attribute {
        name: AGENT_UPDATE.to_owned(),
        value: Some(value.trim().to_owned()),
    });
    agent.attributes.extend(attribute);
    agent
}

/// Runs the agent once, until shutdown or until an update arrives.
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
        Agent::reject_copy(&AgentConfig { security: security?, ..agent.clone() }).await?;
    }
    let (driver, image_loader) = driver(config).await?;
    tracing::info!(runtime = driver.name(), "selected container runtime");
    warn_about_orphans(config, driver.as_ref()).await;
    let security = tokio::select! {
        // An enrolled agent must proceed even during shutdown, so that the code below also stops its tasks.
        biased;
        security = identity::prepare(config) => security?,
        () = stop.cancelled() => return Ok(None),
    };
    let proxy =
        crate::proxy::supervisor(config, agent.proxy.clone().unwrap_or_default(), Arc::clone(&driver));
    let agent = AgentConfig { image_loader, security: security.clone(), ..agent };
    let welcomed = agent.welcomed.clone();
    let liveness = agent.liveness.clone();
    let discovered_masters = agent.discovered_masters.subscribe();
    let shortages = shortages::run(&config.data_dir, &security, agent.low_resources.clone());
    let run_stop = CancellationToken::new();
    let stopping = forward_stop(stop, &run_stop, agent.host_shutdown.clone());
    let mut run = std::pin::pin!(Agent::run(agent, Arc::clone(&driver), run_stop.clone()));
    let mut rotation = std::pin::pin!(identity::run_rotation(config, &security));
    let mut trial_passed = std::pin::pin!(async {
        welcomed.cancelled().await;
        trial::report_passed();
        std::future::pending::<()>().await;
    });
    systemd::ready("running");
    let update = tokio::select! {
        result = &mut run => { result?; None }
        Some(update) = updates.recv() => Some(update),
        () = &mut rotation => None,
        never = shortages => match never {},
        never = stopping => match never {},
        never = record_masters(config, discovered_masters) => match never {},
        never = Box::pin(proxy.run()) => match never {},
        never = systemd::monitor(async || liveness.ping().await) => match never {},
        () = &mut trial_passed, if options.on_trial => None,
    };
    if update.is_some() {
        run_stop.cancel();
        run.await?;
    } else if config.stop_tasks_on_exit && !options.on_trial {
        crate::proxy::stop(config).await;
        stop_on_exit::stop_all(driver.as_ref()).await?;
    }
    Ok(update)
}

/// Turns a stop signal into the end of only the agent, or of its tasks too if the host is shutting down.
async fn forward_stop(
    signal: &CancellationToken,
    agent_stop: &CancellationToken,
    host_shutdown: CancellationToken,
) -> std::convert::Infallible {
    signal.cancelled().await;

    if systemd::is_host_stopping().await {
        systemd::extend_stop_timeout();
        host_shutdown.cancel();
    } else {
        agent_stop.cancel();
    }

    std::future::pending().await
}

/// Records the addresses of the masters whenever they change. Never returns.
async fn record_masters(
    config: &AgentFile,
    mut discovered: tokio::sync::watch::Receiver<Vec<String>>,
) -> std::convert::Infallible {
    while discovered.changed().await.is_ok() {
        let masters = discovered.borrow_and_update().clone();
        crate::known_masters::write(&config.data_dir, &masters).await;
    }
    std::future::pending().await
}

/// Warns about containers that outlived the data directory. They are not removed yet: only a master can
/// disown them, and joining may require a new token.
async fn warn_about_orphans(config: &AgentFile, runtime: &dyn Runtime) {
    if !matches!(config.read_join_token(), Ok(Some(_))) || identity::file(config).exists() {
        return;
    }
    for container in runtime.list().await.unwrap_or_default() {
        let container = container.id;
        tracing::warn!(%container, "found a container from a deleted data directory; it will be removed after the agent joins");
    }
}

async fn driver(config: &AgentFile) -> Result<Driver, Error> {
    match config.runtime {
        RuntimeChoice::Oci => oci(config).await,
        RuntimeChoice::Docker => docker(config).await,
        RuntimeChoice::Sim => Ok((sim(config), None)),
        RuntimeChoice::Auto => match probe() {
            Ok(_) => oci(config).await,
            Err(reason) => {
                tracing::info!(%reason, "the oci runtime is unavailable on this host; trying Docker Engine");
                docker(config)
                    .await
                    .map_err(|docker_error| format!("oci: {reason}; docker: {docker_error}").into())
            }
        },
    }
}

async fn oci(config: &AgentFile) -> Result<Driver, Error> {
    for warning in probe()?.warnings {
        tracing::warn!(warning, "the oci runtime is available with a limitation");
    }
    let shim = vec![std::env::current_exe()?.into_os_string(), "oci-shim".into()];
    let mut settings = OciConfig::new(config.data_dir.join("oci"), shim);
    if let Some(images) = &config.images_dir {
        settings.images.clone_from(images);
    }
    settings.pull = config.pull_options()?;
    settings.dynamic_ports = config.dynamic_ports()?.unwrap_or(settings.dynamic_ports);
    config.apply_to_bridge(&mut settings.bridge)?;
    let runtime = OciRuntime::open(settings).await?;
    let images = OciImages(runtime.images().clone());
    Ok((Arc::new(runtime), Some(Arc::new(images))))
}

async fn docker(config: &AgentFile) -> Result<Driver, Error> {
    if !registries::settings(&config.registries)?.is_empty() {
        tracing::warn!(
            "only the credentials in `[registries]` apply to Docker Engine; configure registry TLS in \
             the Docker daemon"
        );
    }
    if config.http_proxy.is_some() || config.https_proxy.is_some() {
        tracing::warn!(
            "Docker Engine pulls images itself and does not use this agent's proxy: set \"proxies\" \
             in /etc/docker/daemon.json, or HTTP_PROXY and HTTPS_PROXY in its service, and restart it"
        );
    }
    let runtime = Arc::new(DockerRuntime::connect(config.docker_config()?).await?);
    Ok((Arc::<DockerRuntime>::clone(&runtime), Some(Arc::new(DockerImages(runtime)))))
}

fn sim(config: &AgentFile) -> Arc<dyn Runtime> {
    let instance = config.data_dir.display().to_string();
    let simulation = config.simulation.clone().unwrap_or_default();
    Arc::new(SimRuntime::new(SimConfig { instance, ..simulation.config() }))
}
