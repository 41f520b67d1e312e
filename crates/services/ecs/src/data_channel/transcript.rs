//! Writes the output of a terminal to a log stream that is named after the session.

use barque_model::Task;
use barque_operations::MasterContext;
use barque_operations::access::Requester;
use barque_service_kit::{Error, Services};
use bytes::Bytes;
use serde_json::json;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio_util::task::TaskTracker;

/// Maximum number of output frames, of a kilobyte each, in the queue and in one log event.
const FRAMES_MAX: usize = 64;
/// The longest line that is kept back until it is complete.
const LINE_BYTES_MAX: usize = 16 * 1024;
/// Delay between writes while the queue is not full. Otherwise each keystroke would be a write.
const WRITE_INTERVAL: Duration = Duration::from_millis(500);

/// The log stream of one session.
pub(super) struct Transcript {
    pub(super) master: MasterContext,
    pub(super) services: Services,
    pub(super) group: String,
    pub(super) stream: String,
}

impl Transcript {
    /// Creates the log stream, and returns the queue for the terminal's output, which closes if a write fails.
    ///
    /// As on ECS, the task's role writes the stream. If that role may not, the caller does, because a session must not
    /// run without its transcript.
    pub(super) async fn start(
        self,
        task: &Task,
        caller: &Requester,
        tracker: &TaskTracker,
    ) -> Result<mpsc::Sender<Bytes>, Error> {
        let role = self.master.task_role_session(task).map(Requester::from);
        let writer = match role {
            Some(role) if self.create(&role).await.is_ok() => role,
            _ => self.create(caller).await.map(|()| caller.clone())?,
        };

        let (sender, receiver) = mpsc::channel(FRAMES_MAX);
        tracker.spawn(async move {
            if let Err(error) = self.copy(&writer, receiver).await {
                tracing::warn!(
                    session = self.stream,
                    error = error.message,
                    "failed to write the transcript of a session"
                );
            }
        });
        Ok(sender)
    }

    async fn create(&self, writer: &Requester) -> Result<(), Error> {
        let input = json!({"logGroupName": self.group, "logStreamName": self.stream});
        self.services.invoke(&self.master, writer, "logs:CreateLogStream", input).await?;
        self.write(writer, b"Session started.").await
    }

    async fn copy(&self, writer: &Requester, mut output: mpsc::Receiver<Bytes>) -> Result<(), Error> {
        let mut pending = Vec::new();
        let mut frames = Vec::new();

        while output.recv_many(&mut frames, FRAMES_MAX).await > 0 {
            let is_backlogged = frames.len() == FRAMES_MAX;
            pending.extend(frames.drain(..).flatten());

            let lines_end = pending.iter().rposition(|byte| *byte == b'\n').map_or(0, |index| index + 1);
            let end = if pending.len() - lines_end > LINE_BYTES_MAX { pending.len() } else { lines_end };
            self.write(writer, &pending[..end]).await?;
            pending.drain(..end);

            if !is_backlogged {
                tokio::time::sleep(WRITE_INTERVAL).await;
            }
        }
        self.write(writer, &pending).await
    }

    async fn write(&self, writer: &Requester, text: &[u8]) -> Result<(), Error> {
        if text.is_empty() {
            return Ok(());
        }

        let event =
            json!({"timestamp": self.master.replica().now().0, "message": String::from_utf8_lossy(text)});
        let input = json!({"logGroupName": self.group, "logStreamName": self.stream, "logEvents": [event]});
        self.services.invoke(&self.master, writer, "logs:PutLogEvents", input).await.map(drop)
    }
}
