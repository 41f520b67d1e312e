//! Startup, handle and shutdown of a Raft node.

use crate::batch::Batcher;
use crate::config::ConsensusConfig;
use crate::core::Core;
use crate::error::StartError;
use crate::forwarded::ForwardedRequests;
use crate::leadership::{self, LeaderToken, Leadership};
use crate::leadership_transfer::LeadershipTransfers;
use crate::lease::Leases;
use crate::membership::{Directory, Discovery, directory, discovery};
use crate::pending::{PendingProposals, Progress};
use crate::state_machine::{Applier, StateMachine};
use crate::supervisor::{Supervisor, publish_halt};
use crate::transport::{Network, Peers, RaftServer, raft_server};
use crate::{compaction, links, slow_disk, ticker};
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
use tonic::metadata::AsciiMetadataValue;
use tonic::transport::Server;

/// Consensus and its timers run on one dedicated thread. A second thread would be woken for work that the
/// first has already taken.
const WORKER_THREADS: usize = 1;
/// How long shutdown waits for remaining tasks.
const SHUTDOWN_TIMEOUT: Duration = Duration::from_secs(2);
/// Interval and timeout of HTTP/2 keepalive pings on inbound connections.
const KEEPALIVE: Duration = Duration::from_secs(2);

/// Maximum number of pending reset streams before a connection is closed.
const RESET_STREAMS_MAX: usize = 16_384;

/// A handle to a Raft node that replicates the state machine `S`. Clones refer to the same node. Dropping the
/// last one stops the node without a leadership transfer; [`Consensus::shutdown`] transfers leadership first.
pub struct Consensus<S: StateMachine> {
    pub(crate) core: Arc<Core>,
    pub(crate) waiting: Arc<PendingProposals<S::Outcome>>,
    running: Arc<Running>,
}

struct Running {
    /// The consensus runtime and the message handler's runtime.
    runtimes: Mutex<Vec<Runtime>>,
    /// The node's background tasks, which end with the runtime.
    tasks: Supervisor,
    handle: Handle,
}

impl<S: StateMachine> Consensus<S> {
    /// Opens the data directory, recovers the state and starts the node. The node participates in the cluster
    /// once its Raft port is served ([`Consensus::serve`]).
    ///
    /// # Errors
    ///
    /// Returns a [`StartError`] if the configuration is invalid, or the directory cannot be opened or
    /// recovered. A locked directory is retried until the lock timeout.
    pub async fn start(config: ConsensusConfig, state_machine: S) -> Result<Self, StartError> {
        Self::start_on(Arc::new(ReservedDisk::for_data_dir(&config.data_dir)), config, state_machine).await
    }

    /// Like [`Consensus::start`], but keeps the log on the given file system.
    ///
    /// # Errors
    ///
    /// Same as [`Consensus::start`].
    pub async fn start_on<F: FileSystem + 'static>(
        disk: Arc<F>,
        config: ConsensusConfig,
        state_machine: S,
    ) -> Result<Self, StartError> {
        config.check()?;
        let openraft_config = Arc::new(config.openraft()?);
        let workers = Arc::clone(&config.workers);
        let (handle, runtime) = workers.runtime("consensus", WORKER_THREADS)?;
        let (handler_runtime, owned_handler_runtime) = workers.runtime("listener", 1)?;
        let halt = watch::Sender::new(None);
        let running = Arc::new(Running {
            runtimes: Mutex::new(runtime.into_iter().chain(owned_handler_runtime).collect()),
            tasks: Supervisor::new(handle.clone(), halt.clone()),
            handle: handle.clone(),
        });
        let storage = open_storage(&config, disk).await?;
        let leases = Leases::new(storage.log.is_pristine(), config.timing);
        let directory = Directory::open(&storage, &config.data_dir).await?;

        let waiting = Arc::new(PendingProposals::new(config.pending_proposals_max));
        let (applied, progress) = Progress::channel();
        let machine = storage.machine(Applier::new(state_machine, &waiting, applied, halt.clone()))?;
        let usage = machine.usage();
        let cluster_id = config.cluster_id.parse::<AsciiMetadataValue>();
        let cluster_id = cluster_id.map_err(|_| StartError::Config("invalid cluster ID".to_owned()))?;
        let node_id = config.node_id;
        let security = config.security.clone();
        let peers = Peers::new(handle.clone(), cluster_id.clone(), node_id, security, config.timing);
        let peers = Arc::new(peers.with_leases(leases));
        let network = Network { peers: Arc::clone(&peers), node_id, workers: Arc::clone(&workers) };
        let log = storage.log.clone();
        // openraft spawns its tasks on the runtime where it is created.
        let raft = handle.spawn(Raft::new(node_id, openraft_config, network, storage.log, machine)).await;
        let raft = raft.map_err(|error| StartError::Recovery(error.to_string()))?;
        let raft = raft.map_err(|fatal| recovery_failed(&fatal, halt.borrow().as_ref()))?;

        let (leadership_sender, leadership) = watch::channel(Leadership::default());
        let publish = leadership::publish(raft.server_metrics(), leadership_sender);
        running.tasks.spawn("publishes leadership changes", publish);
        running.tasks.spawn("watches for a halt", watch_for_halt(raft.clone(), log.clone(), halt.clone()));
        let core = Arc::new(Core {
            raft,
            node_id,
            cluster_id,
            timing: config.timing,
            read_mode: config.read_mode,
            usage,
            snapshots: Arc::downgrade(&storage.snapshots),
            peers,
            links: Mutex::default(),
            clock: OnceLock::new(),
            has_blobs: true.into(),
            leader_seen_at: Mutex::default(),
            ready: watch::Sender::new(false),
            progress,
            leadership,
            calls: Supervisor::new(handle, halt.clone()),
            halt,
            forwarded: Mutex::new(ForwardedRequests::new(std::time::Instant::now())),
            proposals: Batcher::default(),
            appends: Batcher::default(),
            reads: Batcher::default(),
            workers,
            transfers: LeadershipTransfers::default(),
            directory,
            discovery: Discovery::new(config.node, config.sole_founder_delay),
            membership_lock: tokio::sync::Mutex::default(),
            message_handler: OnceLock::new(),
            handler_runtime,
        });
        running.spawn_monitors(&core);
        running.tasks.spawn("compacts the log", compaction::run(Arc::clone(&core), config.snapshots));
        running.tasks.spawn("maintains the directory identity", directory::maintain(Arc::clone(&core), log));
        running.tasks.spawn("probes other masters", discovery::run(Arc::clone(&core)));
        Ok(Self { core, waiting, running })
    }

    /// Returns the Raft service, for use in the caller's own tonic server. Most callers use
    /// [`Consensus::serve`].
    pub fn raft_service(&self) -> RaftServer {
        raft_server(Arc::clone(&self.core))
    }

    /// Serves the Raft port on a bound listener, on the consensus runtime, until the node shuts down.
    ///
    /// # Errors
    ///
    /// Returns an error if the listener or its TLS configuration cannot be set up.
    pub fn serve(&self, listener: TcpListener) -> std::io::Result<()> {
        listener.set_nonblocking(true)?;
        let _entered = self.running.handle.enter();
        let listener = tokio::net::TcpListener::from_std(listener)?;
        let incoming = self.core.peers.security().incoming(listener, Clients::Only(Role::Master));
        self.serve_on(incoming.map_err(std::io::Error::other)?);
        Ok(())
    }

    /// Serves the Raft port on connections accepted by the caller.
    pub fn serve_on(&self, incoming: impl Stream<Item = std::io::Result<Connection>> + Send + 'static) {
        let server = Server::builder()
            .http2_keepalive_interval(Some(KEEPALIVE))
            .http2_keepalive_timeout(Some(KEEPALIVE))
            // Callers are members, so a burst of calls cancelled at their deadline is not an attack.
            .http2_max_pending_accept_reset_streams(Some(RESET_STREAMS_MAX))
            .initial_stream_window_size(Some(4 << 20))
            .initial_connection_window_size(Some(8 << 20))
            .add_service(self.raft_service());
        self.running.tasks.spawn("serves the Raft port", async move {
            if let Err(error) = server.serve_with_incoming(incoming).await {
                tracing::error!(%error, "the Raft server has failed");
            }
        });
    }

    /// Runs `work` on the consensus runtime until the node shuts down.
    pub(crate) fn spawn(&self, purpose: &'static str, work: impl Future<Output = ()> + Send + 'static) {
        self.running.tasks.spawn(purpose, work);
    }

    /// Returns this node's ID.
    pub fn node_id(&self) -> u64 {
        self.core.node_id
    }

    /// Returns this node's name, or `None` until it is a member.
    pub fn name(&self) -> Option<String> {
        let metrics = self.core.raft.server_metrics();
        let metrics = metrics.borrow_watched();
        metrics.membership_config.membership().get_node(&self.core.node_id).map(|node| node.name.clone())
    }

    /// Returns the IDs of the clusters that this one has replaced, oldest first.
    pub fn former_cluster_ids(&self) -> Vec<String> {
        self.core.snapshots.upgrade().map(|snapshots| snapshots.former_cluster_ids()).unwrap_or_default()
    }

    /// Returns the leader known to this node. This grants no authority to act as the leader.
    pub fn leader(&self) -> Option<u64> {
        self.core.leadership.borrow().leader
    }

    /// Subscribes to leadership changes.
    pub fn watch_leader(&self) -> watch::Receiver<Leadership> {
        self.core.leadership.clone()
    }

    /// Returns the leader lease, if this node is the leader and a quorum has acknowledged it within the lease
    /// period. An isolated leader loses its lease before another leader can be elected.
    pub fn leader_token(&self) -> Option<LeaderToken> {
        self.core.leader_token()
    }

    /// Waits until the Raft core and the state machine have handled their queued work, which needs no quorum.
    /// Returns immediately if the node has halted.
    pub async fn ping(&self) {
        // `halted` reports the cause of a failure.
        let _ = self.core.raft.with_state_machine(|_| Box::pin(async {})).await;
    }

    /// Waits until the node halts permanently and returns the reason. The process should then exit.
    pub async fn halted(&self) -> Halt {
        self.core.until_halted().await
    }

    /// Transfers leadership if this node is the leader, then stops the node and releases the data directory.
    pub async fn shutdown(&self) {
        let running = Arc::clone(&self.running);
        let core = Arc::clone(&self.core);
        if core.leadership.borrow().is_local {
            let transfer = core.transfer_leadership(None);
            if !matches!(tokio::time::timeout(core.timing.silence_max(), transfer).await, Ok(Ok(()))) {
                tracing::warn!("failed to transfer leadership; the other masters will elect a leader");
            }
        }
        publish_halt(&core.halt, Halt::new("it was shut down"));
        if let Err(error) = core.raft.shutdown().await {
            tracing::error!(%error, "failed to shut down Raft cleanly");
        }
        running.tasks.abort_all();
        let runtimes = std::mem::take(&mut *running.runtimes.lock());
        for runtime in runtimes {
            let result =
                tokio::task::spawn_blocking(move || runtime.shutdown_timeout(SHUTDOWN_TIMEOUT)).await;
            if let Err(error) = result {
                tracing::error!(%error, "failed to stop the consensus threads");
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
    fn spawn_monitors(&self, core: &Arc<Core>) {
        let slow = Arc::default();
        self.tasks
            .spawn("watches the disk", slow_disk::transfer_when_slow(Arc::clone(core), Arc::clone(&slow)));
        self.tasks.spawn("probes the other members", links::monitor(Arc::clone(core)));
        self.tasks.spawn("sends heartbeats", ticker::run(Arc::clone(core), slow));
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        for runtime in self.runtimes.lock().drain(..) {
            // Do not block the thread that happens to drop the last handle.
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
    let sealer = config.sealer.clone();
    let workers = Arc::clone(&config.workers);
    let opened = config.workers.blocking(move || Storage::open_with(&storage_config, disk, sealer, workers));
    Ok(opened.await.map_err(|error| StartError::Recovery(error.to_string()))??)
}

fn recovery_failed(fatal: &Fatal<TypeConfig>, halt: Option<&Halt>) -> StartError {
    StartError::Recovery(halt.map_or_else(|| fatal.to_string(), |halt| halt.reason.clone()))
}

/// Publishes why the node halted, preferring the state machine's reason, then the disk's, then openraft's.
async fn watch_for_halt<F: FileSystem + 'static>(
    raft: Raft<TypeConfig, barque_storage::DurableMachine>,
    log: LogStore<F>,
    halt: watch::Sender<Option<Halt>>,
) {
    // Server metrics change rarely and close when Raft stops, whereas the other metrics change with every
    // entry.
    let mut metrics = raft.server_metrics();
    while metrics.changed().await.is_ok() {}
    let stopped = raft.metrics().borrow_watched().running_state.clone().err();
    let stopped = stopped.map_or_else(|| "consensus has shut down".to_owned(), |fatal| fatal.to_string());
    publish_halt(&halt, Halt::new(log.fatal().map_or(stopped, |fatal| fatal.to_string())));
}
