//! The log writer, which performs group commit: it writes all queued changes as one batch, syncs once, then
//! acknowledges them.

use super::Shared;
use super::record::{self, COMMITTED, PURGED, REGION, VOID_FROM};
use super::tail;
use crate::error::Fatal;
use crate::types::{DirectoryIdentity, Entry, LogId, TypeConfig, Vote};
use crate::worker::Done;
use barque_buggify::buggify;
use barque_telemetry::metrics::{self, Timer};
use openraft::storage::IOFlushed;
use raft_engine::env::FileSystem;
use raft_engine::{Command, LogBatch};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::Receiver;

/// Maximum number of changes per batch, which bounds the latency of the first.
const BATCH_CHANGES_MAX: usize = 1024;
/// Maximum payload size of a batch, in bytes.
const BATCH_BYTES_MAX: usize = 16 << 20;
/// Idle time after which the committed index is written. It is a hint for the next start. As a valid record
/// after all acknowledged ones, it also lets recovery distinguish a corrupt record from a torn one.
const COMMIT_MARKER_DELAY: Duration = Duration::from_millis(50);

/// A change to the log, with the channel to notify once it is durable.
pub(super) enum Change {
    /// Appends entries.
    Append(Vec<Entry>, IOFlushed<TypeConfig>),
    /// Stores a vote.
    Vote(Vote, Done<()>),
    /// Stores the directory identity.
    Identity(DirectoryIdentity, Done<()>),
    /// Truncates all entries after this one.
    TruncateAfter(Option<LogId>, Done<()>),
    /// Log compaction: removes all entries up to and including this one.
    Purge(LogId, Done<()>),
}

/// Runs until the last sender is dropped or the disk fails.
pub(super) async fn run<F: FileSystem + 'static>(shared: Arc<Shared<F>>, mut changes: Receiver<Change>) {
    let mut needs_commit_marker = false;
    loop {
        let next = if needs_commit_marker {
            tokio::time::timeout(COMMIT_MARKER_DELAY, changes.recv()).await
        } else {
            Ok(changes.recv().await)
        };
        let first = match next {
            Ok(Some(first)) => first,
            Ok(None) => break,
            Err(_elapsed) => {
                needs_commit_marker = false;
                if let Err(fatal) = write_commit_marker(&shared) {
                    return stop(&shared, fatal, Vec::new(), changes).await;
                }
                continue;
            }
        };
        let pending = collect_batch(first, &mut changes);
        match write(&shared, &pending) {
            Ok(purged) => {
                for change in pending {
                    acknowledge(change, Ok(()));
                }
                needs_commit_marker = true;
                if purged {
                    remove_files(&shared);
                }
            }
            Err(fatal) => return stop(&shared, fatal, pending, changes).await,
        }
    }
    if needs_commit_marker && let Err(fatal) = write_commit_marker(&shared) {
        stop(&shared, fatal, Vec::new(), changes).await;
    }
}

fn collect_batch(first: Change, changes: &mut Receiver<Change>) -> Vec<Change> {
    let mut bytes = payload_bytes(&first);
    let mut pending = vec![first];
    while pending.len() < BATCH_CHANGES_MAX && bytes < BATCH_BYTES_MAX && !buggify!(WritesOneChange) {
        let Ok(next) = changes.try_recv() else { break };
        bytes += payload_bytes(&next);
        pending.push(next);
    }
    pending
}

fn payload_bytes(change: &Change) -> usize {
    match change {
        Change::Append(entries, _) => entries.iter().map(tail::payload_bytes).sum(),
        Change::Vote(..) | Change::Identity(..) | Change::TruncateAfter(..) | Change::Purge(..) => 0,
    }
}

/// Writes and syncs all changes, in order, as one engine record. Returns whether entries were purged.
fn write<F: FileSystem>(shared: &Shared<F>, pending: &[Change]) -> Result<bool, Fatal> {
    let mut batch = LogBatch::with_capacity(pending.len());
    let mut written_end = None;
    let mut voted = shared.tail.read().vote;
    let mut identity = shared.tail.read().identity;
    let mut purged = false;
    for change in pending {
        match change {
            Change::Append(entries, _) => {
                let records: Vec<_> =
                    entries.iter().map(|entry| record::encode(entry, &shared.sealer)).collect();
                batch
                    .add_entries::<record::Record>(REGION, &records)
                    .map_err(|error| shared.fatal(&error))?;
                // These entries overwrite any truncated tail.
                batch.delete(REGION, VOID_FROM.to_vec());
                written_end = entries.last().map(|entry| entry.log_id.index + 1).or(written_end);
            }
            Change::Vote(vote, _) => {
                record::put_vote(&mut batch, vote).map_err(|error| shared.fatal(&error))?;
                voted = Some(*vote);
            }
            Change::Identity(new, _) => {
                record::put_identity(&mut batch, *new).map_err(|error| shared.fatal(&error))?;
                identity = Some(*new);
            }
            Change::TruncateAfter(last, _) => {
                let from = tail::end(last.as_ref()).to_le_bytes().to_vec();
                batch.put(REGION, VOID_FROM.to_vec(), from).map_err(|error| shared.fatal(&error))?;
                written_end = written_end.map(|end: u64| end.min(tail::end(last.as_ref())));
            }
            Change::Purge(upto, _) => {
                purged = true;
                let committed = shared.tail.read().committed_on_disk().unwrap_or(*upto);
                put_purge(&mut batch, upto, voted.as_ref(), identity, &committed)
                    .map_err(|error| shared.fatal(&error))?;
            }
        }
    }
    sync(shared, &mut batch)?;
    let mut tail = shared.tail.write();
    tail.vote = voted;
    tail.identity = identity;
    if let Some(end) = written_end {
        tail.mark_written(end);
    }
    Ok(purged)
}

/// Adds a purge to a batch. The metadata keys are rewritten so that they do not keep old files alive.
fn put_purge(
    batch: &mut LogBatch,
    upto: &LogId,
    vote: Option<&Vote>,
    identity: Option<DirectoryIdentity>,
    committed: &LogId,
) -> raft_engine::Result<()> {
    batch.add_command(REGION, Command::Compact { index: upto.index + 1 });
    record::put_log_id(batch, PURGED, upto)?;
    vote.map_or(Ok(()), |vote| record::put_vote(batch, vote))?;
    identity.map_or(Ok(()), |identity| record::put_identity(batch, identity))?;
    record::put_log_id(batch, COMMITTED, committed)
}

fn write_commit_marker<F: FileSystem>(shared: &Shared<F>) -> Result<(), Fatal> {
    let Some(committed) = shared.tail.read().committed_on_disk() else { return Ok(()) };
    let mut batch = LogBatch::with_capacity(1);
    record::put_log_id(&mut batch, COMMITTED, &committed).map_err(|error| shared.fatal(&error))?;
    sync(shared, &mut batch)
}

/// Writes and syncs a batch. raft-engine panics if the sync fails and returns an error if the write fails;
/// both are fatal.
fn sync<F: FileSystem>(shared: &Shared<F>, batch: &mut LogBatch) -> Result<(), Fatal> {
    let _timer = Timer::start(metrics::master().map(|metrics| metrics.fsync_duration.clone()));
    match catch_unwind(AssertUnwindSafe(|| shared.engine.write(batch, true))) {
        Ok(Ok(_)) => Ok(()),
        // Report the underlying I/O error directly.
        Ok(Err(raft_engine::Error::Io(error))) => Err(shared.fatal(&error)),
        Ok(Err(error)) => Err(shared.fatal(&error)),
        Err(panic) => {
            let panic = panic_text(panic.as_ref());
            // The panic message contains the OS error in quotation marks.
            let cause = panic.rsplit('"').nth(1).unwrap_or(&panic);
            Err(shared.fatal(&format!("a disk sync failed ({cause}); see the kernel log for details")))
        }
    }
}

fn remove_files<F: FileSystem>(shared: &Shared<F>) {
    // Leftover files only waste space, and the next purge retries.
    if let Ok(Err(error)) = catch_unwind(AssertUnwindSafe(|| shared.engine.purge_expired_files())) {
        tracing::warn!(%error, "failed to remove old log files");
    }
}

/// Records the fatal error and fails all pending and future changes.
async fn stop<F: FileSystem + 'static>(
    shared: &Arc<Shared<F>>,
    fatal: Fatal,
    pending: Vec<Change>,
    mut changes: Receiver<Change>,
) {
    tracing::error!(error = %fatal, "failed to write the log; halting this node");
    let _ = shared.fatal.set(fatal.clone());
    // Closing the engine would retry the failed sync, so keep it open until the process exits.
    std::mem::forget(Arc::clone(shared));
    for change in pending {
        acknowledge(change, Err(io::Error::other(fatal.clone())));
    }
    while let Some(change) = changes.recv().await {
        acknowledge(change, Err(io::Error::other(fatal.clone())));
    }
}

fn acknowledge(change: Change, result: io::Result<()>) {
    match change {
        Change::Append(_, flushed) => flushed.io_completed(result),
        // The caller may have been dropped; the change takes effect regardless.
        Change::Vote(_, done)
        | Change::Identity(_, done)
        | Change::TruncateAfter(_, done)
        | Change::Purge(_, done) => {
            let _ = done.send(result);
        }
    }
}

/// Returns the message of a panic payload.
pub(super) fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("the log engine panicked").to_owned()
}
