//! Machines that come and go: fleets are brought to the sizes that were decided, and instances that have been silent for too
//! long are deregistered. Runs while this master leads, beside the driver of services, because machines take their time.

use crate::error::ProviderError;
use barque_model::fargate::Machine;
use barque_model::id::InstanceId;
use barque_model::{InstanceStatus, Timestamp};
use barque_reconcile::capacity::silent_for_good;
use barque_replica::Replica;
use barque_state::command::DeregisterInstance;
use barque_state::{Command, State};
use futures::future::BoxFuture;
use std::collections::BTreeMap;
use std::fmt::Debug;
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How often to look.
const LOOK: Duration = Duration::from_secs(1);
/// How long an order that was carried out is not given again. Machines die: the next time finds out.
const AGAIN_AFTER_MS: u64 = 10_000;
/// The same where there should be no machines. Each size of task of launch type `FARGATE` that there ever was has such a group.
const NONE_AGAIN_AFTER_MS: u64 = 600_000;
/// In whose name instances are deregistered.
const PRINCIPAL: &str = "barque:fleets";

/// What an instance group should be.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct FleetOrder {
    /// Name of the group. Agents of its machines name it in their configuration.
    pub group: String,
    /// The cluster that its machines join.
    pub cluster: String,
    /// How many machines there should be, without those that leave.
    pub size: u32,
    /// Names of machines that are drained and idle: they are to be stopped.
    pub leaving: Vec<String>,
    /// What each machine must be like; `None` leaves that to whoever starts them.
    pub machine: Option<Machine>,
}

/// Whoever starts and stops machines.
pub trait Machines: Debug + Send + Sync + 'static {
    /// Brings a group to what the order says. The same order comes again and again; what is so already needs nothing. Once this
    /// answers `Ok`, the machines that leave are forgotten.
    fn bring<'a>(&'a self, order: &'a FleetOrder) -> BoxFuture<'a, Result<(), ProviderError>>;
}

/// How machines are cared for.
#[derive(Debug, Clone, Default)]
pub struct FleetConfig {
    /// Starts and stops machines; without it, managed scaling decides sizes that nobody brings about.
    pub machines: Option<Arc<dyn Machines>>,
    /// Silence after which an instance is deregistered by force; `None` means never.
    pub deregister_after: Option<Duration>,
}

/// Cares for machines while this master leads.
#[derive(Debug)]
pub struct Fleets {
    stop: CancellationToken,
    tasks: TaskTracker,
}

impl Fleets {
    /// Starts to care for them.
    #[must_use]
    pub fn start(replica: Replica, config: FleetConfig) -> Self {
        let fleets = Self { stop: CancellationToken::new(), tasks: TaskTracker::new() };
        let keeper = Keeper { replica: replica.clone(), config, done: BTreeMap::new() };
        let keeping = keeper.run(fleets.stop.clone());
        fleets.tasks.spawn(async move { replica.supervise("keeper of fleets", keeping).await });
        fleets
    }

    /// Stops; machines stay as they are.
    pub async fn shutdown(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

struct Keeper {
    replica: Replica,
    config: FleetConfig,
    /// Orders that were carried out, by group, and when.
    done: BTreeMap<String, (FleetOrder, Timestamp)>,
}

impl Keeper {
    async fn run(mut self, stop: CancellationToken) {
        while !stop.is_cancelled() {
            tokio::select! {
                () = stop.cancelled() => {}
                () = self.round() => {}
            }
            tokio::select! {
                () = stop.cancelled() => {}
                () = tokio::time::sleep(LOOK) => {}
            }
        }
    }

    async fn round(&mut self) {
        if self.replica.consensus().leader_token().is_none() {
            self.done.clear();
            return;
        }
        for (order, leaving) in self.replica.with_state(orders) {
            self.bring(order, leaving).await;
        }
        if let Some(after) = self.config.deregister_after {
            let after_ms = u64::try_from(after.as_millis()).unwrap_or(u64::MAX);
            for gone in self.replica.with_state(|state| silent_for_good(state, self.replica.now(), after_ms))
            {
                tracing::warn!(instance = %gone.instance, "silent for too long: deregistered");
                self.deregister(gone).await;
            }
        }
    }

    async fn bring(&mut self, order: FleetOrder, leaving: Vec<DeregisterInstance>) {
        let now = self.replica.now();
        let again_after_ms = if order.size == 0 { NONE_AGAIN_AFTER_MS } else { AGAIN_AFTER_MS };
        let is_done =
            |(done, at): &(FleetOrder, Timestamp)| *done == order && now.since_ms(*at) < again_after_ms;
        if self.done.get(&order.group).is_some_and(is_done) {
            return;
        }
        let Some(machines) = &self.config.machines else {
            tracing::warn!(
                ?order,
                "nobody here can start or stop machines: see `machines` in the configuration"
            );
            self.done.insert(order.group.clone(), (order, now));
            return;
        };
        if let Err(error) = machines.bring(&order).await {
            tracing::warn!(?order, %error, "a fleet could not be brought to its size; trying again");
            return;
        }
        for gone in leaving {
            self.deregister(gone).await;
        }
        self.done.insert(order.group.clone(), (order, now));
    }

    async fn deregister(&self, gone: DeregisterInstance) {
        // What fails now is found again in the next round.
        if let Err(error) = self.replica.propose(PRINCIPAL, Command::DeregisterInstance(gone)).await {
            tracing::debug!(%error, "an instance could not be deregistered now");
        }
    }
}

/// What every managed fleet should be, with the instances to forget when it is so.
fn orders(state: &State) -> Vec<(FleetOrder, Vec<DeregisterInstance>)> {
    let mut orders = Vec::new();
    for provider in state.capacity_providers().filter(|provider| provider.settings.scaling.enabled) {
        let mut clusters = state.clusters();
        let cluster = clusters.find(|cluster| cluster.has(provider));
        // Before the first decision there is nothing to bring about.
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
        };
        let forget = |instance: InstanceId| DeregisterInstance {
            cluster: cluster.name.clone(),
            instance,
            force: true,
        };
        orders.push((order, leaving.into_iter().map(forget).collect()));
    }
    orders
}
