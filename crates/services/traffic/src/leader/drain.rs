//! Lets a deregistered task stop once no proxy sends it traffic.

use std::collections::BTreeSet;
use std::sync::Arc;

use barque_model::id::ServiceKey;
use barque_model::{InstanceId, Resources, Task, TaskId};
use barque_proxy_api::{Node, TargetGroup};
use barque_routing::cloud_map;
use barque_service_kit::StoreError;
use barque_state::command::ReleaseDrain;
use barque_state::{Command, State};

use super::{BATCH_MAX, Pass};
use crate::model::Group;

/// The shortest time for which a drain waits for a proxy that has not applied it, whatever the deregistration delay.
const SILENT_PROXY_WAIT_MS: u64 = 10_000;
/// The deregistration delay of Service Connect, which has no setting for it.
const SERVICE_CONNECT_DELAY_MS: u64 = 300_000;

/// A proxy that may send traffic to a task.
struct Sender {
    instance: InstanceId,
    is_connected: bool,
    /// The time after which requests in flight no longer delay the stop.
    delay_ms: u64,
}

pub(super) async fn release(pass: Pass) -> Result<(), StoreError> {
    for batch in drained_tasks(&pass).chunks(BATCH_MAX) {
        pass.propose(Command::ReleaseDrain(ReleaseDrain { tasks: batch.to_vec() })).await?;
    }
    Ok(())
}

fn drained_tasks(pass: &Pass) -> Vec<TaskId> {
    let replica = pass.traffic.master.replica();
    let (view, draining): (_, Vec<Arc<Task>>) =
        replica.with_state(|state| (pass.traffic.view(state), state.draining_tasks().cloned().collect()));
    if draining.is_empty() {
        return Vec::new();
    }
    let groups = pass.model.groups_in_use();
    let busy = busy_tasks(pass);
    let mut drained = Vec::new();
    for task in draining {
        let Some(drain) = task.drain.filter(|drain| drain.awaits_proxies && drain.index <= pass.model.index)
        else {
            continue;
        };
        let elapsed_ms = view.now().0.saturating_sub(drain.started_at.0);

        // The proxies must still have applied the drain, because the task's address is then reused.
        let is_outage = replica.with_state(|state| prolongs_outage(state, &task) == Some(true));
        let limit = |delay_ms: u64| if is_outage { 0 } else { delay_ms };

        let is_done = |sender: &Sender| match pass.statuses.get(&sender.instance) {
            _ if !sender.is_connected => elapsed_ms >= SILENT_PROXY_WAIT_MS,
            Some(status) if status.applied_index >= drain.index => {
                !busy.contains(&(sender.instance, task.id)) || elapsed_ms >= limit(sender.delay_ms)
            }
            Some(_) | None => elapsed_ms >= limit(sender.delay_ms).max(SILENT_PROXY_WAIT_MS),
        };
        let groups = task.targets().filter_map(|target| groups.get(&target.group)).flatten();
        let mut senders: Vec<Sender> = groups.flat_map(|group| nodes_of(pass, group)).collect();
        senders.extend(service_connect_clients(pass, &task));
        if senders.iter().all(is_done) && elapsed_ms >= limit(cloud_map::drain_ms(&view, &task)) {
            drained.push(task.id);
        }
    }
    drained
}

/// Returns whether no other task of the service serves, and the replacement has to wait until `task` has stopped.
fn prolongs_outage(state: &State, task: &Task) -> Option<bool> {
    let key = ServiceKey { cluster: task.cluster.clone(), name: task.service.as_ref()?.0.clone() };
    let service = state.service(&key).filter(|service| service.desired_count > 0)?;
    let live = || state.tasks_of_service(&key).filter(|other| !other.is_stopped());
    if live().any(|other| other.is_registered()) {
        return Some(false);
    }

    let has_replacement = live().any(|other| !other.is_terminating());
    let is_at_maximum =
        live().count() >= service.deployment_configuration.total_max(service.desired_count) as usize;
    let definition = state.task_definition(&task.definition)?;
    let holds_volume =
        state.persistent_volumes(&task.cluster, &definition.spec).any(|(key, _)| key.cluster().is_some());
    let is_in_the_way =
        has_replacement && live().filter(|it| !it.is_terminating()).all(|it| waits_for(state, it, task));
    Some(is_at_maximum && !has_replacement || holds_volume || is_in_the_way)
}

/// Returns whether `replacement` was placed beside `task`, and needs its host ports or its resources to start.
fn waits_for(state: &State, replacement: &Task, task: &Task) -> bool {
    let Some(host) = state.instance_of(task).filter(|_| replacement.instance == task.instance) else {
        return false;
    };
    let running = state.tasks_on(host.id).filter(|other| !other.is_stopped());
    let reserved = running.fold(Resources::default(), |sum, other| sum.saturating_add(other.reserved));

    replacement.ports.iter().any(|port| task.ports.contains(port)) || !host.registered.covers(reserved)
}

fn nodes_of<'a>(pass: &'a Pass, group: &'a Group) -> impl Iterator<Item = Sender> {
    let hosts = pass.model.balancer_of(group).into_iter().flat_map(|balancer| balancer.nodes.keys());
    hosts.map(|instance| Sender {
        instance: *instance,
        is_connected: pass.model.is_connected(*instance),
        delay_ms: group.deregistration_delay_ms,
    })
}

/// Returns the proxies that have the task as a Service Connect target.
fn service_connect_clients(pass: &Pass, task: &Task) -> Vec<Sender> {
    let proxies = &pass.model.service_connect;
    let prefix = format!("task/{}:", task.id);
    let has_task = |group: &TargetGroup| {
        group.targets.range(prefix.clone()..).next().is_some_and(|(key, _)| key.starts_with(&prefix))
    };
    let groups: BTreeSet<&str> =
        proxies.groups.iter().filter(|(_, it)| has_task(it)).map(|(id, _)| &**id).collect();
    if groups.is_empty() {
        return Vec::new();
    }
    let is_client = |node: &Node| !node.target_groups().is_disjoint(&groups);
    let hosts: Vec<_> = proxies.nodes.iter().filter(|(_, nodes)| nodes.values().any(is_client)).collect();
    pass.traffic.master.replica().with_state(|state| {
        let senders = hosts.into_iter().map(|(instance, _)| Sender {
            instance: *instance,
            is_connected: state.instance(*instance).is_some_and(|host| host.connected),
            delay_ms: SERVICE_CONNECT_DELAY_MS,
        });
        senders.collect()
    })
}

/// Returns the draining tasks to which each proxy has something in flight.
fn busy_tasks(pass: &Pass) -> BTreeSet<(InstanceId, TaskId)> {
    let mut busy = BTreeSet::new();
    for (instance, status) in &pass.statuses {
        let groups = status.nodes.values().flat_map(|node| node.target_groups.values());
        let keys = groups.flat_map(|group| &group.busy_targets);
        let tasks =
            keys.filter_map(|key| key.strip_prefix("task/")?.split(':').next()?.parse::<TaskId>().ok());
        busy.extend(tasks.map(|task| (*instance, task)));
    }
    busy
}
