//! The handle: starts what runs in the background, serves the two gRPC services.

use crate::config::{DispatcherConfig, MESSAGE_BYTES_MAX};
use crate::duplicates::Duplicates;
use crate::follower::follow;
use crate::inner::Inner;
use crate::lateness::Lateness;
use crate::peers::Peers;
use crate::session::{self, DownStream};
use crate::streams::Pending;
use crate::{judgement, names, router, security_groups, vouch};
use barque_identity::ConnectionBudget;
use barque_proto::agent::v1::agent_service_server::{AgentService, AgentServiceServer};
use barque_proto::agent::v1::name_service_server::{NameService, NameServiceServer};
use barque_proto::agent::v1::{AgentMessage, StreamFrame, WatchNamesRequest};
use barque_proto::peer::v1::peer_service_server::PeerServiceServer;
use barque_replica::Replica;
use parking_lot::Mutex;
use prost::Message as _;
use std::sync::Arc;
use tokio::sync::{OnceCell, Semaphore};
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;
use tonic::{Request, Response, Status, Streaming};

/// Serves agents. Cheap to clone.
#[derive(Debug, Clone)]
pub struct Dispatcher {
    pub(crate) inner: Arc<Inner>,
}

impl Dispatcher {
    /// Starts to route changes, to vouch for agents, and, while this master leads, to judge who is lost.
    #[must_use]
    pub fn start(config: DispatcherConfig, replica: Replica) -> Self {
        let peers = Peers::new(config.security.clone());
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
