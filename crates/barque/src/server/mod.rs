//! The role of a master.

mod administrator;
mod backup;
mod config;
mod config_file;
mod duties;
pub(crate) mod encryption;
mod join;
mod leading;
mod machines;
mod ports;
mod program;
mod revocations;
mod security;

pub(crate) use config::{MasterConfig, OperatorsConfig, ServerConfig, TimingName, bound_address};
pub(crate) use config_file::OfMaster;
pub(crate) use machines::MachinesConfig;
pub(crate) use security::{aws_certificate, of as security_of};

use crate::error::Error;
use crate::program::{Update, trial};
use crate::{config as file, descriptors, logging, shutdown};
use barque_consensus::{ConsensusConfig, present_cluster};
use barque_control::NodeIdentity;
use barque_dispatcher::{Dispatcher, DispatcherConfig};
use barque_gateway::{Gateway, Limits, UserKeys};
use barque_identity::gate::AWS_PATH;
use barque_identity::{Authority, CertificateIssuer, Clients, Security};
use barque_model::Scope;
use barque_operations::Operations;
use barque_replica::{Replica, ReplicaConfig};
use barque_seal::Sealer;
use clap::Args;
use leading::Leading;
use ports::Ports;
use program::Installed;
use std::path::PathBuf;
use std::sync::Arc;
use tokio::sync::mpsc;
use tokio_util::sync::CancellationToken;
use tonic::service::Routes;

/// Options of `barque server`.
#[derive(Debug, Args)]
pub(crate) struct ServerOptions {
    /// Configuration file (TOML): see deploy/server.toml
    #[arg(long, value_name = "FILE", env = "BARQUE_SERVER_CONFIG")]
    config: PathBuf,
    /// Stop when standard input ends: for supervisors
    #[arg(long, hide = true)]
    stop_with_stdin: bool,
    /// Say so when this master has reached the others, and stop when standard input ends: for one that tries another program in its place
    #[arg(long, hide = true)]
    on_trial: bool,
}

/// How long calls under way may take to end when this master stops.
const LAST_CALLS: std::time::Duration = std::time::Duration::from_secs(3);

/// Masters that joined a sole founder call it at least twice a second while it is missing.
const SOLE_FOUNDER_DELAY: std::time::Duration = std::time::Duration::from_secs(2);

/// Runs a master until it is told to stop or cannot go on.
pub(crate) fn run(options: ServerOptions) -> Result<(), Error> {
    logging::start(logging::Level::default());
    descriptors::raise_limit();
    let config: ServerConfig = file::read(&options.config)?;
    let (program, mut updates) = Installed::new(&config)?;
    let path = program.path().to_owned();
    let to_try = program::to_try();
    let mut runtime = tokio::runtime::Builder::new_multi_thread();
    runtime.global_queue_interval(SHARED_QUEUE_EVERY);
    let runtime = runtime.enable_all().thread_name("master").worker_threads(client_threads()).build()?;
    let end = runtime.block_on(async {
        let stop = shutdown::on_signals()?;
        if options.stop_with_stdin || options.on_trial {
            shutdown::with_parent(stop.clone());
        }
        let mut last_update = program::PART.last_update().unwrap_or_default();
        if let Some(update) = to_try {
            match trial::run(program::PART, &update, &stop).await {
                Ok(()) => return Ok(End::Become(update)),
                Err(why) => {
                    tracing::error!(%why, "the new program is no good as master: going on with the old one");
                    last_update = format!("FAILED {} {why}", update.id);
                }
            }
        }
        let Some(has_authority) = stop.run_until_cancelled(join::authority(&config)).await else {
            return Ok(End::Stopped);
        };
        has_authority?;
        let may_ask = !options.stop_with_stdin && !options.on_trial;
        let life = Life { program, last_update, stop, may_ask, is_on_trial: options.on_trial };
        serve(config, life, &mut updates).await
    })?;
    match end {
        End::Stopped => Ok(()),
        End::Try(update) => Err(format!("the update failed: {}", program::begin_to_try(update)).into()),
        End::Become(update) => {
            Err(format!("the update failed: {}", program::PART.become_new(&path, &update)).into())
        }
    }
}

/// What a busy thread of tokio has no room for, and what other threads wake, waits in a shared queue. As a rule one task in dozens is taken
/// from there, so that among thousands of sessions the unlucky ones wait for seconds. Here every second one is.
const SHARED_QUEUE_EVERY: u32 = 2;

/// Half of the cores are for clients, the others for consensus, the log, the state and its history.
fn client_threads() -> usize {
    std::thread::available_parallelism().map_or(1, |cores| cores.get().div_ceil(2))
}

/// How a master ends that could go on.
enum End {
    /// It was told to.
    Stopped,
    /// To make room for another program, which is to be tried first.
    Try(Update),
    /// To become another program, which was tried.
    Become(Update),
}

/// What a master knows of its own process.
struct Life {
    program: Installed,
    last_update: String,
    stop: CancellationToken,
    /// Whether somebody may sit before it.
    may_ask: bool,
    is_on_trial: bool,
}

async fn serve(config: ServerConfig, life: Life, updates: &mut mpsc::Receiver<Update>) -> Result<End, Error> {
    let Life { program, last_update, stop, may_ask, is_on_trial } = life;
    let (security, authority) = security::of(&config)?;
    let aws_certificate = aws_certificate(&config)?;
    let (administrator, sealer) = administrator::keys(&config, authority.as_ref())?;
    // Before anybody can knock: agents would wait here for a master that waits for its passphrase.
    let key = tokio::select! {
        () = stop.cancelled() => return Ok(End::Stopped),
        key = encryption::open(&config.encryption, &config.data_dir, may_ask) => key?,
    };
    let node_id = config.master().id();
    tokio::task::block_in_place(|| join::release_unused(&config.data_dir, node_id, key.clone()))?;
    let configured = stop.run_until_cancelled(join::cluster_id(&config, &security)).await;
    let Some(configured) = configured.transpose()? else { return Ok(End::Stopped) };
    // Bound before anything is opened, so that a port in use costs no recovery; and after the other masters were asked, so that two
    // which start together do not wait for each other.
    let ports = Ports::bind(&config).await?;
    let cluster_id = present_cluster(&config.data_dir, &configured)?;
    let scope = Scope { region: config.region.clone(), account: config.account.clone() };
    let replica = start(&config, &cluster_id, &security, key).await?;
    revocations::tell(&replica, &security);
    replica.consensus().serve(ports.raft)?;
    let is_new = !config.masters.is_empty() && replica.consensus().initialize(config.founders()).await?;
    let mut agents = DispatcherConfig::new(node_id, cluster_id.clone(), scope.clone())
        .losing_after(std::time::Duration::from_millis(config.lost_after_ms));
    agents.security = security.clone();
    agents.last_update = last_update;
    let dispatcher = Dispatcher::start(agents, replica.clone());
    let leading = Leading::start(&config, &replica)?;
    let (backups, keeper) = backup::prepare(&config, &replica, &cluster_id, authority.as_ref())?;
    let operations = Operations::new(replica.clone(), scope, Arc::new(dispatcher.clone()))
        .with_backups(backups)
        .with_program(Arc::new(program))
        .with_sealer(sealer)
        .with_healthy_after(config.healthy_after_s)
        .with_rate_limits(config.rate_limits());
    let has_key = administrator.is_some();
    let credentials = UserKeys::new(operations.clone(), administrator);
    let gateway = Gateway::new(operations.clone(), Arc::new(credentials), Limits::default());
    let node = NodeIdentity { cluster_id, version: env!("CARGO_PKG_VERSION").into() };
    let grpc = routes(&operations, node, &dispatcher, authority, &gateway);
    tracing::info!(name = config.name, zone = config.zone, "this master serves");

    let surfaces = stop.child_token();
    let acceptor = security::aws_acceptor(&security, aws_certificate.as_ref())?;
    let aws = tokio::spawn(barque_gateway::serve(gateway, ports.aws, acceptor, surfaces.clone()));
    let incoming = security.incoming(ports.grpc, Clients::Everybody)?;
    let grpc =
        tokio::spawn(ports::serve_grpc(duties::gate(operations.clone()), grpc, incoming, surfaces.clone()));
    let end = tokio::select! {
        () = stop.cancelled() => Ok(End::Stopped),
        reason = replica.halted() => Err(reason),
        Some(update) = updates.recv() => Ok(End::Try(update)),
        never = duties::see_to(&operations, &security, has_key) => match never {},
        never = security::follow_files(&config, &security, aws_certificate.as_deref()) => match never {},
        never = duties::begin(&operations, is_new, is_on_trial) => match never {},
        never = join::keep_asking(&config, &security, &replica) => match never {},
        never = backup::keep(keeper) => match never {},
    };
    duties::finish(&operations).await;
    // Leadership first, so that the others go on while this one clears up.
    replica.shutdown().await;
    surfaces.cancel();
    leading.shutdown().await;
    dispatcher.shutdown().await;
    // Whoever still watches or follows a log after this is cut off.
    match tokio::time::timeout(LAST_CALLS, async { tokio::join!(aws, grpc) }).await {
        Ok((aws, grpc)) => {
            aws?;
            grpc??;
        }
        Err(_) => tracing::info!("some clients did not go; they are cut off"),
    }
    end.map_err(|reason| format!("this master has stopped: {reason}").into())
}

/// Opens the data directory and takes part in the cluster.
async fn start(
    config: &ServerConfig,
    cluster_id: &str,
    security: &Security,
    key: Sealer,
) -> Result<Replica, Error> {
    let (own, data_dir) = (config.master(), config.data_dir.clone());
    let consensus = ConsensusConfig {
        timing: config.timing.into(),
        security: security.clone(),
        sealer: key,
        sole_founder_delay: SOLE_FOUNDER_DELAY,
        ..ConsensusConfig::new(own.id(), own.node(), data_dir, cluster_id.to_owned())
    };
    let replica = Replica::start(ReplicaConfig {
        archive: config.archive(),
        disk_free_percent_min: config.disk_free_percent_min,
        ..ReplicaConfig::new(consensus)
    });
    Ok(replica.await?)
}

/// The native API with all that masters and agents say to each other.
fn routes(
    operations: &Operations,
    node: NodeIdentity,
    dispatcher: &Dispatcher,
    authority: Option<Arc<Authority>>,
    gateway: &Gateway,
) -> Routes {
    let mut routes = barque_control::routes(operations.clone(), node)
        .add_service(dispatcher.agent_service())
        .add_service(dispatcher.name_service())
        .add_service(dispatcher.peer_service());
    if let Some(authority) = authority {
        routes =
            routes.add_service(CertificateIssuer::service(authority, duties::witness(operations.clone())));
    }
    // Beside gRPC, for containers: their agents pass calls on to where they are connected anyway.
    Routes::from(routes.into_axum_router().nest_service(AWS_PATH, gateway.router()))
}
