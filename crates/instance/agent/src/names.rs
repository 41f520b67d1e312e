//! DNS-based service discovery for this host's containers: `SERVICE.CLUSTER.barque.internal`.
//!
//! ```text
//! master --watched services--> watch --> table <--lookup-- server <--DNS query-- container
//!                                                            '--all other names--> relay --> the host's resolvers
//! ```
//!
//! Containers send queries to their own DNS sockets (`barque_runtime::DnsSockets`). The first query for a
//! service waits for a master's response, after which the master streams changes. Cached records are still
//! served while no master is reachable.

mod relay;
mod server;
mod table;
mod watch;

pub(crate) use server::open;
pub(crate) use watch::Watch;

use parking_lot::Mutex;
use std::time::{Duration, Instant};
use table::{ServiceKey, Table};
use tokio::sync::watch as signal;

/// Maximum wait on the first query for a service. DNS clients typically time out after five seconds.
const LOOKUP_TIMEOUT: Duration = Duration::from_secs(2);

/// The service discovery cache.
#[derive(Debug, Default)]
pub(crate) struct Names {
    table: Mutex<Table>,
    /// Signals that a new service should be watched.
    requests: signal::Sender<()>,
    /// Signals that an update from a master has arrived.
    updates: signal::Sender<()>,
}

impl Names {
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
}
