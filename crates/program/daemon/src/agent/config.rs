//! The agent configuration file.

use super::cleanup::CleanupTable;
use super::error::ConfigError;
use super::registries::{self, RegistryTable};
use super::simulation::Simulation;
use super::timeouts::TimeoutTable;
use crate::config::FileError;
use crate::logging::Level;
use barque_agent::{
    AgentConfig, AwsLogs, Gpu, IngressAddress, OperatorPolicy, RequestRate, RoleCredentials, Secrets,
    StateLocation, TaskPolicy, find_gpus,
};
use barque_host::network::BridgeConfig;
use barque_image::{Proxies, PullOptions};
use barque_model::container_definition::PortRange;
use barque_model::{Attribute, Port, Protocol, Resources, Tag, attribute, tag};
use barque_outbound::IpNet;
use barque_proxy_api::FurtherAddresses;
use barque_runtime::PullBehavior;
use barque_runtime_docker::DockerConfig;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{IpAddr, Ipv4Addr, SocketAddr, TcpListener};
use std::num::NonZeroUsize;
use std::path::PathBuf;

/// Runtime directory for task networks and mounts. Tasks must not mount it, because changing its contents
/// would redirect those of other tasks.
const RUN_DIR: &str = "/run/barque";

/// Default listen address of the health and metrics endpoints.
pub const MONITORING_ADDR: &str = "0.0.0.0:7050";

/// The agent configuration file (see `deploy/agent.toml`). Settings that other sources can supply are
/// optional here; see `settings`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct AgentFile {
    /// Cluster that the agent joins.
    #[serde(default = "default_cluster")]
    pub cluster: String,
    /// Instance name. Defaults to the host name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub name: Option<String>,
    /// Availability zone of the instance.
    #[serde(default)]
    pub zone: String,
    /// gRPC addresses of the seed masters.
    #[serde(default)]
    pub masters: Vec<String>,
    /// Token from `barque authority token`, exchanged for a certificate on first start if the masters use
    /// TLS.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join_token: Option<String>,
    /// File with the token, used if `join_token` is not set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub join_token_file: Option<PathBuf>,
    /// Directory for containers and the task checkpoint.
    #[serde(default = "default_data_dir")]
    pub data_dir: PathBuf,
    /// Image directory, which agents on the same host can share. Defaults to a directory in `data_dir`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub images_dir: Option<PathBuf>,
    /// Container runtime.
    #[serde(default)]
    pub runtime: RuntimeChoice,
    /// Socket of the Docker Engine, as `unix:///...`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub docker_host: Option<String>,
    /// Log level.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub log_level: Option<Level>,
    /// Whether each container gets a container metadata file.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub metadata_files: bool,
    /// Rate limit for a container's metadata requests: steady rate per second, then burst size.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metadata_rate: Option<[u32; 2]>,
    /// Listen address of the introspection API. Empty disables it.
    #[serde(default = "default_introspection_addr")]
    pub introspection_addr: String,
    /// Listen address of the health and metrics endpoints. Empty disables them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub monitoring_addr: Option<String>,
    /// IPv4 address at which other hosts reach this one. Defaults to the source address of the route to the
    /// masters. `awsvpc` tasks communicate through UDP port 4789 of this address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub address: Option<Ipv4Addr>,
    /// IP address at which this host accepts clients of load balancers, or `auto` for `address`. If it is
    /// empty, the host runs no load balancer nodes.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    pub ingress_address: String,
    /// Further addresses, floating or IPv6, at which all internet-facing load balancers accept clients.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ingress_extra_addresses: Vec<IpAddr>,
    /// Addresses for load balancers that need one of their own.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub ingress_spare_addresses: Vec<IpAddr>,
    /// What DNS publishes in place of each address of this host.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub ingress_published_addresses: BTreeMap<IpAddr, IpAddr>,
    /// Listen address of the DNS server to which the load balancers' domain is delegated.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress_dns_addr: Option<SocketAddr>,
    /// TCP and UDP ports that load balancers cannot bind, or reach on a loopback address.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress_reserved_ports: Option<Vec<u16>>,
    /// Number of threads of the proxy for load balancers and Service Connect.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ingress_threads: Option<NonZeroUsize>,
    /// CIDR blocks whose hosts may route packets to the addresses of tasks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub routed_sources: Vec<String>,
    /// CIDR blocks of registries and log servers that tasks may name, besides those that the task policy allows.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outbound_networks: Vec<String>,
    /// Unix sockets of log servers that tasks may name.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub outbound_sockets: Vec<PathBuf>,
    /// Whether `awsvpc` tasks are blocked from the cloud's instance metadata service.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub block_instance_metadata: bool,
    /// CPU units available to tasks. Defaults to all of the host's CPU.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub cpu_units: Option<u32>,
    /// Memory available to tasks. Defaults to all of the host's memory.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub memory_mib: Option<u32>,
    /// Host memory withheld from tasks.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved_memory_mib: Option<u32>,
    /// Maximum number of processes and threads per task. 0 means no limit.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub task_pids_max: Option<u32>,
    /// Whether GPUs detected on the host are offered to tasks.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub gpu_support: bool,
    /// TCP ports that tasks cannot bind. Defaults to the ports that ECS reserves.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub reserved_ports: Option<Vec<u16>>,
    /// UDP ports that tasks cannot bind.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub reserved_ports_udp: Vec<u16>,
    /// Range for dynamic host ports, as `FIRST-LAST`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dynamic_ports: Option<String>,
    /// Whether container resource usage is reported to the masters.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub metrics: Option<bool>,
    /// Image pull policy.
    #[serde(default)]
    pub pull_behavior: PullChoice,
    /// Maximum number of concurrent image pulls.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pulls_max: Option<usize>,
    /// Maximum number of containers created or started concurrently.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub starts_max: Option<usize>,
    /// Maximum number of stopped tasks retained.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub stopped_tasks_max: Option<usize>,
    /// Format of `engine_auth_data`: `docker` or `dockercfg`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine_auth_type: Option<String>,
    /// Registry credentials in Docker's format.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub engine_auth_data: Option<String>,
    /// Proxy for the masters and for registries, as `host:port` or a URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub http_proxy: Option<String>,
    /// Proxy for the masters and for TLS registries, if it differs from `http_proxy`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub https_proxy: Option<String>,
    /// Destinations that bypass the proxy.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub no_proxy: Option<String>,
    /// Whether the proxy applies to the masters as well as to registries. Defaults to true.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub proxy_masters: Option<bool>,
    /// Whether containers are stopped when the agent shuts down. Otherwise they keep running and the agent
    /// adopts them on its next start.
    #[serde(default)]
    pub stop_tasks_on_exit: bool,
    /// Instance group of the host, the equivalent of an Auto Scaling group. Capacity providers refer to it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub group: Option<String>,
    /// Number of simulated instances to run in this process, for load and fault testing. Requires the `sim`
    /// runtime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub instances: Option<u32>,
    /// Device files of the GPUs offered to tasks, by GPU ID. Use this for GPUs that are not detected.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub gpus: BTreeMap<String, PathBuf>,
    /// Instance attributes in addition to the built-in ones. Custom attributes apply only at first
    /// registration; change them later with `barque instance attributes`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub attributes: BTreeMap<String, String>,
    /// Tags applied to the instance if it has none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub instance_tags: BTreeMap<String, String>,
    /// Timeouts of container and image operations.
    #[serde(default)]
    pub timeouts: TimeoutTable,
    /// Task cleanup, image garbage collection and the low disk space threshold.
    #[serde(default)]
    pub cleanup: CleanupTable,
    /// Host paths, privileges and namespaces that tasks may request.
    #[serde(default)]
    pub tasks: TaskPolicy,
    /// Operations that operators may perform on this host: commands and agent updates.
    #[serde(default)]
    pub operators: OperatorPolicy,
    /// Secrets and environment files that task definitions refer to.
    #[serde(default)]
    pub secrets: Secrets,
    /// Per-registry settings, keyed by `host[:port]`. Credentials can also be scoped to a path with
    /// `host[:port]/path`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub registries: BTreeMap<String, RegistryTable>,
    /// Task role credentials, keyed by role ARN. `"*"` matches all other roles.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub roles: BTreeMap<String, RoleCredentials>,
    /// CloudWatch Logs client settings for the `awslogs` log driver.
    #[serde(default)]
    pub awslogs: AwsLogs,
    /// Behaviour of the simulated hosts. Requires the `sim` runtime.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub simulation: Option<Simulation>,
}

/// Container runtime selection.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum RuntimeChoice {
    /// `oci` if the host supports it, otherwise `docker`.
    #[default]
    Auto,
    /// Barque's built-in runtime.
    Oci,
    /// Docker Engine.
    Docker,
    /// The simulated runtime.
    Sim,
}

/// Image pull policy, with the values of `ECS_IMAGE_PULL_BEHAVIOR`.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub enum PullChoice {
    /// Always pulls, and falls back to the cached image if the pull fails.
    #[default]
    Default,
    /// Always pulls.
    Always,
    /// Pulls each image reference once.
    Once,
    /// Pulls only images that are not cached.
    PreferCached,
}

impl From<PullChoice> for PullBehavior {
    fn from(choice: PullChoice) -> Self {
        match choice {
            PullChoice::Default => Self::Default,
            PullChoice::Always => Self::Always,
            PullChoice::Once => Self::Once,
            PullChoice::PreferCached => Self::PreferCached,
        }
    }
}

impl AgentFile {
    /// Validates all settings.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid value.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.agent_config()?;
        self.pull_options()?;
        self.monitoring()?;
        self.docker_config().map(drop)
    }

    /// Returns the configured join token, or else the contents of `join_token_file`.
    ///
    /// # Errors
    ///
    /// Returns an error if the file cannot be read.
    pub fn read_join_token(&self) -> Result<Option<String>, FileError> {
        let (None, Some(path)) = (&self.join_token, &self.join_token_file) else {
            return Ok(self.join_token.clone());
        };
        let text =
            std::fs::read_to_string(path).map_err(|source| FileError::Read { path: path.clone(), source })?;
        Ok(Some(text.trim().to_owned()))
    }

    /// Returns the image pull options for the `oci` runtime.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid setting.
    pub(super) fn pull_options(&self) -> Result<PullOptions, ConfigError> {
        let mut options = PullOptions::default();
        self.timeouts.apply_to_pulls(&mut options)?;
        options.registries.overrides = registries::settings(&self.registries)?;
        options.registries.addresses = self.tasks.address_policy(&self.outbound_networks()?);
        options.registries.proxies = Proxies {
            http: self.http_proxy.clone(),
            https: self.https_proxy.clone(),
            no_proxy: self.no_proxy.clone().unwrap_or_default(),
        };
        Ok(options)
    }

    fn outbound_networks(&self) -> Result<Vec<IpNet>, ConfigError> {
        let parse = |text: &String| {
            let expected = "a CIDR block such as 10.0.9.0/24";
            text.parse().map_err(|_| ConfigError::Value {
                key: "outbound_networks",
                text: text.clone(),
                expected,
            })
        };
        self.outbound_networks.iter().map(parse).collect()
    }

    /// Returns the dynamic host port range, or `None` to use the kernel's ephemeral range.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid setting.
    pub(super) fn dynamic_ports(&self) -> Result<Option<(u16, u16)>, ConfigError> {
        let Some(text) = &self.dynamic_ports else { return Ok(None) };
        let range = PortRange::parse(text).map(|range| (range.first, range.last));
        range.map(Some).ok_or_else(|| ConfigError::Value {
            key: "dynamic_ports",
            text: text.clone(),
            expected: "a range such as 40000-41000",
        })
    }

    /// Applies the network settings to a runtime's bridge.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid setting.
    pub(super) fn apply_to_bridge(&self, bridge: &mut BridgeConfig) -> Result<(), ConfigError> {
        bridge.blocks_instance_metadata = self.block_instance_metadata || self.tasks.untrusted;
        bridge.blocks_link_local = self.tasks.untrusted;

        for text in &self.routed_sources {
            let expected = "an IPv4 CIDR block such as 10.0.9.0/24";
            let invalid = |_| ConfigError::Value { key: "routed_sources", text: text.clone(), expected };
            bridge.routed_sources.push(text.parse().map_err(invalid)?);
        }
        Ok(())
    }

    /// Returns the configuration of the Docker runtime.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid setting.
    pub fn docker_config(&self) -> Result<DockerConfig, ConfigError> {
        let mut config = DockerConfig {
            // Agents that share a Docker daemon must not adopt each other's containers.
            owner: self.data_dir.display().to_string(),
            log_dir: self.data_dir.join("docker-logs"),
            image_dir: self.data_dir.join("docker-images"),
            ..DockerConfig::default()
        };
        config.dynamic_ports = self.dynamic_ports()?;
        config.registry_addresses = self.tasks.address_policy(&self.outbound_networks()?);
        self.apply_to_bridge(&mut config.bridge)?;
        self.timeouts.apply_to_docker(&mut config.timeouts)?;
        if let Some(host) = &self.docker_host {
            let socket = host.strip_prefix("unix://").filter(|path| path.starts_with('/'));
            config.socket = socket
                .ok_or_else(|| ConfigError::Value {
                    key: "docker_host",
                    text: host.clone(),
                    expected: "a local socket such as unix:///path",
                })?
                .into();
        }
        Ok(config)
    }

    /// Returns the configuration of the agent itself.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid value.
    pub fn agent_config(&self) -> Result<AgentConfig, ConfigError> {
        if self.runtime != RuntimeChoice::Sim && (self.instances.is_some() || self.simulation.is_some()) {
            return Err(ConfigError::RequiresSimulation);
        }
        if self.instances.is_some() && (self.join_token.is_some() || self.join_token_file.is_some()) {
            return Err(ConfigError::SimulatedJoinToken);
        }
        let name = self.name.clone().map_or_else(host_name, Ok)?;
        let state = StateLocation::Directory(self.data_dir.clone());
        let mut config = AgentConfig::new(&self.cluster, name, &self.zone, self.masters.clone(), state);
        config.roles.clone_from(&self.roles);
        config.aws_logs.clone_from(&self.awslogs);
        config.tasks.clone_from(&self.tasks);
        config.outbound_networks = self.outbound_networks()?;
        config.outbound_sockets.clone_from(&self.outbound_sockets);
        config.operators.clone_from(&self.operators);
        config.cleanup = self.cleanup.settings()?;
        self.timeouts.apply_to_agent(&mut config)?;
        self.apply_limits(&mut config);
        config.secrets.clone_from(&self.secrets);
        config.registry_auth = registries::users(&self.registries, self.engine_auth())?;
        config.pull_behavior = self.pull_behavior.into();
        config.tasks.denied_paths.extend(self.images_dir.clone());
        config.tasks.denied_paths.push(RUN_DIR.into());
        // A remote Docker daemon has no socket to mount. An invalid `docker_host` is reported only if the
        // Docker runtime is used.
        let socket = self.docker_config().ok().map(|engine| engine.socket);
        config.tasks.denied_paths.extend(socket);
        self.apply_addresses(&mut config)?;
        config.metadata_files = self.metadata_files;
        if let Some([steady, burst]) = self.metadata_rate {
            if steady == 0 || burst == 0 {
                return Err(ConfigError::OutOfRange {
                    key: "metadata_rate",
                    requirement: "two positive numbers",
                });
            }
            config.metadata_rate = RequestRate { steady, burst };
        }
        let tag = |(key, value): (&String, &String)| Tag { key: key.clone(), value: value.clone() };
        config.tags = self.instance_tags.iter().map(tag).collect();
        tag::validate(&config.tags).map_err(ConfigError::Tags)?;
        config.resources = match (self.cpu_units, self.memory_mib) {
            (Some(cpu_units), Some(memory_mib)) => Some(Resources { cpu_units, memory_mib }),
            (None, None) => None,
            (Some(_), None) | (None, Some(_)) => return Err(ConfigError::PartialResources),
        };
        let configured = self.gpus.iter().map(|(id, path)| Gpu { id: id.clone(), path: path.clone() });
        config.gpus = configured.collect();
        if self.gpu_support && config.gpus.is_empty() {
            config.gpus = find_gpus();
        }
        let ports = |protocol, numbers: &[u16]| {
            numbers.iter().map(move |&number| Port { protocol, number }).collect()
        };
        if let Some(numbers) = &self.reserved_ports {
            config.reserved_ports = ports(Protocol::Tcp, numbers);
        }
        let udp: Vec<Port> = ports(Protocol::Udp, &self.reserved_ports_udp);
        config.reserved_ports.extend(udp);
        for (name, value) in &self.attributes {
            let value = Some(value.clone()).filter(|value| !value.is_empty());
            let attribute = Attribute { name: name.clone(), value };
            attribute.validate().map_err(ConfigError::Attribute)?;
            config.attributes.push(attribute);
        }
        if let Some(group) = &self.group {
            let attribute = Attribute { name: attribute::INSTANCE_GROUP.into(), value: Some(group.clone()) };
            attribute.validate().map_err(ConfigError::Attribute)?;
            config.attributes.push(attribute);
        }
        Ok(config)
    }

    fn apply_addresses(&self, config: &mut AgentConfig) -> Result<(), ConfigError> {
        config.address = self.address;
        config.ingress_address = self.ingress_address()?;
        config.further_addresses = self.further_addresses()?;
        config.ingress_dns = self.ingress_dns_addr;
        config.introspection = self.introspection()?;
        Ok(())
    }

    fn ingress_address(&self) -> Result<Option<IngressAddress>, ConfigError> {
        match (self.ingress_address.as_str(), self.ingress_address.parse::<Ipv4Addr>()) {
            ("", _) => Ok(None),
            ("auto", _) => Ok(Some(IngressAddress::Automatic)),
            (_, Ok(address)) if !address.is_unspecified() && !address.is_multicast() => {
                Ok(Some(IngressAddress::Fixed(address)))
            }
            (text, _) => Err(ConfigError::Value {
                key: "ingress_address",
                text: text.to_owned(),
                expected: "an IPv4 address of this host, \"auto\" or \"\"",
            }),
        }
    }

    fn further_addresses(&self) -> Result<FurtherAddresses, ConfigError> {
        let extra = &self.ingress_extra_addresses;
        let spare = &self.ingress_spare_addresses;
        let published = &self.ingress_published_addresses;
        let out_of_range = |key, requirement| Err(ConfigError::OutOfRange { key, requirement });

        let mut seen = std::collections::BTreeSet::from_iter(self.ingress_address.parse::<IpAddr>());
        for (key, list) in [("ingress_extra_addresses", extra), ("ingress_spare_addresses", spare)] {
            if !list.is_empty() && self.ingress_address.is_empty() {
                return out_of_range(key, "empty unless ingress_address is set");
            }
            if list.len() > 64
                || list.iter().any(|it| it.is_unspecified() || it.is_multicast() || !seen.insert(*it))
            {
                return out_of_range(key, "at most 64 unicast addresses that no other setting lists");
            }
        }
        if published
            .iter()
            .any(|(local, public)| local.is_ipv4() != public.is_ipv4() || public.is_unspecified())
        {
            return out_of_range("ingress_published_addresses", "pairs of two IPv4 or two IPv6 addresses");
        }

        Ok(FurtherAddresses { extra: extra.clone(), spare: spare.clone(), published: published.clone() })
    }

    /// Returns the listen address of the introspection API. If several agents on a host use the default
    /// address, only the first one binds it.
    fn introspection(&self) -> Result<Option<SocketAddr>, ConfigError> {
        let text = &self.introspection_addr;
        if text.is_empty() {
            return Ok(None);
        }
        let address = text.parse().map_err(|_| ConfigError::Value {
            key: "introspection_addr",
            text: text.clone(),
            expected: "an address and port",
        })?;
        let is_available = *text != default_introspection_addr() || TcpListener::bind(address).is_ok();
        Ok(Some(address).filter(|_| is_available))
    }

    /// Returns the listen address of the health and metrics endpoints, unless they are disabled.
    ///
    /// # Errors
    ///
    /// Returns an error that names the invalid setting.
    pub fn monitoring(&self) -> Result<Option<SocketAddr>, ConfigError> {
        let text = Some(self.monitoring_addr.as_deref().unwrap_or(MONITORING_ADDR));
        let parse = |text: &str| {
            text.parse().map_err(|_| ConfigError::Value {
                key: "monitoring_addr",
                text: text.to_owned(),
                expected: "an address and port",
            })
        };
        text.filter(|text| !text.is_empty()).map(parse).transpose()
    }

    /// Applies the configured limits and the metrics switch.
    fn apply_limits(&self, config: &mut AgentConfig) {
        config.reserved_memory_mib = self.reserved_memory_mib.unwrap_or(config.reserved_memory_mib);
        config.task_pids_max = self.task_pids_max.unwrap_or(config.task_pids_max);
        config.pulls_max = self.pulls_max.unwrap_or(config.pulls_max);
        config.starts_max = self.starts_max.unwrap_or(config.starts_max);
        config.stopped_tasks_max = self.stopped_tasks_max.unwrap_or(config.stopped_tasks_max);
        config.reports_usage = self.metrics.unwrap_or(config.reports_usage);
    }

    /// Returns the format and the data of the Docker-style registry credentials.
    fn engine_auth(&self) -> Option<(&str, &str)> {
        Some((self.engine_auth_type.as_deref().unwrap_or_default(), self.engine_auth_data.as_deref()?))
    }
}

fn host_name() -> Result<String, ConfigError> {
    nix::unistd::gethostname().map(|name| name.to_string_lossy().into_owned()).map_err(ConfigError::HostName)
}

fn default_introspection_addr() -> String {
    "127.0.0.1:51678".into()
}

fn default_cluster() -> String {
    "default".into()
}

fn default_data_dir() -> PathBuf {
    crate::paths::AGENT_DATA_DIR.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn deploy_example_is_valid() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../deploy/agent.toml");
        let file: AgentFile = crate::config::read(path.as_ref()).unwrap();
        assert_eq!(file.runtime, RuntimeChoice::Auto);
        assert_eq!(file.agent_config().unwrap().masters.len(), 3);
    }

    #[test]
    fn simulation_requires_sim_runtime() {
        let text =
            "zone = \"a\"\nmasters = []\ndata_dir = \"/d\"\ninstances = 3\n[simulation]\npull_ms = [5, 9]\n";
        let file: AgentFile = toml::from_str(text).unwrap();
        assert!(file.agent_config().unwrap_err().to_string().contains("runtime = \"sim\""));
        let file: AgentFile = toml::from_str(&format!("runtime = \"sim\"\n{text}")).unwrap();
        assert_eq!(file.simulation.as_ref().unwrap().config().pull_ms.max, 9);
        file.agent_config().unwrap();
    }

    #[test]
    fn untrusted_restricts_both_runtimes() {
        let file: AgentFile =
            toml::from_str("outbound_networks = ['10.1.0.0/16']\ntasks.untrusted = true").unwrap();
        let expected = barque_outbound::AddressPolicy::PublicOr(vec!["10.1.0.0/16".parse().unwrap()]);
        assert_eq!(file.pull_options().unwrap().registries.addresses, expected);

        let docker = file.docker_config().unwrap();
        assert_eq!(docker.registry_addresses, expected);
        assert!(docker.bridge.blocks_link_local);
    }

    #[test]
    fn rejects_unknown_key() {
        let text = "zone = \"a\"\nmasters = []\ndata_dir = \"/d\"\nmemory = 3\n";
        let error = toml::from_str::<AgentFile>(text).unwrap_err().to_string();
        assert!(error.contains("unknown field `memory`"), "{error}");
    }
}
