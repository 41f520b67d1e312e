//! What an agent is told.

use super::cleanup::CleanupTable;
use super::error::ConfigError;
use super::registries::{self, RegistryTable};
use super::simulation::Simulation;
use super::timeouts::TimeoutTable;
use crate::logging::Level;
use barque_agent::{
    AgentConfig, AwsLogs, Gpu, OperatorPolicy, RequestRate, RoleCredentials, Secrets, StateLocation,
    TaskPolicy, find_gpus,
};
use barque_image::{Proxies, PullOptions};
use barque_model::container_definition::PortRange;
use barque_model::{Attribute, Port, Protocol, Resources, Tag, attribute, tag};
use barque_runtime::PullBehavior;
use barque_runtime_docker::DockerConfig;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::path::PathBuf;

/// Where agents have the networks and the mounts of tasks while the machine runs. Who changed anything there would lead others elsewhere.
const RUN_DIR: &str = "/run/barque";

/// Where an agent keeps what it has if nobody says anything.
const DATA_DIR: &str = "/var/lib/barque/agent";

/// The file of an agent (`deploy/agent.toml`). What may be said elsewhere, too, may be missing in it: see `settings`.
#[derive(Debug, Clone, Default, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub(crate) struct AgentFile {
    /// The cluster it joins.
    #[serde(default = "default_cluster")]
    pub(crate) cluster: String,
    /// Name of the machine; its host name if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) name: Option<String>,
    /// Its availability zone.
    #[serde(default)]
    pub(crate) zone: String,
    /// gRPC addresses of masters to begin with.
    #[serde(default)]
    pub(crate) masters: Vec<String>,
    /// With which it gets its certificate at its first start, from masters with TLS (`barque authority token`).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) join_token: Option<String>,
    /// Where it keeps containers and the checkpoint of its tasks.
    #[serde(default = "default_data_dir")]
    pub(crate) data_dir: PathBuf,
    /// Where it keeps images; agents of one machine may share it. In `data_dir` if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) images_dir: Option<PathBuf>,
    /// What runs containers.
    #[serde(default)]
    pub(crate) runtime: RuntimeChoice,
    /// Socket of the Docker Engine, as `unix:///...`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) docker_host: Option<String>,
    /// What it logs.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) log_level: Option<Level>,
    /// Containers get a file in which they read about themselves.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) metadata_files: bool,
    /// How often a container may ask its agent: times a second in the long run, and at once.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) metadata_rate: Option<[u32; 2]>,
    /// Where introspection is served; empty for nowhere.
    #[serde(default = "default_introspection_addr")]
    pub(crate) introspection_addr: String,
    /// IPv4 address at which other machines reach this one; that on the way to the masters if unset. Tasks with an interface of
    /// their own talk through UDP port 4789 of it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) address: Option<Ipv4Addr>,
    /// Tasks with an interface of their own cannot reach the metadata of the machine, where it is one of a cloud.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) block_instance_metadata: bool,
    /// CPU units for tasks; those of the machine if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) cpu_units: Option<u32>,
    /// Memory for tasks; that of the machine if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) memory_mib: Option<u32>,
    /// Memory of the machine that tasks do not get.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reserved_memory_mib: Option<u32>,
    /// Most processes and threads of a task; 0 sets none.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) task_pids_max: Option<u32>,
    /// Tasks may have the GPUs that are found here.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub(crate) gpu_support: bool,
    /// TCP ports that tasks may not take; ECS's defaults if unset.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) reserved_ports: Option<Vec<u16>>,
    /// UDP ports that tasks may not take.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) reserved_ports_udp: Vec<u16>,
    /// Ports that containers get who ask for any, as `FIRST-LAST`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) dynamic_ports: Option<String>,
    /// Masters are told what containers use.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) metrics: Option<bool>,
    /// When a registry is asked for an image.
    #[serde(default)]
    pub(crate) pull_behavior: PullChoice,
    /// How many images are pulled at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) pulls_max: Option<usize>,
    /// How many containers are created or started at a time.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) starts_max: Option<usize>,
    /// How many finished tasks are kept at most.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) stopped_tasks_max: Option<usize>,
    /// Form of `engine_auth_data`: `docker` or `dockercfg`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) engine_auth_type: Option<String>,
    /// Users of registries as Docker writes them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) engine_auth_data: Option<String>,
    /// The way to registries, as `host:port`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) http_proxy: Option<String>,
    /// The way to registries with TLS, if it is another one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) https_proxy: Option<String>,
    /// What is reached directly.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) no_proxy: Option<String>,
    /// Stop the containers when the agent is told to stop. Otherwise they run on, and the next start finds them again.
    #[serde(default)]
    pub(crate) stop_tasks_on_exit: bool,
    /// The instance group that the machine belongs to: what AWS calls an Auto Scaling group. A capacity provider names it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) group: Option<String>,
    /// With the runtime `sim`: so many instances in this one process, for load and faults without machines.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) instances: Option<u32>,
    /// GPUs that tasks may have, by their ids, with their device files: for those that are not found.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) gpus: BTreeMap<String, PathBuf>,
    /// Attributes of the instance beside the built-in ones. Custom ones count when it registers first; afterwards they are
    /// changed with `barque instance attributes`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) attributes: BTreeMap<String, String>,
    /// Tags that the instance gets when it has none.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) instance_tags: BTreeMap<String, String>,
    /// How long things may take.
    #[serde(default)]
    pub(crate) timeouts: TimeoutTable,
    /// What the agent clears away: what tasks left, images, and what to do about a full disk.
    #[serde(default)]
    pub(crate) cleanup: CleanupTable,
    /// What tasks may ask of this machine: paths, rights, namespaces.
    #[serde(default)]
    pub(crate) tasks: TaskPolicy,
    /// What operators may do on this machine: commands, updates of the agent.
    #[serde(default)]
    pub(crate) operators: OperatorPolicy,
    /// Secrets and files of environment that task definitions name.
    #[serde(default)]
    pub(crate) secrets: Secrets,
    /// Registries of images that are unlike others, by `host[:port]`; those with a user also by a part of one, `host[:port]/path`.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) registries: BTreeMap<String, RegistryTable>,
    /// What tasks of a role sign with, by the role's ARN; `"*"` stands for every other role.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub(crate) roles: BTreeMap<String, RoleCredentials>,
    /// How CloudWatch Logs is called, for containers with the log driver `awslogs`.
    #[serde(default)]
    pub(crate) awslogs: AwsLogs,
    /// With the runtime `sim`: how the machines behave.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub(crate) simulation: Option<Simulation>,
}

/// What runs containers.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum RuntimeChoice {
    /// `oci` where it works, else `docker`.
    #[default]
    Auto,
    /// Barque's own.
    Oci,
    /// A Docker Engine.
    Docker,
    /// Simulated.
    Sim,
}

/// When a registry is asked for an image, in ECS's words.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "kebab-case")]
pub(crate) enum PullChoice {
    /// Always; without an answer the image that is here will do.
    #[default]
    Default,
    /// Always.
    Always,
    /// Once for each name.
    Once,
    /// Only for what is not here.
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
    /// Looks at everything that is said.
    ///
    /// # Errors
    /// A sentence that says which value cannot be.
    pub(super) fn check(&self) -> Result<(), ConfigError> {
        self.agent()?;
        self.pulls()?;
        self.engine().map(drop)
    }

    /// How the `oci` runtime asks registries.
    ///
    /// # Errors
    /// As of [`Self::check`].
    pub(super) fn pulls(&self) -> Result<PullOptions, ConfigError> {
        let mut options = PullOptions::default();
        self.timeouts.of_pulls(&mut options)?;
        options.registries.special = registries::settings(&self.registries)?;
        options.registries.proxies = Proxies {
            http: self.http_proxy.clone(),
            https: self.https_proxy.clone(),
            none_for: self.no_proxy.clone().unwrap_or_default(),
        };
        Ok(options)
    }

    /// Ports for containers that ask for any; `None` for those of the kernel.
    ///
    /// # Errors
    /// As of [`Self::check`].
    pub(super) fn dynamic_ports(&self) -> Result<Option<(u16, u16)>, ConfigError> {
        let Some(text) = &self.dynamic_ports else { return Ok(None) };
        let range = PortRange::parse(text).map(|range| (range.first, range.last));
        range.map(Some).ok_or_else(|| ConfigError::Value {
            key: "dynamic_ports",
            text: text.clone(),
            expected: "a range such as 40000-41000",
        })
    }

    /// Whether tasks in network mode `awsvpc` are kept from the cloud's instance metadata service.
    pub(super) fn blocks_instance_metadata(&self) -> bool {
        self.block_instance_metadata || self.tasks.untrusted
    }

    /// How a Docker Engine is used.
    ///
    /// # Errors
    /// As of [`Self::check`].
    pub(crate) fn engine(&self) -> Result<DockerConfig, ConfigError> {
        let mut config = DockerConfig {
            // Agents that share an Engine must not take each other's containers for their own.
            owner: self.data_dir.display().to_string(),
            log_dir: self.data_dir.join("docker-logs"),
            image_dir: self.data_dir.join("docker-images"),
            ..DockerConfig::default()
        };
        config.dynamic_ports = self.dynamic_ports()?;
        config.bridge.blocks_instance_metadata = self.blocks_instance_metadata();
        self.timeouts.of_engine(&mut config.deadlines)?;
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

    /// What the agent itself wants to know.
    ///
    /// # Errors
    /// A sentence that says which value cannot be.
    pub(crate) fn agent(&self) -> Result<AgentConfig, ConfigError> {
        if self.runtime != RuntimeChoice::Sim && (self.instances.is_some() || self.simulation.is_some()) {
            return Err(ConfigError::RequiresSimulation);
        }
        if self.instances.is_some() && self.join_token.is_some() {
            return Err(ConfigError::SimulatedJoinToken);
        }
        let name = self.name.clone().map_or_else(host_name, Ok)?;
        let state = StateLocation::Directory(self.data_dir.clone());
        let mut config = AgentConfig::new(&self.cluster, name, &self.zone, self.masters.clone(), state);
        config.roles.clone_from(&self.roles);
        config.aws_logs.clone_from(&self.awslogs);
        config.tasks.clone_from(&self.tasks);
        config.operators.clone_from(&self.operators);
        config.cleanup = self.cleanup.settings()?;
        self.timeouts.of_agent(&mut config)?;
        self.bounds(&mut config);
        config.secrets.clone_from(&self.secrets);
        config.registry_users = registries::users(&self.registries, self.engine_auth())?;
        config.pull_behavior = self.pull_behavior.into();
        config.tasks.denied_paths.extend(self.images_dir.clone());
        config.tasks.denied_paths.push(RUN_DIR.into());
        // An Engine that is no socket here cannot be mounted, and only who wants containers of it has to hear of that.
        let socket = self.engine().ok().map(|engine| engine.socket);
        config.tasks.denied_paths.extend(socket);
        config.address = self.address;
        config.introspection = self.introspection()?;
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
        let told = self.gpus.iter().map(|(id, path)| Gpu { id: id.clone(), path: path.clone() });
        config.gpus = told.collect();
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

    /// Where introspection is served. Agents that share a machine and were told nothing share its port: the first one has it.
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
        let is_there = *text != default_introspection_addr() || TcpListener::bind(address).is_ok();
        Ok(Some(address).filter(|_| is_there))
    }

    /// How much of everything there may be.
    fn bounds(&self, to: &mut AgentConfig) {
        to.reserved_memory_mib = self.reserved_memory_mib.unwrap_or(to.reserved_memory_mib);
        to.task_pids_max = self.task_pids_max.unwrap_or(to.task_pids_max);
        to.pulls_max = self.pulls_max.unwrap_or(to.pulls_max);
        to.starts_max = self.starts_max.unwrap_or(to.starts_max);
        to.stopped_tasks_max = self.stopped_tasks_max.unwrap_or(to.stopped_tasks_max);
        to.tells_usage = self.metrics.unwrap_or(to.tells_usage);
    }

    /// Users of registries in Docker's form, and which form that is.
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
    DATA_DIR.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_example_in_deploy_is_a_configuration() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../deploy/agent.toml");
        let file: AgentFile = crate::config::read(path.as_ref()).unwrap();
        assert_eq!(file.runtime, RuntimeChoice::Auto);
        assert_eq!(file.agent().unwrap().masters.len(), 3);
    }

    #[test]
    fn a_simulation_goes_with_the_simulated_runtime() {
        let text =
            "zone = \"a\"\nmasters = []\ndata_dir = \"/d\"\ninstances = 3\n[simulation]\npull_ms = [5, 9]\n";
        let file: AgentFile = toml::from_str(text).unwrap();
        assert!(file.agent().unwrap_err().to_string().contains("runtime = \"sim\""));
        let file: AgentFile = toml::from_str(&format!("runtime = \"sim\"\n{text}")).unwrap();
        assert_eq!(file.simulation.as_ref().unwrap().config().pull_ms.max, 9);
        file.agent().unwrap();
    }

    #[test]
    fn a_misspelt_key_is_an_error() {
        let text = "zone = \"a\"\nmasters = []\ndata_dir = \"/d\"\nmemory = 3\n";
        let error = toml::from_str::<AgentFile>(text).unwrap_err().to_string();
        assert!(error.contains("unknown field `memory`"), "{error}");
    }
}
