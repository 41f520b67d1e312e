//! Bridge settings.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use ipnet::Ipv4Net;

/// The bridge network shared by the containers of this host or, in rootless mode, of one task.
#[derive(Debug, Clone)]
pub struct BridgeConfig {
    /// Interface name, at most 15 bytes, which starts with `barque` or `bq`. The bridge is created on first use. In
    /// rootless mode it is not visible on the host.
    pub name: String,
    /// Subnet for container addresses. The first address belongs to the bridge.
    pub subnet: Ipv4Net,
    /// Directory of address allocations, shared by all runtimes that use this bridge. It should be cleared on
    /// reboot.
    pub state: PathBuf,
    /// Whether to enable outbound access by masquerading, if the kernel supports it. Requires root.
    pub outbound: bool,
    /// The networks of other hosts that may route packets to the addresses of tasks.
    pub routed_sources: Vec<Ipv4Net>,
    /// Whether to block `awsvpc` tasks from reaching 169.254.169.254, where cloud providers serve instance
    /// metadata and credentials.
    pub blocks_instance_metadata: bool,
    /// Whether to block tasks in all network modes but `host` from link-local addresses and metadata services.
    pub blocks_link_local: bool,
}

impl Default for BridgeConfig {
    fn default() -> Self {
        Self {
            name: "barque0".to_owned(),
            subnet: Ipv4Net::new_assert(Ipv4Addr::new(10, 177, 0, 0), 16),
            state: PathBuf::from("/run/barque/network"),
            outbound: true,
            routed_sources: Vec::new(),
            blocks_instance_metadata: false,
            blocks_link_local: false,
        }
    }
}
