//! Short names, by which a task's containers find other services of their cluster.
//!
//! Docker labels on any container of the task define them, and the agent's DNS server resolves them as it does
//! the built-in name `SERVICE.CLUSTER.barque.internal`.

use crate::id::ServiceName;
use crate::task_definition::{NetworkMode, TaskDefinitionSpec};
use alloc::borrow::ToOwned;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;

/// The label whose value is prepended to a name without dots to form the name of a service.
pub const PREFIX_LABEL: &str = "barque.dns.service-prefix";

/// The label that lists `NAME=SERVICE` pairs, separated by commas. They take precedence over the prefix.
pub const ALIASES_LABEL: &str = "barque.dns.aliases";

/// The first search domain of a container with short names. It replaces those of the host, in which a short name
/// could denote something else.
pub const SEARCH_DOMAIN: &str = "barque.internal";

/// Returns whether the tasks of a definition have short names.
#[must_use]
pub fn are_defined(spec: &TaskDefinitionSpec) -> bool {
    matches!(spec.network_mode, NetworkMode::Awsvpc | NetworkMode::Bridge)
        && labels(spec, PREFIX_LABEL).chain(labels(spec, ALIASES_LABEL)).next().is_some()
}

/// The short names of a task.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct ShortNames {
    /// The value of the first [`PREFIX_LABEL`].
    pub prefix: Option<String>,
    /// The values of [`ALIASES_LABEL`].
    pub aliases: Vec<String>,
}

impl ShortNames {
    /// Returns `None` unless short names [`are_defined`].
    #[must_use]
    pub fn of(spec: &TaskDefinitionSpec) -> Option<Self> {
        are_defined(spec).then(|| Self {
            prefix: labels(spec, PREFIX_LABEL).next().map(str::to_owned),
            aliases: labels(spec, ALIASES_LABEL).map(str::to_owned).collect(),
        })
    }

    /// Returns the service that a name denotes. The name may end with [`SEARCH_DOMAIN`], and must be in lower case.
    #[must_use]
    pub fn service(&self, name: &str) -> Option<ServiceName> {
        let name = name.strip_suffix(SEARCH_DOMAIN).and_then(|name| name.strip_suffix('.')).unwrap_or(name);
        let aliases = self.aliases.iter().flat_map(|list| list.split(','));
        let alias = aliases.filter_map(|pair| pair.split_once('=')).find_map(|(alias, service)| {
            alias.trim().eq_ignore_ascii_case(name).then(|| service.trim().to_owned())
        });
        let prefixed = || Some(format!("{}{name}", self.prefix.as_ref()?));
        ServiceName::new(&alias.or_else(prefixed).filter(|_| !name.is_empty())?).ok()
    }
}

fn labels<'a>(spec: &'a TaskDefinitionSpec, name: &'a str) -> impl Iterator<Item = &'a str> {
    spec.containers.iter().filter_map(move |container| container.docker_labels.get(name)).map(String::as_str)
}
