use alloc::string::String;

/// A line for `/etc/hosts`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct HostEntry {
    /// The name.
    pub hostname: String,
    /// IP address.
    pub ip_address: String,
}
