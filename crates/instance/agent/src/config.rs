//! Agent configuration.

use crate::binary::AgentBinary;
use crate::checkpoint::StateLocation;
use crate::cleanup::Cleanup;
use crate::error::ProviderError;
use crate::gpu::Gpu;
use crate::host::Host;
use crate::liveness::LivenessProbe;
use crate::operator::OperatorPolicy;
use crate::policy::TaskPolicy;
use crate::readiness::Readiness;
use crate::registry::RegistryAuth;
use crate::role::RoleCredentials;
use crate::secret::Secrets;
use barque_identity::Security;
use barque_model::{Attribute, Port, Protocol, Resources, Tag};
use barque_outbound::IpNet;
use barque_proxy_api::ProxyLink;
use barque_runtime::PullBehavior;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Host ports that the Amazon ECS agent reserves: SSH, the Docker daemon and the agent's own.
pub const RESERVED_PORTS_DEFAULT: [u16; 5] = [22, 2375, 2376, 51678, 51679];

/// The configuration of an agent. [`AgentConfig::new`] provides defaults, and every field may be changed.
#[derive(Debug, Clone)]
pub struct AgentConfig {
    /// The cluster to register with (`ECS_CLUSTER`).
    pub cluster: String,
    /// Name of the host, shown as `ec2InstanceId`.
    pub name: String,
    /// Availability zone; empty if it has none.
    pub zone: String,
    /// Seed masters, as `host:port` of their gRPC port. The others are discovered from any of them.
    pub masters: Vec<String>,
    /// Transport security for connections to the masters.
    pub security: Security,
    /// The address at which other hosts reach this one, for `awsvpc` tasks. `None` uses the source address of
    /// the route to the masters.
    pub address: Option<Ipv4Addr>,
    /// The address at which the host accepts clients of load balancers. Without one, it hosts no nodes.
    pub ingress_address: Option<IngressAddress>,
    /// The other addresses that the host offers to load balancers.
    pub further_addresses: barque_proxy_api::FurtherAddresses,
    /// The address at which outside resolvers can query the names of load balancers.
    pub ingress_dns: Option<SocketAddr>,
    /// The resources offered to tasks. `None` detects them from the kernel.
    pub resources: Option<Resources>,
    /// Memory in MiB that is withheld from tasks when resources are detected (`ECS_RESERVED_MEMORY`).
    pub reserved_memory_mib: u32,
    /// GPUs available to tasks (`ECS_ENABLE_GPU_SUPPORT`).
    pub gpus: Vec<Gpu>,
    /// Ports that tasks may not use (`ECS_RESERVED_PORTS`, `ECS_RESERVED_PORTS_UDP`).
    pub reserved_ports: Vec<Port>,
    /// Attributes in addition to those that the agent detects (`ECS_INSTANCE_ATTRIBUTES`).
    pub attributes: Vec<Attribute>,
    /// Tags applied to the instance if it has none (`ECS_CONTAINER_INSTANCE_TAGS`).
    pub tags: Vec<Tag>,
    /// Where the agent persists its identity and its tasks.
    pub state: StateLocation,
    /// Identifies this host and this boot.
    pub host: Host,
    /// Whether containers get a container metadata file (`ECS_ENABLE_CONTAINER_METADATA`).
    pub metadata_files: bool,
    /// Rate limit for a container's metadata requests (`ECS_TASK_METADATA_RPS_LIMIT`).
    pub metadata_rate: RequestRate,
    /// Address of the HTTP introspection server; `None` disables it.
    pub introspection: Option<SocketAddr>,
    /// Static credentials by role ARN; `*` matches any other role.
    pub roles: BTreeMap<String, RoleCredentials>,
    /// CloudWatch Logs settings for containers that use the `awslogs` driver.
    pub aws_logs: AwsLogs,
    /// The agent's own log records, if they are to be stored on the masters.
    pub own_log: Option<crate::OwnLog>,
    /// Restrictions on tasks' access to this host. The agent's own directory is always denied.
    pub tasks: TaskPolicy,
    /// Networks of log servers that tasks may name, in addition to those that `tasks` implies.
    pub outbound_networks: Vec<IpNet>,
    /// Unix sockets of log servers that tasks may name.
    pub outbound_sockets: Vec<PathBuf>,
    /// Sources of the secrets and environment files that task definitions refer to.
    pub secrets: Secrets,
    /// Restrictions on what operators may do on this host.
    pub operators: OperatorPolicy,
    /// The agent's own binary. Without it, the agent cannot be updated remotely.
    pub program: Option<Arc<dyn AgentBinary>>,
    /// The channels to the supervisor of the proxy. Without them, the instance serves neither load balancers
    /// nor Service Connect.
    pub proxy: Option<ProxyLink>,
    /// Cancelled when a master first accepts the agent.
    pub welcomed: CancellationToken,
    /// Updated by the agent as sessions begin and end.
    pub readiness: Readiness,
    /// Receives the addresses of all masters whenever a master reports them.
    pub discovered_masters: tokio::sync::watch::Sender<Vec<String>>,
    /// Cancel this when the host shuts down. The agent then drains and stops its tasks, and exits.
    pub host_shutdown: CancellationToken,
    /// The resources that the host has nearly exhausted. The agent reports each change to the masters.
    pub low_resources: tokio::sync::watch::Sender<Vec<&'static str>>,
    /// Checks that the running agent is not stuck.
    pub liveness: LivenessProbe,
    /// Registry credentials for task definitions that specify none (`ECS_ENGINE_AUTH_DATA`).
    pub registry_auth: RegistryAuth,
    /// Loads images that arrive over a stream. Without it, `barque image load` is rejected for this instance.
    pub image_loader: Option<Arc<dyn ImageLoader>>,
    /// Starts the process that answers DNS queries while the agent is down. Without it, they fail meanwhile.
    pub dns_standby: Option<Arc<dyn crate::DnsStandbyLauncher>>,
    /// When to pull an image from its registry (`ECS_IMAGE_PULL_BEHAVIOR`).
    pub pull_behavior: PullBehavior,
    /// Garbage collection settings.
    pub cleanup: Cleanup,
    /// Maximum number of stopped tasks to retain. Beyond it, the service or family with the most stopped
    /// tasks loses its oldest. A runtime may hold memory and an address for each, so a crash loop must not
    /// exhaust the host.
    pub stopped_tasks_max: usize,
    /// Stop timeout for containers that set none (`ECS_CONTAINER_STOP_TIMEOUT`).
    pub stop_timeout: Duration,
    /// Timeout for creating a container (`ECS_CONTAINER_CREATE_TIMEOUT`).
    pub create_timeout: Duration,
    /// Timeout for starting a container (`ECS_CONTAINER_START_TIMEOUT`).
    pub start_timeout: Duration,
    /// Timeout for an image pull (`ECS_IMAGE_PULL_TIMEOUT`).
    pub pull_timeout: Duration,
    /// Maximum number of processes and threads per task; 0 means unlimited (`ECS_TASK_PIDS_LIMIT`).
    pub task_pids_max: u32,
    /// Whether to report container resource usage to the masters (the inverse of `ECS_DISABLE_METRICS`).
    pub reports_usage: bool,
    /// Maximum number of concurrent image pulls.
    pub pulls_max: usize,
    /// Maximum number of concurrent container creations and starts.
    pub starts_max: usize,
    /// The version reported to the masters.
    pub agent_version: String,
    /// The runtime name and version reported to the masters, such as `docker 20.10.24`. If empty, only the
    /// name is reported.
    pub runtime_version: String,
    /// Session timeouts and intervals.
    pub timing: Timing,
}

/// The address at which a host accepts clients of load balancers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum IngressAddress {
    /// The address at which other hosts reach this one.
    Automatic,
    /// An address of this host.
    Fixed(Ipv4Addr),
}

/// Timeouts and intervals of the session with a master.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// Idle time after which an HTTP/2 keepalive ping is sent. It is longer than the usual heartbeat
    /// interval, so a master that acknowledges heartbeats is not pinged.
    pub keepalive_interval: Duration,
    /// Timeout for a keepalive ping: twice the longest supported round trip.
    pub keepalive_timeout: Duration,
    /// Timeout from hello to welcome. It allows for an election, because a master responds only after
    /// committing the registration.
    pub welcome_timeout: Duration,
    /// Number of consecutive unacknowledged heartbeats after which another master is tried.
    pub missed_acks_max: u32,
    /// How long reports are batched after a previous send. The first reports after an idle period are sent
    /// immediately.
    pub flush_delay: Duration,
    /// Timeout after which unacknowledged reports are resent. A master never drops reports during a session,
    /// so this only guards against a faulty master.
    pub status_timeout: Duration,
    /// Initial retry backoff when no master is reachable. It doubles up to `retry_max`, with jitter.
    pub retry_min: Duration,
    /// Maximum retry backoff between rounds over the masters.
    pub retry_max: Duration,
    /// Interval for reconciling the runtime's container list with its events.
    pub list_interval: Duration,
    /// Interval for reporting container resource usage to the masters.
    pub usage_interval: Duration,
}

impl Default for Timing {
    fn default() -> Self {
        Self {
            keepalive_interval: Duration::from_millis(1100),
            keepalive_timeout: Duration::from_millis(1200),
            welcome_timeout: Duration::from_secs(4),
            missed_acks_max: 3,
            flush_delay: Duration::from_millis(20),
            status_timeout: Duration::from_secs(30),
            retry_min: Duration::from_millis(100),
            retry_max: Duration::from_secs(2),
            list_interval: Duration::from_secs(30),
            usage_interval: Duration::from_secs(10),
        }
    }
}

impl AgentConfig {
    /// Returns the default configuration for a host called `name`.
    #[must_use]
    pub fn new(
        cluster: impl Into<String>,
        name: impl Into<String>,
        zone: impl Into<String>,
        masters: Vec<String>,
        state: StateLocation,
    ) -> Self {
        Self {
            cluster: cluster.into(),
            name: name.into(),
            zone: zone.into(),
            masters,
            security: Security::plain(),
            address: None,
            ingress_address: None,
            further_addresses: Default::default(),
            ingress_dns: None,
            resources: None,
            reserved_memory_mib: 0,
            gpus: Vec::new(),
            reserved_ports: RESERVED_PORTS_DEFAULT
                .map(|number| Port { protocol: Protocol::Tcp, number })
                .to_vec(),
            attributes: Vec::new(),
            tags: Vec::new(),
            state,
            host: Host::detect(),
            metadata_files: false,
            metadata_rate: RequestRate::default(),
            introspection: None,
            roles: BTreeMap::new(),
            aws_logs: AwsLogs::default(),
            own_log: None,
            tasks: TaskPolicy::default(),
            outbound_networks: Vec::new(),
            outbound_sockets: Vec::new(),
            secrets: Secrets::default(),
            operators: OperatorPolicy::default(),
            program: None,
            proxy: None,
            welcomed: CancellationToken::new(),
            readiness: Readiness::default(),
            discovered_masters: tokio::sync::watch::Sender::default(),
            host_shutdown: CancellationToken::new(),
            low_resources: tokio::sync::watch::Sender::default(),
            liveness: LivenessProbe::default(),
            registry_auth: RegistryAuth::default(),
            image_loader: None,
            dns_standby: None,
            pull_behavior: PullBehavior::Default,
            cleanup: Cleanup::default(),
            stopped_tasks_max: 100,
            stop_timeout: Duration::from_secs(30),
            create_timeout: Duration::from_secs(4 * 60),
            start_timeout: Duration::from_secs(3 * 60),
            pull_timeout: Duration::from_secs(2 * 60 * 60),
            task_pids_max: 0,
            reports_usage: true,
            pulls_max: 8,
            starts_max: 8,
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            runtime_version: String::new(),
            timing: Timing::default(),
        }
    }
}

/// Loads image archives into the runtime's store.
#[async_trait::async_trait]
pub trait ImageLoader: std::fmt::Debug + Send + Sync + 'static {
    /// Loads every image in an archive: an optionally compressed tar in `docker save` or OCI layout format.
    ///
    /// # Errors
    ///
    /// Returns a human-readable message if the archive is invalid or the store fails.
    async fn load(&self, archive: &Path) -> Result<Vec<LoadedImage>, ProviderError>;

    /// Returns the size in bytes of every image in the store, loaded or pulled, by its reference.
    ///
    /// # Errors
    ///
    /// Returns a human-readable message if the store fails.
    async fn list(&self) -> Result<Vec<(String, u64)>, ProviderError>;
}

/// An image that was loaded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadedImage {
    /// The image reference.
    pub reference: String,
    /// The `sha256:` digest of the image configuration, or empty if the runtime does not report it.
    pub image_id: String,
}

/// The rate limit for a container's requests to its agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestRate {
    /// The sustained rate, in requests per second.
    pub steady: u32,
    /// The maximum burst, in requests.
    pub burst: u32,
}

impl Default for RequestRate {
    /// Returns the defaults of Amazon's agent.
    fn default() -> Self {
        Self { steady: 40, burst: 60 }
    }
}

/// The host's CloudWatch Logs settings.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AwsLogs {
    /// A CloudWatch Logs compatible endpoint, such as `http://10.0.1.10:4566`. Without it, logs go to AWS
    /// if the host has credentials for the task, and otherwise to the masters. A container's `awslogs-endpoint` option takes precedence.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Fallback credentials for tasks whose execution role has no credentials on this host.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<RoleCredentials>,
    /// Whether logs go to the masters even if the host has an endpoint or credentials.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub to_masters: bool,
    /// Whether the agent stores its own log on the masters.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    pub agent_log: bool,
}
