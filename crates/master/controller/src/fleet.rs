//! Scales fleets to their decided sizes and deregisters instances that have been silent for too long. Runs on
//! the leader, separately from the service driver, because starting and stopping machines is slow.

use crate::error::ProviderError;
use crate::launch::Launch;
use crate::periodic::Periodic;
use crate::reconciler::Leader;
use barque_model::fargate::Machine;
use barque_model::id::InstanceId;
use barque_model::{InstanceStatus, LaunchType, Timestamp};
use barque_reconcile::capacity::{has_scaling_group, instances_to_deregister};
use barque_state::command::DeregisterInstance;
use barque_state::{Command, State};
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;

/// How long before a completed order is repeated. Repeating it replaces machines that have died.
const REPEAT_INTERVAL_MS: u64 = 10_000;
/// The same interval for groups of size zero. Every `FARGATE` task size that was ever used has such a group.
const EMPTY_REPEAT_INTERVAL_MS: u64 = 600_000;
/// The principal that deregisters instances.
const PRINCIPAL: &str = "barque:fleets";

/// The desired state of an instance group.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FleetOrder {
    /// Name of the group, which its machines' agents set in their configuration.
    pub group: String,
    /// The cluster that the group's machines join.
    pub cluster: String,
    /// Desired number of machines, excluding those that are leaving.
    pub size: u32,
    /// Names of the drained, idle machines to stop.
    pub leaving: Vec<String>,
    /// Required size and zones of each machine. `None` leaves the choice to the provisioner.
    pub machine: Option<Machine>,
    /// For an Auto Scaling group, which names its machines and replaces them itself, the machines to launch. The
    /// provisioner launches no others. If it is `None`, the provisioner launches machines until there are `size`.
    pub launching: Option<Vec<Launch>>,
}

/// Starts and stops machines.
pub trait MachineProvisioner: Debug + Send + Sync + 'static {
    /// Reconciles a group with `order`. It must be idempotent, because orders are repeated. After it returns
    /// `Ok`, the leaving machines are deregistered.
    ///
    /// # Errors
    ///
    /// Returns an error if machines cannot be started or stopped. The order is then retried.
    fn reconcile<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>>;

    /// Returns why the machine will not execute its user data, if it will not. The scaling activity shows this.
    fn user_data_notice(&self, _launch: &Launch) -> Option<&'static str> {
        None
    }
}

/// Manages the fleets of capacity providers.
#[derive(Debug, Clone, Default)]
pub struct Fleets {
    /// Starts and stops machines. Without it, managed scaling decides sizes but nothing applies them.
    pub machines: Option<Arc<dyn MachineProvisioner>>,
    /// Whether `FARGATE` tasks run on the pool. A driver that is configured but unusable does not enable it, because the
    /// operator expects a machine per task.
    pub has_fargate_pool: bool,
    /// How long an instance may be silent before it is forcibly deregistered; `None` means never.
    pub deregister_after: Option<Duration>,
}

/// The cause is only logged, because it may quote a webhook's URL with its token.
#[derive(Debug, thiserror::Error)]
#[error("the machine driver failed to scale the group {0}; see the leader's log")]
struct OrderFailed(String);

impl Periodic for Fleets {
    /// The last completed order of each group, and when it completed.
    type Memory = BTreeMap<String, (FleetOrder, Timestamp)>;

    const INTERVAL_MS: u64 = 1000;

    fn name(&self) -> &'static str {
        "ecs-fleets"
    }

    async fn run(&self, leader: &Leader, completed: &mut Self::Memory) -> Result<(), ProviderError> {
        if leader.replica.with_state(|state| state.uses_pool(LaunchType::Fargate)) != self.has_fargate_pool {
            leader
                .propose(PRINCIPAL, Command::Commit(State::set_fargate_pool(self.has_fargate_pool)))
                .await?;
        }

        let mut outcome = Ok(());
        for (order, leaving) in leader.replica.with_state(orders) {
            let now = leader.now();
            let interval_ms = if order.size == 0 { EMPTY_REPEAT_INTERVAL_MS } else { REPEAT_INTERVAL_MS };
            if completed
                .get(&order.group)
                .is_some_and(|(last, at)| *last == order && now.since_ms(*at) < interval_ms)
            {
                continue;
            }

            // One group that fails must not hold up the others.
            match self.send(leader, &order, leaving).await {
                Ok(()) => drop(completed.insert(order.group.clone(), (order, now))),
                Err(error) => outcome = Err(error),
            }
        }

        if let Some(after) = self.deregister_after {
            let after_ms = u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
            for command in
                leader.replica.with_state(|state| instances_to_deregister(state, leader.now(), after_ms))
            {
                tracing::warn!(instance = %command.instance, "deregistering an instance that has been silent for too long");
                leader.propose(PRINCIPAL, Command::DeregisterInstance(command)).await?;
            }
        }
        outcome
    }
}

impl Fleets {
    async fn send(
        &self,
        leader: &Leader,
        order: &FleetOrder,
        leaving: Vec<DeregisterInstance>,
    ) -> Result<(), ProviderError> {
        let Some(machines) = &self.machines else {
            tracing::warn!(
                ?order,
                "cannot start or stop machines: no provisioner is configured (see `machines` in the \
                 configuration)"
            );
            return Ok(());
        };

        if let Err(error) = machines.reconcile(order).await {
            tracing::warn!(?order, %error, "failed to scale a fleet; retrying");
            return Err(OrderFailed(order.group.clone()).into());
        }

        for command in leaving {
            leader.propose(PRINCIPAL, Command::DeregisterInstance(command)).await?;
        }
        Ok(())
    }
}

/// Returns the order for each managed fleet, with the instances to deregister once it is complete.
fn orders(state: &State) -> Vec<(FleetOrder, Vec<DeregisterInstance>)> {
    let mut orders = Vec::new();
    for provider in state.capacity_providers().filter(|provider| provider.settings.scaling.enabled) {
        if has_scaling_group(state, provider.group_name()) {
            continue;
        }
        let mut clusters = state.clusters();
        let cluster = clusters.find(|cluster| cluster.has_provider(provider));
        // There is nothing to apply before the first scaling decision.
        let Some(cluster) = cluster.filter(|_| provider.fleet.scaled_at != Timestamp::default()) else {
            continue;
        };
        let is_leaving = |id: &&InstanceId| {
            state.instance(**id).is_some_and(|instance| instance.status == InstanceStatus::Draining)
        };
        let leaving: Vec<InstanceId> = provider.fleet.leaving.iter().filter(is_leaving).copied().collect();
        let name = |id: &InstanceId| state.instance(*id).map(|instance| instance.name.clone());
        let order = FleetOrder {
            group: provider.group_name().to_owned(),
            cluster: cluster.name.to_string(),
            size: provider.fleet.size,
            leaving: leaving.iter().filter_map(name).collect(),
            machine: provider.machine.clone(),
            launching: None,
        };
        let deregistration = |instance: InstanceId| DeregisterInstance {
            cluster: cluster.name.clone(),
            instance,
            force: true,
        };
        orders.push((order, leaving.into_iter().map(deregistration).collect()));
    }
    orders
}
