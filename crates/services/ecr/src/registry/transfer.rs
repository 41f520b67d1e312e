//! Bounds the memory and time that request and response bodies can take.
//!
//! A transfer needs a slot, for which it waits, so a burst of pushes or pulls is queued instead of rejected. A client
//! that stalls or trickles loses its slot.

use axum::body::Body;
use axum::http::Version;
use barque_identity::ConnectionSlot;
use bytes::Bytes;
use futures::{Stream, StreamExt, TryStreamExt, stream};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::io;
use std::ops::Range;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore, mpsc};
use tokio::time::{Instant, timeout};
use tokio_util::task::AbortOnDropHandle;

use super::call::Call;
use super::failure::Failure;
use crate::stored::Blob;

/// How long a request waits for a slot.
const QUEUE_TIMEOUT: Duration = Duration::from_secs(300);
/// How long an HTTP/2 upload waits for a slot. Its unread body fills the connection's window, which blocks the uploads
/// that have slots.
const MULTIPLEXED_QUEUE_TIMEOUT: Duration = Duration::from_secs(20);
/// Time that a peer has to send [`PROGRESS_BYTES`], or to accept one block of a response.
const STALL_TIMEOUT: Duration = Duration::from_secs(90);
const PROGRESS_BYTES: usize = 256 << 10;
/// Responses up to this size need no slot, so that manifests do not queue behind layers.
const SMALL_BYTES_MAX: u64 = 64 << 10;

/// A limit on concurrent transfers, of which one principal can use only a part.
pub(super) struct Slots {
    total: Arc<Semaphore>,
    per_principal_max: usize,
    by_principal: Mutex<HashMap<String, Weak<Semaphore>>>,
}

/// A slot, which is released on drop.
pub(super) type Slot = (OwnedSemaphorePermit, OwnedSemaphorePermit);

impl Slots {
    pub(super) fn new((per_principal_max, total_max): (usize, usize)) -> Self {
        Self { total: Arc::new(Semaphore::new(total_max)), per_principal_max, by_principal: Mutex::default() }
    }

    async fn acquire(&self, principal: &str, wait: Duration) -> Result<Slot, Failure> {
        let own = self.semaphore_of(principal);
        let total = Arc::clone(&self.total);
        let slot = async { Some((own.acquire_owned().await.ok()?, total.acquire_owned().await.ok()?)) };
        timeout(wait, slot).await.ok().flatten().ok_or_else(Failure::overloaded)
    }

    fn semaphore_of(&self, principal: &str) -> Arc<Semaphore> {
        let mut by_principal = self.by_principal.lock();
        by_principal.get(principal).and_then(Weak::upgrade).unwrap_or_else(|| {
            by_principal.retain(|_, semaphore| semaphore.strong_count() > 0);
            let semaphore = Arc::new(Semaphore::new(self.per_principal_max));
            by_principal.insert(principal.to_owned(), Arc::downgrade(&semaphore));
            semaphore
        })
    }
}

impl Call<'_> {
    /// Waits for the slot that receiving and storing a body requires.
    pub(super) async fn upload_slot(&self) -> Result<Slot, Failure> {
        let wait =
            if self.parts.version == Version::HTTP_2 { MULTIPLEXED_QUEUE_TIMEOUT } else { QUEUE_TIMEOUT };
        self.registry.uploads.acquire(&self.caller.principal, wait).await
    }

    /// Waits for the slot that a large response requires.
    pub(super) async fn download_slot(&self) -> Result<Slot, Failure> {
        self.registry.downloads.acquire(&self.caller.principal, QUEUE_TIMEOUT).await
    }

    /// Returns a response body with a range of a blob.
    pub(super) async fn send(&self, blob: &Blob, range: Range<u64>) -> Result<Body, Failure> {
        if range.end - range.start <= SMALL_BYTES_MAX {
            let blocks: Vec<Bytes> = blob.read(self.master, range).await?.try_collect().await?;
            return Ok(blocks.concat().into());
        }
        let slot = self.download_slot().await?;
        let mut blocks = blob.read(self.master, range).await?;
        let connection = self.parts.extensions.get::<ConnectionSlot>().cloned();
        let (sender, mut receiver) = mpsc::channel(1);
        // The server does not poll a body while its client is not reading, so only another task can time out.
        let reader = AbortOnDropHandle::new(tokio::spawn(async move {
            let _slot = slot;
            while let Some(block) = blocks.next().await {
                let block = block.inspect_err(|error| tracing::warn!(%error, "failed to read a blob"));
                if timeout(STALL_TIMEOUT, sender.send(block)).await.is_err() {
                    connection.iter().for_each(ConnectionSlot::evict);
                    return;
                }
            }
        }));
        Ok(Body::from_stream(stream::poll_fn(move |context| {
            let _owned_by_body = &reader;
            receiver.poll_recv(context)
        })))
    }
}

/// Returns the content of a request, which fails if the client stalls.
pub(super) fn receive(body: Body) -> impl Stream<Item = io::Result<Bytes>> + Send {
    with_minimum_rate(body.into_data_stream().map_err(io::Error::other))
}

/// Fails a stream that trickles. Only the time spent waiting for the sender counts.
pub(super) fn with_minimum_rate(
    content: impl Stream<Item = io::Result<Bytes>> + Send + 'static,
) -> impl Stream<Item = io::Result<Bytes>> + Send {
    let initial = (STALL_TIMEOUT, 0);
    stream::try_unfold(
        (content.boxed(), initial),
        move |(mut content, (time_left, received_bytes))| async move {
            let started_at = Instant::now();
            let Some(frame) = timeout(time_left, content.try_next()).await?? else { return Ok(None) };
            let progress = (time_left.saturating_sub(started_at.elapsed()), received_bytes + frame.len());
            Ok(Some((frame, (content, if progress.1 >= PROGRESS_BYTES { initial } else { progress }))))
        },
    )
}

/// Reads a stream until it ends or exceeds `bytes_max`, which the caller can detect from the length of the result.
pub(super) async fn collect(
    content: impl Stream<Item = io::Result<Bytes>>,
    bytes_max: usize,
) -> io::Result<Bytes> {
    let mut content = std::pin::pin!(content);
    let mut bytes = Vec::new();
    while bytes.len() <= bytes_max
        && let Some(frame) = content.try_next().await?
    {
        bytes.extend_from_slice(&frame);
    }
    Ok(bytes.into())
}
