//! The session state and master connections that other parts of the agent read.

use crate::checkpoint::Identity;
use barque_identity::Security;
use std::sync::{Arc, OnceLock};
use tonic::transport::{Channel, Endpoint};

/// Maximum unread data of one image layer and of all layers, in bytes.
const PULL_WINDOW_BYTES: (u32, u32) = (2 << 20, 64 << 20);

/// Session state exposed through introspection.
#[derive(Debug, Clone, Default)]
pub(crate) struct SessionView {
    pub(crate) identity: Identity,
    /// Address of the connected master.
    pub(crate) master: Option<String>,
}

/// Connections to the current master, for use by other parts of the agent.
#[derive(Debug, Clone)]
pub(crate) struct Connections {
    /// The session's own connection. Use it only for responses that are read immediately.
    pub(crate) session: Channel,
    /// Connection for requests from containers, which may read their responses slowly.
    pub(crate) calls: Channel,
    pulls: Arc<(MasterConnector, OnceLock<Channel>)>,
    logs: Arc<OnceLock<Channel>>,
    grpc_calls: Arc<OnceLock<Channel>>,
}

impl Connections {
    pub(crate) fn new(session: Channel, calls: Channel, master: MasterConnector) -> Self {
        Self {
            session,
            calls,
            pulls: Arc::new((master, OnceLock::new())),
            logs: Arc::default(),
            grpc_calls: Arc::default(),
        }
    }

    /// Returns the connection for log events, a flood of which must not delay heartbeats.
    pub(crate) fn logs(&self) -> Channel {
        let (master, _) = &*self.pulls;
        self.logs.get_or_init(|| master.security.connect_lazy(&master.endpoint)).clone()
    }

    /// Returns the connection for the gRPC calls of containers, whose watches must not take the streams of `calls`.
    pub(crate) fn grpc_calls(&self) -> Channel {
        let (master, _) = &*self.pulls;
        self.grpc_calls.get_or_init(|| crate::endpoint::connect_for_calls(master)).clone()
    }

    /// Returns the connection for image pulls, whose large transfers must not delay heartbeats.
    pub(crate) fn pulls(&self) -> Channel {
        let (master, channel) = &*self.pulls;
        let connect = || {
            let endpoint = master.endpoint.clone().initial_stream_window_size(PULL_WINDOW_BYTES.0);
            master.security.connect_lazy(&endpoint.initial_connection_window_size(PULL_WINDOW_BYTES.1))
        };
        channel.get_or_init(connect).clone()
    }
}

/// The endpoint and security settings for connecting to a master.
#[derive(Debug, Clone)]
pub(crate) struct MasterConnector {
    pub(crate) security: Security,
    pub(crate) endpoint: Endpoint,
}
