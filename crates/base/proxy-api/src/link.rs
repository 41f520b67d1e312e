//! The channels between an agent and the supervisor of its proxy.

use crate::{ProxyConfig, ProxyStatus};
use std::sync::Arc;
use tokio::sync::{Notify, watch};

/// Connects an agent's session to the supervisor of its proxy. Clones share the channels.
#[derive(Debug, Clone, Default)]
pub struct ProxyLink {
    /// The configuration that a master sent last, or `None` until one has.
    pub config: watch::Sender<Option<Arc<ProxyConfig>>>,
    /// The status to report to the masters.
    pub status: watch::Sender<ProxyStatus>,
    /// Notified when a container may have started or exited, which changes the namespaces of Service Connect.
    pub tasks_changed: Arc<Notify>,
}
