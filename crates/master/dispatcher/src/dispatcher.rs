//! The handle: starts what runs in the background, serves the two gRPC services.

use crate::agreement::Agreement;
use crate::duplicates::Duplicates;
use crate::follower::follow;
use crate::lateness::Lateness;
use crate::liveness::Liveness;
use crate::session::{self, DownStream};
use crate::sessions::Sessions;
use crate::streams::Pending;
use crate::{judgement, names, router, security_groups, task_network, vouch};
use barque_identity::{ConnectionBudget, Security};
use barque_model::Scope;
use barque_proto::agent::v1::agent_service_server::{AgentService, AgentServiceServer};
use barque_proto::agent::v1::name_service_server::{NameService, NameServiceServer};
use barque_proto::agent::v1::{AgentMessage, StreamFrame, WatchNamesRequest};
use barque_proto::peer::v1::peer_service_server::PeerServiceServer;
use barque_replica::Replica;
use parking_lot::Mutex;
use prost::Message as _;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{OnceCell, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::{Request, Response, Status, Streaming};

/// Limit for decoding. Senders split what they send far below it, but those of earlier releases do not.
pub(crate) const MESSAGE_BYTES_MAX: usize = 16 * 1024 * 1024;

/// Beats that may pass without a word from the leader before this master stops to acknowledge heartbeats: an election takes
/// less than one. Three more, and its agents look for another master; together that is less than `lost_after` by default.
pub(crate) const BEATS_MISSED_MAX: u32 = 3;

/// Heartbeats in the silence after which an agent is lost: seven lost ones are forgiven.
const BEATS_TO_BE_LOST: u32 = 8;
/// That silence by default.
const LOST_AFTER: Duration = Duration::from_secs(8);
/// The shortest time between two: an election may take as long, and must not cost agents their sessions.
const INTERVAL_MIN: Duration = Duration::from_millis(500);

/// How agents are served.
#[derive(Debug, Clone)]
pub struct DispatcherConfig {
    /// Raft id of this master.
    pub node_id: u64,
    /// Id of the Raft cluster.
    pub cluster_id: String,
    /// Region and account, for agents that build ARNs.
    pub scope: Scope,
    /// How this master connects to the others.
    pub security: Security,
    /// How often agents send heartbeats, and masters vouch.
    pub heartbeat_interval: Duration,
    /// Silence after which an agent is lost. Eight seconds by default, which leaves a second to have the tasks run elsewhere within
    /// ten of a machine's death.
    pub lost_after: Duration,
    /// How long a new session may take to say hello.
    pub hello_timeout: Duration,
    /// How the last update ended by which this master changed its program; empty if there was none.
    pub last_update: String,
}

impl DispatcherConfig {
    /// The defaults for a master.
    #[must_use]
    pub fn new(node_id: u64, cluster_id: String, scope: Scope) -> Self {
        Self {
            node_id,
            cluster_id,
            scope,
            security: Security::plain(),
            heartbeat_interval: LOST_AFTER / BEATS_TO_BE_LOST,
            lost_after: LOST_AFTER,
            hello_timeout: Duration::from_secs(5),
            last_update: String::new(),
        }
    }

    /// Calls agents lost after so long a silence, and has them speak as often as that asks for.
    #[must_use]
    pub fn losing_after(self, lost_after: Duration) -> Self {
        let heartbeat_interval = (lost_after / BEATS_TO_BE_LOST).max(INTERVAL_MIN);
        Self { heartbeat_interval, lost_after, ..self }
    }
}

/// Serves agents. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Dispatcher {
    pub(crate) inner: Arc<Inner>,
}

#[derive(Debug)]
pub(crate) struct Inner {
    pub(crate) config: DispatcherConfig,
    pub(crate) replica: Replica,
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) liveness: Mutex<Liveness>,
    pub(crate) lateness: Lateness,
    pub(crate) agreement: Mutex<Agreement>,
    /// When this master last vouched with success: so far the leader knows what was heard here.
    pub(crate) vouched_at: Mutex<Option<Instant>>,
    pub(crate) pending: Pending,
    /// Permits for connections that relay a stream through another master.
    pub(crate) relays: Arc<Semaphore>,
    pub(crate) duplicates: Duplicates,
    pub(crate) peers: vouch::Peers,
    pub(crate) task_network: Mutex<task_network::Told>,
    pub(crate) names: names::Names,
    pub(crate) members: security_groups::Members,
    /// SHA-256 of the program that runs, once somebody has asked.
    pub(crate) program_sha256: OnceCell<String>,
    pub(crate) stop: CancellationToken,
    pub(crate) tasks: TaskTracker,
}

impl Inner {
    /// Where all masters serve agents.
    pub(crate) fn master_addresses(&self) -> Vec<String> {
        let members = self.replica.consensus().status().members;
        members.into_values().map(|node| node.control_addr).filter(|address| !address.is_empty()).collect()
    }

    /// Whether the leader hears of the agents here: only then may they rely on being heard. A master that is cut off from the
    /// others must not keep its agents.
    pub(crate) fn is_heard(&self) -> bool {
        let since = *self.vouched_at.lock();
        let recently =
            since.is_some_and(|at| at.elapsed() <= self.config.heartbeat_interval * BEATS_MISSED_MAX);
        recently || self.replica.consensus().leader_token().is_some()
    }
}

impl Dispatcher {
    /// Starts to route changes, to vouch for agents, and, while this master leads, to judge who is lost.
    #[must_use]
    pub fn start(config: DispatcherConfig, replica: Replica) -> Self {
        let peers = vouch::Peers::new(config.security.clone());
        let inner = Arc::new(Inner {
            lateness: Lateness::new(config.heartbeat_interval),
            config,
            replica,
            sessions: Arc::default(),
            liveness: Mutex::default(),
            agreement: Mutex::default(),
            vouched_at: Mutex::default(),
            pending: Pending::default(),
            relays: Arc::new(Semaphore::new(ConnectionBudget::of_process().relays)),
            duplicates: Duplicates::default(),
            peers,
            task_network: Mutex::default(),
            names: names::Names::default(),
            members: security_groups::Members::default(),
            program_sha256: OnceCell::new(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        });
        let replica = inner.replica.clone();
        let routing = router::run(inner.replica.clone(), Arc::clone(&inner.sessions), inner.stop.clone());
        inner.tasks.spawn(async move { replica.supervise("router of assignments", routing).await });
        let (replica, vouching) = (inner.replica.clone(), vouch::run(Arc::clone(&inner)));
        let listener = Arc::downgrade(&inner);
        let hears = move |vouch| {
            listener
                .upgrade()
                .map(|inner| judgement::hear(&inner, vouch))
                .unwrap_or_default()
                .encode_to_vec()
                .into()
        };
        replica.consensus().listen(hears);
        let thread = replica.consensus().listening().clone();
        let vouching = async move { replica.supervise("watch over agents", vouching).await };
        inner.tasks.spawn_on(vouching, &thread);
        let probed = Arc::clone(&inner);
        inner.tasks.spawn(async move {
            let probing = probed.replica.supervise("probe among sessions", probed.lateness.probe());
            probed.stop.run_until_cancelled(probing).await;
        });
        let (replica, naming) = (inner.replica.clone(), follow(Arc::clone(&inner), |inner| &inner.names));
        inner.tasks.spawn(async move { replica.supervise("names of services", naming).await });
        let (replica, grouping) = (inner.replica.clone(), follow(Arc::clone(&inner), |inner| &inner.members));
        inner.tasks.spawn(async move { replica.supervise("members of security groups", grouping).await });
        Self { inner }
    }

    /// The service for agents, for the gRPC port.
    #[must_use]
    pub fn agent_service(&self) -> AgentServiceServer<Self> {
        AgentServiceServer::new(self.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// The service that tells agents the names of services, for the gRPC port.
    #[must_use]
    pub fn name_service(&self) -> NameServiceServer<Self> {
        NameServiceServer::new(self.clone()).max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// The service for the other masters, for the gRPC port too: terminals and images must not compete with Raft.
    #[must_use]
    pub fn peer_service(&self) -> PeerServiceServer<Self> {
        PeerServiceServer::new(self.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Ends all sessions; agents come back to another master.
    pub async fn shutdown(&self) {
        self.inner.stop.cancel();
        self.inner.tasks.close();
        self.inner.tasks.wait().await;
    }
}

#[tonic::async_trait]
impl NameService for Dispatcher {
    type WatchNamesStream = names::NameStream;

    async fn watch_names(
        &self,
        request: Request<WatchNamesRequest>,
    ) -> Result<Response<Self::WatchNamesStream>, Status> {
        names::watch(&self.inner, request.into_inner()).map(Response::new)
    }
}

#[tonic::async_trait]
impl AgentService for Dispatcher {
    type SessionStream = DownStream;
    type AttachStream = crate::streams::FrameStream;

    async fn session(
        &self,
        request: Request<Streaming<AgentMessage>>,
    ) -> Result<Response<Self::SessionStream>, Status> {
        session::accept(&self.inner, request).await.map(Response::new)
    }

    async fn attach(
        &self,
        request: Request<Streaming<StreamFrame>>,
    ) -> Result<Response<Self::AttachStream>, Status> {
        crate::streams::attach(&self.inner, request.into_inner()).await.map(Response::new)
    }
}
