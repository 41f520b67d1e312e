//! Service and deployment commands.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use barque_model::volume::VolumeConfiguration;
use barque_model::{
    DeploymentConfiguration, DeploymentConfigurationChange, FailureCause, LaunchType, LifecycleStage,
    NetworkConfiguration, PlacementConstraint, PlacementStrategy, Routing, RoutingChange, SchedulingStrategy,
    ServiceSettings, ServiceSettingsChange, Share, Tag, Timestamp, Verbatim,
};

use super::task::ClientToken;

/// Creates a service with its first deployment. The name of an INACTIVE service may be reused.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateService {
    /// Cluster and name.
    pub key: ServiceKey,
    /// An ACTIVE task definition revision. `None` selects the EXTERNAL deployment controller.
    pub definition: Option<TaskDefinitionId>,
    /// Desired number of tasks; 0 for a DAEMON service, whose controller derives it from the instances.
    pub desired_count: u32,
    /// Scheduling strategy.
    pub scheduling_strategy: SchedulingStrategy,
    /// Deployment configuration.
    pub deployment_configuration: DeploymentConfiguration,
    /// Placement constraints.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Placement strategies.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// Launch type.
    pub launch_type: LaunchType,
    /// Capacity provider strategy.
    pub capacity_provider_strategy: Vec<StrategyItem>,
    /// Network configuration for `awsvpc` mode.
    pub network: Option<NetworkConfiguration>,
    /// Other service settings.
    pub settings: ServiceSettings,
    /// Resource tags.
    pub tags: Vec<Tag>,
    /// ID of the first deployment, if there is one.
    pub deployment: DeploymentId,
    /// ARN of the creating principal.
    pub created_by: String,
    /// Idempotency token: a repeated call returns the same service.
    pub token: Option<ClientToken>,
    /// Request members that the AWS API returns as given.
    pub verbatim: Verbatim,
    /// Load balancers, registries and Service Connect.
    pub routing: Routing,
    /// The sizes of the volumes that are configured at launch.
    pub volumes: Vec<VolumeConfiguration>,
}

/// Updates a service. As in ECS's UpdateService, only a new task definition, a network or routing change
/// or `force_new_deployment` starts a deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateService {
    /// Cluster and name.
    pub key: ServiceKey,
    /// The changes.
    pub changes: ServiceChanges,
    /// ID of the new deployment, if the update starts one.
    pub deployment: DeploymentId,
}

/// Changes to a service. `None` keeps the current value.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceChanges {
    /// An ACTIVE task definition revision.
    pub definition: Option<TaskDefinitionId>,
    /// Desired number of tasks.
    pub desired_count: Option<u32>,
    /// Changes to the deployment configuration.
    pub deployment_configuration: DeploymentConfigurationChange,
    /// Placement constraints.
    pub placement_constraints: Option<Vec<PlacementConstraint>>,
    /// Placement strategies.
    pub placement_strategy: Option<Vec<PlacementStrategy>>,
    /// Capacity provider strategy.
    pub capacity_provider_strategy: Option<Vec<StrategyItem>>,
    /// Network configuration of the tasks.
    pub network: Option<NetworkConfiguration>,
    /// Changes to the other service settings.
    pub settings: ServiceSettingsChange,
    /// Start a deployment even if nothing else changes.
    pub force_new_deployment: bool,
    /// An earlier service revision to roll back to, with its task definition (even if INACTIVE), network,
    /// routing and launch type. Overrides `definition`, `network` and `routing`.
    pub revision: Option<DeploymentId>,
    /// Changes to the members that the AWS API returns as given. See [`Verbatim::update`].
    pub verbatim: Verbatim,
    /// Changes to load balancers, registries and Service Connect.
    pub routing: RoutingChange,
    /// The sizes of the volumes that are configured at launch.
    pub volumes: Option<Vec<VolumeConfiguration>>,
}

/// Deletes a service, setting it to DRAINING with a desired count of 0. Without `force`, rejected if the
/// desired count is above 0.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteService {
    /// Cluster and name.
    pub key: ServiceKey,
    /// Delete even if the desired count is above 0.
    pub force: bool,
}

/// Controller decision: advances a deployment by one step.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdvanceDeployment {
    /// The service.
    pub key: ServiceKey,
    /// The deployment.
    pub deployment: DeploymentId,
    /// The step.
    pub step: DeploymentStep,
    /// Messages for the service's events, oldest first.
    pub events: Vec<String>,
}

/// A step of a deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeploymentStep {
    /// The deployment reached a steady state; sets `rolloutState` to COMPLETED.
    Complete,
    /// Removes an older deployment that has no more tasks that should run.
    Retire,
    /// Counts tasks that fit on no instance as failed.
    Unplaced {
        /// How many tasks count as failed.
        count: u32,
        /// When unplaced tasks are counted next.
        next_count_at: Timestamp,
    },
    /// Fails the deployment.
    Fail {
        /// Why the deployment failed.
        cause: FailureCause,
        /// The revision to roll back to. With `None`, the deployment stays PRIMARY but starts no more tasks.
        rollback_to: Option<DeploymentId>,
    },
    /// Fails the deployment because a monitored alarm fired.
    Alarm {
        /// Names of the alarms.
        alarms: Vec<String>,
        /// The revision to roll back to, as for `Fail`.
        rollback_to: Option<DeploymentId>,
    },
    /// Resets the failure count because a task became healthy.
    Recover {
        /// When the task began to count as healthy.
        healthy_at: Timestamp,
    },
    /// The deployment reached a steady state and starts its bake time.
    Bake,
    /// Advances to the next stage.
    Proceed {
        /// The stage that finished.
        from: LifecycleStage,
        /// Share of production traffic in that stage.
        production: Share,
    },
    /// Records that traffic has been shifted.
    ShiftTraffic {
        /// Share of production traffic on the new revision.
        production: Share,
        /// Share of test traffic on the new revision.
        test: Share,
    },
    /// Ends a pause and continues the deployment.
    Resume {
        /// ID of the pause.
        pause: u32,
        /// Whether the pause timed out.
        is_timeout: bool,
    },
    /// Sets the desired count of a DAEMON service to its number of eligible instances.
    Resize {
        /// Desired number of tasks.
        desired_count: u32,
    },
}

/// Controller decision: sets a DRAINING service to INACTIVE once it has no tasks that should run.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CloseService {
    /// The service.
    pub key: ServiceKey,
}

/// Adds messages to a service's events.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RecordServiceEvents {
    /// The service.
    pub key: ServiceKey,
    /// Messages, oldest first.
    pub messages: Vec<String>,
}

impl super::Command {
    /// Returns the functions of the lifecycle hooks that the command sets.
    #[expect(clippy::wildcard_enum_match_arm, reason = "the other commands set no hooks")]
    pub fn hook_functions(&self) -> impl Iterator<Item = &barque_model::HookFunction> {
        let hooks = match self {
            Self::CreateService(create) => Some(&create.deployment_configuration.rollout.hooks),
            Self::UpdateService(update) => update.changes.deployment_configuration.rollout.hooks.as_ref(),
            _ => None,
        };
        hooks.into_iter().flatten().filter_map(|hook| hook.function.as_deref())
    }
}
