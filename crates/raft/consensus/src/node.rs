//! A node: how it starts, what it holds, how it ends.

use crate::batch::Batcher;
use crate::config::ConsensusConfig;
use crate::core::Core;
use crate::error::StartError;
use crate::forwarded::Forwarded;
use crate::hand_over::HandOver;
use crate::leadership::{self, LeaderToken, Leadership};
use crate::membership::{Directory, Discovery, directory, discovery};
use crate::state_machine::{Applier, StateMachine};
use crate::supervisor::{Supervisor, publish_halt};
use crate::transport::{Network, Peers, RaftServer, raft_server};
use crate::waiting::{Progress, Waiting};
use crate::{links, pulse, slow_disk};
use barque_identity::{Clients, Connection, Role};
use barque_storage::types::TypeConfig;
use barque_storage::{FileSystem, Halt, LogStore, ReservedDisk, Storage, StorageConfig};
use futures::Stream;
use openraft::Raft;
use openraft::async_runtime::watch::WatchReceiver as _;
use openraft::errors::Fatal;
use parking_lot::Mutex;
use std::net::TcpListener;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::runtime::{Handle, Runtime};
use tokio::sync::watch;
use tonic::transport::Server;

/// Consensus and its timers have a thread to themselves. A second one would be woken for each thing that the first could do next, and find
/// nothing.
const WORKER_THREADS: usize = 1;
/// What still runs when the node ends gets so long.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// How far apart pings on a connection to this node are, and how long one may take.
const KEEPALIVE: Duration = Duration::from_secs(2);

/// So many calls may be given up at once before the connection is closed.
const RESET_CALLS_MAX: usize = 16_384;

/// A handle of a node of the replicated state machine `S`. Clones are the same node; the last one to be dropped ends it
/// without a hand-over, [`Consensus::shutdown`] with one.
pub struct Consensus<S: StateMachine> {
    pub(crate) core: Arc<Core>,
    pub(crate) waiting: Arc<Waiting<S::Outcome>>,
    running: Arc<Running>,
}

struct Running {
    /// That of consensus, and that of its listener.
    runtimes: Mutex<Vec<Runtime>>,
    /// The node's own tasks. They end with the runtime.
    tasks: Supervisor,
    handle: Handle,
}

impl<S: StateMachine> Consensus<S> {
    /// Opens the data directory, brings the state back, and takes part in the cluster from then on, once its Raft port
    /// is served ([`Consensus::serve`]).
    ///
    /// # Errors
    /// [`StartError`] says what to do; a locked directory is tried for a while first.
    pub async fn start(config: ConsensusConfig, state_machine: S) -> Result<Self, StartError> {
        Self::start_on(Arc::new(ReservedDisk::of(&config.data_dir)), config, state_machine).await
    }

    /// As [`Consensus::start`], with the log on any file system.
    ///
    /// # Errors
    /// As [`Consensus::start`].
    pub async fn start_on<F: FileSystem + 'static>(
        disk: Arc<F>,
        config: ConsensusConfig,
        state_machine: S,
    ) -> Result<Self, StartError> {
        config.check()?;
        let openraft_config = Arc::new(config.openraft()?);
        let workers = Arc::clone(&config.workers);
        let (handle, runtime) = workers.runtime("consensus", WORKER_THREADS)?;
        let (listening, of_listener) = workers.runtime("listener", 1)?;
        let halt = watch::Sender::new(None);
        let running = Arc::new(Running {
            runtimes: Mutex::new(runtime.into_iter().chain(of_listener).collect()),
            tasks: Supervisor::new(handle.clone(), halt.clone()),
            handle: handle.clone(),
        });
        let storage = open_storage(&config, disk).await?;
        let directory = Directory::open(&storage, &config.data_dir).await?;

        let waiting = Arc::new(Waiting::new(config.waiting_proposals_max));
        let (applied, progress) = Progress::channel();
        let applier = Applier {
            state_machine,
            waiting: Arc::clone(&waiting),
            applied,
            halt: halt.clone(),
            outcomes: Vec::new(),
        };
        let machine = storage.machine(applier)?;
        let cluster_id =
            config.cluster_id.parse().map_err(|_| StartError::Config("cluster id".to_owned()))?;
        let (node_id, security) = (config.node_id, config.security.clone());
        let peers = Arc::new(Peers::new(handle.clone(), cluster_id, node_id, security, config.timing));
        let network = Network { peers: Arc::clone(&peers), node_id, workers: Arc::clone(&workers) };
        let log = storage.log.clone();
        // openraft runs its tasks where it is made.
        let raft = handle.spawn(Raft::new(node_id, openraft_config, network, storage.log, machine)).await;
        let raft = raft.map_err(|error| StartError::Recovery(error.to_string()))?;
        let raft = raft.map_err(|fatal| recovery_failed(&fatal, halt.borrow().as_ref()))?;

        let (leadership_sender, leadership) = watch::channel(Leadership::default());
        running.tasks.spawn("says who leads", leadership::publish(raft.server_metrics(), leadership_sender));
        running.tasks.spawn("waits for its end", watch_for_halt(raft.clone(), log.clone(), halt.clone()));
        let core = Arc::new(Core {
            raft,
            node_id,
            cluster_id: config.cluster_id.parse().map_err(|_| StartError::Config("cluster id".to_owned()))?,
            timing: config.timing,
            snapshots: Arc::downgrade(&storage.snapshots),
            peers,
            links: Mutex::default(),
            leader_heard_at: Mutex::default(),
            ready: watch::Sender::new(false),
            progress,
            leadership,
            calls: Supervisor::new(handle, halt.clone()),
            halt,
            forwarded: Mutex::new(Forwarded::new(std::time::Instant::now())),
            proposals: Batcher::default(),
            appends: Batcher::default(),
            reads: Batcher::default(),
            workers,
            hand_over: HandOver::default(),
            directory,
            discovery: Discovery::new(config.node, config.sole_founder_delay),
            changing: tokio::sync::Mutex::default(),
            listener: OnceLock::new(),
            listening,
        });
        running.keep_time(&core);
        running.tasks.spawn("maintains the directory identity", directory::maintain(Arc::clone(&core), log));
        running.tasks.spawn("probes other masters", discovery::run(Arc::clone(&core)));
        Ok(Self { core, waiting, running })
    }

    /// The service of the Raft port, for a tonic server of the caller's. [`Consensus::serve`] is the usual way.
    pub fn raft_service(&self) -> RaftServer {
        raft_server(Arc::clone(&self.core))
    }

    /// Serves the Raft port on a bound listener, on the threads of consensus, until the node ends.
    ///
    /// # Errors
    /// The listener cannot be used.
    pub fn serve(&self, listener: TcpListener) -> std::io::Result<()> {
        listener.set_nonblocking(true)?;
        let _entered = self.running.handle.enter();
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let incoming = self.core.peers.security().incoming(listener, Clients::Only(Role::Master));
        self.serve_on(incoming.map_err(std::io::Error::other)?);
        Ok(())
    }

    /// Serves the Raft port on connections that somebody else accepts.
    pub fn serve_on(&self, incoming: impl Stream<Item = std::io::Result<Connection>> + Send + 'static) {
        let server = Server::builder()
            .http2_keepalive_interval(Some(KEEPALIVE))
            .http2_keepalive_timeout(Some(KEEPALIVE))
            // The callers are members: a burst of calls given up at their deadline is no attack.
            .http2_max_pending_accept_reset_streams(Some(RESET_CALLS_MAX))
            .initial_stream_window_size(Some(4 << 20))
            .initial_connection_window_size(Some(8 << 20))
            .add_service(self.raft_service());
        self.running.tasks.spawn("serves the Raft port", async move {
            if let Err(error) = server.serve_with_incoming(incoming).await {
                tracing::error!(%error, "the Raft port is no longer served");
            }
        });
    }

    /// Runs `work` on the thread of consensus until the node ends.
    pub(crate) fn spawn(&self, purpose: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.running.tasks.spawn(purpose, work);
    }

    /// This node's id.
    pub fn node_id(&self) -> u64 {
        self.core.node_id
    }

    /// The name of this node; none until it is a member.
    pub fn name(&self) -> Option<String> {
        let metrics = self.core.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&self.core.node_id).map(|node| node.name.clone())
    }

    /// Clusters whose place this one has taken, the first one first.
    pub fn former_cluster_ids(&self) -> Vec<String> {
        self.core.snapshots.upgrade().map(|snapshots| snapshots.former_cluster_ids()).unwrap_or_default()
    }

    /// The leader this node knows of. Permits nothing.
    pub fn leader(&self) -> Option<u64> {
        self.core.leadership.borrow().leader
    }

    /// Follows who leads.
    pub fn watch_leader(&self) -> watch::Receiver<Leadership> {
        self.core.leadership.clone()
    }

    /// A permit to act as the leader: only while this node leads and a quorum acknowledged it within the lease. An
    /// isolated leader loses it before any other can be elected.
    pub fn leader_token(&self) -> Option<LeaderToken> {
        self.core.leader_token()
    }

    /// Returns when the node has stopped for good, with the reason. The process should end then.
    pub async fn halted(&self) -> Halt {
        self.core.until_halted().await
    }

    /// Hands leadership over if this node leads, then ends it: afterwards the data directory is free.
    pub async fn shutdown(&self) {
        let running = Arc::clone(&self.running);
        let core = Arc::clone(&self.core);
        if core.leadership.borrow().is_local {
            let transfer = core.transfer_leadership(None);
            if !matches!(tokio::time::timeout(core.timing.silence_max(), transfer).await, Ok(Ok(()))) {
                tracing::warn!("leadership was not handed over; the others elect a leader by themselves");
            }
        }
        publish_halt(&core.halt, Halt::new("it was shut down"));
        if let Err(error) = core.raft.shutdown().await {
            tracing::error!(%error, "consensus did not end by itself");
        }
        running.tasks.abort_all();
        let runtimes = std::mem::take(&mut *running.runtimes.lock());
        for runtime in runtimes {
            let ended = tokio::task::spawn_blocking(move || runtime.shutdown_timeout(SHUTDOWN_TIMEOUT)).await;
            if let Err(error) = ended {
                tracing::error!(%error, "the threads of consensus did not end");
            }
        }
    }
}

impl<S: StateMachine> Clone for Consensus<S> {
    fn clone(&self) -> Self {
        Self {
            core: Arc::clone(&self.core),
            waiting: Arc::clone(&self.waiting),
            running: Arc::clone(&self.running),
        }
    }
}

impl Running {
    fn keep_time(&self, core: &Arc<Core>) {
        let slow = Arc::default();
        self.tasks.spawn("watches the disk", slow_disk::hand_over(Arc::clone(core), Arc::clone(&slow)));
        self.tasks.spawn("probes the other members", links::monitor(Arc::clone(core)));
        self.tasks.spawn("keeps time", pulse::keep(Arc::clone(core), slow));
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        for runtime in self.runtimes.lock().drain(..) {
            // A runtime must not be waited for where the last handle happens to be dropped.
            runtime.shutdown_background();
        }
    }
}

async fn open_storage<F: FileSystem + 'static>(
    config: &ConsensusConfig,
    disk: Arc<F>,
) -> Result<Storage<F>, StartError> {
    let storage_config = StorageConfig {
        data_dir: config.data_dir.clone(),
        node_id: config.node_id,
        cluster_id: config.cluster_id.clone(),
        lock_timeout: config.lock_timeout,
    };
    let (sealer, workers) = (config.sealer.clone(), Arc::clone(&config.workers));
    let opened = config.workers.blocking(move || Storage::open_with(&storage_config, disk, sealer, workers));
    Ok(opened.await.map_err(|error| StartError::Recovery(error.to_string()))??)
}

fn recovery_failed(fatal: &Fatal<TypeConfig>, halt: Option<&Halt>) -> StartError {
    StartError::Recovery(halt.map_or_else(|| fatal.to_string(), |halt| halt.reason.clone()))
}

/// Publishes why the node stopped: the state machine's reason, the disk's, or the library's, in this order.
async fn watch_for_halt<F: FileSystem + 'static>(
    raft: Raft<TypeConfig, barque_storage::DurableMachine>,
    log: LogStore<F>,
    halt: watch::Sender<Option<Halt>>,
) {
    // These change when somebody else leads, and end with consensus; all others change with each entry.
    let mut metrics = raft.server_metrics();
    while metrics.changed().await.is_ok() {}
    let stopped = raft.metrics().borrow_watched().running_state.clone().err();
    let stopped = stopped.map_or_else(|| "consensus has ended".to_owned(), |fatal| fatal.to_string());
    publish_halt(&halt, Halt::new(log.fatal().map_or(stopped, |fatal| fatal.to_string())));
}
