//! Keeps a task's address and host ports from other services for as long as a proxy may route to them.
//!
//! A proxy without a master keeps serving its last configuration, so there is no time limit. The route is stored when
//! the task is placed, because a task that crashes or is lost frees its endpoints without a drain.

use std::collections::BTreeSet;
use std::time::Duration;

use barque_model::{ContainerInstance, InstanceId, Port, Task};
use barque_proxy_api::INGRESS_ADDRESS_ATTRIBUTE;
use barque_routing::elb::Route;
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State};
use barque_service_kit::{Key, Resource};
use barque_state::routes::{address_value, host_value, service_value};

use super::Pass;
use crate::Traffic;
use crate::compile::is_simulated;
use crate::reports::REPORT_TTL;

/// Bounds of the interval at which a route checks its proxies. Most answer at once, but a dead one never does.
const POLL_INTERVAL_MS_MIN: u64 = 20;
const POLL_INTERVAL_MS_MAX: u64 = 5000;
/// Keeps a container that restarts in a loop from reserving all dynamic ports of its instance.
const FORMER_ENDPOINTS_MAX: usize = 32;

pub(super) struct Routes(pub(super) Traffic);

/// What the route of a task that has ended is waiting for.
pub(super) struct Withdrawal {
    /// The index of a configuration that sends the task nothing new.
    index: u64,
    /// The instances whose proxies have not applied it.
    proxies: BTreeSet<InstanceId>,
    poll_interval_ms: u64,
}

impl Reconciler for Routes {
    type Key = Key;
    type Memory = Option<Withdrawal>;

    fn name(&self) -> &'static str {
        "load-balancer-routes"
    }

    fn all(&self, state: &State) -> Vec<Key> {
        let routed = state.tasks().filter(|task| !task.is_stopped() && is_routed(state, task));
        routed.map(|task| Route::key(&task.id.to_string())).chain(control::keys::<Route>(state, "")).collect()
    }

    fn affected(&self, state: &State, events: &[&Event]) -> Vec<Key> {
        let tasks = events.iter().filter_map(|event| state.task(event.task()?.task));
        tasks.filter(|task| is_routed(state, task)).map(|task| Route::key(&task.id.to_string())).collect()
    }

    async fn reconcile(&self, leader: &Leader, key: &Key, memory: &mut Self::Memory) -> PassResult {
        let id = key.id.parse()?;
        let task = leader.replica.with_state(|state| state.task(id).cloned());
        let stored = leader.replica.with_state(|state| self.0.view(state)).get::<Route>(&key.id)?;
        let stored = stored.map(|stored| stored.value);
        let is_active = task.as_ref().is_some_and(|task| !task.is_terminating());

        // The report of a dynamic port may arrive together with the end of its task.
        let current = task.as_deref().filter(|_| is_active || stored.is_some());
        let current = current
            .and_then(|task| leader.replica.with_state(|state| route_of(state, task, stored.as_ref())));
        if let Some(route) = current.filter(|route| Some(route) != stored.as_ref()) {
            self.0.transact(|tx| tx.put(&route)).await?;
        }

        let Some(route) = stored.filter(|_| !is_active) else { return Ok(None) };
        let pass = Pass::begin(&self.0, leader).await;
        let withdrawal = memory.get_or_insert_with(|| Withdrawal {
            index: pass.model.index,
            proxies: leader.replica.with_state(|state| proxies_of(state, task.as_deref())),
            poll_interval_ms: POLL_INTERVAL_MS_MIN,
        });

        withdrawal.proxies.retain(|id| {
            let host = leader.replica.with_state(|state| state.instance(*id).cloned());
            host.is_some_and(|host| may_route(&pass, &host, &route, withdrawal.index))
        });

        if withdrawal.proxies.is_empty() {
            self.0.transact(|tx| tx.delete::<Route>(&key.id)).await?;
            return Ok(None);
        }

        withdrawal.poll_interval_ms = POLL_INTERVAL_MS_MAX.min(withdrawal.poll_interval_ms * 2);
        Ok(Some(leader.now().plus_ms(withdrawal.poll_interval_ms)))
    }
}

fn is_routed(state: &State, task: &Task) -> bool {
    (task.has_targets() || task.service_connect().is_some())
        && !state.instance_of(task).is_some_and(|host| is_simulated(host))
}

/// Returns a task's route. It keeps the endpoints of `stored`, because a restart can change a dynamic port.
fn route_of(state: &State, task: &Task, stored: Option<&Route>) -> Option<Route> {
    let address = task.interface.as_ref().map(|interface| address_value(interface.vpc, interface.address));
    let ports = task.ports.iter().copied().chain(routed_dynamic_ports(task));

    let mut endpoints: BTreeSet<String> = ports.map(|port| port.to_string()).chain(address).collect();
    let former = stored.into_iter().flat_map(|route| &route.endpoints).filter(|it| !endpoints.contains(*it));
    let former = Vec::from_iter(former.take(FORMER_ENDPOINTS_MAX).cloned());
    endpoints.extend(former);

    let claimant = task.service.as_ref().map(|(name, _)| (&task.cluster, name));
    let service = stored.map(|route| route.service.clone()).or_else(|| service_value(state, claimant));

    Some(Route {
        task: task.id.to_string(),
        service: service.unwrap_or_else(|| "none".to_owned()),
        host: host_value(state.instance_of(task)?),
        endpoints: endpoints.into_iter().collect(),
        created_at_ms: task.times.created_at.0,
    })
}

/// Returns a task's dynamic ports. Of a range, which may have thousands, only those behind a load balancer count.
fn routed_dynamic_ports(task: &Task) -> impl Iterator<Item = Port> {
    let bindings = task.containers.iter().flat_map(|container| &container.network_bindings);
    let single = bindings.filter(|binding| binding.port_count == 1).map(|binding| binding.host_port);

    let balancers = task.routing.iter().flat_map(|routing| &routing.load_balancers);
    let targeted = balancers.map(|it| task.reachable_port(&it.container_name, it.container_port));

    let numbers: BTreeSet<u16> = single.chain(targeted).collect();
    task.dynamic_ports().filter(move |port| numbers.contains(&port.number))
}

/// Returns the instances that can run a proxy for a task. If it has been purged, any can.
///
/// The model cannot narrow them down, because a proxy that lags still serves nodes and listeners that were deleted.
fn proxies_of(state: &State, task: Option<&Task>) -> BTreeSet<InstanceId> {
    let has_clients = task.is_none_or(|task| task.service_connect().is_some());
    let hosts =
        state.instances().filter(|host| has_clients || host.attribute(INGRESS_ADDRESS_ATTRIBUTE).is_some());
    hosts.map(|host| host.id).collect()
}

/// Returns whether the proxy of `host` may use a route that the configuration with `index` has withdrawn.
fn may_route(pass: &Pass, host: &ContainerInstance, route: &Route, index: u64) -> bool {
    let status = pass.statuses.get(&host.id);
    if status.is_some_and(|status| status.applied_index >= index) {
        return false;
    }

    // A proxy that was cut off earlier never had the task.
    if !host.connected {
        return host.connectivity_changed_at.0 >= route.created_at_ms;
    }

    // A proxy without nodes is silent, but silence shows that only once a report has had the time to arrive.
    let observed_ms = pass.leader.now().since_ms(host.connectivity_changed_at).min(pass.leader_age_ms);
    let awaits_report = Duration::from_millis(observed_ms) < REPORT_TTL;

    pass.traffic.hosts.contains(host.id) || status.map_or(awaits_report, |status| !status.nodes.is_empty())
}
