//! Services: so many tasks of a definition, kept running, replaced by deployments.

use crate::capacity_provider::StrategyItem;
use crate::deployment::{CircuitBreaker, ServiceDeployment, ServiceRevision, Threshold};
use crate::error::Invalid;
use crate::healthy_after;
use crate::healthy_after::{HEALTHY_AFTER_S, HEALTHY_AFTER_TAG};
use crate::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use crate::network::NetworkConfiguration;
use crate::placement::{PlacementConstraint, PlacementStrategy};
use crate::rollout::{Progress, Rollout, RolloutChange};
use crate::share::Share;
use crate::status::{
    DeploymentController, DeploymentStatus, LaunchType, LifecycleStage, PropagateTags, RolloutState,
    SchedulingStrategy, ServiceStatus, ThresholdType,
};
use crate::tag::Tag;
use crate::task_set::TaskSet;
use crate::time::Timestamp;
use alloc::string::String;
use alloc::vec::Vec;

/// A service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Service {
    /// Its cluster and name.
    pub key: ServiceKey,
    /// ACTIVE, DRAINING or INACTIVE.
    pub status: ServiceStatus,
    /// How tasks are scheduled.
    pub scheduling_strategy: SchedulingStrategy,
    /// Who replaces its tasks by others.
    pub controller: DeploymentController,
    /// The definition of its primary deployment; `None` as long as an EXTERNAL controller has named no primary task set.
    pub definition: Option<TaskDefinitionId>,
    /// How many tasks there should be.
    pub desired_count: u32,
    /// How deployments go.
    pub deployment_configuration: DeploymentConfiguration,
    /// Rules that bind.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Preferences, in order; none means spread over zones.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// How tasks are launched.
    pub launch_type: LaunchType,
    /// Which capacity providers get which part of the tasks; empty if the launch type says it all.
    pub capacity_provider_strategy: Vec<StrategyItem>,
    /// Where the interfaces of its tasks belong, in network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
    /// What else it was told about its tasks.
    pub settings: ServiceSettings,
    /// Its tags.
    pub tags: Vec<Tag>,
    /// Newest first: one PRIMARY, then those that still have tasks. With an EXTERNAL controller its task sets.
    pub deployments: Vec<Deployment>,
    /// What it runs and ran, newest first: all that its deployments and its history name.
    pub revisions: Vec<ServiceRevision>,
    /// What became of its deployments, newest first. Only the first can be under way.
    pub history: Vec<ServiceDeployment>,
    /// The last 100, newest first.
    pub events: Vec<ServiceEvent>,
    /// Counts changes; conditions of decisions name it.
    pub version: u64,
    /// When it was created.
    pub created_at: Timestamp,
    /// Who created it (an ARN).
    pub created_by: String,
}

impl Service {
    /// The newest deployment, or the primary task set. Every service that is not INACTIVE has one, unless its controller is
    /// EXTERNAL.
    #[must_use]
    pub fn primary(&self) -> Option<&Deployment> {
        self.deployments.iter().find(|deployment| deployment.status == DeploymentStatus::Primary)
    }

    /// The record of the deployment that is under way.
    #[must_use]
    pub fn under_way(&self) -> Option<&ServiceDeployment> {
        self.history.first().filter(|record| record.is_under_way())
    }

    /// The record of the latest deployment and how far it is, as long as it has a stage before its end.
    #[must_use]
    pub fn in_stages(&self) -> Option<(&ServiceDeployment, &Progress)> {
        let record = self.history.first()?;
        let progress = record.progress.as_ref().filter(|known| known.stage < LifecycleStage::CleanUp)?;
        Some((record, progress))
    }

    /// The same, as long as its revision and the one before are kept apart, each with all its tasks. Those of a rolling
    /// deployment that bakes are not.
    #[must_use]
    pub fn apart(&self) -> Option<(&ServiceDeployment, &Progress)> {
        self.in_stages().filter(|(_, progress)| progress.base.is_some())
    }

    /// Whether a deployment other than the PRIMARY one keeps all its tasks, because they may be needed again.
    #[must_use]
    pub fn is_kept(&self, id: DeploymentId) -> bool {
        self.apart().is_some_and(|(record, progress)| progress.base == Some(id) || record.target == id)
    }

    /// Whether tasks of a deployment get production traffic, or may still get some.
    #[must_use]
    pub fn serves(&self, id: DeploymentId) -> bool {
        let Some((record, progress)) = self.apart() else { return true };
        let Some(base) = progress.base.filter(|_| progress.is_directed) else { return true };
        let is_whole = progress.production == Share::WHOLE;
        id == record.target && progress.production > Share::NOTHING || id == base && !is_whole
    }

    /// Where a deployment of `bad` goes back to: the revision that is kept for that, or the last completed one.
    #[must_use]
    pub fn way_back(&self, bad: DeploymentId) -> Option<DeploymentId> {
        let kept = self.apart().and_then(|(_, progress)| progress.base);
        kept.filter(|id| *id != bad && self.revision(*id).is_some()).or_else(|| self.last_completed(bad))
    }

    /// A revision.
    #[must_use]
    pub fn revision(&self, id: DeploymentId) -> Option<&ServiceRevision> {
        self.revisions.iter().find(|revision| revision.id == id)
    }

    /// The revision of the last completed deployment, other than `bad`: where a rollback goes.
    #[must_use]
    pub fn last_completed(&self, bad: DeploymentId) -> Option<DeploymentId> {
        let mut completed = self.history.iter().filter_map(ServiceDeployment::reached);
        completed.find(|id| *id != bad && self.revision(*id).is_some())
    }
}

/// What a service is told about its tasks beside what they run. A change begins no deployment.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct ServiceSettings {
    /// How long after its start a task may fail its health checks (`healthCheckGracePeriodSeconds`).
    pub health_check_grace_period_s: u32,
    /// `enableExecuteCommand`.
    pub enable_execute_command: bool,
    /// New tasks get the tags `aws:ecs:clusterName` and `aws:ecs:serviceName` (`enableECSManagedTags`).
    pub enable_managed_tags: bool,
    /// Whose tags new tasks get.
    pub propagate_tags: PropagateTags,
    /// Its tasks are moved when they have come to stand unevenly (`availabilityZoneRebalancing`).
    pub availability_zone_rebalancing: bool,
}

impl Default for ServiceSettings {
    fn default() -> Self {
        Self {
            health_check_grace_period_s: 0,
            enable_execute_command: false,
            enable_managed_tags: false,
            propagate_tags: PropagateTags::Nobody,
            availability_zone_rebalancing: false,
        }
    }
}

/// A change of [`ServiceSettings`]: what is `None` stays.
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
}

impl ServiceSettingsChange {
    /// The settings after the change.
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
        }
    }
}

impl From<ServiceSettings> for ServiceSettingsChange {
    /// The change that leads to them from any others.
    fn from(wanted: ServiceSettings) -> Self {
        Self {
            health_check_grace_period_s: Some(wanted.health_check_grace_period_s),
            enable_execute_command: Some(wanted.enable_execute_command),
            enable_managed_tags: Some(wanted.enable_managed_tags),
            propagate_tags: Some(wanted.propagate_tags),
            availability_zone_rebalancing: Some(wanted.availability_zone_rebalancing),
        }
    }
}

/// One deployment of a service.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Deployment {
    /// Its number.
    pub id: DeploymentId,
    /// PRIMARY, ACTIVE or INACTIVE.
    pub status: DeploymentStatus,
    /// What it deploys.
    pub definition: TaskDefinitionId,
    /// How many tasks it should have: the service's count for the PRIMARY, 0 for the others, and its part for a task set.
    pub desired_count: u32,
    /// Tasks of it that ended without ever being RUNNING, since the last that was.
    pub failed_tasks: u32,
    /// How far it is.
    pub rollout_state: RolloutState,
    /// Why, in ECS's words.
    pub rollout_state_reason: String,
    /// When it began.
    pub created_at: Timestamp,
    /// When it changed last.
    pub updated_at: Timestamp,
    /// When the service may start tasks of it again, after failures.
    pub next_start_at: Timestamp,
    /// What an EXTERNAL controller said of it.
    pub task_set: Option<TaskSet>,
}

/// How deployments go: how much may be missing and how much too many meanwhile, and how they come about.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeploymentConfiguration {
    /// `minimumHealthyPercent`; the bound is rounded up.
    pub minimum_healthy_percent: u32,
    /// `maximumPercent`; the bound is rounded down.
    pub maximum_percent: u32,
    /// When failures end a deployment.
    pub circuit_breaker: CircuitBreaker,
    /// How long a task without a health check must have been RUNNING to count as healthy. Barque's own: see
    /// [`healthy_after`](crate::healthy_after).
    pub healthy_after_s: Option<u32>,
    /// Strategy, stages, pauses and alarms.
    pub rollout: Rollout,
}

impl DeploymentConfiguration {
    /// ECS's default for REPLICA services.
    pub const REPLICA: Self = Self::between(100, 200);
    /// ECS's default for DAEMON services: a task stops before its successor starts in its place.
    pub const DAEMON: Self = Self::between(0, 100);

    /// At least so many percent healthy, at most so many percent at all.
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

    /// How long a task without a health check must have been RUNNING to count as healthy. Where nothing is said it is
    /// healthy at once; with a circuit breaker after ECS's 40 s, as a task that ends soon after its start would otherwise
    /// complete the deployment that it should fail.
    #[must_use]
    pub fn healthy_after_ms(&self) -> u64 {
        let usual = if self.circuit_breaker.enable { HEALTHY_AFTER_S } else { 0 };
        u64::from(self.healthy_after_s.unwrap_or(usual)) * 1000
    }

    /// What a service has that was created without one.
    #[must_use]
    pub const fn default_of(strategy: SchedulingStrategy) -> Self {
        match strategy {
            SchedulingStrategy::Replica => Self::REPLICA,
            SchedulingStrategy::Daemon => Self::DAEMON,
        }
    }

    /// Checks the two against each other.
    ///
    /// # Errors
    /// `InvalidParameterException` if no deployment could ever go on, or for a second daemon on an instance.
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

    /// Fewest healthy tasks our own actions may leave.
    #[must_use]
    pub fn healthy_min(&self, desired_count: u32) -> u32 {
        let hundredths = u64::from(desired_count) * u64::from(self.minimum_healthy_percent);
        u32::try_from(hundredths.div_ceil(100)).unwrap_or(u32::MAX)
    }

    /// Most tasks that may exist at once, not counting STOPPED ones.
    #[must_use]
    pub fn total_max(&self, desired_count: u32) -> u32 {
        let hundredths = u64::from(desired_count) * u64::from(self.maximum_percent);
        u32::try_from(hundredths / 100).unwrap_or(u32::MAX)
    }
}

/// A change of a [`DeploymentConfiguration`]: what is `None` stays as it is, or for a new service as it is by default.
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
    /// The configuration after the change.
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
    /// The change that leads to it from any other.
    fn from(wanted: DeploymentConfiguration) -> Self {
        Self {
            minimum_healthy_percent: Some(wanted.minimum_healthy_percent),
            maximum_percent: Some(wanted.maximum_percent),
            circuit_breaker: Some(wanted.circuit_breaker),
            healthy_after_s: wanted.healthy_after_s,
            rollout: wanted.rollout.into(),
        }
    }
}

/// Something that happened to a service, for people.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceEvent {
    /// Unique in its service.
    pub id: u64,
    /// When.
    pub at: Timestamp,
    /// In ECS's words: `(service web) has reached a steady state.`
    pub message: String,
}

impl Service {
    /// How long its tasks must have been RUNNING to count as healthy, if they have no health check.
    #[must_use]
    pub fn healthy_after_ms(&self) -> u64 {
        let tag = self.tags.iter().find(|tag| tag.key == HEALTHY_AFTER_TAG);
        match tag.and_then(|tag| healthy_after::parse(&tag.value)) {
            Some(seconds) => u64::from(seconds) * 1000,
            None => self.deployment_configuration.healthy_after_ms(),
        }
    }
}
