//! The agent's client for a shim's socket.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use barque_runtime::{RuntimeError, RuntimeErrorKind};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::UnixStream;
use tokio::net::unix::{OwnedReadHalf, OwnedWriteHalf};
use tokio::sync::oneshot;

use super::layout::{ExitRecord, SOCKET, TaskDir};
use super::protocol::{self, Call, Failure, HEADER_BYTES, Kind, Message, Reply, Request};

/// Opens a connection to a task's shim.
pub(crate) async fn connect(task: &TaskDir) -> io::Result<UnixStream> {
    // Socket addresses have a short length limit, which the directory's path may exceed.
    let dir = File::open(&task.0)?;
    UnixStream::connect(format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd())).await
}

/// Reads the next frame, or returns `None` at end of stream.
pub(crate) async fn read_frame(
    stream: &mut (impl AsyncReadExt + Unpin),
) -> io::Result<Option<(Kind, Vec<u8>)>> {
    let mut header = [0; HEADER_BYTES];
    match stream.read_exact(&mut header).await {
        Ok(_) => {}
        Err(err) if err.kind() == io::ErrorKind::UnexpectedEof => return Ok(None),
        Err(err) => return Err(err),
    }
    let (length, kind) = protocol::parse_header(header)?;
    let mut payload = vec![0; length];
    stream.read_exact(&mut payload).await?;
    Ok(Some((kind, payload)))
}

type ReplySender = oneshot::Sender<Result<Reply, Failure>>;

/// A connection to a shim that carries calls and container exit notifications.
#[derive(Debug)]
pub(crate) struct ShimClient {
    writer: tokio::sync::Mutex<OwnedWriteHalf>,
    /// Reply senders by call ID, or `None` once the connection is closed.
    pending: Mutex<Option<BTreeMap<u64, ReplySender>>>,
    next_id: AtomicU64,
    is_released: AtomicBool,
}

impl ShimClient {
    /// Creates a client for a new connection. The caller must run [`Self::listen`] with the returned read
    /// half.
    pub(crate) fn new(stream: UnixStream) -> (Self, OwnedReadHalf) {
        let (reader, writer) = stream.into_split();
        let client = Self {
            writer: tokio::sync::Mutex::new(writer),
            pending: Mutex::new(Some(BTreeMap::new())),
            next_id: AtomicU64::new(1),
            is_released: AtomicBool::new(false),
        };
        (client, reader)
    }

    /// Returns whether the connection is still open.
    pub(crate) fn is_open(&self) -> bool {
        self.pending.lock().is_some()
    }

    /// Closes the connection, which lets the shim exit once it is idle.
    pub(crate) async fn release(&self) {
        self.is_released.store(true, Ordering::Release);
        // The shim may have exited already.
        let _ = self.writer.lock().await.shutdown().await;
    }

    /// Returns whether [`Self::release`] closed the connection.
    pub(crate) fn is_released(&self) -> bool {
        self.is_released.load(Ordering::Acquire)
    }

    /// Dispatches replies and container exits until the connection closes.
    pub(crate) async fn listen(&self, mut reader: OwnedReadHalf, on_exit: impl Fn(String, ExitRecord)) {
        while let Ok(Some((_, payload))) = read_frame(&mut reader).await {
            match serde_json::from_slice(&payload) {
                Ok(Message::Reply { id, result }) => {
                    let sender = self.pending.lock().as_mut().and_then(|pending| pending.remove(&id));
                    if let Some(sender) = sender {
                        // The caller may have timed out.
                        let _ = sender.send(result);
                    }
                }
                Ok(Message::Exited { name, exit }) => on_exit(name, exit),
                // A newer shim may send messages that this agent does not know. The state on disk remains
                // authoritative.
                Err(err) => tracing::warn!(error = %err, "unknown message from a shim"),
            }
        }
        // Dropping the senders fails all pending calls.
        self.pending.lock().take();
    }

    /// Sends a request and waits for its reply.
    pub(crate) async fn call(&self, request: Request, timeout: Duration) -> Result<Reply, RuntimeError> {
        let disconnected =
            || RuntimeError::new(RuntimeErrorKind::Unavailable, "the connection to the task's shim was lost");
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        self.pending.lock().as_mut().ok_or_else(disconnected)?.insert(id, sender);
        let exchange = async {
            let mut frame = Vec::new();
            protocol::encode_message(&mut frame, &Call { id, request })
                .map_err(|err| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, err.to_string()))?;
            if self.writer.lock().await.write_all(&frame).await.is_err() {
                // Mark the connection closed now. `listen` may not have noticed yet, and the next call would
                // fail the same way.
                self.pending.lock().take();
                return Err(disconnected());
            }
            receiver.await.map_err(|_| disconnected())?.map_err(RuntimeError::from)
        };
        let result = tokio::time::timeout(timeout, exchange).await;
        if let Some(pending) = self.pending.lock().as_mut() {
            pending.remove(&id);
        }
        result.unwrap_or_else(|_| {
            let message = format!("the task's shim did not respond within {} s", timeout.as_secs());
            Err(RuntimeError::new(RuntimeErrorKind::Timeout, message))
        })
    }
}
