//! Writes an object: streams a new file to all voters, and commits its name once a majority has synced it.

use crate::catalog::{self, Catalog};
use crate::master::{describe, majority};
use crate::{Blobs, format};
use barque_proto::blobs::v1::{File, WriteFileRequest};
use bytes::Bytes;
use futures::stream::FuturesUnordered;
use futures::{Stream, StreamExt, stream};
use std::io;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout, timeout_at};

const MESSAGE_BYTES_MAX: usize = 1 << 20;
/// Messages that are queued for one master. They share their memory with those for the others.
const QUEUED_MESSAGES_MAX: usize = 4;
/// Timeout for a majority to accept a message or to sync the file.
pub(crate) const MAJORITY_TIMEOUT: Duration = Duration::from_secs(60);
/// How long a write waits for the other voters once a majority is done. While streaming, it also waits for up to
/// half of its duration. A voter that is left behind gets the file by repair.
const MINORITY_GRACE: Duration = Duration::from_secs(1);

/// A write in progress. Dropping it discards the copies.
#[derive(Debug)]
pub(crate) struct Write {
    blobs: Blobs,
    id: String,
    size_bytes: u64,
    required: usize,
    /// The queues of the voters that have accepted every message.
    queues: Vec<mpsc::Sender<WriteFileRequest>>,
    /// One task for each voter.
    copies: JoinSet<io::Result<()>>,
    started_at: Instant,
    waited_for_minority: Duration,
}

impl Write {
    pub(crate) async fn start(blobs: &Blobs) -> io::Result<Self> {
        // Fails early without a quorum, and brings the membership up to date.
        Catalog::current(&blobs.replica).await?;

        let mut voters = blobs.masters();
        voters.retain(|master| master.is_voter);
        let required = majority(voters.len());

        // Each write would wait in vain for a voter that has stalled. It gets the file by repair.
        if voters.iter().filter(|voter| voter.responds).count() >= required {
            voters.retain(|voter| voter.responds);
        }

        let mut queues = Vec::new();
        let mut copies = JoinSet::new();
        for voter in voters {
            let (queue, messages) = mpsc::channel(QUEUED_MESSAGES_MAX);
            queues.push(queue);
            copies.spawn(async move { voter.write(messages).await.map_err(|error| voter.context(&error)) });
        }
        Ok(Self {
            blobs: blobs.clone(),
            id: format::random_id(),
            size_bytes: 0,
            required,
            queues,
            copies,
            started_at: Instant::now(),
            waited_for_minority: Duration::ZERO,
        })
    }

    pub(crate) async fn append(&mut self, mut data: Bytes) -> io::Result<()> {
        while !data.is_empty() {
            let data = data.split_to(data.len().min(MESSAGE_BYTES_MAX));
            self.size_bytes += data.len() as u64;
            self.send(WriteFileRequest { id: self.id.clone(), data, size_bytes: None }).await?;
        }
        Ok(())
    }

    async fn send(&mut self, message: WriteFileRequest) -> io::Result<()> {
        let sends = self.queues.drain(..).map(|queue| {
            let message = message.clone();
            async move { queue.send(message).await.ok().map(|()| queue) }
        });
        let grace = (MINORITY_GRACE + self.started_at.elapsed() / 2).saturating_sub(self.waited_for_minority);
        let (queues, waited) = gather(sends.collect::<FuturesUnordered<_>>(), self.required, grace).await;
        self.waited_for_minority += waited;
        if queues.len() < self.required {
            let mut errors = Vec::new();
            // The queues are still open, so only the copies that have failed end.
            while let Ok(Some(result)) = timeout(MINORITY_GRACE, self.copies.join_next()).await {
                errors.extend(result?.err());
            }
            return Err(self.no_majority(&errors));
        }
        self.queues = queues;
        Ok(())
    }

    /// Completes the file and makes it the content of the object `name`.
    pub(crate) async fn commit(mut self, name: &str, must_be_new: bool) -> io::Result<File> {
        let id = self.id.clone();
        let size_bytes = self.size_bytes;
        let finishing_at = Instant::now();
        self.send(WriteFileRequest { id: id.clone(), data: Bytes::new(), size_bytes: Some(size_bytes) })
            .await?;
        self.queues.clear();
        let mut errors = Vec::new();
        let results = stream::poll_fn(|context| self.copies.poll_join_next(context)).map(|result| {
            result.unwrap_or_else(|error| Err(error.into())).map_err(|error| errors.push(error)).ok()
        });
        let (synced, _) = gather(results, self.required, MINORITY_GRACE).await;
        // Masters delete files that stay unnamed for long, so a process that was paused here must not commit.
        if synced.len() < self.required || finishing_at.elapsed() > 3 * MAJORITY_TIMEOUT {
            self.blobs.disk.remove(id).await;
            return Err(self.no_majority(&errors));
        }
        let file = File { id, size_bytes, created_at_ms: self.blobs.replica.now().0 };
        catalog::put(&self.blobs.replica, name, &file, must_be_new).await?;
        Ok(file)
    }

    fn no_majority(&self, errors: &[io::Error]) -> io::Error {
        let is_full = errors.iter().any(|error| error.kind() == io::ErrorKind::StorageFull);
        let cause = if errors.is_empty() { "timed out".to_owned() } else { describe(errors) };
        let kind = if is_full { io::ErrorKind::StorageFull } else { io::ErrorKind::Other };
        io::Error::new(kind, format!("failed to write to a majority of the masters: {cause}"))
    }
}

/// Collects the successes among `results`, waiting at most `grace` for more than `required`. Also returns how
/// long it has waited for those.
async fn gather<T>(
    results: impl Stream<Item = Option<T>>,
    required: usize,
    grace: Duration,
) -> (Vec<T>, Duration) {
    let mut results = pin!(results);
    let mut successes = Vec::new();
    let mut majority_at = None;
    let mut deadline = Instant::now() + MAJORITY_TIMEOUT;
    while let Ok(Some(result)) = timeout_at(deadline, results.next()).await {
        successes.extend(result);
        if successes.len() == required {
            deadline = *majority_at.get_or_insert_with(Instant::now) + grace;
        }
    }
    (successes, majority_at.map(|at| at.elapsed()).unwrap_or_default())
}
