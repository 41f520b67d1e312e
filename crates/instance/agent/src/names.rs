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
//! are subscribed as soon as a task is assigned. All records are still served while no master is reachable.
//!
//! A task also resolves its [short names](barque_model::short_names) and the addresses of its VPC (`addresses`).
//!
//! Resolvers outside the installation get only the load balancers' names, and their queries are never relayed.

mod addresses;
mod client;
mod offline;
mod relay;
mod resolver;
mod server;
mod table;
mod watch;
mod zones;

pub use offline::OfflineResolver;
pub(crate) use server::{open, serve_resolvers};
pub(crate) use watch::Watch;
pub(crate) use zones::ZoneSync;

use crate::engine::Views;
use barque_model::Scope;
use barque_proxy_api::ProxyStatus;
use barque_proxy_api::dns::Zones;
use parking_lot::{Mutex, RwLock};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use table::{ServiceKey, Table};
use tokio::sync::watch as signal;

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
