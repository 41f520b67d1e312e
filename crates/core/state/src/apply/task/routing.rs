//! Tasks as targets: their health, the drain before their stop, and the service events about both.

use crate::apply::change::{Change, task_ref, truncate_reason};
use crate::apply::service;
use crate::command::{RecordServiceEvents, ReleaseDrain, SetTargetHealth};
use crate::entry::Output;
use crate::event::Event;
use crate::health::has_health_check;
use crate::state::State;
use crate::table::service_key;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::id::ServiceKey;
use barque_model::routing::{Drain, NAME_DRAIN_MS};
use barque_model::{HealthStatus, TargetGroup, TargetHealth, Task};

/// Returns the drain that must precede the task's stop, or `None` if no client can have found the task.
pub(super) fn drain_for(change: &Change<'_>, task: &Task) -> Option<Drain> {
    if task.service.is_none() || !task.is_registered() {
        return None;
    }
    // Proxies may still reach a task whose agent is disconnected, so its drain is not skipped.
    let awaits_proxies = task.routing.as_ref().is_some_and(|routing| routing.receives_traffic());
    let drain = Drain { index: change.index, started_at: change.now(), awaits_proxies };
    (awaits_proxies || has_name(change.state, task)).then_some(drain)
}

/// Returns whether the built-in DNS name of the task's service leads clients to it. A task that has neither
/// an address of its own nor a port mapping is assumed to have no clients.
fn has_name(state: &State, task: &Task) -> bool {
    let definition = state.task_definition(&task.definition);
    let mut containers = definition.into_iter().flat_map(|definition| &definition.spec.containers);
    state.instance_of(task).is_some_and(|instance| instance.connected)
        && (task.interface.is_some() || containers.any(|container| !container.port_mappings.is_empty()))
}

pub(in crate::apply) fn release_drain(change: &mut Change<'_>, command: &ReleaseDrain) -> Output {
    let now = change.now();
    let index = change.index;
    for &id in &command.tasks {
        let Some(drain) = change.state.task(id).and_then(|task| task.drain) else { continue };
        let is_over = now >= drain.started_at.plus_ms(NAME_DRAIN_MS);
        if !is_over && !drain.awaits_proxies {
            continue;
        }
        let reference = change.state.tasks.change(id, |task| {
            if is_over {
                (task.drain, task.generation) = (None, index);
            } else {
                task.drain = Some(Drain { awaits_proxies: false, ..drain });
            }
            task.version += 1;
            task_ref(task)
        });
        change.events.extend(reference.map(Event::TaskUpdated));
    }
    Output::Done
}

pub(in crate::apply) fn set_target_health(change: &mut Change<'_>, command: &SetTargetHealth) -> Output {
    for (id, health) in &command.tasks {
        let mut health = health.clone();
        if let TargetHealth::Unhealthy(failure) = &mut health {
            failure.reason = truncate_reason(&failure.reason);
        }
        let registered = change.state.task(*id).filter(|task| task.has_targets() && task.is_registered());
        if registered.is_none_or(|task| task.target_health == health) {
            continue;
        }
        change.state.tasks.change(*id, |task| {
            task.target_health = health;
            task.version += 1;
        });
        let Some(task) = change.state.task(*id).cloned() else { continue };
        change.emit(Event::TaskUpdated(task_ref(&task)));
        let definition = change.state.task_definition(&task.definition);
        let is_unchecked = definition.is_none_or(|definition| !has_health_check(definition));
        if task.target_health == TargetHealth::Healthy
            && (task.health == HealthStatus::Healthy || is_unchecked)
        {
            service::on_task_healthy(change, &task);
        }
    }
    Output::Done
}

/// Records ECS's service events for tasks that have just been registered or deregistered.
pub(super) fn record_registrations(change: &mut Change<'_>, tasks: &[Arc<Task>]) {
    #[derive(Default)]
    struct Counts {
        targets: BTreeMap<(&'static str, TargetGroup), u32>,
        draining: u32,
    }
    let mut services: BTreeMap<ServiceKey, Counts> = BTreeMap::new();
    for task in tasks.iter().filter(|task| task.has_targets()) {
        let Some(key) = service_key(task) else { continue };
        let counts = services.entry(key).or_default();
        let verb = if task.is_registered() { "registered" } else { "deregistered" };
        task.targets().for_each(|target| *counts.targets.entry((verb, target.group)).or_default() += 1);
        counts.draining += u32::from(task.drain.is_some());
    }
    for (key, Counts { targets, draining }) in services {
        let name = &key.name;
        let registrations = targets.iter().map(|((verb, group), count)| {
            let noun = if group.arn().is_some() { "targets" } else { "instances" };
            format!("(service {name}) {verb} {count} {noun} in {group}")
        });
        let mut messages: Vec<_> = registrations.collect();
        if draining > 0 {
            messages.push(format!("(service {name}) has begun draining connections on {draining} tasks."));
        }
        // A task on a disconnected instance can outlive its service, which then needs no events.
        let _recorded = service::record_events(change, &RecordServiceEvents { key, messages });
    }
}
