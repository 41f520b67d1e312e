//! The session with a master: find one, say hello, then heartbeats and reports up, assignments down.
//!
//! **Invariants**
//! - One session at a time, each with a greater number than all before it, on the disk before it is used; where that has no room, the
//!   next start begins far above (`checkpoint`).
//! - A master of another Raft cluster than the remembered one is never listened to, unless that one has taken the place of ours: then
//!   it is ours from now on, and the old one another.
//! - A session is left for another master when its connection breaks, when a keepalive goes unanswered, or when heartbeats
//!   are not acknowledged: a master that knows no leader can vouch for nobody.

mod connection;
mod copy;
mod masters;

use crate::assignment::Fence;
use crate::checkpoint::{Checkpoint, Identity};
use crate::cleanup;
use crate::clock::Lease;
use crate::config::Timing;
use crate::engine::{Command, Shared};
use crate::error::AgentError;
use crate::origin::Origin;
use crate::session_view::{Connections, SessionView};
use crate::stream::Streams;
use barque_buggify::buggify;
use barque_identity::Security;
use barque_model::attribute::FULL_DISK;
use barque_model::{InstanceId, TaskId};
use barque_model_codec::ToProto;
use barque_proto::agent::v1::Hello;
pub(crate) use copy::report_copy;
pub(crate) use masters::MasterList;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{mpsc, watch};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// Pause before the first try after a session was lost, so that the agents of a dead master do not all arrive at once.
const SPREAD: Duration = Duration::from_millis(50);

/// Keeps the agent in a session.
pub(crate) struct Session {
    pub(crate) shared: Arc<Shared>,
    pub(crate) checkpoint: Checkpoint,
    pub(crate) identity: Identity,
    pub(crate) origin: Origin,
    pub(crate) incarnation: String,
    pub(crate) view: Arc<Mutex<SessionView>>,
    /// There while there is a session.
    pub(crate) connections: watch::Sender<Option<Connections>>,
    /// Everything of the hello that is not a matter of one session.
    pub(crate) hello: Hello,
    pub(crate) timing: Timing,
    pub(crate) security: Security,
    pub(crate) fence: Fence,
    pub(crate) commands: mpsc::Sender<Command>,
    pub(crate) forgotten: mpsc::Receiver<TaskId>,
    pub(crate) streams: Streams,
    pub(crate) lease: Lease,
    pub(crate) masters: MasterList,
    /// A master has accepted the agent since it started.
    pub(crate) was_welcome: bool,
    /// Says so to who started it.
    pub(crate) welcomed: CancellationToken,
}

/// How an attempt at a session ended.
#[derive(Debug)]
enum Ended {
    /// It was there, and is lost.
    Lost(String),
    /// It did not come to be.
    Refused(String),
    /// The machine is no longer as it was described: another session begins with how it is now.
    Outdated,
    /// The agent stops.
    Stopping,
}

impl Session {
    /// Runs until the agent stops or must not go on.
    pub(crate) async fn run(mut self) -> Result<(), AgentError> {
        let stop = self.shared.stop.clone();
        let mut pause = self.timing.retry_min;
        loop {
            let began = Instant::now();
            let mut had_session = false;
            let order = self.masters.order(&mut rand::rng());
            self.security.prefetch(&order);
            for master in order {
                if stop.is_cancelled() {
                    return Ok(());
                }
                match self.hold(&master).await? {
                    Ended::Stopping => return Ok(()),
                    Ended::Lost(reason) => {
                        tracing::warn!(%master, %reason, "the session is lost; trying another master");
                        self.masters.failed(&master);
                        had_session = true;
                        break;
                    }
                    Ended::Outdated => {
                        had_session = true;
                        break;
                    }
                    Ended::Refused(reason) => {
                        tracing::info!(%master, %reason, "no session with this master");
                        self.masters.failed(&master);
                    }
                }
            }
            // One that is lost as soon as it is there says that the masters have too much to do: that needs longer pauses, not shorter.
            let wait = if had_session && began.elapsed() > self.timing.retry_max {
                pause = self.timing.retry_min;
                SPREAD.mul_f64(rand::random())
            } else {
                let jittered = pause.mul_f64(0.5 + rand::random::<f64>() / 2.0);
                pause = (pause * 2).min(self.timing.retry_max);
                if buggify!(WaitsLongest) { self.timing.retry_max } else { jittered }
            };
            tokio::select! {
                () = stop.cancelled() => return Ok(()),
                () = tokio::time::sleep(wait) => {}
            }
        }
    }

    /// Holds a session with one master for as long as it lasts. One that is cut short loses nothing: the next one begins with all
    /// assignments, and reports that were not acknowledged are sent again.
    async fn hold(&mut self, master: &str) -> Result<Ended, AgentError> {
        let mut full_disk = self.shared.full_disk.subscribe();
        let full = full_disk.borrow_and_update().as_deref().map(|path| cleanup::full_disk(path).to_proto());
        self.hello.attributes.retain(|attribute| attribute.name != FULL_DISK);
        self.hello.attributes.extend(full);
        let ended = tokio::select! {
            ended = connection::hold(self, master) => ended,
            Ok(()) = full_disk.changed() => Ok(Ended::Outdated),
        };
        self.shared.outbox.session_ended();
        self.view.lock().master = None;
        self.connections.send_replace(None);
        ended
    }

    /// Makes a master's final refusal permanent, and returns the error to exit with.
    async fn refused_as_duplicate(&mut self) -> AgentError {
        let instance = self.identity.instance.unwrap_or(InstanceId(0));
        self.origin.mark_duplicate(instance).await;
        self.origin.error(instance)
    }

    /// The next session's number, on the disk. With it the instance's id, which the agent's certificate gives or which is drawn
    /// before the first hello: were it the master's to draw, a welcome that got lost would leave an instance behind that
    /// nobody is.
    async fn next_number(&mut self) -> Result<u64, AgentError> {
        let certified = self.security.identity().and_then(|identity| identity.name().parse().ok());
        self.identity.instance.get_or_insert_with(|| certified.unwrap_or_else(|| InstanceId(rand::random())));
        self.identity.session_number += 1;
        self.checkpoint.put_identity(&self.identity).await?;
        Ok(self.identity.session_number)
    }
}
