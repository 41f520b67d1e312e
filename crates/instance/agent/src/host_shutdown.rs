//! Takes the instance out of service before its host reboots or powers off.
//!
//! ```text
//! drain: services start replacements, and load balancers stop advertising this node
//! stop:  the masters deregister the remaining tasks, and stop each once its requests have finished
//! local: the agent stops what is left, each container within its stop timeout
//! ```
//! The first two phases have time limits and are skipped without a master. The agent announces them with an
//! attribute, which the first session after the reboot no longer has.

use crate::engine::{Command, Shared};
use crate::error::AgentError;
use crate::session_view::Connections;
use barque_model::attribute::{SHUTDOWN, SHUTDOWN_REASON, STOP_TASKS};
use barque_model::{Attribute, DesiredStatus, TaskStatus};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;

/// Maximum duration of a phase that depends on the masters. It exceeds the 10 s for which they wait for a silent proxy.
const PHASE_TIMEOUT: Duration = Duration::from_secs(15);
/// How long a load balancer node keeps serving at least. Its DNS records have a TTL of 5 s.
const NODE_LINGER: Duration = Duration::from_secs(7);
/// The time without a session after which the agent stops waiting for the masters. It exceeds an election.
const RECONNECT_TIMEOUT: Duration = Duration::from_secs(5);
const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub(crate) struct HostShutdown {
    pub(crate) shared: Arc<Shared>,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) connections: watch::Receiver<Option<Connections>>,
    pub(crate) is_ingress: bool,
}

impl HostShutdown {
    /// Waits until `started` is cancelled, stops all tasks, and then stops the agent.
    pub(crate) async fn run(self, started: CancellationToken) -> Result<(), AgentError> {
        let stop = &self.shared.stop;
        if stop.run_until_cancelled(started.cancelled()).await.is_some() {
            stop.run_until_cancelled(Box::pin(self.stop_tasks())).await;
        }

        stop.cancel();
        Ok(())
    }

    async fn stop_tasks(&self) {
        tracing::info!("the host is shutting down; draining and stopping its tasks");
        let has_masters = tokio::select! {
            () = self.leave() => true,
            () = self.until_disconnected() => false,
        };

        // The command is repeated for tasks whose assignments were still on their way.
        let tasks = || self.shared.views.all().iter().map(|task| task.id).collect();
        while self.commands.send(Command::Evict(tasks(), SHUTDOWN_REASON)).await.is_ok() {
            sleep(POLL_INTERVAL).await;
            if self.shared.views.all().iter().all(|task| task.last_status == TaskStatus::Stopped) {
                break;
            }
        }

        // The checkpoint keeps the exit codes that cannot be reported now.
        if has_masters {
            wait_until(RECONNECT_TIMEOUT, || self.shared.outbox.is_empty()).await;
        }
    }

    /// Runs the phases that depend on the masters.
    async fn leave(&self) {
        let started_at = Instant::now();
        let running = || {
            self.shared.views.all().into_iter().filter(|task| task.desired_status == DesiredStatus::Running)
        };

        self.announce(None);
        let has_lingered = || !self.is_ingress || started_at.elapsed() >= NODE_LINGER;
        wait_until(PHASE_TIMEOUT, || {
            has_lingered() && running().all(|task| task.state.task.service.is_none())
        })
        .await;

        if running().next().is_some() {
            self.announce(Some(STOP_TASKS));
            wait_until(PHASE_TIMEOUT, || running().next().is_none()).await;
        }
    }

    fn announce(&self, value: Option<&str>) {
        let attribute = Attribute { name: SHUTDOWN.to_owned(), value: value.map(str::to_owned) };
        self.shared.shutdown_attribute.send_replace(Some(attribute));
    }

    async fn until_disconnected(&self) {
        let mut connections = self.connections.clone();
        while connections.wait_for(Option::is_none).await.is_ok() {
            if !matches!(timeout(RECONNECT_TIMEOUT, connections.wait_for(Option::is_some)).await, Ok(Ok(_))) {
                return;
            }
        }
    }
}

/// Waits until `condition` holds, for at most `limit`.
async fn wait_until(limit: Duration, condition: impl Fn() -> bool) {
    let deadline = Instant::now() + limit;
    while !condition() && Instant::now() < deadline {
        sleep(POLL_INTERVAL).await;
    }
}
