//! Identifies the host and its current boot.

use std::fs;

/// Identifiers of the host that an agent runs on.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Host {
    /// Changes with every boot; empty if unknown.
    pub boot_id: String,
    /// The SMBIOS system UUID, which a hypervisor changes when it clones a virtual machine; empty if unknown.
    pub hardware_id: String,
}

impl Host {
    /// Reads the IDs of this host.
    #[must_use]
    pub fn detect() -> Self {
        let read = |path| fs::read_to_string(path).unwrap_or_default().trim().to_ascii_lowercase();
        Self {
            boot_id: read("/proc/sys/kernel/random/boot_id"),
            hardware_id: read("/sys/class/dmi/id/product_uuid"),
        }
    }
}
