//! Bridge settings.

use std::net::Ipv4Addr;
use std::path::PathBuf;

use ipnet::Ipv4Net;

/// The network that containers of this machine share; without root, those of a task.
#[derive(Debug, Clone)]
pub struct BridgeConfig {
    /// Name of the interface, at most 15 bytes. Made when the first container needs it. Without root nobody sees it.
    pub name: String,
    /// Addresses of the containers; the first one is the bridge's own.
    pub subnet: Ipv4Net,
    /// Who has which address, for all runtimes that use this bridge. Best where a reboot clears it.
    pub state: PathBuf,
    /// Let containers reach the world by masquerading, where the kernel can. Not without root.
    pub outbound: bool,
    /// Tasks with interfaces of their own cannot reach 169.254.169.254, where a cloud tells machines of themselves and gives out
    /// their credentials.
    pub blocks_instance_metadata: bool,
}

impl Default for BridgeConfig {
    fn default() -> Self {
        Self {
            name: "barque0".to_owned(),
            subnet: Ipv4Net::new_assert(Ipv4Addr::new(10, 177, 0, 0), 16),
            state: PathBuf::from("/run/barque/network"),
            outbound: true,
            blocks_instance_metadata: false,
        }
    }
}
