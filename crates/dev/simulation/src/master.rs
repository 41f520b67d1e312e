//! A master as it is, but for its disk, its network and its threads.

use std::convert::Infallible;
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;

use barque_consensus::{ConsensusConfig, Node, StartError, Timing};
use barque_controller::Controller;
use barque_dispatcher::{Dispatcher, DispatcherConfig};
use barque_identity::Security;
use barque_model::Scope;
use barque_reconcile::Retention;
use barque_replica::{Replica, ReplicaConfig};
use parking_lot::Mutex;
use tonic::transport::Server;

use crate::disk::Disk;
use crate::network::{self, name};
use crate::operator::{self, Operator};
use crate::oracle::Oracle;
use crate::workers::Lockstep;
use crate::{observer, system, user};

const RAFT_PORT: u16 = 7020;
/// Where agents and the other masters call.
pub(crate) const CONTROL_PORT: u16 = 7010;
const CLUSTER_ID: &str = "world";
/// As a master serves its own: how far apart pings are, and how long one may take.
const KEEPALIVE: Duration = Duration::from_secs(10);

/// What outlives a master's process.
#[derive(Debug, Clone)]
pub(crate) struct Master {
    pub(crate) id: u64,
    pub(crate) dir: PathBuf,
    pub(crate) disk: Disk,
    pub(crate) workers: Lockstep,
    pub(crate) timing: Timing,
    /// The longest that its users pause.
    pub(crate) write_pause_ms_max: u64,
    /// How the process ended by itself.
    pub(crate) ending: Arc<Mutex<Option<Ending>>>,
}

/// A master that ended although its machine runs.
#[derive(Debug)]
pub(crate) struct Ending {
    /// It did not even start, because of what is on its disk.
    pub(crate) is_refusal: bool,
    pub(crate) reason: String,
}

/// A master as the others know it.
pub(crate) fn node(id: u64) -> Node {
    Node {
        name: name(id),
        raft_addr: format!("{}:{RAFT_PORT}", name(id)),
        control_addr: format!("{}:{CONTROL_PORT}", name(id)),
        ..Node::default()
    }
}

/// Runs a master until its machine dies.
pub(crate) async fn run(master: Master, operator: Operator, oracle: Oracle) -> turmoil::Result {
    system::become_machine(master.id);
    let Err(error) = serve(&master, operator, &oracle).await;
    if master.disk.has_power() {
        let is_refusal = matches!(error.downcast_ref(), Some(StartError::Storage(_)));
        *master.ending.lock() = Some(Ending { is_refusal, reason: error.to_string() });
    }
    // A machine without power does nothing. The world notices.
    std::future::pending().await
}

async fn serve(master: &Master, operator: Operator, oracle: &Oracle) -> Result<Infallible, Box<dyn Error>> {
    unlock(&master.dir);
    let security = Security::over(network::connect);
    let consensus = ConsensusConfig {
        security: security.clone(),
        workers: Arc::new(master.workers),
        timing: master.timing,
        // Few, so that a master that was away gets a snapshot.
        snapshot_every_entries: 250,
        log_entries_kept: 50,
        ..ConsensusConfig::new(master.id, node(master.id), master.dir.clone(), CLUSTER_ID.to_owned())
    };
    let replica = Replica::start_on(Arc::new(master.disk.clone()), ReplicaConfig::new(consensus)).await?;
    replica.consensus().serve_on(network::listen(RAFT_PORT).await?);
    if let Some(founders) = operator.founders(master.id) {
        replica.consensus().initialize(founders).await?;
    }
    let scope = Scope { region: "us-east-1".to_owned(), account: "000000000000".to_owned() };
    let agents =
        DispatcherConfig { security, ..DispatcherConfig::new(master.id, CLUSTER_ID.to_owned(), scope) };
    let dispatcher = Dispatcher::start(agents, replica.clone());
    let _controller = Controller::start(replica.clone(), Retention::default());
    let server = Server::builder()
        .http2_keepalive_interval(Some(KEEPALIVE))
        .add_service(dispatcher.agent_service())
        .add_service(dispatcher.name_service())
        .add_service(dispatcher.peer_service());
    let serving = server.serve_with_incoming(network::listen(CONTROL_PORT).await?);
    observer::begin(&replica, oracle);
    user::begin(&replica, oracle, master.write_pause_ms_max);
    tokio::spawn(operator::serve(replica.clone(), operator));
    tokio::select! {
        reason = replica.halted() => Err(reason.into()),
        served = serving => Err(format!("it serves no more: {served:?}").into()),
    }
}

/// The locks of a process that died with its machine are gone; here they are held by what it left behind.
fn unlock(dir: &Path) {
    for lock in ["raft/LOCK", "raft/log/LOCK"] {
        // There is none at the first start.
        let _ = std::fs::remove_file(dir.join(lock));
    }
}
