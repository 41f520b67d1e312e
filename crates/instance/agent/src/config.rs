//! What an agent is told when it starts.

use crate::checkpoint::StateLocation;
use crate::cleanup::Cleanup;
use crate::error::ProviderError;
use crate::gpu::Gpu;
use crate::host::Host;
use crate::operator::OperatorPolicy;
use crate::policy::TaskPolicy;
use crate::program::Program;
use crate::registry::RegistryUsers;
use crate::role::RoleCredentials;
use crate::secret::Secrets;
use barque_identity::Security;
use barque_model::{Attribute, Port, Protocol, Resources, Tag};
use barque_runtime::PullBehavior;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::net::{Ipv4Addr, SocketAddr};
use std::path::Path;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Ports of the host that ECS's agent keeps from tasks: SSH, the Docker daemon, the agent's own.
pub const RESERVED_PORTS_DEFAULT: [u16; 5] = [22, 2375, 2376, 51678, 51679];

/// How an agent runs. [`AgentConfig::new`] gives the defaults; every field may be changed.
#[derive(Debug, Clone)]
pub struct AgentConfig {
    /// Cluster to register into (`ECS_CLUSTER`).
    pub cluster: String,
    /// Name of the machine, shown as `ec2InstanceId`.
    pub name: String,
    /// Availability zone; empty if it has none.
    pub zone: String,
    /// Masters to begin with, `host:port` of their gRPC port. The others are learnt from any of them.
    pub masters: Vec<String>,
    /// How it connects to them.
    pub security: Security,
    /// Where other machines reach this one, for tasks with an interface of their own; `None` asks the kernel for the way to
    /// the masters.
    pub address: Option<Ipv4Addr>,
    /// What the machine offers to tasks; `None` asks the kernel.
    pub resources: Option<Resources>,
    /// Memory kept from tasks when the kernel is asked, in MiB (`ECS_RESERVED_MEMORY`).
    pub reserved_memory_mib: u32,
    /// GPUs that tasks may have (`ECS_ENABLE_GPU_SUPPORT`).
    pub gpus: Vec<Gpu>,
    /// Ports that tasks may not take (`ECS_RESERVED_PORTS`, `ECS_RESERVED_PORTS_UDP`).
    pub reserved_ports: Vec<Port>,
    /// Attributes besides those that the agent finds out itself (`ECS_INSTANCE_ATTRIBUTES`).
    pub attributes: Vec<Attribute>,
    /// Tags that the instance gets when it has none (`ECS_CONTAINER_INSTANCE_TAGS`).
    pub tags: Vec<Tag>,
    /// Where the agent remembers its identity and its tasks.
    pub state: StateLocation,
    /// Distinguishes this machine and this boot from others.
    pub host: Host,
    /// Containers get a file in which they read about themselves (`ECS_ENABLE_CONTAINER_METADATA`).
    pub metadata_files: bool,
    /// How often a container may ask its agent (`ECS_TASK_METADATA_RPS_LIMIT`).
    pub metadata_rate: RequestRate,
    /// Where introspection is served over HTTP; `None` for nowhere.
    pub introspection: Option<SocketAddr>,
    /// What tasks of a role sign with, by the role's ARN; `*` stands for every other role.
    pub roles: BTreeMap<String, RoleCredentials>,
    /// How CloudWatch Logs is called, for containers with the log driver `awslogs`.
    pub aws_logs: AwsLogs,
    /// What tasks may ask of this machine. The agent's own directory is denied in any case.
    pub tasks: TaskPolicy,
    /// Secrets and files of environment for those task definitions that name them.
    pub secrets: Secrets,
    /// What operators may do on this machine.
    pub operators: OperatorPolicy,
    /// The program that this agent is; without one it cannot be updated from afar.
    pub program: Option<Arc<dyn Program>>,
    /// Cancelled when a master has accepted the agent first.
    pub welcomed: CancellationToken,
    /// Whom registries are asked as, where task definitions say nothing (`ECS_ENGINE_AUTH_DATA`).
    pub registry_users: RegistryUsers,
    /// Takes images in that come over a stream; without one, `barque image load` is refused here.
    pub image_loader: Option<Arc<dyn ImageLoader>>,
    /// When the registry is asked for an image (`ECS_IMAGE_PULL_BEHAVIOR`).
    pub pull_behavior: PullBehavior,
    /// What is cleared away, and when.
    pub cleanup: Cleanup,
    /// How many stopped tasks are kept at most; beyond it, the service or family with the most loses its oldest. A runtime may hold memory and an
    /// address for each, so a task that ends all the time must not fill the machine.
    pub stopped_tasks_max: usize,
    /// Stop time-out of containers that set none (`ECS_CONTAINER_STOP_TIMEOUT`).
    pub stop_timeout: Duration,
    /// How long creating a container may take (`ECS_CONTAINER_CREATE_TIMEOUT`).
    pub create_timeout: Duration,
    /// How long starting a container may take (`ECS_CONTAINER_START_TIMEOUT`).
    pub start_timeout: Duration,
    /// How long a pull may take (`ECS_IMAGE_PULL_TIMEOUT`).
    pub pull_timeout: Duration,
    /// Most processes and threads of a task; 0 sets none (`ECS_TASK_PIDS_LIMIT`).
    pub task_pids_max: u32,
    /// Tells the masters what containers use (`ECS_DISABLE_METRICS` is the opposite).
    pub tells_usage: bool,
    /// How many images are pulled at a time.
    pub pulls_max: usize,
    /// How many containers are created or started at a time.
    pub starts_max: usize,
    /// Version told to the masters.
    pub agent_version: String,
    /// Name and version of the container runtime told to the masters, such as `docker 20.10.24`; empty tells its name only.
    pub runtime_version: String,
    /// Deadlines of the session.
    pub timing: Timing,
}

/// Deadlines and pauses of the session with a master.
#[derive(Debug, Clone, Copy)]
pub struct Timing {
    /// After so long a silence HTTP/2 asks whether the master lives. Longer than heartbeats are apart as a rule: one that acknowledges
    /// them need not be asked.
    pub keepalive_interval: Duration,
    /// How long it may take to answer: twice the longest supported round trip.
    pub keepalive_timeout: Duration,
    /// From hello to welcome. A master answers after it has committed the registration, so an election fits in.
    pub welcome_timeout: Duration,
    /// Heartbeats in a row without acknowledgement before another master is tried.
    pub missed_acks_max: u32,
    /// How long reports are gathered after others were sent. The first ones after a quiet time do not wait for that.
    pub flush_delay: Duration,
    /// Reports that are not acknowledged within this are sent again. A master gives none up as long as the session lasts, so
    /// this is for one that does not do as it should.
    pub status_timeout: Duration,
    /// First pause after no master could be reached; it doubles up to `retry_max`, jittered.
    pub retry_min: Duration,
    /// Longest pause between two rounds over the masters.
    pub retry_max: Duration,
    /// How often the runtime's list is compared with what its events told.
    pub list_interval: Duration,
    /// How often the masters are told what containers use.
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
    /// The defaults for a machine called `name`.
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
            tasks: TaskPolicy::default(),
            secrets: Secrets::default(),
            operators: OperatorPolicy::default(),
            program: None,
            welcomed: CancellationToken::new(),
            registry_users: RegistryUsers::default(),
            image_loader: None,
            pull_behavior: PullBehavior::Default,
            cleanup: Cleanup::default(),
            stopped_tasks_max: 100,
            stop_timeout: Duration::from_secs(30),
            create_timeout: Duration::from_secs(4 * 60),
            start_timeout: Duration::from_secs(3 * 60),
            pull_timeout: Duration::from_secs(2 * 60 * 60),
            task_pids_max: 0,
            tells_usage: true,
            pulls_max: 8,
            starts_max: 8,
            agent_version: env!("CARGO_PKG_VERSION").to_owned(),
            runtime_version: String::new(),
            timing: Timing::default(),
        }
    }
}

/// Takes an image archive into the runtime's store.
#[async_trait::async_trait]
pub trait ImageLoader: std::fmt::Debug + Send + Sync + 'static {
    /// Loads every image of an archive (`docker save` or OCI layout, a tar, compressed or not).
    ///
    /// # Errors
    /// What is wrong with the archive or the store, for people.
    async fn load(&self, archive: &Path) -> Result<Vec<LoadedImage>, ProviderError>;
}

/// An image that was loaded.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LoadedImage {
    /// Its name.
    pub reference: String,
    /// `sha256:...` of its configuration; empty if the runtime does not say.
    pub image_id: String,
}

/// How often a container may ask its agent.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct RequestRate {
    /// So many times a second in the long run.
    pub steady: u32,
    /// So many times at once.
    pub burst: u32,
}

impl Default for RequestRate {
    /// As with Amazon's agent.
    fn default() -> Self {
        Self { steady: 40, burst: 60 }
    }
}

/// How this machine calls CloudWatch Logs.
#[derive(Debug, Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub struct AwsLogs {
    /// Address of what speaks CloudWatch Logs, such as `http://10.0.1.10:4566`; Amazon's own of the region if unset. The option
    /// `awslogs-endpoint` of a container counts more.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub endpoint: Option<String>,
    /// Sign for tasks whose execution role has no credentials here.
    #[serde(skip_serializing_if = "Option::is_none")]
    pub credentials: Option<RoleCredentials>,
}
