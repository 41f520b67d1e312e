//! A translated project.

use crate::{Location, Names};
use serde_json::{Map, Value};
use std::collections::{BTreeMap, BTreeSet};

/// The selected services of a project, and the resources that they use.
#[derive(Debug)]
pub struct Project {
    /// The project's name and cluster.
    pub names: Names,
    /// The selected services. Each follows its dependencies.
    pub services: Vec<Service>,
    /// The names of all services in the files, including those that are not selected.
    pub declared: BTreeSet<String>,
    /// The networks by the name of their security group.
    pub networks: BTreeMap<String, Network>,
    /// The volumes by their name on the instances.
    pub volumes: BTreeMap<String, Volume>,
    /// The contents of secrets, configs and mounted local files, by the name of their Secrets Manager secret.
    pub files: BTreeMap<String, Vec<u8>>,
    /// The Secrets Manager secrets that are declared `external`, and where.
    pub external_secrets: BTreeMap<String, Location>,
}

/// A service.
#[derive(Debug)]
pub struct Service {
    /// The name in the Compose file.
    pub name: String,
    /// Where the service is defined.
    pub location: Location,
    /// How its tasks are scheduled.
    pub mode: Mode,
    /// The number of tasks, unless the mode is global.
    pub replicas: u32,
    /// The `image` key; may be empty if the service is built.
    pub image: String,
    /// How the image is built.
    pub build: Option<Build>,
    /// The service whose `build` produces the image, which may be this one.
    pub built_by: Option<String>,
    /// What must hold for other services before this one is deployed.
    pub dependencies: BTreeMap<String, Condition>,
    /// The ECS network mode.
    pub network_mode: NetworkMode,
    /// Keys of [`Project::networks`].
    pub networks: BTreeSet<String>,
    /// The published ports.
    pub ports: Vec<Port>,
    /// The keys of [`Project::volumes`] that the service uses.
    pub volumes: BTreeSet<String>,
    /// The keys of [`Project::volumes`] that must be on the instance of the service's own, because other services use
    /// them together with those.
    pub(crate) neighbours: BTreeSet<String>,
    /// The paths of its instance that hold data.
    pub(crate) host_paths: BTreeSet<String>,
    /// The names of the secrets that are mounted as files, by their path in the container.
    pub files: BTreeMap<String, String>,
    /// The other names by which services reach this one, each with the security group of its network.
    pub(crate) aliases: BTreeSet<(String, String)>,
    /// The services that this one reaches by another name than theirs, by that name.
    pub(crate) links: BTreeMap<String, String>,
    /// Whether the container can write to a path of its instance, other than a socket.
    pub(crate) has_host_data: bool,
    /// The time for which a task without a health check must run to count as healthy.
    pub(crate) healthy_after_s: u64,
    /// The members of the container definition, task definition and service that need no [`crate::Resolved`].
    pub(crate) container: Value,
    pub(crate) definition: Map<String, Value>,
    pub(crate) settings: Value,
}

/// How the tasks of a service are scheduled.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Mode {
    /// A REPLICA service.
    Replicated,
    /// A DAEMON service.
    Global,
    /// Standalone tasks that run to completion.
    Job,
}

/// A condition of `depends_on`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Condition {
    /// `service_started`.
    Started,
    /// `service_healthy`.
    Healthy,
    /// `service_completed_successfully`.
    Completed,
}

/// An ECS network mode.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "lowercase")]
pub enum NetworkMode {
    /// The mode of services that join networks.
    Awsvpc,
    /// `network_mode: bridge`, and the default on rootless agents.
    Bridge,
    /// `network_mode: host`.
    Host,
    /// `network_mode: none`.
    None,
}

/// The arguments of `docker build`.
#[derive(Debug)]
pub struct Build {
    /// Where the `build` key is.
    pub location: Location,
    /// The options, without a tag.
    pub options: Vec<String>,
    /// An absolute path or a URL.
    pub context: String,
    /// The text of `dockerfile_inline`.
    pub dockerfile: Option<String>,
}

/// A network, which becomes a security group that admits its own members.
#[derive(Debug, Clone, Copy)]
pub struct Network {
    /// Whether its members may connect only to each other.
    pub is_internal: bool,
    /// Whether it belongs to no project.
    pub is_external: bool,
}

/// A named or anonymous volume, or one that stands for a directory.
#[derive(Debug, Clone)]
pub struct Volume {
    /// Where it is declared.
    pub location: Location,
    /// Where its data is.
    pub storage: Storage,
    /// Whether it must exist already, and is never deleted.
    pub is_external: bool,
    /// The one service that it belongs to, if it has no name in the files.
    pub(crate) service: Option<String>,
    /// The path of its instance that it stands for. Such a volume is not mounted, and only binds tasks.
    pub host_path: Option<String>,
    /// Whether a constraint names the host of [`Volume::host_path`].
    pub has_named_host: bool,
    /// Whether it stands for a bind mount.
    pub(crate) is_directory: bool,
    pub(crate) driver: String,
    pub(crate) driver_options: BTreeMap<String, String>,
}

/// Where the data of a volume is.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Storage {
    /// On one instance.
    Local,
    /// On one instance, where a driver or its options provide it.
    Driver,
    /// On a file server or, if only global services use it, separately on each instance.
    Unbound,
}

/// A published port: a listener of the project's load balancer.
#[derive(Debug, Clone)]
pub struct Port {
    /// Where it is declared.
    pub location: Location,
    /// The listener's port.
    pub published: u16,
    /// The container's port.
    pub target: u16,
    /// The protocol of both.
    pub protocol: Protocol,
    /// Whether only clients on the loopback interface are admitted.
    pub is_loopback: bool,
    /// The TCP port that the load balancer checks, or `None` for the port that receives the traffic.
    pub health_port: Option<u16>,
    /// The name of the target group, which changes whenever one of its settings does.
    pub target_group: String,
    /// Set if the port is served over HTTPS by the load balancer of the project's sites.
    pub site: Option<Site>,
}

/// The key `x-barque-site` of a service.
#[derive(Debug, Clone)]
pub struct Site {
    /// The domain names, in lower case.
    pub domains: BTreeSet<String>,
    /// The path of the load balancer's health check.
    pub health_path: Option<String>,
}

impl Site {
    /// The port that redirects to HTTPS.
    pub const HTTP_PORT: u16 = 80;
    /// The port that serves the site.
    pub const HTTPS_PORT: u16 = 443;
    /// The number of values that Elastic Load Balancing allows in a rule.
    pub const DOMAINS_MAX: usize = 5;
}

/// The protocol of a published port.
#[derive(Debug, Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "SCREAMING_SNAKE_CASE")]
pub enum Protocol {
    /// TCP.
    Tcp,
    /// UDP.
    Udp,
    /// Both.
    TcpUdp,
}

impl Protocol {
    /// Returns the names that port mappings and security group rules use.
    #[must_use]
    pub const fn transports(self) -> &'static [&'static str] {
        match self {
            Self::Tcp => &["tcp"],
            Self::Udp => &["udp"],
            Self::TcpUdp => &["tcp", "udp"],
        }
    }
}

impl Volume {
    /// Returns whether it belongs to one service, and has no name in the files.
    #[must_use]
    pub const fn is_anonymous(&self) -> bool {
        self.service.is_some()
    }
}

impl Service {
    /// Returns the expressions of the service's placement constraints, in the cluster query language.
    pub(crate) fn constraints(&self) -> impl Iterator<Item = &str> {
        let all = self.settings["placementConstraints"].as_array().into_iter().flatten();
        all.filter_map(|constraint| constraint["expression"].as_str())
    }

    /// Sets a Docker label of the container.
    pub(crate) fn set_label(&mut self, name: &str, value: &dyn std::fmt::Display) {
        self.container["dockerLabels"][name] = Value::String(value.to_string());
    }
}

impl Project {
    /// Returns the volumes of a service's task definition, whether or not they are mounted.
    pub fn declared_volumes<'a>(
        &'a self,
        service: &'a Service,
    ) -> impl Iterator<Item = (&'a String, &'a Volume)> {
        service.volumes.union(&service.neighbours).filter_map(|name| self.volumes.get_key_value(name))
    }

    /// Returns the sets of volumes that must be on the same instance, because services use them together.
    #[must_use]
    pub fn volume_groups(&self) -> Vec<BTreeSet<String>> {
        merge_overlapping(self.services.iter().map(|service| {
            let bound = self.declared_volumes(service).filter(|(_, it)| it.storage != Storage::Unbound);
            bound.map(|(name, _)| name.clone()).collect()
        }))
    }
}

/// Merges the sets that have a member in common, and drops the empty ones.
pub(crate) fn merge_overlapping(sets: impl Iterator<Item = BTreeSet<String>>) -> Vec<BTreeSet<String>> {
    let mut groups: Vec<BTreeSet<String>> = Vec::new();
    for mut group in sets.filter(|set| !set.is_empty()) {
        let joined: Vec<_> = groups.extract_if(.., |other| !other.is_disjoint(&group)).flatten().collect();
        group.extend(joined);
        groups.push(group);
    }
    groups
}
