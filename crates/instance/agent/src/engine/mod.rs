//! Runs the tasks: one worker for each, fed by orders of the masters and events of the runtime.
//!
//! ```text
//! session --orders--> supervisor --> worker per task: TaskRun::step -> actions -> runtime
//! runtime --events--------^                |  '-- facts <-------------------------'
//!                                          v
//!                          checkpoint (before) outbox -> session
//! ```
//!
//! **Invariants**
//! - What a worker reports of a task's end is on the disk before it is reported.
//! - A container without a task that we remember is kept until a COMPLETE set says that it is not ours.
//! - Pulls and starts of all tasks together are bounded.

mod execute;
mod pulls;
mod spec;
mod supervisor;
mod view;
mod worker;

pub(crate) use spec::{container_id, each_port, serves_names};
pub(crate) use supervisor::{Command, Supervisor};
pub(crate) use view::{ContainerView, TaskView, Views};

use crate::checkpoint::{Checkpoint, StateLocation, TaskMemory};
use crate::clock::{Clock, Contact};
use crate::config::{AgentConfig, AwsLogs};
use crate::endpoint::{Directions, MetadataFiles};
use crate::firelens::LogRouters;
use crate::gpu::Gpu;
use crate::log_delivery::{LogDeliveries, carried_by, is_ours};
use crate::outbox::Outbox;
use crate::policy::TaskPolicy;
use crate::registry::RegistryUsers;
use crate::role::RoleCredentials;
use crate::secret::Secrets;
use barque_log_driver::DRIVERS;
use barque_model::{ContainerDefinition, Scope, TaskId};
use barque_proto::agent::v1::TaskUsage;
use barque_runtime::{PullBehavior, Runtime, SecurityGroups, TaskNetwork};
use barque_task_engine::Settings;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::path::PathBuf;
use std::sync::Arc;
use std::sync::atomic::AtomicBool;
use tokio::sync::{Semaphore, watch};
use tokio_util::sync::CancellationToken;

/// What all workers of an agent share.
pub(crate) struct Shared {
    pub(crate) runtime: Arc<dyn Runtime>,
    pub(crate) checkpoint: Checkpoint,
    pub(crate) outbox: Arc<Outbox>,
    pub(crate) clock: Clock,
    pub(crate) contact: Contact,
    /// A task is here that must stop when no master is heard: the agent remembers when it heard one.
    pub(crate) is_fenced: AtomicBool,
    settings: Settings,
    /// What a stopped task left may stay so much longer.
    cleanup_jitter_ms: u64,
    pub(crate) pull_behavior: PullBehavior,
    task_pids_max: u32,
    pub(crate) pulls: pulls::Pulls,
    pub(crate) starts: Semaphore,
    /// Region and account, once a master has told them.
    pub(crate) scope: Mutex<Scope>,
    pub(crate) views: Views,
    /// To the doors at which the agent answers its containers, if they have any.
    directions: Option<Arc<Directions>>,
    /// In which containers read about themselves, if the operator wants that.
    pub(crate) metadata_files: Option<MetadataFiles>,
    /// Those that tasks may have.
    pub(crate) gpus: Vec<Gpu>,
    /// What tasks may ask of this machine.
    pub(crate) policy: Arc<TaskPolicy>,
    pub(crate) secrets: Arc<Secrets>,
    /// Credentials by role.
    pub(crate) roles: BTreeMap<String, RoleCredentials>,
    pub(crate) registry_users: RegistryUsers,
    pub(crate) aws_logs: AwsLogs,
    pub(crate) log_deliveries: Arc<LogDeliveries>,
    /// What containers have that route the logs of others, if there can be any.
    pub(crate) log_routers: Option<LogRouters>,
    /// Log drivers that the runtime does not have and the agent has.
    own_log_drivers: Vec<&'static str>,
    /// A disk that is nearly full.
    pub(crate) full_disk: watch::Sender<Option<PathBuf>>,
    /// What containers use, to be told to the masters.
    pub(crate) usage: watch::Sender<Vec<TaskUsage>>,
    /// The task network, once a master has told of it.
    pub(crate) task_network: watch::Sender<Option<TaskNetwork>>,
    /// What security groups allow, once a master has told of it.
    pub(crate) security_groups: watch::Sender<Option<Arc<SecurityGroups>>>,
    /// Cancelled once a master has accepted this incarnation. Until then the machine may be a clone, and workers wait.
    pub(crate) admitted: CancellationToken,
    pub(crate) stop: CancellationToken,
}

impl Shared {
    pub(crate) fn new(
        config: &AgentConfig,
        runtime: Arc<dyn Runtime>,
        checkpoint: Checkpoint,
        (scope, contact, log_deliveries): (Scope, Contact, LogDeliveries),
        (directions, metadata_files): (Option<Arc<Directions>>, Option<MetadataFiles>),
        stop: CancellationToken,
    ) -> Self {
        let mut policy = config.tasks.clone();
        if let StateLocation::Directory(own) = &config.state {
            policy.denied_paths.push(own.clone());
        }
        let capabilities = runtime.capabilities();
        let own_log_drivers = DRIVERS.into_iter().filter(|driver| is_ours(driver, &capabilities)).collect();
        let ms = |duration: std::time::Duration| u64::try_from(duration.as_millis()).unwrap_or(u64::MAX);
        Self {
            runtime,
            checkpoint,
            outbox: Arc::default(),
            clock: Clock::start(),
            contact,
            is_fenced: AtomicBool::new(false),
            settings: Settings {
                stop_timeout_ms: ms(config.stop_timeout),
                create_deadline_ms: ms(config.create_timeout),
                start_deadline_ms: ms(config.start_timeout),
                pull_deadline_ms: ms(config.pull_timeout),
                cleanup_wait_ms: ms(config.cleanup.task_wait),
                ..Settings::default()
            },
            cleanup_jitter_ms: ms(config.cleanup.task_wait_jitter),
            pull_behavior: config.pull_behavior,
            task_pids_max: config.task_pids_max,
            pulls: pulls::Pulls::new(config.pulls_max),
            starts: Semaphore::new(config.starts_max.max(1)),
            scope: Mutex::new(scope),
            views: Views::default(),
            directions,
            metadata_files,
            gpus: config.gpus.clone(),
            policy: Arc::new(policy),
            secrets: Arc::new(config.secrets.clone()),
            roles: config.roles.clone(),
            registry_users: config.registry_users.clone(),
            aws_logs: config.aws_logs.clone(),
            log_deliveries: Arc::new(log_deliveries),
            log_routers: LogRouters::new(config),
            own_log_drivers,
            full_disk: watch::Sender::new(None),
            usage: watch::Sender::default(),
            task_network: watch::Sender::new(None),
            security_groups: watch::Sender::new(None),
            admitted: CancellationToken::new(),
            stop,
        }
    }

    /// The settings for a task. How much longer than others its remains stay follows from its id, which was drawn, so that a
    /// restarted agent comes to the same.
    fn settings_of(&self, task: TaskId) -> Settings {
        let share = task.0 % (u128::from(self.cleanup_jitter_ms) + 1);
        let cleanup_wait_ms =
            self.settings.cleanup_wait_ms.saturating_add(u64::try_from(share).unwrap_or(u64::MAX));
        Settings { cleanup_wait_ms, ..self.settings }
    }

    /// Whether the agent delivers what containers with this log driver write.
    pub(crate) fn delivers(&self, driver: &str) -> bool {
        self.own_log_drivers.contains(&driver)
    }

    /// Delivers the log of a container that the runtime has made, if that is the agent's to do.
    fn deliver_log(&self, memory: &Arc<TaskMemory>, container: &ContainerDefinition) {
        let driver = container.log_configuration.as_ref().map(|log| carried_by(log.driver));
        if driver.is_some_and(|driver| self.delivers(driver)) {
            self.log_deliveries.begin(memory, &container.name);
        }
    }

    /// Tells a container how to find its agent, if it can.
    fn direct(&self, environment: &mut BTreeMap<String, String>, memory: &TaskMemory, container: &str) {
        if let Some(directions) = &self.directions {
            let role = memory.task.overrides.task_role(&memory.definition.spec);
            directions.add_to(environment, (memory, container), &self.scope.lock(), !role.is_empty());
        }
    }
}
