//! Wakes the sessions that a change affects. One reader serves all sessions; if each read the changes itself,
//! the cost would be quadratic in the fleet size.

use crate::sessions::Sessions;
use barque_model::InstanceId;
use barque_replica::Replica;
use barque_state::{Event, State};
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Maximum number of changes per read.
const BATCH_CHANGES_MAX: usize = 1024;

/// Routes changes until `stop` is cancelled.
pub(crate) async fn run(replica: Replica, sessions: Arc<Sessions>, stop: CancellationToken) {
    let mut applied = replica.subscribe(|state, event| {
        instance_of(event).is_some() || affects_all(event) || released(event, state, 0).is_some()
    });
    let mut after = *replica.applied().borrow();
    sessions.wake_all();
    loop {
        match replica.changes_after(after, BATCH_CHANGES_MAX) {
            Ok(changes) => {
                let events = || changes.iter().flat_map(|change| change.events.iter());
                let mut affected: BTreeSet<InstanceId> = events().filter_map(instance_of).collect();
                replica.with_state(|state| {
                    affected.extend(events().filter_map(|event| released(event, state, after)))
                });
                for instance in affected {
                    sessions.wake(instance);
                }
                if events().any(affects_all) {
                    sessions.wake_all();
                }
                if let Some(last) = changes.last() {
                    after = last.index;
                    continue;
                }
            }
            // The history has expired, for example after a snapshot installation, so every session must check
            // the state.
            Err(expired) => {
                after = expired.oldest;
                sessions.wake_all();
                continue;
            }
        }
        tokio::select! {
            () = stop.cancelled() => return,
            changed = applied.changed() => if changed.is_err() { return },
        }
    }
}

/// Returns whether an event may affect any instance. Security groups and VPCs change rarely, so all sessions are
/// woken.
fn affects_all(event: &Event) -> bool {
    matches!(event, Event::SecurityGroupChanged(_) | Event::NetworkChanged)
}

/// Returns the instance of an updated task whose drain has ended since the log index `after`.
fn released(event: &Event, state: &State, after: u64) -> Option<InstanceId> {
    let Event::TaskUpdated(reference) = event else { return None };
    state.task(reference.task).filter(|task| task.is_terminating() && task.generation > after)?.instance
}

/// Returns the instance whose agent an event affects.
fn instance_of(event: &Event) -> Option<InstanceId> {
    match event {
        Event::TaskStarted(task) | Event::TaskStopRequested(task) | Event::TaskStopped(task) => task.instance,
        Event::InstanceRegistered(instance) | Event::InstanceDeregistered(instance) => Some(*instance),
        Event::ClusterCreated(_)
        | Event::ClusterUpdated(_)
        | Event::CapacityProviderUpdated(_)
        | Event::ClusterDeleted(_)
        | Event::TaskDefinitionRegistered(_)
        | Event::TaskDefinitionDeregistered(_)
        | Event::TaskDefinitionDeleted(_)
        | Event::InstanceUpdated(_)
        | Event::TaskQueued(_)
        | Event::TaskReachedRunning(_)
        | Event::TaskUpdated(_)
        | Event::TaskPurged(_)
        | Event::ServiceCreated(_)
        | Event::ServiceUpdated(_)
        | Event::ServiceDeleted(_)
        | Event::TagsChanged(_)
        | Event::AlarmChanged(_)
        | Event::AccountSettingChanged(_)
        | Event::NetworkChanged
        | Event::SecurityGroupChanged(_)
        | Event::AccessChanged(_)
        | Event::ResourceChanged(_)
        | Event::MasterChanged(_)
        | Event::FeatureLevelRaised(_) => None,
    }
}
