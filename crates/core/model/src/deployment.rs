//! What ends a deployment, and what is remembered of it.

use crate::capacity_provider::StrategyItem;
use crate::id::{DeploymentId, TaskDefinitionId};
use crate::network::NetworkConfiguration;
use crate::rollout::Progress;
use crate::service::DeploymentConfiguration;
use crate::status::{LaunchType, ServiceDeploymentStatus, ThresholdType};
use crate::time::Timestamp;
use alloc::collections::BTreeMap;
use alloc::string::String;
use alloc::vec::Vec;

/// Whether failing tasks end a deployment (`deploymentCircuitBreaker`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct CircuitBreaker {
    /// They do.
    pub enable: bool,
    /// Then the service goes back to the last deployment that was completed.
    pub rollback: bool,
    /// A task that proves healthy lets the count begin anew; otherwise failures add up.
    pub reset_on_healthy_task: bool,
    /// How many are too many.
    pub threshold: Threshold,
}

impl Default for CircuitBreaker {
    /// Off, with ECS's defaults for the rest.
    fn default() -> Self {
        Self { enable: false, rollback: false, reset_on_healthy_task: true, threshold: Threshold::default() }
    }
}

/// How many failures end a deployment (`thresholdConfiguration`).
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Threshold {
    /// What the value is.
    pub kind: ThresholdType,
    /// A number of tasks, or percent of the desired count.
    pub value: u32,
}

impl Default for Threshold {
    /// Half of the tasks.
    fn default() -> Self {
        Self { kind: ThresholdType::BoundedPercent, value: 50 }
    }
}

impl Threshold {
    /// The number of failures that ends a deployment of so many tasks: rounded up, at least 1, and with bounds 3 to 200.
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

/// What a service runs after a deployment. It never changes: whatever begins a deployment makes a new one.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceRevision {
    /// Its number, which is that of its entry in `deployments`.
    pub id: DeploymentId,
    /// The definition.
    pub definition: TaskDefinitionId,
    /// How tasks are launched.
    pub launch_type: LaunchType,
    /// Which capacity providers got which part of them when it began.
    pub capacity_provider_strategy: Vec<StrategyItem>,
    /// Where the interfaces of its tasks belong, in network mode `awsvpc`.
    pub network: Option<NetworkConfiguration>,
    /// What the images of its containers stand for, by the container's name: `sha256:...` as its first task was given it by a
    /// registry. All later tasks get the same.
    pub image_digests: BTreeMap<String, String>,
    /// When it came to be.
    pub created_at: Timestamp,
}

/// The record of a deployment: from which revisions to which, and what became of it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ServiceDeployment {
    /// Its number.
    pub id: DeploymentId,
    /// How far it is.
    pub status: ServiceDeploymentStatus,
    /// Why.
    pub status_reason: String,
    /// Revisions that had tasks when it began.
    pub sources: Vec<DeploymentId>,
    /// The revision that it brings.
    pub target: DeploymentId,
    /// Set once it goes back.
    pub rollback: Option<Rollback>,
    /// How it was told to go.
    pub configuration: DeploymentConfiguration,
    /// Tasks that failed to start, ended by themselves or failed their health checks, as the circuit breaker counts.
    pub failed_tasks: u32,
    /// When the first of them did, since the count began anew.
    pub failing_since: Timestamp,
    /// The circuit breaker ended it.
    pub tripped: bool,
    /// Alarms that were on before it began: they say nothing about it.
    pub former_alarms: Vec<String>,
    /// Alarms that ended it.
    pub triggered_alarms: Vec<String>,
    /// How far it is, if it comes about in stages or waits before its end.
    pub progress: Option<Progress>,
    /// When it began.
    pub created_at: Timestamp,
    /// When it changed last.
    pub updated_at: Timestamp,
    /// When it was over.
    pub finished_at: Option<Timestamp>,
}

/// A deployment going back.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Rollback {
    /// Why.
    pub reason: String,
    /// Since when.
    pub started_at: Timestamp,
    /// To which revision.
    pub revision: DeploymentId,
}

impl ServiceDeployment {
    /// Whether it is not over yet.
    #[must_use]
    pub fn is_under_way(&self) -> bool {
        matches!(
            self.status,
            ServiceDeploymentStatus::InProgress | ServiceDeploymentStatus::RollbackInProgress
        )
    }

    /// The revision that it brings now: the target, or the one it goes back to.
    #[must_use]
    pub fn heads_for(&self) -> DeploymentId {
        self.rollback.as_ref().map_or(self.target, |rollback| rollback.revision)
    }

    /// The revision that it brought, if it was completed.
    #[must_use]
    pub fn reached(&self) -> Option<DeploymentId> {
        let is_completed = matches!(
            self.status,
            ServiceDeploymentStatus::Successful | ServiceDeploymentStatus::RollbackSuccessful
        );
        is_completed.then(|| self.heads_for())
    }
}

#[cfg(test)]
mod tests {
    use super::{Threshold, ThresholdType};

    /// The worked numbers of the ECS developer guide, with the lower bound of today.
    #[test]
    fn the_threshold_is_half_of_the_tasks_within_bounds() {
        let failures = [1, 25, 400, 800].map(|desired| Threshold::default().failures(desired));
        assert_eq!(failures, [3, 13, 200, 200]);
    }

    #[test]
    fn a_threshold_of_ones_own_has_no_bounds_but_one() {
        let of = |kind, value| Threshold { kind, value };
        assert_eq!(of(ThresholdType::Count, 7).failures(1000), 7);
        assert_eq!(of(ThresholdType::Count, 0).failures(1000), 1);
        assert_eq!(of(ThresholdType::UnboundedPercent, 50).failures(800), 400);
        assert_eq!(of(ThresholdType::UnboundedPercent, 10).failures(0), 1);
    }
}
