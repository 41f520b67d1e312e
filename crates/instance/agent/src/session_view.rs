//! The session state and master connections that other parts of the agent read.

use crate::checkpoint::Identity;
use barque_identity::Security;
use tonic::transport::{Channel, Endpoint};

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
}

/// The endpoint and security settings for connecting to a master.
#[derive(Debug, Clone)]
pub(crate) struct MasterConnector {
    pub(crate) security: Security,
    pub(crate) endpoint: Endpoint,
}
