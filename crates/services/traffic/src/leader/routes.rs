//! Keeps a task's address and static host ports from other services for as long as a proxy may route to them.
//!
//! A proxy without a master keeps serving its last configuration, so there is no time limit. The route is stored when
//! the task is placed, because a task that crashes or is lost frees its endpoints without a drain.

use std::collections::BTreeSet;

use barque_model::{InstanceId, Task};
use barque_routing::elb::Route;
use barque_service_kit::control::{self, Event, Leader, PassResult, Reconciler, State};
use barque_service_kit::{Key, Resource};
use barque_state::routes::{address_value, service_value};

use super::Pass;
use crate::Traffic;
use crate::compile::is_simulated;
use crate::model::Model;

/// Bounds of the interval at which a route checks its proxies. Most answer at once, but a dead one never does.
const POLL_INTERVAL_MS_MIN: u64 = 20;
const POLL_INTERVAL_MS_MAX: u64 = 5000;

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

        if let Some(task) = task.as_ref().filter(|task| !task.is_terminating()) {
            if let (None, Some(route)) = (stored, route_of(task)) {
                self.0.transact(|tx| tx.put(&route)).await?;
            }
            return Ok(None);
        }

        let Some(route) = stored else { return Ok(None) };
        let Pass { model, statuses, .. } = Pass::begin(&self.0, leader).await;
        let withdrawal = memory.get_or_insert_with(|| Withdrawal {
            index: model.index,
            proxies: leader.replica.with_state(|state| proxies_of(state, &model, task.as_deref())),
            poll_interval_ms: POLL_INTERVAL_MS_MIN,
        });

        withdrawal.proxies.retain(|id| {
            let Some(host) = leader.replica.with_state(|state| state.instance(*id).cloned()) else {
                return false;
            };
            let has_applied = statuses.get(id).is_some_and(|status| status.applied_index >= withdrawal.index);

            // A proxy that has lost its last node stops reporting, and one that was cut off earlier never had the task.
            let may_route = if host.connected {
                model.has_nodes_on(*id)
            } else {
                host.connectivity_changed_at.0 >= route.created_at_ms
            };
            may_route && !has_applied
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

fn route_of(task: &Task) -> Option<Route> {
    let address = task.interface.as_ref().map(|interface| address_value(interface.vpc, interface.address));
    let route = Route {
        task: task.id.to_string(),
        service: service_value((&task.cluster, &task.service.as_ref()?.0)),
        instance: task.instance?.to_string(),
        endpoints: address.into_iter().chain(task.ports.iter().map(ToString::to_string)).collect(),
        created_at_ms: task.times.created_at.0,
    };

    (!route.endpoints.is_empty()).then_some(route)
}

/// Returns the instances whose proxies may have a task as a target. If it has been purged, any may.
fn proxies_of(state: &State, model: &Model, task: Option<&Task>) -> BTreeSet<InstanceId> {
    let names = task.map(|task| BTreeSet::from_iter(task.targets().map(|target| target.group)));
    let groups = model
        .groups
        .values()
        .filter(|group| names.as_ref().is_none_or(|names| names.contains(&group.ecs_name)));
    let nodes =
        groups.filter_map(|group| model.balancer_of(group)).flat_map(|balancer| balancer.nodes.keys());

    let mut proxies: BTreeSet<InstanceId> = nodes.copied().collect();
    if task.is_none_or(|task| task.service_connect().is_some()) {
        proxies.extend(model.service_connect.nodes.keys());

        // The clients on an instance that is cut off may have been declared lost, although they still run.
        proxies.extend(state.instances().filter(|host| !host.connected).map(|host| host.id));
    }
    proxies
}
