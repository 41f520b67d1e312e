//! Whom a container finds by name.

/// How names are looked up in a container, beside what its network says.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct NameSettings {
    /// Name servers, in place of the machine's.
    pub dns_servers: Vec<String>,
    /// Domains that short names are looked up in, in place of the machine's.
    pub dns_search_domains: Vec<String>,
    /// Names with their addresses, for `/etc/hosts`.
    pub extra_hosts: Vec<(String, String)>,
    /// Containers of the task that are found by name. They run already.
    pub links: Vec<Link>,
}

/// Another container of the task under a name.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Link {
    /// The other's name in the task definition.
    pub container: String,
    /// What it is called here.
    pub alias: String,
}
