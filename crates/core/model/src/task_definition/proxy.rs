use alloc::collections::BTreeMap;
use alloc::string::String;

/// Configuration of the App Mesh proxy for a task's containers.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyConfiguration {
    /// Name of the proxy container.
    pub container_name: String,
    /// Proxy settings, such as `ProxyIngressPort`.
    pub properties: BTreeMap<String, String>,
}
