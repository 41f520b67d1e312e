//! Runs tasks, with one worker per task, driven by assignments from the masters and events from the runtime.
//!
//! ```text
//! session --updates-> supervisor --> worker per task: TaskRun::step -> actions -> runtime
//! runtime --events--------^                |  '-- facts <-------------------------'
//!                                          v
//!                          checkpoint, then outbox -> session
//! ```
//!
//! **Invariants**
//! - A worker persists a task's stop before reporting it.
//! - A container that belongs to no checkpointed task is kept until a COMPLETE assignment set from a master
//!   shows that its task is not assigned to this instance.
//! - Concurrent pulls and starts are limited across all tasks.

mod clients;
mod copies;
mod execute;
mod image;
mod observer;
mod pulls;
mod spec;
mod supervisor;
mod view;
mod volumes;
mod worker;

pub(crate) use spec::{container_id, each_port, uses_dns_port};
pub(crate) use supervisor::{Command, Supervisor};
pub(crate) use view::{ContainerView, TaskView, Views};

use crate::builtin_registry::BuiltinRegistry;
use crate::checkpoint::{Checkpoint, StateLocation, TaskState};
use crate::clock::{Clock, LastContact};
use crate::config::{AgentConfig, AwsLogs};
use crate::endpoint::{EndpointLocator, Issuer, MetadataFiles};
use crate::fault::Faults;
use crate::file_system::FileSystems;
use crate::firelens::LogRouters;
use crate::function::Functions;
use crate::gpu::Gpu;
use crate::log_delivery::{LogClient, LogDeliveries, is_agent_driver, transport_driver};
use crate::outbox::Outbox;
use crate::policy::TaskPolicy;
use crate::pool::Pool;
use crate::registry::RegistryAuth;
use crate::role::{RoleCredentials, static_credentials};
use crate::secret_files::SecretFiles;
use crate::task_client::TaskClient;
use crate::task_secrets::TaskSecrets;
use barque_log_driver::{Access, DRIVERS};
use barque_model::container_definition::LogDriver;
use barque_model::{Attribute, ContainerDefinition, Scope, TaskId};
use barque_proto::agent::v1::TaskUsage;
use barque_proxy_api::ProxyLink;
use barque_runtime::{ContainerId, PullBehavior, Runtime, SecurityGroups, TaskNetwork, WireGuardKey};
use barque_task_engine::{Reservations, Settings};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::{RwLock, Semaphore, watch};
use tokio_util::sync::CancellationToken;

/// State shared by all workers of an agent.
pub(crate) struct Shared {
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) checkpoint: Checkpoint,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) clock: Clock,
    pub(crate) last_contact: LastContact,
    /// Whether some task must stop when contact with the masters is lost. If so, the agent persists the time
    /// of last contact.
    pub(crate) has_fenced_tasks: AtomicBool,
    settings: Settings,
    /// Maximum extra delay before a stopped task is cleaned up, in milliseconds.
    cleanup_jitter_ms: u64,
    pub(crate) pull_behavior: PullBehavior,
    task_pids_max: u32,
    pub(crate) pulls: pulls::PullLimiter,
    pub(crate) starts: Semaphore,
    /// Resources reserved by admitted tasks. Receivers are notified when a task releases its reservation.
    reservations: watch::Sender<Reservations>,
    /// The region and account, once received from a master.
    pub(crate) scope: Arc<Mutex<Scope>>,
    pub(crate) views: Views,
    pub(crate) clients: clients::Clients,
    /// Points containers at the metadata endpoint, if it is available.
    locator: Option<Arc<EndpointLocator>>,
    /// Container metadata files, if the operator enabled them.
    pub(crate) metadata_files: Option<MetadataFiles>,
    /// The GPUs available to tasks.
    pub(crate) gpus: Vec<Gpu>,
    /// The host's restrictions on tasks.
    policy: Arc<TaskPolicy>,
    /// The restrictions on the tasks of the Fargate pool.
    pool_policy: Arc<TaskPolicy>,
    pub(crate) pool: Pool,
    /// Whether the runtime can limit the disk space of a task.
    limits_storage: bool,
    pub(crate) secrets: TaskSecrets,
    secret_files: SecretFiles,
    pub(crate) task_volumes: volumes::TaskVolumes,
    /// `None` if the host has no place for mount points.
    pub(crate) file_systems: Option<FileSystems>,
    /// Held exclusively while a shared volume is deleted, and shared while a container that may mount one is
    /// created.
    pub(crate) shared_volumes: RwLock<()>,
    /// The containers that are paused for the backup of a volume.
    pub(crate) paused: watch::Sender<BTreeSet<ContainerId>>,
    /// Maximum number of stopped tasks that keep their containers and logs.
    pub(crate) stopped_tasks_max: usize,
    /// Credentials by role.
    pub(crate) roles: BTreeMap<String, RoleCredentials>,
    pub(crate) registry_auth: RegistryAuth,
    pub(crate) builtin_registry: BuiltinRegistry,
    pub(crate) aws_logs: AwsLogs,
    /// The destinations that tasks may choose for their logs.
    pub(crate) log_access: Access,
    pub(crate) log_client: LogClient,
    pub(crate) log_deliveries: Arc<LogDeliveries>,
    pub(crate) functions: Arc<Functions>,
    pub(crate) faults: Arc<Faults>,
    /// Support for log router containers, if available.
    pub(crate) log_routers: Option<LogRouters>,
    /// Log drivers that the agent implements because the runtime lacks them.
    agent_log_drivers: Vec<&'static str>,
    /// The path of a nearly full disk, if any.
    pub(crate) full_disk: watch::Sender<Option<PathBuf>>,
    /// The attribute that announces the shutdown of the host, once that has begun.
    pub(crate) shutdown_attribute: watch::Sender<Option<Attribute>>,
    /// The resources that the host has nearly exhausted.
    pub(crate) low_resources: watch::Sender<Vec<&'static str>>,
    /// Resource usage to report to the masters.
    pub(crate) usage: watch::Sender<Vec<TaskUsage>>,
    /// The task network, once restored or received from a master.
    pub(crate) task_network: watch::Sender<Option<TaskNetwork>>,
    /// The key that the agent registers.
    pub(crate) wireguard_key: watch::Sender<Option<WireGuardKey>>,
    /// The link to the proxy, if this host has one.
    proxy: Option<ProxyLink>,
    /// The security group rules, once received from a master.
    pub(crate) security_groups: watch::Sender<Option<Arc<SecurityGroups>>>,
    /// Cancelled to signal that a master has accepted this incarnation of the agent. Workers wait for the
    /// signal, because a cloned host must not run the original host's tasks.
    pub(crate) admitted: CancellationToken,
    pub(crate) stop: CancellationToken,
}

fn ms(duration: std::time::Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

fn settings(config: &AgentConfig) -> Settings {
    Settings {
        stop_timeout_ms: ms(config.stop_timeout),
        create_deadline_ms: ms(config.create_timeout),
        start_deadline_ms: ms(config.start_timeout),
        pull_deadline_ms: ms(config.pull_timeout),
        cleanup_wait_ms: ms(config.cleanup.task_wait),
        ..Settings::default()
    }
}

impl Shared {
    pub(crate) fn new(
        config: &AgentConfig,
        runtime: Arc<dyn Runtime>,
        checkpoint: Checkpoint,
        (scope, last_contact, log_deliveries): (Scope, LastContact, LogDeliveries),
        (locator, metadata_files): (Option<Arc<EndpointLocator>>, Option<MetadataFiles>),
        masters: TaskClient,
        stop: CancellationToken,
    ) -> Self {
        let mut policy = config.tasks.clone();
        if let StateLocation::Directory(state_dir) = &config.state {
            policy.denied_paths.push(state_dir.clone());
        }
        let secret_files = SecretFiles::detect();
        policy.denied_paths.extend(secret_files.root().map(PathBuf::from));
        let capabilities = runtime.capabilities();
        // The Docker Engine would resolve a name, or follow a log router's link, after the agent has checked it.
        let is_own = |driver: &&str| policy.untrusted || is_agent_driver(driver, &capabilities);
        let agent_log_drivers: Vec<_> = DRIVERS.into_iter().filter(is_own).collect();
        let views = Views::default();
        Self {
            faults: Arc::new(Faults::new(config, &runtime, &views)),
            wireguard_key: watch::Sender::new(runtime.wireguard_key()),
            proxy: config.proxy.clone(),
            runtime,
            checkpoint,
            outbox: Arc::default(),
            clock: Clock::start(),
            last_contact,
            has_fenced_tasks: AtomicBool::new(false),
            settings: settings(config),
            cleanup_jitter_ms: ms(config.cleanup.task_wait_jitter),
            pull_behavior: config.pull_behavior,
            task_pids_max: config.task_pids_max,
            pulls: pulls::PullLimiter::new(config.pulls_max),
            starts: Semaphore::new(config.starts_max.max(1)),
            reservations: watch::Sender::new(Reservations::new(crate::machine::resources(config))),
            scope: Arc::new(Mutex::new(scope)),
            views,
            locator,
            metadata_files,
            gpus: config.gpus.clone(),
            log_access: policy.log_access(&config.outbound_networks, &config.outbound_sockets),
            pool_policy: Arc::new(policy.for_pool()),
            policy: Arc::new(policy),
            pool: Pool::new(config),
            limits_storage: capabilities
                .iter()
                .any(|name| name == barque_model::capability::EPHEMERAL_STORAGE),
            log_client: LogClient::new(masters.clone()),
            builtin_registry: BuiltinRegistry::new(masters.clone(), stop.clone()),
            secrets: TaskSecrets::new(config.secrets.clone(), Pool::new(config), masters),
            task_volumes: volumes::TaskVolumes::default(),
            file_systems: secret_files.root().map(FileSystems::new),
            secret_files,
            paused: watch::Sender::default(),
            clients: clients::Clients::default(),
            shared_volumes: RwLock::new(()),
            stopped_tasks_max: config.stopped_tasks_max,
            roles: config.roles.clone(),
            registry_auth: config.registry_auth.clone(),
            aws_logs: config.aws_logs.clone(),
            log_deliveries: Arc::new(log_deliveries),
            functions: Arc::new(Functions::new(config)),
            log_routers: LogRouters::new(config, agent_log_drivers.contains(&LogDriver::Fluentd.as_str())),
            agent_log_drivers,
            full_disk: watch::Sender::new(None),
            low_resources: config.low_resources.clone(),
            shutdown_attribute: watch::Sender::new(None),
            usage: watch::Sender::default(),
            task_network: watch::Sender::new(None),
            security_groups: watch::Sender::new(None),
            admitted: CancellationToken::new(),
            stop,
        }
    }

    /// Returns the restrictions on a task.
    fn policy_for(&self, state: &TaskState) -> &Arc<TaskPolicy> {
        if self.pool.includes(&state.task) { &self.pool_policy } else { &self.policy }
    }

    /// Returns the settings for a task. The cleanup jitter is derived from the random task ID, so it is
    /// stable across agent restarts.
    fn settings_for(&self, task: TaskId) -> Settings {
        let jitter_ms = task.0 % (u128::from(self.cleanup_jitter_ms) + 1);
        let cleanup_wait_ms =
            self.settings.cleanup_wait_ms.saturating_add(u64::try_from(jitter_ms).unwrap_or(u64::MAX));
        Settings { cleanup_wait_ms, ..self.settings }
    }

    /// Returns whether the agent delivers the logs of containers that use this log driver.
    pub(crate) fn handles_log_driver(&self, driver: &str) -> bool {
        self.agent_log_drivers.contains(&driver)
    }

    /// Starts log delivery for a newly created container, if the agent is responsible for it.
    fn deliver_log(&self, state: &Arc<TaskState>, container: &ContainerDefinition) {
        let driver = container.log_configuration.as_ref().map(|log| transport_driver(log.driver));
        if driver.is_some_and(|driver| self.handles_log_driver(driver)) {
            self.log_deliveries.register(state, &container.name);
        }
    }

    /// Adds the metadata endpoint's variables to a container's environment, if the endpoint is available.
    fn add_endpoint_variables(
        &self,
        environment: &mut BTreeMap<String, String>,
        state: &TaskState,
        container: &str,
    ) {
        if let Some(locator) = &self.locator {
            let role = state.task.overrides.task_role(&state.definition.spec);
            let issuer = match static_credentials(&self.roles, role, self.pool.includes(&state.task)) {
                Some(_) => Some(Issuer::Configuration),
                None => (!role.is_empty()).then_some(Issuer::Masters),
            };
            locator.add_to(environment, (state, container), &self.scope.lock(), issuer);
        }
    }
}
