//! Runs a real master with a simulated disk, network and threads.

use std::convert::Infallible;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use barque_consensus::{ConsensusConfig, Node, ReadMode, SnapshotPolicy, StartError, Timing};
use barque_controller::Controller;
use barque_dispatcher::{Dispatcher, DispatcherConfig};
use barque_identity::Security;
use barque_model::Scope;
use barque_reconcile::Retention;
use barque_replica::{Replica, ReplicaConfig};
use barque_storage::Space;
use parking_lot::Mutex;
use tokio::sync::Notify;
use tonic::service::Routes;
use tonic::transport::Server;

use crate::disk::Disk;
use crate::network::{self, name};
use crate::operator::{self, Operator};
use crate::oracle::Oracle;
use crate::workers::Lockstep;
use crate::{MasterParts, SharedScenario, observer, system, user};

const RAFT_PORT: u16 = 7020;
/// Port that agents and other masters call.
pub(crate) const CONTROL_PORT: u16 = 7010;
const CLUSTER_ID: &str = "world";
/// HTTP/2 keepalive interval, as in production.
const KEEPALIVE: Duration = Duration::from_secs(10);
/// Maximum pause between the probes of durability beside a scenario, which should get most of the CPU time.
const SCENARIO_PAUSE_MS_MAX: u64 = 10_000;

/// The state of a master that outlives its process.
#[derive(Debug, Clone)]
pub(crate) struct Master {
    pub(crate) id: u64,
    pub(crate) dir: PathBuf,
    pub(crate) disk: Disk,
    pub(crate) workers: Lockstep,
    pub(crate) timing: Timing,
    /// Maximum pause between its users' writes.
    pub(crate) write_pause_ms_max: u64,
    /// Maximum pause between its user's reads.
    pub(crate) read_pause_ms_max: u64,
    pub(crate) read_mode: ReadMode,
    /// Makes the master request a leadership transfer.
    pub(crate) transfer: Arc<Notify>,
    /// Makes the master measure a nearly full disk, until it restarts.
    pub(crate) low_space: Arc<Notify>,
    /// Why the process exited, if it did so on its own.
    pub(crate) exit: Arc<Mutex<Option<Exit>>>,
}

/// The exit of a master whose machine is still running.
#[derive(Debug)]
pub(crate) struct Exit {
    /// Whether the master refused to start because of the contents of its disk.
    pub(crate) is_startup_failure: bool,
    pub(crate) reason: String,
}

/// Returns the Raft node descriptor of a master.
pub(crate) fn node(id: u64) -> Node {
    Node {
        name: name(id),
        raft_addr: format!("{}:{RAFT_PORT}", name(id)),
        control_addr: format!("{}:{CONTROL_PORT}", name(id)),
        ..Node::default()
    }
}

/// Runs a master until its machine dies.
pub(crate) async fn run(
    master: Master,
    operator: Operator,
    oracle: Oracle,
    scenario: SharedScenario,
) -> turmoil::Result {
    system::become_machine(master.id);
    let Err(error) = serve(&master, operator, &oracle, scenario).await;
    if master.disk.has_power() {
        let is_startup_failure = matches!(error.downcast_ref(), Some(StartError::Storage(_)));
        *master.exit.lock() = Some(Exit { is_startup_failure, reason: error.to_string() });
    }
    // Wait for the world to notice the exit or the power loss.
    std::future::pending().await
}

async fn serve(
    master: &Master,
    operator: Operator,
    oracle: &Oracle,
    scenario: SharedScenario,
) -> Result<Infallible, Box<dyn Error>> {
    remove_locks(&master.dir);
    let security = Security::with_dial(network::connect);
    let consensus = ConsensusConfig {
        security: security.clone(),
        workers: Arc::new(master.workers),
        timing: master.timing,
        read_mode: master.read_mode,
        // Small values, so that a lagging master needs snapshot installation.
        snapshots: SnapshotPolicy { log_bytes_min: 160 << 10, log_entries_kept_max: Some(50) },
        ..ConsensusConfig::new(master.id, node(master.id), master.dir.clone(), CLUSTER_ID.to_owned())
    };
    let replica = Replica::start_on(Arc::new(master.disk.clone()), ReplicaConfig::new(consensus)).await?;
    replica.consensus().serve_on(network::listen(RAFT_PORT).await?);
    if let Some(initial_members) = operator.initial_members(master.id) {
        replica.consensus().initialize(initial_members).await?;
    }
    let scope = Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() };
    let dispatcher_config = DispatcherConfig {
        security: security.clone(),
        ..DispatcherConfig::new(master.id, CLUSTER_ID.to_owned(), scope.clone())
    };
    let dispatcher = Dispatcher::start(dispatcher_config, replica.clone());
    let _controller = Controller::start(replica.clone(), Retention::default());

    let routes = if let Some(scenario) = scenario {
        user::spawn_probes(&replica, oracle, SCENARIO_PAUSE_MS_MAX, SCENARIO_PAUSE_MS_MAX);

        let replica = replica.clone();
        scenario.start_master(MasterParts {
            replica,
            dispatcher: dispatcher.clone(),
            security,
            scope,
            oracle: oracle.clone(),
        })
    } else {
        user::spawn_probes(&replica, oracle, master.write_pause_ms_max, master.read_pause_ms_max);
        user::spawn_workload(&replica, oracle);
        Routes::default()
    };

    let server = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .add_routes(routes)
        .add_service(dispatcher.agent_service())
        .add_service(dispatcher.name_service())
        .add_service(dispatcher.peer_service());
    let serving = server.serve_with_incoming(network::listen(CONTROL_PORT).await?);
    observer::spawn(&replica, oracle);
    tokio::spawn(transfer_on_request(replica.clone(), Arc::clone(&master.transfer)));
    tokio::spawn(report_low_space(replica.clone(), Arc::clone(&master.low_space)));
    tokio::spawn(operator::serve(replica.clone(), operator));
    tokio::select! {
        reason = replica.halted() => Err(reason.into()),
        served = serving => Err(format!("the server stopped: {served:?}").into()),
    }
}

async fn report_low_space(replica: Replica, request: Arc<Notify>) {
    request.notified().await;
    replica.disks().evaluate(Space { free_bytes: 1 << 20, total_bytes: 1 << 30 });
}

async fn transfer_on_request(replica: Replica, requests: Arc<Notify>) {
    loop {
        requests.notified().await;
        // A master that is cut off does not learn the outcome.
        let _ = replica.consensus().transfer_leadership(None).await;
    }
}

/// Removes the lock files. A real crash releases its locks, but a simulated one may leave their owners alive
/// in this process.
fn remove_locks(dir: &Path) {
    for lock in ["raft/LOCK", "raft/log/LOCK"] {
        // The files do not exist on the first start.
        let _ = std::fs::remove_file(dir.join(lock));
    }
}
