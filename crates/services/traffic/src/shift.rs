//! Shifts traffic between the target groups of a deployment.

use std::time::Duration;

use barque_controller::ProviderError;
use barque_reconcile::{RuleWeights, TrafficShift};
use barque_routing::elb::{Action, Arn, Forward, Listener, Rule, TargetGroup, WeightedGroup};
use barque_service_kit::{Resource, StoreError, Transaction, View};
use futures::future::BoxFuture;

use crate::Traffic;

/// Timeout for the proxies to apply new weights. The controller then repeats the shift.
const ACKNOWLEDGEMENT_TIMEOUT: Duration = Duration::from_secs(10);
/// Interval between checks for proxies that were lost during the wait.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

#[derive(Debug, thiserror::Error)]
enum ShiftError {
    #[error("the listener rule {0} does not exist")]
    MissingRule(String),
    #[error("the target group {0} does not exist")]
    MissingGroup(String),
    #[error("the target group {0} belongs to another load balancer")]
    ForeignGroup(String),
    #[error("not every node of the load balancer {0} has applied the new weights; see `barque lb show`")]
    NotApplied(String),
    #[error(transparent)]
    Store(#[from] StoreError),
}

impl barque_controller::Traffic for Traffic {
    fn direct<'a>(&'a self, shift: &'a TrafficShift) -> BoxFuture<'a, Result<(), ProviderError>> {
        Box::pin(async move {
            if !shift.rules.is_empty() {
                let set_all =
                    |tx: &mut Transaction<'_>| shift.rules.iter().map(|it| set_weights(tx, it)).collect();
                for rule in self.transact::<Vec<Rule>, ShiftError>(set_all).await? {
                    let applied =
                        tokio::time::timeout(ACKNOWLEDGEMENT_TIMEOUT, self.until_applied(&rule)).await;
                    applied.map_err(|_| ShiftError::NotApplied(rule.load_balancer().to_owned()))?;
                }
            }
            Ok(())
        })
    }
}

impl Traffic {
    /// Waits until the proxies of all connected nodes have applied the stored version of a rule.
    async fn until_applied(&self, rule: &Rule) {
        let key = Rule::key(&rule.id());
        let version =
            self.master.replica().with_state(|state| state.store().get(&key).map(|row| row.version));
        let version = version.unwrap_or_default();
        let mut reports = self.reports.changed.subscribe();
        self.compiled(version).await;
        loop {
            let model = self.model.borrow().clone();
            let statuses = self.reports.statuses();
            let mut hosts =
                model.balancers.get(rule.load_balancer()).into_iter().flat_map(|it| it.nodes.keys());
            let has_applied =
                |instance| statuses.get(instance).is_some_and(|status| status.applied_index >= version);
            if hosts.all(|instance| has_applied(instance) || !model.is_connected(*instance)) {
                return;
            }
            let _ = tokio::time::timeout(POLL_INTERVAL, reports.changed()).await;
        }
    }
}

/// Returns the rule with this ARN, or the default rule of the listener with this ARN.
pub(crate) fn find_rule(view: &View<'_>, arn: &str) -> Result<Option<Rule>, StoreError> {
    let rule = match (Rule::id_in(view.scope(), arn), Listener::id_in(view.scope(), arn)) {
        (Some(id), _) => view.get::<Rule>(id)?,
        (None, Some(id)) => {
            view.get::<Listener>(id)?.map(|it| it.rules(view)).transpose()?.and_then(|mut it| it.pop())
        }
        (None, None) => None,
    };
    Ok(rule.map(|rule| rule.value))
}

pub(crate) fn find_group(view: &View<'_>, arn: &str) -> Result<Option<TargetGroup>, StoreError> {
    let group =
        TargetGroup::id_in(view.scope(), arn).map(|id| view.get::<TargetGroup>(id)).transpose()?.flatten();
    Ok(group.map(|group| group.value).filter(|group| !group.is_classic()))
}

fn set_weights(tx: &mut Transaction<'_>, weights: &RuleWeights) -> Result<Rule, ShiftError> {
    let missing = || ShiftError::MissingRule(weights.rule_arn.clone());
    let mut rule = find_rule(tx, &weights.rule_arn)?.ok_or_else(missing)?;
    let mut groups = Vec::new();
    for (arn, weight) in &weights.weights {
        let group = find_group(tx, arn)?.ok_or_else(|| ShiftError::MissingGroup(arn.clone()))?;
        if group.load_balancer(tx)?.is_some_and(|balancer| balancer.id() != rule.load_balancer()) {
            return Err(ShiftError::ForeignGroup(arn.clone()));
        }
        groups.push(WeightedGroup { target_group: group.id(), weight: *weight });
    }
    let previous =
        if let Some(Action::Forward(forward)) = rule.action { forward } else { Forward::default() };
    rule.action = Some(Action::Forward(Forward { groups, ..previous }));
    tx.put(&rule)?;
    Ok(rule)
}
