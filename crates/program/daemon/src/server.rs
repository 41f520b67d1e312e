//! The `barque server` command, which runs a master.

mod acme;
mod administrator;
mod background;
pub mod backup;
mod binary;
pub mod blobs;
mod cloudwatch_export;
mod config;
mod config_file;
pub mod efs;
pub mod encryption;
pub mod functions;
mod grants;
mod health_events;
mod join;
pub mod kubernetes;
mod leader_tasks;
pub(crate) mod logs;
mod machines;
mod mail;
pub(crate) mod metrics;
mod monitoring;
mod oidc;
mod ports;
mod registration;
mod revocations;
mod security;
mod service_loops;
pub mod settings;
mod shortages;

pub use config::{MasterConfig, OperatorsConfig, ServerConfig, TimingName, bound_address};
pub use config_file::OfMaster;
pub use machines::{MachinesConfig, kill_user_data};
pub use security::{AWS_CERTIFICATE_EXPIRY_WARNING, CA_EXPIRY_WARNING, aws_certificate, load as security_of};

use crate::error::Error;
use crate::self_update::{Update, trial};
use crate::{descriptors, logging, shutdown, systemd};
use backup::BackupService;
use barque_consensus::{ConsensusConfig, ReadMode, current_cluster_id};
use barque_console::Console;
use barque_control::NodeIdentity;
use barque_dispatcher::{Dispatcher, DispatcherConfig};
use barque_gateway::{Gateway, UserKeys, serve_with_monitoring};
use barque_identity::authorization::AWS_PATH;
use barque_identity::{CertificateAuthority, CertificateIssuer, Clients, Security};
use barque_model::Scope;
use barque_operations::Operations;
use barque_replica::{Replica, ReplicaConfig};
use barque_seal::Sealer;
use barque_service_kit::Services;
use barque_traffic::Traffic;
use binary::InstalledBinary;
use blobs::BlobStores;
use clap::Args;
use leader_tasks::LeaderTasks;
use ports::Ports;
use settings::Settings;
use std::convert::Infallible;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio::task::JoinHandle;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;
use tonic::service::interceptor::InterceptedService;

/// Options of `barque server`.
#[derive(Debug, Args)]
pub struct ServerOptions {
    /// Configuration file (TOML); see deploy/server.toml
    #[arg(long, value_name = "FILE", env = "BARQUE_SERVER_CONFIG")]
    pub config: PathBuf,
    /// Stop when standard input is closed (for supervisors)
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
    /// Trial run for a master update: report when this master has reached the others, and stop when standard
    /// input is closed
    #[arg(long, hide = true)]
    on_trial: bool,
}

/// Time that in-flight requests have to complete at shutdown.
const DRAIN_TIMEOUT: std::time::Duration = std::time::Duration::from_secs(3);

/// Delay before a sole initial member bootstraps. Masters that joined it earlier call it at least twice a
/// second while it is down.
const SOLE_FOUNDER_DELAY: std::time::Duration = std::time::Duration::from_secs(2);

/// Runs a master until shutdown or a fatal error.
pub fn run(options: ServerOptions) -> Result<(), Error> {
    logging::start(logging::Level::default());
    descriptors::raise_limit();
    binary::restore_process_name();

    let config = settings::startup::read_config(&options.config)?;
    let table = settings::read_file(&options.config)?;
    barque_storage::check_format(&config.data_dir)?;
    let _spans = crate::otlp::start("barque-master", Some(&config.name));
    let (binary, mut updates) = InstalledBinary::new(&config)?;
    let path = binary.path().to_owned();
    let pending_trial = binary::pending_trial();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.global_queue_interval(GLOBAL_QUEUE_INTERVAL);
    let runtime = runtime.enable_all().thread_name("master").worker_threads(client_threads()).build()?;
    let exit = runtime.block_on(systemd::with_watchdog(async {
        let stop = shutdown::on_signals()?;
        if options.stop_with_stdin || options.on_trial {
            shutdown::on_stdin_close(stop.clone());
        }
        let mut last_update = binary::TRIAL_ROLE.last_update().unwrap_or_default();
        if let Some(update) = pending_trial {
            match trial::run(binary::TRIAL_ROLE, &update, &stop).await {
                Ok(()) => return Ok(Exit::Exec(update)),
                Err(reason) => {
                    tracing::error!(%reason, "the new binary failed its trial run; continuing with the current binary");
                    last_update = format!("FAILED {} {reason}", update.id);
                }
            }
        }
        let Some(ca_result) = stop.run_until_cancelled(join::ensure_ca_file(&config)).await else {
            return Ok(Exit::Stopped);
        };
        ca_result?;
        let is_interactive = !options.stop_with_stdin && !options.on_trial;
        let context = ProcessContext { binary, last_update, stop, is_interactive, is_on_trial: options.on_trial };
        serve(config, table, context, &mut updates).await
    }))?;
    match exit {
        Exit::Stopped => Ok(()),
        Exit::Restart => Err(format!("failed to restart the master: {}", binary::reexec()).into()),
        Exit::StartTrial(update) => {
            Err(format!("failed to update the master: {}", binary::reexec_for_trial(update)).into())
        }
        Exit::Exec(update) => Err(format!(
            "failed to update the master: {}",
            binary::TRIAL_ROLE.install_and_exec(&path, &update)
        )
        .into()),
    }
}

/// Number of scheduler ticks between polls of tokio's global queue, which holds tasks that overflow a
/// worker's queue or are woken by other threads. With the default of several dozen, some of thousands of
/// sessions would wait for seconds.
const GLOBAL_QUEUE_INTERVAL: u32 = 2;

/// Returns the number of worker threads for clients: half of the cores. The rest are left for consensus, the
/// log, the state machine and the archive.
fn client_threads() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2))
}

/// Why a master stopped without an error.
enum Exit {
    /// Shutdown was requested.
    Stopped,
    /// The installation has changed a setting that the master reads at start-up.
    Restart,
    /// An update arrived and needs a trial run.
    StartTrial(Update),
    /// An update passed its trial run and must be executed.
    Exec(Update),
}

/// Process-level context of a master.
struct ProcessContext {
    binary: InstalledBinary,
    last_update: String,
    stop: CancellationToken,
    /// Whether the process may prompt on its terminal.
    is_interactive: bool,
    is_on_trial: bool,
}

async fn serve(
    config: ServerConfig,
    table: toml::Table,
    context: ProcessContext,
    updates: &mut mpsc::Receiver<Update>,
) -> Result<Exit, Error> {
    let ProcessContext { binary, last_update, stop, is_interactive, is_on_trial } = context;
    let (security, authority) = security::load(&config)?;
    let aws_certificate = aws_certificate(&config)?;
    let (administrator, sealer) = administrator::keys(&config, authority.as_ref())?;
    // Unlock before binding the ports, or agents would wait on a master that is itself waiting for its
    // passphrase.
    let unlocked = stop.run_until_cancelled(unlock(&config, &security, is_interactive)).await;
    let Some((key, configured)) = unlocked.transpose()? else { return Ok(Exit::Stopped) };
    // Bind before opening storage, so that a port conflict fails before recovery starts. Bind after querying
    // the other masters, so that two that start together do not wait for each other.
    let ports = Ports::bind(&config).await?;
    let cluster_id = current_cluster_id(&config.data_dir, &configured)?;
    let replica = start(&config, &cluster_id, &security, key.clone()).await?;
    let blobs = BlobStores::open(&config, &replica, &security, key).await?;
    revocations::apply(&replica, &security);
    replica.consensus().serve(ports.raft)?;
    let is_new = initialize(&config, &replica).await?;
    let dispatcher = start_dispatcher(&config, &cluster_id, &security, last_update, &replica);
    let operations = Operations::new(replica.clone(), scope(&config), Arc::new(dispatcher.clone()));
    let operations = operations.with_binary(Arc::new(binary));
    let operations =
        operations.configure(|master| barque_services::install(blobs.install(master).with_sealer(sealer)));
    let operations = operations.configure(|master| administrator::install_root_key(&config, master));
    let backups =
        BackupService::new(&config.name, &blobs.embedded, &security, &cluster_id, authority.as_ref());
    let settings = Settings::start(&operations, &config, table, &blobs, backups).await?;
    let traffic = Traffic::new(operations.to_context(), security.clone());
    let services = barque_services::build();
    let mut leading = LeaderTasks::start(&settings.subscribe().borrow(), &operations, &services, &traffic)?;
    let is_unattended = !is_on_trial && !config.encryption.needs_manual_unlock();
    let has_key = administrator.is_some();
    let listeners_stop = stop.child_token();
    let credentials = UserKeys::new(operations.to_context(), administrator);
    let (api, gateway) =
        front_ends(&operations, &services, &settings, cluster_id, credentials, listeners_stop.clone());
    let grpc = traffic.add_services(routes(&operations, api, &dispatcher, authority, &gateway));
    let grpc = grpc.add_service(blobs.embedded.service()).add_service(settings.service());
    tracing::info!(name = config.name, zone = config.zone, "master is serving");

    let acceptor = security::aws_acceptor(&security, aws_certificate.as_ref())?;
    let metrics =
        metrics::start(&config, &operations, &dispatcher, &blobs, &security, aws_certificate.clone());
    let monitoring = monitoring::router(&operations, metrics);
    let aws =
        tokio::spawn(serve_with_monitoring(gateway, monitoring, ports.aws, acceptor, listeners_stop.clone()));
    let incoming = security.incoming(ports.grpc, Clients::Any)?;
    let authorization = background::authorization(operations.clone());
    let observer = security::watch_operator_certificates(&replica);
    let grpc =
        tokio::spawn(ports::serve_grpc(authorization, observer, grpc, incoming, listeners_stop.clone()));
    systemd::ready("running");
    let exit = tokio::select! {
        () = stop.cancelled() => Ok(Exit::Stopped),
        reason = replica.halted() => Err(reason),
        Some(update) = updates.recv() => Ok(Exit::StartTrial(update)),
        () = settings.wait_for_restart(is_unattended) => Ok(Exit::Restart),
        never = background::run(&operations, &security, has_key) => match never {},
        never = security::reload_files(&config, &security, aws_certificate.as_deref(), replica.alarms()) => match never {},
        never = background::run_startup(&operations, is_new, is_on_trial) => match never {},
        never = monitor_replica(&config, &security, &replica) => match never {},
        never = shortages::run(&config, &operations, &blobs.embedded) => match never {},
        never = blobs.run() => match never {},
        never = settings.run() => match never {},
        never = leading.follow(settings.subscribe()) => match never {},
    };
    leading.stop_services().await;
    background::flush_audit_trail(&operations).await;
    // Give up leadership first, so that the other masters continue while this one shuts down.
    replica.shutdown().await;
    listeners_stop.cancel();
    leading.stop_configured().await;
    dispatcher.shutdown().await;
    drain(aws, grpc).await?;
    exit.map_err(|reason| format!("the master halted: {reason}").into())
}

/// Founds the Raft cluster if the configuration names its members. Returns whether the cluster is new.
async fn initialize(config: &ServerConfig, replica: &Replica) -> Result<bool, Error> {
    Ok(!config.masters.is_empty() && replica.consensus().initialize(config.initial_members()).await?)
}

/// Returns the key of the data directory and the configured cluster ID. Both can involve a long wait.
async fn unlock(
    config: &ServerConfig,
    security: &Security,
    is_interactive: bool,
) -> Result<(Sealer, String), Error> {
    let key = encryption::open(&config.encryption, &config.data_dir, is_interactive).await?;

    let node_id = config.master().id();
    tokio::task::block_in_place(|| join::release_unused(&config.data_dir, node_id, key.clone()))?;

    Ok((key, join::cluster_id(config, security).await?))
}

/// Builds the native API, and the AWS endpoint with the console.
fn front_ends(
    operations: &Operations,
    services: &Services,
    settings: &Settings,
    cluster_id: String,
    credentials: UserKeys,
    stop: CancellationToken,
) -> (Routes, Gateway) {
    let node = NodeIdentity { cluster_id: cluster_id.clone(), version: env!("CARGO_PKG_VERSION").into() };
    let api = barque_control::routes(
        operations.clone(),
        node,
        barque_services::catalog(services),
        services.clone(),
    );
    let provider = Arc::new(oidc::Provider::new(operations.clone(), settings.subscribe()));
    let console = Console::new(operations.clone(), api.clone(), &cluster_id, provider, stop);
    let credentials = Arc::new(credentials);
    let config = barque_gateway::Config::new(operations.to_context(), credentials.clone());
    let gateway = barque_services::gateway(&config, services)
        .with_routes(barque_services::routes(operations, services))
        .with_routes(cloudwatch_export::router(operations, credentials))
        .with_routes(console.routes())
        .with_signed_routes(console.signed_routes());
    (api, gateway)
}

/// Runs the loops that follow this master's membership and health.
async fn monitor_replica(config: &ServerConfig, security: &Security, replica: &Replica) -> Infallible {
    tokio::select! {
        never = background::record_masters(&config.data_dir, replica) => never,
        never = join::request_membership(config, security, replica) => never,
        never = systemd::monitor(async || replica.consensus().ping().await) => never,
        never = health_events::run(replica, &config.name) => never,
    }
}

/// Waits for the listeners to stop. Watch and log streams that are still open after the timeout are
/// disconnected.
async fn drain(
    aws: JoinHandle<()>,
    grpc: JoinHandle<Result<(), tonic::transport::Error>>,
) -> Result<(), Error> {
    match tokio::time::timeout(DRAIN_TIMEOUT, async { tokio::join!(aws, grpc) }).await {
        Ok((aws, grpc)) => {
            aws?;
            grpc??;
        }
        Err(_) => tracing::info!("disconnecting clients that are still connected"),
    }
    Ok(())
}

fn scope(config: &ServerConfig) -> Scope {
    Scope { region: config.region.clone(), account: config.account.clone() }
}

fn start_dispatcher(
    config: &ServerConfig,
    cluster_id: &str,
    security: &Security,
    last_update: String,
    replica: &Replica,
) -> Dispatcher {
    let mut dispatcher = DispatcherConfig::new(config.master().id(), cluster_id.to_owned(), scope(config))
        .with_heartbeat_timeout(std::time::Duration::from_millis(config.lost_after_ms));
    dispatcher.security = security.clone();
    dispatcher.last_update = last_update;
    dispatcher.registry_address = config.registry_address();
    Dispatcher::start(dispatcher, replica.clone())
}

/// Opens the data directory and starts the replica.
async fn start(
    config: &ServerConfig,
    cluster_id: &str,
    security: &Security,
    key: Sealer,
) -> Result<Replica, Error> {
    let master = config.master();
    let data_dir = config.data_dir.clone();
    let consensus = ConsensusConfig {
        timing: config.timing.into(),
        read_mode: if config.lease_reads { ReadMode::Lease } else { ReadMode::ReadIndex },
        security: security.clone(),
        sealer: key,
        sole_founder_delay: SOLE_FOUNDER_DELAY,
        ..ConsensusConfig::new(master.id(), master.node(), data_dir, cluster_id.to_owned())
    };
    let replica = Replica::start(ReplicaConfig {
        archive: config.archive(),
        disk_free_percent_min: config.disk_free_percent_min,
        ..ReplicaConfig::new(consensus)
    });
    Ok(replica.await?)
}

/// Builds the gRPC routes: the native API and the internal services of masters and agents.
fn routes(
    operations: &Operations,
    api: Routes,
    dispatcher: &Dispatcher,
    authority: Option<Arc<CertificateAuthority>>,
    gateway: &Gateway,
) -> Routes {
    let clock_check = security::require_synchronized_clock(operations.replica());
    let registrations = registration::Registrations::service(operations.clone(), authority.clone());

    let mut routes = backup::serve_volume_backups(api, operations)
        .add_service(dispatcher.agent_service())
        .add_service(dispatcher.name_service())
        .add_service(barque_services::LogServer::new(operations.to_context()).service())
        .add_service(barque_services::ZoneServer::new(operations.to_context()).service())
        .add_service(InterceptedService::new(registrations, clock_check.clone()))
        .add_service(dispatcher.peer_service());
    if let Some(authority) = authority {
        let issuer = CertificateIssuer::service(
            authority,
            background::join_auditor(operations.clone()),
            grants::hook(operations.replica().clone()),
        );
        routes = routes.add_service(InterceptedService::new(issuer, clock_check));
    }

    // The AWS API is also served here, because agents proxy container requests over their existing
    // connection.
    Routes::from(routes.into_axum_router().nest_service(AWS_PATH, gateway.router()))
}
