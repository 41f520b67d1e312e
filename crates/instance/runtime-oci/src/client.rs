//! The agent's end of a shim's socket.

use std::collections::BTreeMap;
use std::fs::File;
use std::io;
use std::os::fd::AsRawFd;
use std::sync::atomic::{AtomicU64, Ordering};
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
    // Addresses of sockets are short; the directory's path may not be.
    let dir = File::open(&task.0)?;
    UnixStream::connect(format!("/proc/self/fd/{}/{SOCKET}", dir.as_raw_fd())).await
}

/// The next frame, or `None` at the end.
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

type Waiting = oneshot::Sender<Result<Reply, Failure>>;

/// A connection over which calls are made and ends are heard of.
#[derive(Debug)]
pub(crate) struct ShimClient {
    writer: tokio::sync::Mutex<OwnedWriteHalf>,
    /// Who waits for which reply; `None` once the connection has broken.
    pending: Mutex<Option<BTreeMap<u64, Waiting>>>,
    next_id: AtomicU64,
}

impl ShimClient {
    /// Over a fresh connection; whoever makes it runs [`Self::listen`] with the other half.
    pub(crate) fn new(stream: UnixStream) -> (Self, OwnedReadHalf) {
        let (reader, writer) = stream.into_split();
        let client = Self {
            writer: tokio::sync::Mutex::new(writer),
            pending: Mutex::new(Some(BTreeMap::new())),
            next_id: AtomicU64::new(1),
        };
        (client, reader)
    }

    /// Whether the connection still stands.
    pub(crate) fn is_open(&self) -> bool {
        self.pending.lock().is_some()
    }

    /// Hands out replies and ends of containers, until the connection breaks.
    pub(crate) async fn listen(&self, mut reader: OwnedReadHalf, exited: impl Fn(String, ExitRecord)) {
        while let Ok(Some((_, payload))) = read_frame(&mut reader).await {
            match serde_json::from_slice(&payload) {
                Ok(Message::Reply { id, result }) => {
                    let waiting = self.pending.lock().as_mut().and_then(|pending| pending.remove(&id));
                    if let Some(waiting) = waiting {
                        // Whoever asked may have given up.
                        let _ = waiting.send(result);
                    }
                }
                Ok(Message::Exited { name, exit }) => exited(name, exit),
                // A newer shim says something this agent does not know; the state on disk holds all the same.
                Err(err) => tracing::warn!(error = %err, "unknown message from a shim"),
            }
        }
        // Dropping the senders tells everybody who waits.
        self.pending.lock().take();
    }

    /// Makes a call and waits for its reply.
    pub(crate) async fn call(&self, request: Request, timeout: Duration) -> Result<Reply, RuntimeError> {
        let gone = || RuntimeError::new(RuntimeErrorKind::Unavailable, "the task's shim has gone");
        let id = self.next_id.fetch_add(1, Ordering::Relaxed);
        let (sender, receiver) = oneshot::channel();
        self.pending.lock().as_mut().ok_or_else(gone)?.insert(id, sender);
        let exchange = async {
            let mut frame = Vec::new();
            protocol::encode_message(&mut frame, &Call { id, request })
                .map_err(|err| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, err.to_string()))?;
            if self.writer.lock().await.write_all(&frame).await.is_err() {
                // Its listener may not have noticed yet, and the next call would come here again.
                self.pending.lock().take();
                return Err(gone());
            }
            receiver.await.map_err(|_| gone())?.map_err(RuntimeError::from)
        };
        let result = tokio::time::timeout(timeout, exchange).await;
        if let Some(pending) = self.pending.lock().as_mut() {
            pending.remove(&id);
        }
        result.unwrap_or_else(|_| {
            let message = format!("the task's shim did not answer within {} s", timeout.as_secs());
            Err(RuntimeError::new(RuntimeErrorKind::Timeout, message))
        })
    }
}
