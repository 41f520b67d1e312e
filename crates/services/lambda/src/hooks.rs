//! The leader's loop that invokes the functions of ECS deployment lifecycle hooks.
//!
//! An open pause in the replicated state is the only record of a hook, so a new leader invokes its function again.

mod call;

use barque_model::id::ServiceKey;
use barque_operations::Operations;
use barque_service_kit::Services;
use barque_state::{Event, State};
use call::Hook;
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use tokio::task::{AbortHandle, JoinSet};

/// Maximum number of log entries that one pass examines.
const CHANGES_MAX: usize = 4096;

/// Runs the loop whenever this master is the leader.
pub(crate) async fn run(operations: Operations, services: fn() -> Services) -> Infallible {
    let mut leadership = operations.replica().consensus().watch_leader();
    while leadership.wait_for(|leader| leader.is_local).await.is_ok() {
        tokio::select! {
            never = lead(&operations, services) => return never,
            _ = leadership.wait_for(|leader| !leader.is_local) => {}
        }
    }
    std::future::pending().await
}

/// Keeps one call running for each service whose deployment waits for a function.
async fn lead(operations: &Operations, services: fn() -> Services) -> Infallible {
    let replica = operations.replica();
    let mut calls = JoinSet::new();
    let mut running: BTreeMap<ServiceKey, (Hook, AbortHandle)> = BTreeMap::new();
    let mut applied = replica.subscribe(|_, event| service_of(event).is_some());
    let mut cursor = None;
    loop {
        let changes = cursor.and_then(|cursor| replica.changes_after(cursor, CHANGES_MAX).ok());
        let keys: BTreeSet<ServiceKey> = if let Some(changes) = changes {
            cursor = changes.last().map(|change| change.index).or(cursor);
            if changes.len() == CHANGES_MAX {
                applied.mark_changed();
            }
            changes.iter().flat_map(|change| change.events.iter()).filter_map(service_of).collect()
        } else {
            replica.with_state(|state| {
                cursor = Some(state.last_applied());
                state.services().map(|service| &service.key).chain(running.keys()).cloned().collect()
            })
        };
        for key in keys {
            let open = replica.with_state(|state| open_hook(state, &key));
            if open.as_ref() == running.get(&key).map(|(hook, _)| hook) {
                continue;
            }
            if let Some((_, call)) = running.remove(&key) {
                call.abort();
            }
            if let Some(hook) = open {
                let call = calls.spawn(hook.clone().decide(operations.clone(), services()));
                running.insert(key, (hook, call));
            }
        }
        while let Some(ended) = calls.try_join_next() {
            if let Some(error) = ended.err().filter(tokio::task::JoinError::is_panic) {
                tracing::error!(%error, "a lifecycle hook's call failed; the hook will time out");
            }
        }
        if applied.changed().await.is_err() {
            return std::future::pending().await;
        }
    }
}

fn service_of(event: &Event) -> Option<ServiceKey> {
    let (Event::ServiceCreated(key) | Event::ServiceUpdated(key) | Event::ServiceDeleted(key)) = event else {
        return None;
    };
    Some(key.clone())
}

fn open_hook(state: &State, key: &ServiceKey) -> Option<Hook> {
    let record = state.service(key)?.active_deployment()?;
    let progress = record.progress.as_ref()?;
    let pause = progress.open_pause()?;
    Some(Hook {
        key: key.clone(),
        deployment: record.id,
        pause: pause.id,
        stage: pause.stage,
        function: pause.function.clone()?,
        revisions: (record.target, progress.base),
        shares: (progress.test, progress.production),
    })
}
