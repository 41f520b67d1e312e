use alloc::collections::BTreeMap;
use alloc::string::String;

/// App Mesh's proxy in front of the containers of a task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ProxyConfiguration {
    /// The container that is the proxy.
    pub container_name: String,
    /// Its settings: `ProxyIngressPort` and others.
    pub properties: BTreeMap<String, String>,
}
