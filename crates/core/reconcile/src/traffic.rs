//! Where the traffic of a service should go while a deployment comes about. To direct it is not ours: whoever leads does it,
//! and says so with a command.

use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{Service, Share};
use barque_state::Command;
use barque_state::command::{AdvanceDeployment, DeploymentStep};

/// Traffic to direct. To do so twice must do no harm.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TrafficShift {
    /// Whose traffic.
    pub service: ServiceKey,
    /// The revision that a deployment brings.
    pub target: DeploymentId,
    /// The revision that gets the rest. Without one all tasks of the service serve together, whichever revision they are of.
    pub base: Option<DeploymentId>,
    /// How much production traffic goes to the target.
    pub production: Share,
    /// How much test traffic goes to the target.
    pub test: Share,
    /// The deployment that waits for it.
    primary: DeploymentId,
}

impl TrafficShift {
    /// What is to be directed otherwise than it is.
    pub(crate) fn wanted(service: &Service) -> Option<Self> {
        let record = service.history.first()?;
        let progress = record.progress.as_ref().filter(|progress| !progress.is_directed)?;
        Some(Self {
            service: service.key.clone(),
            target: record.target,
            base: progress.base,
            production: progress.production,
            test: progress.test,
            primary: service.primary()?.id,
        })
    }

    /// Says that it is done.
    #[must_use]
    pub fn done(&self) -> Command {
        Command::AdvanceDeployment(AdvanceDeployment {
            key: self.service.clone(),
            deployment: self.primary,
            step: DeploymentStep::Direct { production: self.production, test: self.test },
            events: alloc::vec::Vec::new(),
        })
    }
}
