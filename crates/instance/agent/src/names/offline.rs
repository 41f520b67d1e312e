//! The DNS server without sockets or masters, for fuzzing.

use super::Names;
use super::relay::Transport;
use super::resolver::{Lookup, Origin, Resolver};
use super::table::Table;
use barque_proto::agent::v1::NamedServices;
use barque_proxy_api::dns::Zones;
use std::net::Ipv4Addr;
use std::sync::Arc;
use std::time::Instant;

/// Answers UDP queries from fixed records.
#[derive(Debug)]
pub struct OfflineResolver(Arc<Names>);

impl OfflineResolver {
    /// Creates a resolver for `zones` and the built-in names of `services`.
    #[must_use]
    pub fn new(zones: Zones, services: NamedServices) -> Self {
        let table = Table::restore(services, Instant::now());
        Self(Arc::new(Names { zones: zones.into(), table: table.into(), ..Names::default() }))
    }

    /// Returns the response to a container or an outside resolver, which is empty if the query is dropped. Returns
    /// `None` if the server would ask a master or the host's resolvers.
    #[must_use]
    pub fn answer(&self, query: &[u8], is_external: bool) -> Option<Vec<u8>> {
        let container = Origin::Container { task: None, host_address: Some(Ipv4Addr::new(10, 0, 0, 1)) };
        let origin = if is_external { Origin::External } else { container };
        match (Resolver { names: Arc::clone(&self.0), origin }).lookup(query, Transport::Udp, false) {
            Lookup::Answer(answer) => Some(answer),
            Lookup::Early | Lookup::Unresolved(_) | Lookup::Forward => None,
        }
    }
}
