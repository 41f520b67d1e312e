//! Lets the embedding process check that the task supervisor is not stuck.

use crate::engine::Command;
use parking_lot::Mutex;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};

/// A liveness probe of one agent. Clones refer to the same agent.
#[derive(Debug, Clone, Default)]
pub struct LivenessProbe {
    /// Weak, so that the probe does not keep the supervisor's channel open.
    supervisor: Arc<Mutex<Option<mpsc::WeakSender<Command>>>>,
}

impl LivenessProbe {
    /// Waits until the task supervisor has handled its queued commands, which does not depend on any master.
    /// Returns immediately if the supervisor is not running.
    pub async fn ping(&self) {
        let Some(commands) = self.supervisor.lock().as_ref().and_then(mpsc::WeakSender::upgrade) else {
            return;
        };
        let (reply, replied) = oneshot::channel();
        // Both fail only if the supervisor has exited, which stops the agent.
        let _ = commands.send(Command::Ping(reply)).await;
        let _ = replied.await;
    }

    pub(crate) fn attach(&self, commands: &mpsc::Sender<Command>) {
        *self.supervisor.lock() = Some(commands.downgrade());
    }
}
