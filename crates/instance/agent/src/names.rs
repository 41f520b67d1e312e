//! DNS for this host's containers: `SERVICE.CLUSTER.barque.internal`, Cloud Map, load balancers and Service Connect.
//!
//! ```text
//! master --watched services--> watch --> table <--+
//! master --zones of the tasks' VPCs-----> zones <--+-- server <--DNS query-- container, or outside resolver
//!                                                        '--all other names--> relay --> the host's resolvers
//! ```
//!
//! Containers send queries to their own DNS sockets (`barque_runtime::DnsSockets`), which identify their task. The
//! first query for a built-in name waits for a master's response, after which the master streams changes. Zones
//! are subscribed as soon as a task is assigned. All records are still served while no master is reachable, and a
//! separate process serves them while the agent is down (`standby`).
//!
//! A task also resolves its [short names](barque_model::short_names) and the addresses of its VPC (`addresses`).
//!
//! Resolvers outside the installation get only the load balancers' names, and their queries are never relayed.

mod addresses;
mod client;
mod offline;
mod probe;
mod relay;
mod resolver;
mod server;
mod snapshot;
mod sockets;
mod standby;
mod table;
mod watch;
mod zones;

pub use offline::OfflineResolver;
pub(crate) use sockets::Sockets;
pub use standby::{DnsStandbyLauncher, serve_dns_standby, stop_dns_standby};
pub(crate) use watch::Watch;
pub(crate) use zones::ZoneSync;

use crate::config::AgentConfig;
use crate::engine::Views;
use crate::error::AgentError;
use barque_model::{Scope, TaskId};
use barque_proxy_api::ProxyStatus;
use barque_proxy_api::dns::Zones;
use client::Client;
use futures::future::OptionFuture;
use parking_lot::{Mutex, RwLock};
use standby::Standby;
use std::collections::{BTreeMap, BTreeSet};
use std::net::SocketAddrV4;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use table::{ServiceKey, Table};
use tokio::sync::watch as signal;
use tokio_util::sync::CancellationToken;

/// Maximum wait for what a query's answer depends on. DNS clients typically time out after five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The service discovery cache.
#[derive(Debug, Default)]
pub(crate) struct Names {
    table: Mutex<Table>,
    zones: RwLock<Zones>,
    /// Whether a master is likely to send a missing zone soon.
    expects_zones: AtomicBool,
    views: Views,
    /// The region, which is part of the private DNS names of addresses.
    scope: Option<Arc<Mutex<Scope>>>,
    /// The clients and the region of the snapshot, for a process that does not know them itself.
    stored_clients: BTreeMap<TaskId, Client>,
    stored_region: String,
    /// The nodes of load balancers that have failed this host's probes.
    unreachable: RwLock<Arc<BTreeSet<SocketAddrV4>>>,
    /// The status of the proxy, if the agent has one.
    proxy: Option<signal::Receiver<ProxyStatus>>,
    /// Signals that a new service should be watched.
    requests: signal::Sender<()>,
    /// Signals that an update from a master has arrived.
    updates: signal::Sender<()>,
}

impl Names {
    pub(crate) fn new(
        views: Views,
        scope: Arc<Mutex<Scope>>,
        proxy: Option<signal::Receiver<ProxyStatus>>,
    ) -> Self {
        Self { views, scope: Some(scope), proxy, ..Self::default() }
    }

    /// Returns a future that serves `sockets` until `stop`.
    pub(crate) fn serve(
        self: Arc<Self>,
        config: &AgentConfig,
        sockets: Sockets,
        stop: CancellationToken,
    ) -> impl Future<Output = Result<(), AgentError>> + use<> {
        let data_dir = config.state.mountable_dir();
        let standby = Standby::of(config);
        let address = config.ingress_dns;

        async move {
            let supervising = OptionFuture::from(standby.as_ref().map(|standby| standby.supervise(&sockets)));
            let serving = async {
                tokio::join!(biased; sockets.listen_for_resolvers(address), sockets.serve(Arc::clone(&self)), supervising)
            };
            let saving =
                OptionFuture::from(data_dir.as_ref().map(|dir| self.save_changes(dir, stop.clone())));

            // The standby reads the snapshot when the heartbeats end, so the last one is stored first.
            tokio::select! {
                _ = async { tokio::join!(saving, stop.cancelled()) } => Ok(()),
                (_, never, _) = serving => match never {},
            }
        }
    }

    fn client(&self, task: TaskId) -> Option<Client> {
        self.views.get(task).as_deref().map(Client::of).or_else(|| self.stored_clients.get(&task).cloned())
    }

    fn region(&self) -> String {
        self.scope.as_ref().map_or_else(|| self.stored_region.clone(), |scope| scope.lock().region.clone())
    }

    /// Waits until a master has sent the service's records. After [`LOOKUP_TIMEOUT`] it returns with the
    /// service still unknown.
    async fn wait_for_service(&self, service: &ServiceKey) {
        let mut updates = self.updates.subscribe();
        if self.table.lock().record_query(service, Instant::now()) {
            self.requests.send_replace(());
        }
        let is_known =
            async { while !self.table.lock().is_cached(service) && updates.changed().await.is_ok() {} };
        let _ = tokio::time::timeout(LOOKUP_TIMEOUT, is_known).await;
    }

    /// Records whether zones are arriving, and wakes the queries that wait for one.
    fn expect_zones(&self, is_expected: bool) {
        self.expects_zones.store(is_expected, Ordering::Relaxed);
        self.updates.send_replace(());
    }
}
