//! Commands about services and their deployments.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::capacity_provider::StrategyItem;
use barque_model::id::{DeploymentId, ServiceKey, TaskDefinitionId};
use barque_model::{
    DeploymentConfiguration, DeploymentConfigurationChange, FailureCause, LaunchType, LifecycleStage,
    NetworkConfiguration, PlacementConstraint, PlacementStrategy, SchedulingStrategy, ServiceSettings,
    ServiceSettingsChange, Share, Tag, Timestamp,
};

use super::task::ClientToken;

/// Creates a service with its first deployment. The name of an INACTIVE service may be used again.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreateService {
    /// Cluster and name.
    pub key: ServiceKey,
    /// What it runs: an ACTIVE revision. `None` leaves that, and what becomes of its tasks, to an EXTERNAL controller.
    pub definition: Option<TaskDefinitionId>,
    /// How many; 0 for a DAEMON service, whose controller counts its instances.
    pub desired_count: u32,
    /// How tasks are scheduled.
    pub scheduling_strategy: SchedulingStrategy,
    /// How deployments go.
    pub deployment_configuration: DeploymentConfiguration,
    /// Rules that bind.
    pub placement_constraints: Vec<PlacementConstraint>,
    /// Preferences.
    pub placement_strategy: Vec<PlacementStrategy>,
    /// How tasks are launched.
    pub launch_type: LaunchType,
    /// Which capacity providers get which part of the tasks.
    pub capacity_provider_strategy: Vec<StrategyItem>,
    /// Where the interfaces of its tasks belong, in network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
    /// What else it is told about its tasks.
    pub settings: ServiceSettings,
    /// Its tags.
    pub tags: Vec<Tag>,
    /// Number of its first deployment, if it has one.
    pub deployment: DeploymentId,
    /// Who creates it (an ARN).
    pub created_by: String,
    /// Makes a repeated call answer with the same service.
    pub token: Option<ClientToken>,
}

/// Changes a service. A new definition, another network or `force_new_deployment` begins a deployment, the rest does not (the per-field
/// text of the service model's UpdateService).
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct UpdateService {
    /// Cluster and name.
    pub key: ServiceKey,
    /// What changes.
    pub changes: ServiceChanges,
    /// Number of the deployment that this may begin.
    pub deployment: DeploymentId,
}

/// What changes; `None` stays as it is.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct ServiceChanges {
    /// What it runs: an ACTIVE revision.
    pub definition: Option<TaskDefinitionId>,
    /// How many.
    pub desired_count: Option<u32>,
    /// How deployments go: what is given changes, the rest stays.
    pub deployment_configuration: DeploymentConfigurationChange,
    /// Rules that bind.
    pub placement_constraints: Option<Vec<PlacementConstraint>>,
    /// Preferences.
    pub placement_strategy: Option<Vec<PlacementStrategy>>,
    /// Which capacity providers get which part of the tasks.
    pub capacity_provider_strategy: Option<Vec<StrategyItem>>,
    /// Where the interfaces of its tasks belong.
    pub network: Option<NetworkConfiguration>,
    /// What else it is told about its tasks: what is given changes, the rest stays.
    pub settings: ServiceSettingsChange,
    /// Begin a deployment even if nothing else changes.
    pub force_new_deployment: bool,
    /// It goes back to this revision of its own: to what that ran, even if the definition is INACTIVE, in its network and
    /// launched as it was. `definition` and `network` do not count then.
    pub revision: Option<DeploymentId>,
}

/// Deletes a service: DRAINING, desired count 0. Refused above 0 without force.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeleteService {
    /// Cluster and name.
    pub key: ServiceKey,
    /// Even if its desired count is above 0.
    pub force: bool,
}

/// A decision: a deployment has come further.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct AdvanceDeployment {
    /// The service.
    pub key: ServiceKey,
    /// The deployment.
    pub deployment: DeploymentId,
    /// How far.
    pub step: DeploymentStep,
    /// Messages for the service's events, oldest first.
    pub events: Vec<String>,
}

/// How far a deployment has come.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum DeploymentStep {
    /// It reached its steady state: rolloutState COMPLETED.
    Complete,
    /// An older one has no tasks left that should run: it leaves the list.
    Retire,
    /// Its tasks fail to start: none before this time. Only older releases propose this step.
    Delay {
        /// The next try.
        next_start_at: Timestamp,
    },
    /// Tasks of it fit on no instance and count as failed. Needs [`SCHEDULING_LEVEL`](crate::SCHEDULING_LEVEL).
    Unplaced {
        /// How many tasks count as failed.
        count: u32,
        /// When unplaced tasks are counted next.
        next_count_at: Timestamp,
    },
    /// It is given up.
    Fail {
        /// Why.
        cause: FailureCause,
        /// The revision that takes its place; none leaves it PRIMARY, but it starts no more tasks.
        rollback_to: Option<DeploymentId>,
    },
    /// An alarm that guards it went off: it is given up.
    Alarm {
        /// Which ones.
        alarms: Vec<String>,
        /// The revision that takes its place, as for `Fail`.
        rollback_to: Option<DeploymentId>,
    },
    /// A task of it has proved itself, so that the count of failures begins anew.
    Recover {
        /// Since when it counts as healthy.
        proved_at: Timestamp,
    },
    /// It reached its steady state, but is to be watched for a while before it is completed.
    Bake,
    /// Its stage is over.
    Proceed {
        /// Which stage.
        from: LifecycleStage,
        /// How much production traffic it had.
        production: Share,
    },
    /// Traffic goes as it should.
    Direct {
        /// How much production traffic goes to what it brings.
        production: Share,
        /// How much test traffic does.
        test: Share,
    },
    /// A pause is over, and it goes on.
    Resume {
        /// Which pause.
        pause: u32,
        /// Nobody said anything in time.
        is_timeout: bool,
    },
    /// So many instances should have a task of a DAEMON service.
    Resize {
        /// How many.
        desired_count: u32,
    },
}

/// A decision: a DRAINING service has no tasks left that should run, and becomes INACTIVE.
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
