//! The Engine's event stream: opened again whenever it ends, with nothing lost in between.

use std::collections::HashMap;
use std::sync::Weak;
use std::time::Duration;

use barque_runtime::{ContainerId, ContainerState, RuntimeEvent};
use bollard::models::EventMessage;
use bollard::query_parameters::EventsOptionsBuilder;
use futures::StreamExt;
use rand::Rng;
use tokio::task::JoinSet;
use tokio_util::sync::CancellationToken;

use super::engine::Engine;
use super::failure::within;
use super::{naming, observe, oom};

const RECONNECT_FIRST: Duration = Duration::from_millis(100);
const RECONNECT_MAX: Duration = Duration::from_secs(10);
/// How often and how long after the end of a container its out-of-memory mark is looked for where the kernel's log tells nothing: the
/// Engine learns of the two from different sources and in any order. That delays the replacement of what was killed otherwise.
const OOM_LOOKS: u32 = 12;
const OOM_LOOK_EVERY: Duration = Duration::from_millis(50);

/// Reads events until cancelled. `since` is the Unix time in nanoseconds from which on none may be missed.
///
/// A stream that ends is opened again from the last event seen, and the listeners are told to read the list: an
/// Engine that was restarted meanwhile has forgotten its past events.
pub(super) async fn run(engine: Weak<Engine>, cancel: CancellationToken, mut since: i64) {
    let mut ends = JoinSet::new();
    let mut backoff = RECONNECT_FIRST;
    let mut reconnected = false;
    loop {
        let Some(strong) = engine.upgrade() else { return };
        let ping = within(strong.config.deadlines.inspect, "connected", strong.client.ping()).await;
        if matches!(ping, Ok(Ok(_))) {
            if reconnected {
                strong.hub.publish(&RuntimeEvent::Lagged);
            }
            let mut events = Box::pin(strong.client.events(Some(options(&strong.config.owner, since))));
            drop(strong);
            loop {
                let event = tokio::select! {
                    () = cancel.cancelled() => return,
                    Some(_) = ends.join_next() => continue,
                    event = events.next() => event,
                };
                let Some(Ok(event)) = event else {
                    tracing::warn!(error = ?event, "the Docker Engine's events ended; they are opened again");
                    break;
                };
                backoff = RECONNECT_FIRST;
                since = event.time_nano.unwrap_or(since).max(since);
                let Some(strong) = engine.upgrade() else { return };
                if let Some((id, runtime_id, exit_code)) = end_of(&event, &strong.config.owner) {
                    let at_ms = u64::try_from(event.time_nano.unwrap_or(0) / 1_000_000).unwrap_or(0);
                    ends.spawn(async move { publish_end(&strong, id, &runtime_id, exit_code, at_ms).await });
                }
            }
        }
        reconnected = true;
        let wait = backoff.mul_f64(rand::rng().random_range(0.5..1.0));
        backoff = (backoff * 2).min(RECONNECT_MAX);
        tokio::select! {
            () = cancel.cancelled() => return,
            () = tokio::time::sleep(wait) => {}
        }
    }
}

fn options(owner: &str, since: i64) -> bollard::query_parameters::EventsOptions {
    let filters = HashMap::from([
        ("type", vec!["container".to_owned()]),
        ("event", vec!["die".to_owned()]),
        ("label", vec![format!("{}={owner}", naming::LABEL_OWNER)]),
    ]);
    let since = format!("{}.{:09}", since / 1_000_000_000, since % 1_000_000_000);
    EventsOptionsBuilder::new().since(&since).filters(&filters).build()
}

/// Identity, Engine id and exit code of the container that an event tells the end of.
fn end_of(event: &EventMessage, owner: &str) -> Option<(ContainerId, String, i32)> {
    let actor = event.actor.as_ref()?;
    let attributes = actor.attributes.as_ref()?;
    let id = observe::labelled(Some(attributes), owner)?;
    let exit_code = attributes.get("exitCode").and_then(|code| code.parse().ok());
    Some((id, actor.id.clone()?, observe::exit_code(exit_code)))
}

/// Tells the end of a container, with its out-of-memory mark where the Engine still knows the container.
async fn publish_end(engine: &Engine, id: ContainerId, runtime_id: &str, exit_code: i32, at_ms: u64) {
    let mut told = RuntimeEvent::Exited { id: id.clone(), exit_code, oom_killed: false, at_ms };
    for look in 1..=OOM_LOOKS {
        let Ok(Some(container)) = engine.inspect_id(runtime_id).await else { break };
        if let ContainerState::Exited { exit_code, oom_killed, finished_at_ms } = oom::state(&container).await
        {
            told = RuntimeEvent::Exited { id: id.clone(), exit_code, oom_killed, at_ms: finished_at_ms };
            if oom_killed || !oom::is_doubtful(&container) || oom::is_told_at_once(engine).await {
                break;
            }
        }
        if look < OOM_LOOKS {
            tokio::time::sleep(OOM_LOOK_EVERY).await;
        }
    }
    engine.hub.publish(&told);
}
