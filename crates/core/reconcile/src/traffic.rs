//! Computes the desired traffic split of a service during a deployment. The leader applies the split and
//! confirms it with a command.

use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{Service, Share};
use barque_state::Command;
use barque_state::command::{AdvanceDeployment, DeploymentStep};

/// A traffic split to apply. Applying it must be idempotent.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrafficShift {
    /// The service whose traffic is shifted.
    pub service: ServiceKey,
    /// The revision being deployed.
    pub target: DeploymentId,
    /// The revision that receives the remaining traffic. If `None`, all tasks of the service receive traffic
    /// regardless of revision.
    pub base: Option<DeploymentId>,
    /// The target's share of production traffic.
    pub production: Share,
    /// The target's share of test traffic.
    pub test: Share,
    /// The deployment that is waiting for the shift.
    primary: DeploymentId,
}

impl TrafficShift {
    /// Returns the traffic shift that has yet to be applied, if any.
    pub(crate) fn pending(service: &Service) -> Option<Self> {
        let record = service.history.first()?;
        let progress = record.progress.as_ref().filter(|progress| !progress.is_traffic_shifted)?;
        Some(Self {
            service: service.key.clone(),
            target: record.target,
            base: progress.base,
            production: progress.production,
            test: progress.test,
            primary: service.primary()?.id,
        })
    }

    /// Returns the command that confirms the shift.
    #[must_use]
    pub fn completion_command(&self) -> Command {
        Command::AdvanceDeployment(AdvanceDeployment {
            key: self.service.clone(),
            deployment: self.primary,
            step: DeploymentStep::ShiftTraffic { production: self.production, test: self.test },
            events: alloc::vec::Vec::new(),
        })
    }
}
