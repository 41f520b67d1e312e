//! Name resolution settings of a container.

/// Name resolution settings that supplement or override those of the container's network.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NameSettings {
    /// Name servers, which replace the host's.
    pub dns_servers: Vec<String>,
    /// Search domains, which replace the host's.
    pub dns_search_domains: Vec<String>,
    /// Additional (name, address) entries for `/etc/hosts`.
    pub extra_hosts: Vec<(String, String)>,
    /// Linked containers of the same task, which must already be running.
    pub links: Vec<Link>,
}

/// A link to another container of the task.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The linked container's name in the task definition.
    pub container: String,
    /// The name under which the linked container is reachable.
    pub alias: String,
}
