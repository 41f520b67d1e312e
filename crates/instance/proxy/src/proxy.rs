//! Applies configurations and reports their state.

use crate::catalog::Catalog;
use crate::network::ReservedPorts;
use crate::node::Node;
use crate::ports::Ports;
use barque_proxy_api::{LocalUpdate, Namespaces, NodeStatus, ProxyConfig, ProxyStatus};
use barque_proxy_http::Budget;
use rustix::process::{Resource, getrlimit};
use std::collections::BTreeMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio::sync::Notify;
use tokio_util::sync::{CancellationToken, DropGuard};
use tokio_util::task::TaskTracker;

// Each budget has a maximum, and a divisor of the open file limit. Together they leave descriptors for listeners.
/// Client connections and UDP flows. A TCP connection also has a descriptor for its target.
const CONNECTIONS: (usize, usize) = (32_768, 3);
/// HTTP connections to targets.
const TARGET_CONNECTIONS: (usize, usize) = (65_536, 4);
/// HTTP requests in flight, each of which can need a connection to a target.
const REQUESTS: (usize, usize) = (65_536, 6);
/// Concurrent health checks.
const PROBES: (usize, usize) = (2048, 16);

/// What all nodes and connections of a proxy share.
pub(crate) struct Context {
    /// The directory for access logs.
    pub(crate) dir: PathBuf,
    pub(crate) connections: Arc<Budget>,
    pub(crate) target_connections: Arc<Budget>,
    pub(crate) requests: Arc<Budget>,
    pub(crate) probes: Arc<Budget>,
    pub(crate) reserved_ports: ReservedPorts,
    pub(crate) health_changed: Notify,
    /// The tasks of listening sockets, connections and flows.
    pub(crate) tasks: TaskTracker,
    /// Cancelled when the proxy is dropped.
    dropped: CancellationToken,
}

impl Context {
    /// Runs `task` until it ends or the proxy is dropped.
    pub(crate) fn spawn(&self, task: impl Future<Output = ()> + Send + 'static) {
        // A child token has its own lock, which each poll of the task takes.
        self.tasks.spawn(self.dropped.child_token().run_until_cancelled_owned(Box::pin(task)));
    }
}

/// The nodes of one machine. It must be used within a Tokio runtime, and dropping it ends all connections.
pub struct Proxy {
    /// The latest configuration, including the nodes that were refused.
    config: ProxyConfig,
    namespaces: BTreeMap<String, Namespaces>,
    catalog: Catalog,
    nodes: BTreeMap<String, Node>,
    pub(crate) ports: Ports,
    pub(crate) context: Arc<Context>,
    _dropped: DropGuard,
}

impl Proxy {
    /// Returns a proxy that serves nothing. It writes access logs below `dir`.
    #[must_use]
    pub fn new(dir: &Path) -> Self {
        let descriptors = getrlimit(Resource::Nofile).current.and_then(|limit| usize::try_from(limit).ok());
        let budget = |(max, divisor): (usize, usize)| {
            Budget::new(max.min(descriptors.unwrap_or(usize::MAX) / divisor))
        };
        let dropped = CancellationToken::new();
        let context = Context {
            dir: dir.to_owned(),
            connections: budget(CONNECTIONS),
            target_connections: budget(TARGET_CONNECTIONS),
            requests: budget(REQUESTS),
            probes: budget(PROBES),
            reserved_ports: ReservedPorts::default(),
            health_changed: Notify::new(),
            tasks: TaskTracker::new(),
            dropped: dropped.clone(),
        };
        Self {
            config: ProxyConfig::default(),
            namespaces: BTreeMap::new(),
            catalog: Catalog::default(),
            nodes: BTreeMap::new(),
            ports: Ports::default(),
            context: Arc::new(context),
            _dropped: dropped.drop_guard(),
        }
    }

    /// Applies an update. [`Self::status`] reports the nodes that were refused and the ports that are in use.
    pub fn apply(&mut self, update: LocalUpdate) {
        self.config.apply(update.update.unwrap_or_default());
        self.namespaces = update.namespaces;
        self.context.reserved_ports.set(update.reserved_ports);
        self.catalog.update(&self.config);
        for (id, config) in &self.config.nodes {
            self.nodes.entry(id.clone()).or_default().configure(id, config, &self.catalog, &self.context);
        }
        self.reconcile();
    }

    /// Retries what failed and releases what is no longer used. Call it every second.
    pub fn maintain(&mut self) {
        self.reconcile();
        self.nodes.values().for_each(Node::close_idle_connections);
    }

    /// Closes the listening sockets for good, and lets the open connections finish.
    pub fn drain(&mut self) {
        self.ports.close();
        self.reconcile();
        self.context.tasks.close();
    }

    fn reconcile(&mut self) {
        self.nodes.retain(|id, node| {
            let is_configured = self.config.nodes.contains_key(id);
            if is_configured {
                node.attach(self.namespaces.get(id).map_or(&[], |namespaces| &namespaces.paths));
            } else {
                node.remove();
            }
            node.update_groups(&self.catalog, !self.ports.is_closed(), &self.context) || is_configured
        });
        let listening = self.nodes.values().filter(|node| node.namespace_error.is_none());
        self.ports.update(listening.collect(), &self.context);
        let is_waiting =
            self.config.index == 0 || self.nodes.values().any(|node| node.namespace_error.is_some());
        self.ports.close_inherited(is_waiting);
    }

    /// Returns the current status. A removed node is listed while it has requests in flight.
    #[must_use]
    pub fn status(&self) -> ProxyStatus {
        let mut nodes: BTreeMap<String, NodeStatus> =
            self.nodes.iter().map(|(id, node)| (id.clone(), node.status())).collect();
        nodes.retain(|id, node| {
            self.config.nodes.contains_key(id)
                || node.target_groups.values().any(|group| !group.busy_targets.is_empty())
        });
        self.ports.report(&mut nodes);
        let refusal =
            self.nodes.iter().find_map(|(id, node)| Some(format!("{id}: {}", node.refusal.as_ref()?)));
        ProxyStatus { applied_index: self.config.index, config_error: refusal.unwrap_or_default(), nodes }
    }
}
