//! The deployment circuit breaker, service revisions and deployment history.

use crate::capacity_provider::StrategyItem;
use crate::id::{DeploymentId, TaskDefinitionId};
use crate::network::NetworkConfiguration;
use crate::rollout::Progress;
use crate::routing::Routing;
use crate::service::DeploymentConfiguration;
use crate::status::{LaunchType, ServiceDeploymentStatus, ThresholdType};
use crate::time::Timestamp;
use crate::volume::VolumeConfiguration;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// Settings that let failing tasks end a deployment (`deploymentCircuitBreaker`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CircuitBreaker {
    /// Whether the circuit breaker is enabled.
    pub enable: bool,
    /// Whether a failed deployment is rolled back to the last completed one.
    pub rollback: bool,
    /// Whether a healthy task resets the failure count; otherwise failures accumulate.
    pub reset_on_healthy_task: bool,
    /// The failure threshold.
    pub threshold: Threshold,
}

impl Default for CircuitBreaker {
    /// Disabled, with ECS's defaults for the other fields.
    fn default() -> Self {
        Self { enable: false, rollback: false, reset_on_healthy_task: true, threshold: Threshold::default() }
    }
}

/// The number of failures that ends a deployment (`thresholdConfiguration`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Threshold {
    /// How `value` is interpreted.
    pub kind: ThresholdType,
    /// A number of tasks, or a percentage of the desired count.
    pub value: u32,
}

impl Default for Threshold {
    /// Half of the tasks.
    fn default() -> Self {
        Self { kind: ThresholdType::BoundedPercent, value: 50 }
    }
}

impl Threshold {
    /// Returns the number of failures that ends a deployment of `desired_count` tasks: rounded up, at least
    /// 1, and clamped to `3..=200` for a bounded percentage.
    #[must_use]
    pub fn failures(self, desired_count: u32) -> u32 {
        let share = (u64::from(desired_count) * u64::from(self.value)).div_ceil(100);
        let share = u32::try_from(share).unwrap_or(u32::MAX);
        match self.kind {
            ThresholdType::Count => self.value.max(1),
            ThresholdType::BoundedPercent => share.clamp(3, 200),
            ThresholdType::UnboundedPercent => share.max(1),
        }
    }
}

/// The immutable workload configuration that a deployment rolls out. Every change that starts a deployment
/// creates a new revision.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceRevision {
    /// Revision ID, equal to the ID of its entry in the service's `deployments`.
    pub id: DeploymentId,
    /// The task definition.
    pub definition: TaskDefinitionId,
    /// Launch type.
    pub launch_type: LaunchType,
    /// Capacity provider strategy at the time of creation.
    pub capacity_provider_strategy: Vec<StrategyItem>,
    /// Network configuration for `awsvpc` mode.
    pub network: Option<NetworkConfiguration>,
    /// Image digests (`sha256:...`) by container name, as resolved by the revision's first task. All later
    /// tasks use the same digests.
    pub image_digests: BTreeMap<String, String>,
    /// Creation time.
    pub created_at: Timestamp,
    /// Load balancers, registries and Service Connect.
    pub routing: Routing,
    /// The sizes of the volumes that are configured at launch.
    pub volumes: Vec<VolumeConfiguration>,
}

/// The record of a deployment: its source and target revisions and its outcome.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceDeployment {
    /// Deployment ID.
    pub id: DeploymentId,
    /// Current status.
    pub status: ServiceDeploymentStatus,
    /// Human-readable explanation of `status`.
    pub status_reason: String,
    /// Revisions that had tasks when the deployment started.
    pub sources: Vec<DeploymentId>,
    /// The revision being deployed.
    pub target: DeploymentId,
    /// Set once a rollback has started.
    pub rollback: Option<Rollback>,
    /// The deployment configuration in effect.
    pub configuration: DeploymentConfiguration,
    /// Tasks that failed to start, exited unexpectedly or failed their health checks, as counted by the
    /// circuit breaker.
    pub failed_tasks: u32,
    /// Time of the first failure since the count was reset.
    pub failing_since: Timestamp,
    /// Whether the circuit breaker ended the deployment.
    pub tripped: bool,
    /// Alarms that were already firing when the deployment started, and are ignored.
    pub preexisting_alarms: Vec<String>,
    /// Alarms that ended the deployment.
    pub triggered_alarms: Vec<String>,
    /// Progress, if the deployment runs in stages or has a bake time.
    pub progress: Option<Progress>,
    /// Start time.
    pub created_at: Timestamp,
    /// Time of the last change.
    pub updated_at: Timestamp,
    /// When the deployment finished.
    pub finished_at: Option<Timestamp>,
}

/// The rollback of a deployment.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rollback {
    /// Why the rollback was started.
    pub reason: String,
    /// Start time.
    pub started_at: Timestamp,
    /// The revision to roll back to.
    pub revision: DeploymentId,
}

impl ServiceDeployment {
    /// Returns whether the deployment or its rollback is in progress.
    #[must_use]
    pub fn is_in_progress(&self) -> bool {
        matches!(
            self.status,
            ServiceDeploymentStatus::InProgress | ServiceDeploymentStatus::RollbackInProgress
        )
    }

    /// Returns the revision being deployed: the target or, during a rollback, the rollback revision.
    #[must_use]
    pub fn effective_target(&self) -> DeploymentId {
        self.rollback.as_ref().map_or(self.target, |rollback| rollback.revision)
    }

    /// Returns the deployed revision if the deployment or its rollback succeeded.
    #[must_use]
    pub fn completed_revision(&self) -> Option<DeploymentId> {
        let is_completed = matches!(
            self.status,
            ServiceDeploymentStatus::Successful | ServiceDeploymentStatus::RollbackSuccessful
        );
        is_completed.then(|| self.effective_target())
    }
}

#[cfg(test)]
mod tests {
    use super::{Threshold, ThresholdType};

    /// Checks the examples in the ECS developer guide, using a minimum threshold of 3.
    #[test]
    fn default_threshold_is_bounded_half_of_desired_count() {
        let failures = [1, 25, 400, 800].map(|desired| Threshold::default().failures(desired));
        assert_eq!(failures, [3, 13, 200, 200]);
    }

    #[test]
    fn custom_threshold_is_at_least_one() {
        let threshold = |kind, value| Threshold { kind, value };
        assert_eq!(threshold(ThresholdType::Count, 7).failures(1000), 7);
        assert_eq!(threshold(ThresholdType::Count, 0).failures(1000), 1);
        assert_eq!(threshold(ThresholdType::UnboundedPercent, 50).failures(800), 400);
        assert_eq!(threshold(ThresholdType::UnboundedPercent, 10).failures(0), 1);
    }
}
