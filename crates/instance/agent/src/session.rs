//! The agent's session with a master: selects a master, performs the handshake, then sends heartbeats and
//! status reports and receives assignments.
//!
//! **Invariants**
//! - There is at most one session at a time. Session numbers strictly increase and are persisted before use;
//!   if the disk is full, the next start skips far ahead (`checkpoint`).
//! - A master of a Raft cluster other than the recorded one is rejected, unless its cluster has replaced the
//!   recorded one. The agent then adopts the new cluster and rejects the old one.
//! - The agent switches to another master when the connection breaks, a keepalive times out or heartbeats are
//!   not acknowledged: a master without a leader cannot report agent liveness.

mod connection;
mod copy;
mod failure_log;
mod masters;

use crate::assignment::Fence;
use crate::checkpoint::{Checkpoint, Identity};
use crate::cleanup;
use crate::clock::Lease;
use crate::config::Timing;
use crate::engine::{Command, Shared};
use crate::error::AgentError;
use crate::origin::Origin;
use crate::readiness::Readiness;
use crate::session_view::{Connections, SessionView};
use crate::stream::Streams;
use barque_buggify::buggify;
use barque_identity::Security;
use barque_model::attribute::{FULL_DISK, LOW_RESOURCES, SHUTDOWN, WIREGUARD_KEY};
use barque_model::{Attribute, InstanceId, TaskId};
use barque_model_codec::ToProto;
use barque_proto::agent::v1::Hello;
pub(crate) use copy::report_copy;
pub use failure_log::FailureLog;
pub(crate) use masters::MasterList;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Maximum jitter before the first reconnect, so that the agents of a failed master do not all reconnect at
/// once.
const RECONNECT_JITTER_MAX: Duration = Duration::from_millis(50);

/// Maintains the agent's session, reconnecting as needed.
pub(crate) struct Session {
    pub(crate) shared: Arc<Shared>,
    pub(crate) checkpoint: Checkpoint,
    pub(crate) identity: Identity,
    pub(crate) origin: Origin,
    pub(crate) incarnation: String,
    pub(crate) view: Arc<Mutex<SessionView>>,
    /// `Some` while a session is established.
    pub(crate) connections: watch::Sender<Option<Connections>>,
    /// Template with the `Hello` fields that do not depend on the session.
    pub(crate) hello: Hello,
    pub(crate) timing: Timing,
    pub(crate) security: Security,
    pub(crate) fence: Fence,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) forgotten: mpsc::Receiver<TaskId>,
    pub(crate) streams: Streams,
    pub(crate) lease: Lease,
    pub(crate) masters: MasterList,
    /// Whether a master has accepted the agent since it started.
    pub(crate) was_accepted: bool,
    /// Cancelled on the first acceptance, to notify the code that started the agent.
    pub(crate) accepted: CancellationToken,
    pub(crate) readiness: Readiness,
}

/// The outcome of a session attempt.
#[derive(Debug)]
enum SessionEnd {
    /// The session was established and then lost.
    Lost(String),
    /// The session could not be established.
    Failed(String),
    /// The host's attributes changed, so a new session must register the current ones.
    Outdated,
    /// The agent is shutting down.
    Stopping,
}

impl Session {
    /// Runs until the agent stops or a fatal error occurs.
    pub(crate) async fn run(mut self) -> Result<(), AgentError> {
        let stop = self.shared.stop.clone();
        let mut backoff = self.timing.retry_min;
        let mut failures = FailureLog::default();
        loop {
            let started_at = Instant::now();
            let mut had_session = false;
            let order = self.masters.order(&mut rand::rng());
            self.security.prefetch(&order);
            for master in order {
                if stop.is_cancelled() {
                    return Ok(());
                }
                match self.run_session(&master).await? {
                    SessionEnd::Stopping => return Ok(()),
                    SessionEnd::Lost(reason) => {
                        tracing::warn!(%master, %reason, "session lost; trying another master");
                        self.masters.mark_failed(&master);
                        had_session = true;
                        break;
                    }
                    SessionEnd::Outdated => {
                        had_session = true;
                        break;
                    }
                    SessionEnd::Failed(reason) => {
                        if let Some(metrics) = barque_telemetry::metrics::agent() {
                            metrics.connection_failures.inc();
                        }
                        if failures.is_due(&master, &reason, Instant::now()) {
                            tracing::warn!(%master, %reason, "failed to establish a session; retrying");
                        }
                        self.masters.mark_failed(&master);
                    }
                }
            }
            if had_session {
                failures = FailureLog::default();
            }
            // A session that is lost immediately indicates overloaded masters, so keep increasing the retry
            // backoff.
            let wait = if had_session && started_at.elapsed() > self.timing.retry_max {
                backoff = self.timing.retry_min;
                RECONNECT_JITTER_MAX.mul_f64(rand::random())
            } else {
                let jittered = backoff.mul_f64(0.5 + rand::random::<f64>() / 2.0);
                backoff = (backoff * 2).min(self.timing.retry_max);
                if buggify!(UsesMaxBackoff) { self.timing.retry_max } else { jittered }
            };
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    /// Runs a session with one master until it ends. An interrupted session loses nothing: the next one
    /// starts with all assignments, and unacknowledged reports are resent.
    async fn run_session(&mut self, master: &str) -> Result<SessionEnd, AgentError> {
        let mut full_disk = self.shared.full_disk.subscribe();
        let full = full_disk
            .borrow_and_update()
            .as_deref()
            .map(|path| cleanup::full_disk_attribute(path).to_proto());
        let mut shutdown = self.shared.shutdown_attribute.subscribe();
        let mut low_resources = self.shared.low_resources.subscribe();
        let low = Some(low_resources.borrow_and_update().join(" ")).filter(|names| !names.is_empty());
        let low =
            low.map(|names| Attribute { name: LOW_RESOURCES.to_owned(), value: Some(names) }.to_proto());
        let mut wireguard_key = self.shared.wireguard_key.subscribe();
        let key = wireguard_key.borrow_and_update().map(hex::encode);
        let key = key.map(|key| Attribute { name: WIREGUARD_KEY.to_owned(), value: Some(key) }.to_proto());

        let changing = [FULL_DISK, LOW_RESOURCES, SHUTDOWN, WIREGUARD_KEY];
        self.hello.attributes.retain(|attribute| !changing.contains(&attribute.name.as_str()));
        self.hello.attributes.extend(key);
        self.hello.attributes.extend(full);
        self.hello.attributes.extend(low);
        self.hello.attributes.extend(shutdown.borrow_and_update().as_ref().map(ToProto::to_proto));

        let ended = tokio::select! {
            ended = connection::run_session(self, master) => ended,
            Ok(()) = full_disk.changed() => Ok(SessionEnd::Outdated),
            Ok(()) = low_resources.changed() => Ok(SessionEnd::Outdated),
            Ok(()) = wireguard_key.changed() => Ok(SessionEnd::Outdated),
            Ok(()) = shutdown.changed() => Ok(SessionEnd::Outdated),
        };
        self.readiness.set(false);
        self.shared.outbox.session_ended();
        self.view.lock().master = None;
        self.connections.send_replace(None);
        ended
    }

    /// Persists a master's rejection of this agent as a duplicate, and returns the error to exit with.
    async fn handle_duplicate_rejection(&mut self) -> AgentError {
        let instance = self.identity.instance.unwrap_or(InstanceId(0));
        self.origin.mark_duplicate(instance).await;
        self.origin.error(instance)
    }

    /// Allocates and persists the next session number together with the instance ID, which comes from the
    /// agent's certificate or is generated before the first `Hello`. If the master generated the ID, a lost
    /// `Welcome` would leave an orphaned instance.
    async fn next_session_number(&mut self) -> Result<u64, AgentError> {
        let certificate_id = self.security.identity().and_then(|identity| identity.name().parse().ok());
        self.identity
            .instance
            .get_or_insert_with(|| certificate_id.unwrap_or_else(|| InstanceId(rand::random())));
        self.identity.session_number += 1;
        self.checkpoint.persist_identity(&self.identity).await?;
        Ok(self.identity.session_number)
    }
}
