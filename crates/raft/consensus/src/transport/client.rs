//! Connections to other masters.

use super::routes::Routes;
use super::{CLUSTER_ID, FROM_NODE, MESSAGE_BYTES_MAX, TO_DIRECTORY, TO_NODE};
use crate::lease::Leases;
use crate::timing::Timing;
use barque_identity::Security;
use barque_proto::raft::v1::raft_service_client::RaftServiceClient;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::error::Error;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::runtime::Handle;
use tonic::metadata::{Ascii, MetadataValue};
use tonic::service::Interceptor;
use tonic::service::interceptor::InterceptedService;
use tonic::transport::{Channel, Endpoint};
use tonic::{ConnectError, Request, Status};

/// A client for one master.
pub(crate) type PeerClient = RaftServiceClient<InterceptedService<Channel, IdentityInterceptor>>;

/// A traffic class. Each has its own connection, so that a large transfer does not delay heartbeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Lane {
    /// Log entries.
    Log,
    /// Heartbeats, votes and leadership transfers.
    Heartbeat,
    /// Snapshots.
    Snapshot,
    /// Requests forwarded by a follower.
    Forward,
    /// Application messages to the leader.
    Message,
}

/// This node's outbound connections. They always run on the consensus runtime.
pub(crate) struct Peers {
    runtime: Handle,
    cluster_id: MetadataValue<Ascii>,
    node_id: u64,
    security: Security,
    pub(super) timing: Timing,
    /// Whether replication and heartbeats are suspended; see `ticker`.
    is_muted: AtomicBool,
    pub(crate) routes: Routes,
    pub(crate) leases: Leases,
    channels: Mutex<BTreeMap<(String, Lane), Channel>>,
}

impl Peers {
    pub(crate) fn new(
        runtime: Handle,
        cluster_id: MetadataValue<Ascii>,
        node_id: u64,
        security: Security,
        timing: Timing,
    ) -> Self {
        Self {
            runtime,
            cluster_id,
            node_id,
            security,
            timing,
            is_muted: AtomicBool::new(false),
            routes: Routes::default(),
            leases: Leases::default(),
            channels: Mutex::default(),
        }
    }

    /// Sets the leases of a node that takes part in elections.
    pub(crate) fn with_leases(self, leases: Leases) -> Self {
        Self { leases, ..self }
    }

    /// Suspends or resumes replication and heartbeats. Returns the previous setting.
    pub(crate) fn set_muted(&self, is_muted: bool) -> bool {
        self.is_muted.swap(is_muted, Ordering::Relaxed)
    }

    pub(crate) fn is_muted(&self) -> bool {
        self.is_muted.load(Ordering::Relaxed)
    }

    /// Returns this node's transport security settings.
    pub(crate) const fn security(&self) -> &Security {
        &self.security
    }

    /// Returns this node's cluster ID.
    pub(super) fn cluster_id(&self) -> &str {
        // Configuration validation guarantees visible ASCII.
        self.cluster_id.to_str().unwrap_or_default()
    }

    /// Returns a client for node `id` at its current address, or at `addr` if none is known. It connects on
    /// first use and reconnects when the connection is lost.
    pub(crate) fn client(&self, id: u64, addr: &str, lane: Lane) -> Result<PeerClient, Status> {
        self.client_at(id, self.routes.address(id).as_deref().unwrap_or(addr), lane)
    }

    /// Returns a client for node `id` at exactly `addr`.
    pub(crate) fn client_at(&self, id: u64, addr: &str, lane: Lane) -> Result<PeerClient, Status> {
        let channel = self.channel(addr, lane)?;
        let interceptor = IdentityInterceptor {
            cluster_id: self.cluster_id.clone(),
            from: self.node_id.into(),
            to: id.into(),
            to_directory: self.routes.directory_id(id).into(),
        };
        let client = RaftServiceClient::with_interceptor(channel, interceptor);
        Ok(client.max_decoding_message_size(MESSAGE_BYTES_MAX).max_encoding_message_size(MESSAGE_BYTES_MAX))
    }

    fn channel(&self, addr: &str, lane: Lane) -> Result<Channel, Status> {
        let mut channels = self.channels.lock();
        if let Some(channel) = channels.get(&(addr.to_owned(), lane)) {
            return Ok(channel.clone());
        }
        let endpoint = Endpoint::from_shared(format!("http://{addr}"))
            .map_err(|error| Status::invalid_argument(format!("{addr}: {error}")))?
            .tcp_nodelay(true)
            .http2_keep_alive_interval(self.timing.silence_max())
            .keep_alive_timeout(self.timing.silence_max())
            .keep_alive_while_idle(true)
            .initial_stream_window_size(Some(4 << 20))
            .initial_connection_window_size(Some(8 << 20));
        // The connection's task is spawned on the current runtime.
        let _entered = self.runtime.enter();
        let channel = self.security.connect_lazy(&endpoint);
        channels.insert((addr.to_owned(), lane), channel.clone());
        Ok(channel)
    }
}

/// Adds the cluster, caller and callee IDs to every request.
#[derive(Clone)]
pub(crate) struct IdentityInterceptor {
    cluster_id: MetadataValue<Ascii>,
    from: MetadataValue<Ascii>,
    to: MetadataValue<Ascii>,
    to_directory: MetadataValue<Ascii>,
}

impl Interceptor for IdentityInterceptor {
    fn call(&mut self, mut request: Request<()>) -> Result<Request<()>, Status> {
        let metadata = request.metadata_mut();
        metadata.insert(CLUSTER_ID, self.cluster_id.clone());
        metadata.insert(FROM_NODE, self.from.clone());
        metadata.insert(TO_NODE, self.to.clone());
        metadata.insert(TO_DIRECTORY, self.to_directory.clone());
        Ok(request)
    }
}

/// Returns whether a failed call was definitely never sent.
pub(crate) fn never_sent(status: &Status) -> bool {
    let mut cause: Option<&(dyn Error + 'static)> = status.source();
    while let Some(error) = cause {
        if error.is::<ConnectError>() {
            return true;
        }
        cause = error.source();
    }
    false
}
