//! The session state and master connections that other parts of the agent read.

use crate::checkpoint::Identity;
use barque_identity::Security;
use tonic::transport::{Channel, Endpoint};

/// What introspection shows of the session.
#[derive(Debug, Clone, Default)]
pub(crate) struct SessionView {
    pub(crate) identity: Identity,
    /// The master that holds the session.
    pub(crate) master: Option<String>,
}

/// Connections to the master that holds the session, for whoever wants something else of it.
#[derive(Debug, Clone)]
pub(crate) struct Connections {
    /// The session's own: only for what is read as soon as it comes.
    pub(crate) session: Channel,
    /// For calls of containers, which read their answers when they like.
    pub(crate) calls: Channel,
}

/// The way to a master.
#[derive(Debug, Clone)]
pub(crate) struct Way {
    pub(crate) security: Security,
    pub(crate) endpoint: Endpoint,
}
