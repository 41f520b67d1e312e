//! Computes the desired traffic split of a service during a deployment. The leader applies the split and
//! confirms it with a command.

use alloc::string::String;
use alloc::vec::Vec;
use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{Routing, Service, Share};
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
    /// The weights that carry out the split; empty if the service has no listener rules to change.
    pub rules: Vec<RuleWeights>,
    /// The deployment that is waiting for the shift.
    primary: DeploymentId,
}

/// The forward action that a listener rule must have.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct RuleWeights {
    /// The ARN of the listener rule (ALB) or listener (NLB).
    pub rule_arn: String,
    /// The ARNs of the primary and the alternate target group, each with its weight from 0 to 999.
    pub weights: Vec<(String, u32)>,
}

impl TrafficShift {
    /// Returns the traffic shift that has yet to be applied, if any.
    pub(crate) fn pending(service: &Service) -> Option<Self> {
        let record = service.history.first()?;
        let progress = record.progress.as_ref().filter(|progress| !progress.is_traffic_shifted)?;
        let primary = service.primary()?.id;
        // Without a base revision, all traffic goes to the primary deployment, even after a rollback.
        let target = service.routing_of(if progress.base.is_some() { record.target } else { primary });
        let base = progress.base.and_then(|id| service.routing_of(id));
        let rules = target.map(|target| rules(target, base, progress.production, progress.test));
        Some(Self {
            rules: rules.unwrap_or_default(),
            service: service.key.clone(),
            target: record.target,
            base: progress.base,
            production: progress.production,
            test: progress.test,
            primary,
        })
    }

    /// Returns the command that confirms the shift.
    #[must_use]
    pub fn completion_command(&self) -> Command {
        Command::AdvanceDeployment(AdvanceDeployment {
            key: self.service.clone(),
            deployment: self.primary,
            step: DeploymentStep::ShiftTraffic { production: self.production, test: self.test },
            events: Vec::new(),
        })
    }
}

/// Returns the weights that give `target` these shares, and the other group of each pair the rest.
fn rules(target: &Routing, base: Option<&Routing>, production: Share, test: Share) -> Vec<RuleWeights> {
    let mut rules = Vec::new();
    for balancer in &target.load_balancers {
        let (Some(primary), Some(advanced)) = (balancer.group.arn(), &balancer.advanced) else { continue };
        let alternate = advanced.alternate_target_group_arn.as_str();
        let own = if target.active_alternates.contains(alternate) { alternate } else { primary };
        let shares = [(&advanced.production_listener_rule, production), (&advanced.test_listener_rule, test)];
        for (rule_arn, share) in shares.into_iter().filter(|(rule_arn, _)| !rule_arn.is_empty()) {
            // If both revisions are in one group, the other group has no tasks to take the rest.
            let share = if base.is_none_or(|base| base.uses(own)) { Share::WHOLE } else { share };
            let (weight, rest) = weights(share);
            let weighted = |arn: &str| (String::from(arn), if arn == own { weight } else { rest });
            let weights = Vec::from([weighted(primary), weighted(alternate)]);
            rules.push(RuleWeights { rule_arn: rule_arn.clone(), weights });
        }
    }
    rules
}

/// Returns the weights of a share and of the rest, in percent if that is exact and otherwise in tenths.
fn weights(share: Share) -> (u32, u32) {
    let tenths = share.thousandths() / Share::TENTH_OF_PERCENT.thousandths();
    if tenths.is_multiple_of(10) { (tenths / 10, 100 - tenths / 10) } else { (tenths, 1000 - tenths) }
}
