//! Follows the Docker Engine's event stream and reconnects without losing events.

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
use super::failure::with_timeout;
use super::{naming, observe, oom};

const RECONNECT_BACKOFF_INITIAL: Duration = Duration::from_millis(100);
const RECONNECT_BACKOFF_MAX: Duration = Duration::from_secs(10);
/// Number and interval of checks for a container's OOM flag after it exits, used when the kernel log is
/// unavailable. The Docker Engine learns of the exit and the OOM kill from different sources, in either
/// order. The checks delay the replacement of containers that were killed for other reasons.
const OOM_CHECKS_MAX: u32 = 12;
const OOM_CHECK_INTERVAL: Duration = Duration::from_millis(50);

/// Reads events until cancelled, starting at `since` (Unix time in nanoseconds).
///
/// If the stream ends, it is reopened from the last event seen and subscribers are notified to list
/// containers again, because a restarted Docker Engine has lost its past events.
pub(super) async fn run(engine: Weak<Engine>, cancel: CancellationToken, mut since: i64) {
    let mut exit_tasks = JoinSet::new();
    let mut backoff = RECONNECT_BACKOFF_INITIAL;
    let mut reconnected = false;
    loop {
        let Some(strong) = engine.upgrade() else { return };
        let ping = with_timeout(strong.config.timeouts.inspect, "connected", strong.client.ping()).await;
        if matches!(ping, Ok(Ok(_))) {
            if reconnected {
                strong.hub.publish(&RuntimeEvent::Lagged);
            }
            let mut events = Box::pin(strong.client.events(Some(options(&strong.config.owner, since))));
            drop(strong);
            loop {
                let event = tokio::select! {
                    () = cancel.cancelled() => return,
                    Some(_) = exit_tasks.join_next() => continue,
                    event = events.next() => event,
                };
                let Some(Ok(event)) = event else {
                    tracing::warn!(error = ?event, "Docker event stream ended; reconnecting");
                    break;
                };
                backoff = RECONNECT_BACKOFF_INITIAL;
                since = event.time_nano.unwrap_or(since).max(since);
                let Some(strong) = engine.upgrade() else { return };
                if let Some((id, runtime_id, exit_code)) = parse_exit(&event, &strong.config.owner) {
                    let at_ms = u64::try_from(event.time_nano.unwrap_or(0) / 1_000_000).unwrap_or(0);
                    exit_tasks
                        .spawn(async move { publish_exit(&strong, id, &runtime_id, exit_code, at_ms).await });
                }
            }
        }
        reconnected = true;
        let wait = backoff.mul_f64(rand::rng().random_range(0.5..1.0));
        backoff = (backoff * 2).min(RECONNECT_BACKOFF_MAX);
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

/// Returns the container ID, Docker ID and exit code from an exit event.
fn parse_exit(event: &EventMessage, owner: &str) -> Option<(ContainerId, String, i32)> {
    let actor = event.actor.as_ref()?;
    let attributes = actor.attributes.as_ref()?;
    let id = observe::owned_id(Some(attributes), owner)?;
    let exit_code = attributes.get("exitCode").and_then(|code| code.parse().ok());
    Some((id, actor.id.clone()?, observe::exit_code(exit_code)))
}

/// Publishes a container's exit, including its OOM flag if the container can still be inspected.
async fn publish_exit(engine: &Engine, id: ContainerId, runtime_id: &str, exit_code: i32, at_ms: u64) {
    let mut event = RuntimeEvent::Exited { id: id.clone(), exit_code, oom_killed: false, at_ms };
    for attempt in 1..=OOM_CHECKS_MAX {
        let Ok(Some(container)) = engine.inspect_id(runtime_id).await else { break };
        if let ContainerState::Exited { exit_code, oom_killed, finished_at_ms } = oom::state(&container).await
        {
            event = RuntimeEvent::Exited { id: id.clone(), exit_code, oom_killed, at_ms: finished_at_ms };
            if oom_killed || !oom::may_be_oom_killed(&container) || oom::can_read_kernel_log(engine).await {
                break;
            }
        }
        if attempt < OOM_CHECKS_MAX {
            tokio::time::sleep(OOM_CHECK_INTERVAL).await;
        }
    }
    engine.hub.publish(&event);
}
