//! The [`Dispatcher`] handle, which starts the background tasks and provides the gRPC services.

use crate::config::{DispatcherConfig, MESSAGE_BYTES_MAX};
use crate::duplicates::Duplicates;
use crate::inner::Inner;
use crate::overload::OverloadProbe;
use crate::peers::Peers;
use crate::publisher::follow;
use crate::session::{self, OutboundStream};
use crate::streams::PendingStreams;
use crate::{failure_detector, liveness_report, names, router, security_groups};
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
    /// Starts the background tasks: routing changes, reporting agent liveness and, on the leader, detecting
    /// lost agents.
    #[must_use]
    pub fn start(config: DispatcherConfig, replica: Replica) -> Self {
        let peers = Peers::new(config.security.clone());
        let inner = Arc::new(Inner {
            overload: OverloadProbe::new(config.heartbeat_interval),
            config,
            replica,
            sessions: Arc::default(),
            liveness: Mutex::default(),
            digest_check: Mutex::default(),
            reported_at: Mutex::default(),
            pending: PendingStreams::default(),
            relays: Arc::new(Semaphore::new(ConnectionBudget::for_process().relays)),
            duplicates: Duplicates::default(),
            peers,
            task_network: Mutex::default(),
            names: names::Names::default(),
            members: security_groups::Members::default(),
            binary_sha256: OnceCell::new(),
            stop: CancellationToken::new(),
            tasks: TaskTracker::new(),
        });
        let replica = inner.replica.clone();
        let routing = router::run(inner.replica.clone(), Arc::clone(&inner.sessions), inner.stop.clone());
        inner.tasks.spawn(async move { replica.supervise("assignment router", routing).await });
        let replica = inner.replica.clone();
        let reporting = liveness_report::run(Arc::clone(&inner));
        let weak = Arc::downgrade(&inner);
        let handler = move |report| {
            weak.upgrade()
                .map(|inner| failure_detector::handle_report(&inner, report))
                .unwrap_or_default()
                .encode_to_vec()
                .into()
        };
        replica.consensus().set_message_handler(handler);
        let thread = replica.consensus().handler_runtime().clone();
        let reporting = async move { replica.supervise("liveness reporter", reporting).await };
        inner.tasks.spawn_on(reporting, &thread);
        let probed = Arc::clone(&inner);
        inner.tasks.spawn(async move {
            let probing = probed.replica.supervise("overload probe", probed.overload.probe());
            probed.stop.run_until_cancelled(probing).await;
        });
        let replica = inner.replica.clone();
        let naming = follow(Arc::clone(&inner), |inner| &inner.names);
        inner.tasks.spawn(async move { replica.supervise("service name publisher", naming).await });
        let replica = inner.replica.clone();
        let grouping = follow(Arc::clone(&inner), |inner| &inner.members);
        inner.tasks.spawn(async move { replica.supervise("security group publisher", grouping).await });
        Self { inner }
    }

    /// Returns the agent service, for the gRPC port.
    #[must_use]
    pub fn agent_service(&self) -> AgentServiceServer<Self> {
        AgentServiceServer::new(self.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Returns the service that streams service addresses to agents, for the gRPC port.
    #[must_use]
    pub fn name_service(&self) -> NameServiceServer<Self> {
        NameServiceServer::new(self.clone()).max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Returns the service for other masters. It uses the gRPC port, so that terminals and images do not
    /// compete with Raft.
    #[must_use]
    pub fn peer_service(&self) -> PeerServiceServer<Self> {
        PeerServiceServer::new(self.clone())
            .max_decoding_message_size(MESSAGE_BYTES_MAX)
            .max_encoding_message_size(MESSAGE_BYTES_MAX)
    }

    /// Returns the number of agents that have a session with this master.
    #[must_use]
    pub fn session_count(&self) -> usize {
        self.inner.sessions.count()
    }

    /// Ends all sessions. Their agents reconnect to another master.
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
    type SessionStream = OutboundStream;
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
        crate::streams::attach(&self.inner, request).await.map(Response::new)
    }
}
