//! Services: keep a number of tasks running and replace them through deployments.

use crate::capacity_provider::StrategyItem;
use crate::deployment::{CircuitBreaker, ServiceDeployment, ServiceRevision, Threshold};
use crate::error::Invalid;
use crate::healthy_after;
use crate::healthy_after::{HEALTHY_AFTER_S, HEALTHY_AFTER_TAG};
use crate::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use crate::network::NetworkConfiguration;
use crate::placement::{PlacementConstraint, PlacementStrategy};
use crate::rollout::{Progress, Rollout, RolloutChange};
use crate::routing::Routing;
use crate::share::Share;
use crate::status::{
    DeploymentController, DeploymentStatus, LaunchType, LifecycleStage, PropagateTags, RolloutState,
    SchedulingStrategy, ServiceStatus, ThresholdType,
};
use crate::tag::Tag;
use crate::task_set::TaskSet;
use crate::time::Timestamp;
use crate::verbatim::Verbatim;
use crate::volume::VolumeConfiguration;
use alloc::string::String;
use alloc::vec::Vec;

/// A service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// Cluster and name.
    pub key: ServiceKey,
    /// ACTIVE, DRAINING or INACTIVE.
    pub status: ServiceStatus,
    /// Scheduling strategy.
    pub scheduling_strategy: SchedulingStrategy,
    /// Deployment controller.
    pub controller: DeploymentController,
    /// Task definition of the primary deployment; `None` until an EXTERNAL controller sets a primary task
    /// set.
    pub definition: Option<TaskDefinitionId>,
    /// Desired number of tasks.
    pub desired_count: u32,
    /// Deployment configuration.
    pub deployment_configuration: DeploymentConfiguration,
    /// Placement constraints.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Placement strategies, in order; empty means spread over zones.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// Launch type.
    pub launch_type: LaunchType,
    /// Capacity provider strategy; empty if a launch type is used instead.
    pub capacity_provider_strategy: Vec<StrategyItem>,
    /// Network configuration for `awsvpc` mode.
    pub network: Option<NetworkConfiguration>,
    /// Other service settings.
    pub settings: ServiceSettings,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// Deployments, newest first: one PRIMARY, then those that still have tasks. With an EXTERNAL controller,
    /// the task sets.
    pub deployments: Vec<Deployment>,
    /// Service revisions, newest first: all that `deployments` and `history` refer to.
    pub revisions: Vec<ServiceRevision>,
    /// Deployment history, newest first. Only the first record can be in progress.
    pub history: Vec<ServiceDeployment>,
    /// The last 100 events, newest first.
    pub events: Vec<ServiceEvent>,
    /// Version, incremented on every change. Commands use it as a precondition.
    pub version: u64,
    /// Creation time.
    pub created_at: Timestamp,
    /// ARN of the creating principal.
    pub created_by: String,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
    /// Load balancers, registries and Service Connect of the primary deployment.
    pub routing: Routing,
    /// The sizes of the volumes that are configured at launch.
    pub volumes: Vec<VolumeConfiguration>,
}

impl Service {
    /// Returns the newest deployment or the primary task set. Every service that is not INACTIVE has one,
    /// unless its controller is EXTERNAL.
    #[must_use]
    pub fn primary(&self) -> Option<&Deployment> {
        self.deployments.iter().find(|deployment| deployment.status == DeploymentStatus::Primary)
    }

    /// Returns the record of the deployment in progress, if any.
    #[must_use]
    pub fn active_deployment(&self) -> Option<&ServiceDeployment> {
        self.history.first().filter(|record| record.is_in_progress())
    }

    /// Returns the latest deployment and its progress, if it is staged and has not reached CLEAN_UP.
    #[must_use]
    pub fn staged_deployment(&self) -> Option<(&ServiceDeployment, &Progress)> {
        let record = self.history.first()?;
        let progress =
            record.progress.as_ref().filter(|progress| progress.stage < LifecycleStage::CleanUp)?;
        Some((record, progress))
    }

    /// Returns the staged deployment if it runs its revision and the base revision side by side, each at full
    /// size. A rolling deployment in its bake time does not.
    #[must_use]
    pub fn side_by_side_deployment(&self) -> Option<(&ServiceDeployment, &Progress)> {
        self.staged_deployment().filter(|(_, progress)| progress.base.is_some())
    }

    /// Returns whether a non-PRIMARY deployment keeps all its tasks because they may be needed again.
    #[must_use]
    pub fn is_retained(&self, id: DeploymentId) -> bool {
        self.side_by_side_deployment()
            .is_some_and(|(record, progress)| progress.base == Some(id) || record.target == id)
    }

    /// Returns whether a deployment's tasks receive, or may still receive, production traffic.
    #[must_use]
    pub fn serves_traffic(&self, id: DeploymentId) -> bool {
        let Some((record, progress)) = self.side_by_side_deployment() else { return true };
        let Some(base) = progress.base.filter(|_| progress.is_traffic_shifted) else { return true };
        let is_whole = progress.production == Share::WHOLE;
        id == record.target && progress.production > Share::ZERO || id == base && !is_whole
    }

    /// Returns the revision to roll back to from `failed`: the retained base revision, or else the last
    /// completed one.
    #[must_use]
    pub fn rollback_target(&self, failed: DeploymentId) -> Option<DeploymentId> {
        let retained = self.side_by_side_deployment().and_then(|(_, progress)| progress.base);
        retained
            .filter(|id| *id != failed && self.revision(*id).is_some())
            .or_else(|| self.last_completed(failed))
    }

    /// Returns the revision with the given ID.
    #[must_use]
    pub fn revision(&self, id: DeploymentId) -> Option<&ServiceRevision> {
        self.revisions.iter().find(|revision| revision.id == id)
    }

    /// Returns the routing of a revision or task set.
    #[must_use]
    pub fn routing_of(&self, id: DeploymentId) -> Option<&Routing> {
        let task_set = || self.deployments.iter().find(|entry| entry.id == id)?.task_set.as_ref();
        self.revision(id).map(|revision| &revision.routing).or_else(|| Some(&task_set()?.routing))
    }

    /// Returns the revision of the last completed deployment other than `failed`.
    #[must_use]
    pub fn last_completed(&self, failed: DeploymentId) -> Option<DeploymentId> {
        let mut completed = self.history.iter().filter_map(ServiceDeployment::completed_revision);
        completed.find(|id| *id != failed && self.revision(*id).is_some())
    }
}

/// Service settings that can be changed without starting a deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServiceSettings {
    /// How long after a task starts its failed health checks are ignored (`healthCheckGracePeriodSeconds`).
    pub health_check_grace_period_s: u32,
    /// `enableExecuteCommand`.
    pub enable_execute_command: bool,
    /// New tasks get the tags `aws:ecs:clusterName` and `aws:ecs:serviceName` (`enableECSManagedTags`).
    pub enable_managed_tags: bool,
    /// Source of tags propagated to new tasks.
    pub propagate_tags: PropagateTags,
    /// Whether unevenly spread tasks are moved (`availabilityZoneRebalancing`).
    pub availability_zone_rebalancing: bool,
    /// The resolution of the service's metrics (`monitoring`), or `None` if it was never set.
    pub monitoring: Option<Monitoring>,
}

/// Which of a service's metrics have a period of 20 seconds instead of 60.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct Monitoring {
    /// Whether `CPUUtilization` has a high resolution.
    pub is_cpu_high_resolution: bool,
    /// Whether `MemoryUtilization` has a high resolution.
    pub is_memory_high_resolution: bool,
}

impl Monitoring {
    /// The default period of metrics.
    pub const STANDARD_PERIOD_S: u32 = 60;
    /// The period of high-resolution metrics.
    pub const HIGH_RESOLUTION_PERIOD_S: u32 = 20;

    /// Returns the names of the configurable metrics with their periods in seconds: CPU, then memory.
    #[must_use]
    pub fn periods_s(self) -> [(&'static str, u32); 2] {
        let period_s =
            |is_high| if is_high { Self::HIGH_RESOLUTION_PERIOD_S } else { Self::STANDARD_PERIOD_S };
        [
            ("CPUUtilization", period_s(self.is_cpu_high_resolution)),
            ("MemoryUtilization", period_s(self.is_memory_high_resolution)),
        ]
    }
}

impl Default for ServiceSettings {
    fn default() -> Self {
        Self {
            health_check_grace_period_s: 0,
            enable_execute_command: false,
            enable_managed_tags: false,
            propagate_tags: PropagateTags::None,
            availability_zone_rebalancing: false,
            monitoring: None,
        }
    }
}

/// An update of [`ServiceSettings`]. `None` keeps the current value.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Default)]
pub struct ServiceSettingsChange {
    /// `healthCheckGracePeriodSeconds`.
    pub health_check_grace_period_s: Option<u32>,
    /// `enableExecuteCommand`.
    pub enable_execute_command: Option<bool>,
    /// `enableECSManagedTags`.
    pub enable_managed_tags: Option<bool>,
    /// `propagateTags`.
    pub propagate_tags: Option<PropagateTags>,
    /// `availabilityZoneRebalancing`.
    pub availability_zone_rebalancing: Option<bool>,
    /// `monitoring`.
    pub monitoring: Option<Monitoring>,
}

impl ServiceSettingsChange {
    /// Returns the settings after the update.
    #[must_use]
    pub fn applied_to(self, before: ServiceSettings) -> ServiceSettings {
        ServiceSettings {
            health_check_grace_period_s: self
                .health_check_grace_period_s
                .unwrap_or(before.health_check_grace_period_s),
            enable_execute_command: self.enable_execute_command.unwrap_or(before.enable_execute_command),
            enable_managed_tags: self.enable_managed_tags.unwrap_or(before.enable_managed_tags),
            propagate_tags: self.propagate_tags.unwrap_or(before.propagate_tags),
            availability_zone_rebalancing: self
                .availability_zone_rebalancing
                .unwrap_or(before.availability_zone_rebalancing),
            monitoring: self.monitoring.or(before.monitoring),
        }
    }
}

impl From<ServiceSettings> for ServiceSettingsChange {
    /// Returns the update that turns any settings into these.
    fn from(desired: ServiceSettings) -> Self {
        Self {
            health_check_grace_period_s: Some(desired.health_check_grace_period_s),
            enable_execute_command: Some(desired.enable_execute_command),
            enable_managed_tags: Some(desired.enable_managed_tags),
            propagate_tags: Some(desired.propagate_tags),
            availability_zone_rebalancing: Some(desired.availability_zone_rebalancing),
            monitoring: desired.monitoring,
        }
    }
}

/// One deployment of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deployment {
    /// Deployment ID.
    pub id: DeploymentId,
    /// PRIMARY, ACTIVE or INACTIVE.
    pub status: DeploymentStatus,
    /// The task definition.
    pub definition: TaskDefinitionId,
    /// Desired number of tasks: the service's count for the PRIMARY deployment, 0 for others, and the scaled
    /// count for a task set.
    pub desired_count: u32,
    /// Tasks that stopped without reaching RUNNING since the last task that reached it.
    pub failed_tasks: u32,
    /// Rollout state.
    pub rollout_state: RolloutState,
    /// Reason for the rollout state, in ECS's wording.
    pub rollout_state_reason: String,
    /// Start time.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// End of the backoff after failed starts.
    pub next_start_at: Timestamp,
    /// Task set attributes, if the controller is EXTERNAL.
    pub task_set: Option<TaskSet>,
}

/// Task count bounds during a deployment, and how the deployment is rolled out.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeploymentConfiguration {
    /// `minimumHealthyPercent`; the bound is rounded up.
    pub minimum_healthy_percent: u32,
    /// `maximumPercent`; the bound is rounded down.
    pub maximum_percent: u32,
    /// Circuit breaker settings.
    pub circuit_breaker: CircuitBreaker,
    /// How long a task without a health check must be RUNNING to count as healthy. A Barque extension: see
    /// [`healthy_after`].
    pub healthy_after_s: Option<u32>,
    /// Strategy, stages, hooks and alarms.
    pub rollout: Rollout,
}

impl DeploymentConfiguration {
    /// ECS's default for REPLICA services.
    pub const REPLICA: Self = Self::between(100, 200);
    /// ECS's default for DAEMON services: a task stops before its replacement starts.
    pub const DAEMON: Self = Self::between(0, 100);

    /// Creates a rolling configuration with the given bounds and no circuit breaker.
    #[must_use]
    pub const fn between(minimum_healthy_percent: u32, maximum_percent: u32) -> Self {
        let threshold = Threshold { kind: ThresholdType::BoundedPercent, value: 50 };
        let circuit_breaker =
            CircuitBreaker { enable: false, rollback: false, reset_on_healthy_task: true, threshold };
        Self {
            minimum_healthy_percent,
            maximum_percent,
            circuit_breaker,
            healthy_after_s: None,
            rollout: Rollout::ROLLING,
        }
    }

    /// Returns how long a task without a health check must be RUNNING to count as healthy.
    ///
    /// The default is 0, or ECS's 40 s with a circuit breaker: otherwise a task that exits soon after
    /// starting would complete the deployment that it should fail.
    #[must_use]
    pub fn healthy_after_ms(&self) -> u64 {
        let default_s = if self.circuit_breaker.enable { HEALTHY_AFTER_S } else { 0 };
        u64::from(self.healthy_after_s.unwrap_or(default_s)) * 1000
    }

    /// Returns the default configuration for a scheduling strategy.
    #[must_use]
    pub const fn default_for(strategy: SchedulingStrategy) -> Self {
        match strategy {
            SchedulingStrategy::Replica => Self::REPLICA,
            SchedulingStrategy::Daemon => Self::DAEMON,
        }
    }

    /// Validates the percentages and the rollout settings.
    ///
    /// # Errors
    ///
    /// Returns `InvalidParameterException` if a value is out of range, the bounds would block deployments or
    /// allow two daemon tasks on an instance, or the rollout is invalid.
    pub fn validate(&self, strategy: SchedulingStrategy) -> Result<(), Invalid> {
        if strategy == SchedulingStrategy::Daemon && self.maximum_percent != 100 {
            return Err(Invalid::parameter(
                "The daemon scheduling strategy does not support values other than 100 for maximumPercent.",
            ));
        }
        if self.maximum_percent > 1000 || self.minimum_healthy_percent > 100 {
            return Err(Invalid::parameter(
                "minimumHealthyPercent must be 0 to 100 and maximumPercent at most 1000.",
            ));
        }
        if (self.minimum_healthy_percent, self.maximum_percent) == (100, 100) {
            return Err(Invalid::parameter(
                "Both maximumPercent and minimumHealthyPercent cannot be 100 as this will block deployments.",
            ));
        }
        if self.maximum_percent < 100 || self.maximum_percent <= self.minimum_healthy_percent {
            return Err(Invalid::parameter(
                "Invalid deployment configuration: maximumPercent must be at least 100 and above minimumHealthyPercent.",
            ));
        }
        let early = self.rollout.early_success;
        if early.enable && !(self.minimum_healthy_percent..=100).contains(&early.healthy_percent) {
            return Err(Invalid::parameter(
                "healthyPercent of the early success criteria must be between minimumHealthyPercent and 100.",
            ));
        }
        self.rollout.validate(strategy)
    }

    /// Returns the number of healthy tasks that the scheduler must not go below.
    #[must_use]
    pub fn healthy_min(&self, desired_count: u32) -> u32 {
        let hundredths = u64::from(desired_count) * u64::from(self.minimum_healthy_percent);
        u32::try_from(hundredths.div_ceil(100)).unwrap_or(u32::MAX)
    }

    /// Returns the maximum number of tasks that may exist at once, excluding STOPPED ones.
    #[must_use]
    pub fn total_max(&self, desired_count: u32) -> u32 {
        let hundredths = u64::from(desired_count) * u64::from(self.maximum_percent);
        u32::try_from(hundredths / 100).unwrap_or(u32::MAX)
    }
}

/// An update of a [`DeploymentConfiguration`]. `None` keeps the current value, or the default for a new
/// service.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct DeploymentConfigurationChange {
    /// `minimumHealthyPercent`.
    pub minimum_healthy_percent: Option<u32>,
    /// `maximumPercent`.
    pub maximum_percent: Option<u32>,
    /// `deploymentCircuitBreaker`.
    pub circuit_breaker: Option<CircuitBreaker>,
    /// See [`DeploymentConfiguration::healthy_after_s`].
    pub healthy_after_s: Option<u32>,
    /// See [`DeploymentConfiguration::rollout`].
    pub rollout: RolloutChange,
}

impl DeploymentConfigurationChange {
    /// Returns the configuration after the update.
    #[must_use]
    pub fn applied_to(self, before: DeploymentConfiguration) -> DeploymentConfiguration {
        DeploymentConfiguration {
            minimum_healthy_percent: self.minimum_healthy_percent.unwrap_or(before.minimum_healthy_percent),
            maximum_percent: self.maximum_percent.unwrap_or(before.maximum_percent),
            circuit_breaker: self.circuit_breaker.unwrap_or(before.circuit_breaker),
            healthy_after_s: self.healthy_after_s.or(before.healthy_after_s),
            rollout: self.rollout.applied_to(before.rollout),
        }
    }
}

impl From<DeploymentConfiguration> for DeploymentConfigurationChange {
    /// Returns the update that turns any configuration into this one.
    fn from(desired: DeploymentConfiguration) -> Self {
        Self {
            minimum_healthy_percent: Some(desired.minimum_healthy_percent),
            maximum_percent: Some(desired.maximum_percent),
            circuit_breaker: Some(desired.circuit_breaker),
            healthy_after_s: desired.healthy_after_s,
            rollout: desired.rollout.into(),
        }
    }
}

/// A human-readable service event.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceEvent {
    /// ID, unique within the service.
    pub id: u64,
    /// The time.
    pub at: Timestamp,
    /// Message in ECS's wording, such as `(service web) has reached a steady state.`
    pub message: String,
}

impl Service {
    /// Returns how long a task without a health check must be RUNNING to count as healthy.
    #[must_use]
    pub fn healthy_after_ms(&self) -> u64 {
        let tag = self.tags.iter().find(|tag| tag.key == HEALTHY_AFTER_TAG);
        match tag.and_then(|tag| healthy_after::parse(&tag.value)) {
            Some(seconds) => u64::from(seconds) * 1000,
            None => self.deployment_configuration.healthy_after_ms(),
        }
    }
}
