//! Wakes the sessions that a change concerns. One reader of the changes for all sessions: thousands of sessions that each read
//! them would cost the square of the fleet.

use crate::sessions::Sessions;
use barque_model::InstanceId;
use barque_replica::Replica;
use barque_state::Event;
use std::collections::BTreeSet;
use std::sync::Arc;
use tokio_util::sync::CancellationToken;

/// Changes read at once at most.
const BATCH: usize = 1024;

/// Runs until `stop`.
pub(crate) async fn run(replica: Replica, sessions: Arc<Sessions>, stop: CancellationToken) {
    let mut applied = replica.applied();
    let mut after = *applied.borrow_and_update();
    sessions.wake_all();
    loop {
        match replica.changes_after(after, BATCH) {
            Ok(changes) => {
                let events = || changes.iter().flat_map(|change| change.events.iter());
                let touched: BTreeSet<InstanceId> = events().filter_map(instance_of).collect();
                for instance in touched {
                    sessions.wake(instance);
                }
                if events().any(concerns_all) {
                    sessions.wake_all();
                }
                if let Some(last) = changes.last() {
                    after = last.index;
                    continue;
                }
            }
            // The history is gone (a snapshot was installed): every session looks for itself.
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

/// Any instance may have tasks of a security group. People change rules, and seldom.
fn concerns_all(event: &Event) -> bool {
    matches!(event, Event::SecurityGroupChanged(_))
}

/// The instance whose agent has to know.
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
        | Event::TaskCameToRun(_)
        | Event::TaskUpdated(_)
        | Event::TaskForgotten(_)
        | Event::ServiceCreated(_)
        | Event::ServiceUpdated(_)
        | Event::ServiceDeleted(_)
        | Event::TagsChanged(_)
        | Event::AlarmChanged(_)
        | Event::AccountSettingChanged(_)
        | Event::NetworkChanged
        | Event::SecurityGroupChanged(_)
        | Event::AccessChanged(_)
        | Event::MasterChanged(_)
        | Event::FeatureLevelRaised(_) => None,
    }
}
