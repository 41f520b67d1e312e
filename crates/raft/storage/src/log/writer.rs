//! The worker that writes the log: takes what has gathered, writes it as one batch, syncs once, then answers all.

use super::Shared;
use super::record::{self, COMMITTED, PURGED, REGION, VOID_FROM};
use super::tail;
use crate::error::Fatal;
use crate::types::{DirectoryIdentity, Entry, LogId, TypeConfig, Vote};
use crate::worker::Done;
use barque_buggify::buggify;
use openraft::storage::IOFlushed;
use raft_engine::env::FileSystem;
use raft_engine::{Command, LogBatch};
use std::io;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::mpsc::Receiver;

/// One batch takes no more changes than this, so that the first of them does not wait for ever.
const BATCH_CHANGES_MAX: usize = 1024;
/// One batch takes no more payload than this.
const BATCH_BYTES_MAX: usize = 16 << 20;
/// After this much silence the committed index is written. It is a hint for the next start; and as a valid record
/// after everything that was acknowledged, it lets the next start tell a damaged record from a torn one.
const SEAL_AFTER: Duration = Duration::from_millis(50);

/// What to change, and whom to tell when the change is on disk.
pub(super) enum Change {
    /// Add entries at the end.
    Append(Vec<Entry>, IOFlushed<TypeConfig>),
    /// Keep a vote.
    Vote(Vote, Done<()>),
    /// Store the identity of the directory.
    Identity(DirectoryIdentity, Done<()>),
    /// Void all entries after this one.
    TruncateAfter(Option<LogId>, Done<()>),
    /// Remove all entries up to this one.
    Purge(LogId, Done<()>),
}

/// Runs until the last sender is gone, or the disk fails.
pub(super) async fn run<F: FileSystem + 'static>(shared: Arc<Shared<F>>, mut changes: Receiver<Change>) {
    let mut unsealed = false;
    loop {
        let next = if unsealed {
            tokio::time::timeout(SEAL_AFTER, changes.recv()).await
        } else {
            Ok(changes.recv().await)
        };
        let first = match next {
            Ok(Some(first)) => first,
            Ok(None) => break,
            Err(_elapsed) => {
                unsealed = false;
                if let Err(fatal) = seal(&shared) {
                    return stop(&shared, fatal, Vec::new(), changes).await;
                }
                continue;
            }
        };
        let gathered = gather(first, &mut changes);
        match write(&shared, &gathered) {
            Ok(purged) => {
                for change in gathered {
                    answer(change, Ok(()));
                }
                unsealed = true;
                if purged {
                    remove_files(&shared);
                }
            }
            Err(fatal) => return stop(&shared, fatal, gathered, changes).await,
        }
    }
    if unsealed && let Err(fatal) = seal(&shared) {
        stop(&shared, fatal, Vec::new(), changes).await;
    }
}

fn gather(first: Change, changes: &mut Receiver<Change>) -> Vec<Change> {
    let mut bytes = weight(&first);
    let mut gathered = vec![first];
    while gathered.len() < BATCH_CHANGES_MAX && bytes < BATCH_BYTES_MAX && !buggify!(WritesOneChange) {
        let Ok(next) = changes.try_recv() else { break };
        bytes += weight(&next);
        gathered.push(next);
    }
    gathered
}

fn weight(change: &Change) -> usize {
    match change {
        Change::Append(entries, _) => entries.iter().map(tail::payload_bytes).sum(),
        Change::Vote(..) | Change::Identity(..) | Change::TruncateAfter(..) | Change::Purge(..) => 0,
    }
}

/// Writes and syncs all changes as one record of the engine, in their order. Returns whether entries were purged.
fn write<F: FileSystem>(shared: &Shared<F>, gathered: &[Change]) -> Result<bool, Fatal> {
    let mut batch = LogBatch::with_capacity(gathered.len());
    let mut written_end = None;
    let mut voted = shared.tail.read().vote;
    let mut identity = shared.tail.read().identity;
    let mut purged = false;
    for change in gathered {
        match change {
            Change::Append(entries, _) => {
                let records: Vec<_> =
                    entries.iter().map(|entry| record::encode(entry, &shared.sealer)).collect();
                batch
                    .add_entries::<record::Record>(REGION, &records)
                    .map_err(|error| shared.fatal(&error))?;
                // What was void before this is now written over.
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
        tail.written(end);
    }
    Ok(purged)
}

/// Purging writes the keys again, so that no file is kept for their sake.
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

fn seal<F: FileSystem>(shared: &Shared<F>) -> Result<(), Fatal> {
    let Some(committed) = shared.tail.read().committed_on_disk() else { return Ok(()) };
    let mut batch = LogBatch::with_capacity(1);
    record::put_log_id(&mut batch, COMMITTED, &committed).map_err(|error| shared.fatal(&error))?;
    sync(shared, &mut batch)
}

/// The engine panics when a sync fails, and answers an error when a write does. Both are the end.
fn sync<F: FileSystem>(shared: &Shared<F>, batch: &mut LogBatch) -> Result<(), Fatal> {
    match catch_unwind(AssertUnwindSafe(|| shared.engine.write(batch, true))) {
        Ok(Ok(_)) => Ok(()),
        // In the disk's own words.
        Ok(Err(raft_engine::Error::Io(error))) => Err(shared.fatal(&error)),
        Ok(Err(error)) => Err(shared.fatal(&error)),
        Err(panic) => {
            let panic = panic_text(panic.as_ref());
            // What the disk said stands in quotation marks in there.
            let said = panic.rsplit('"').nth(1).unwrap_or(&panic);
            Err(shared.fatal(&format!("the disk has failed a sync ({said}); the kernel's log says why")))
        }
    }
}

fn remove_files<F: FileSystem>(shared: &Shared<F>) {
    // Files that stay behind cost space, not correctness: the next purge tries again.
    if let Ok(Err(error)) = catch_unwind(AssertUnwindSafe(|| shared.engine.purge_expired_files())) {
        tracing::warn!(%error, "cannot remove old log files");
    }
}

/// Tells everybody that nothing more will be written.
async fn stop<F: FileSystem + 'static>(
    shared: &Arc<Shared<F>>,
    fatal: Fatal,
    gathered: Vec<Change>,
    mut changes: Receiver<Change>,
) {
    tracing::error!(error = %fatal, "the log cannot be written; this node stops");
    let _ = shared.fatal.set(fatal.clone());
    // Closing the engine would sync again what has just failed to sync. It stays open until the process ends.
    std::mem::forget(Arc::clone(shared));
    for change in gathered {
        answer(change, Err(io::Error::other(fatal.clone())));
    }
    while let Some(change) = changes.recv().await {
        answer(change, Err(io::Error::other(fatal.clone())));
    }
}

fn answer(change: Change, result: io::Result<()>) {
    match change {
        Change::Append(_, flushed) => flushed.io_completed(result),
        // Who asked may have gone away; the change is made all the same.
        Change::Vote(_, done)
        | Change::Identity(_, done)
        | Change::TruncateAfter(_, done)
        | Change::Purge(_, done) => {
            let _ = done.send(result);
        }
    }
}

/// What a panic said.
pub(super) fn panic_text(panic: &(dyn std::any::Any + Send)) -> String {
    let text = panic.downcast_ref::<String>().map(String::as_str);
    text.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("the log engine panicked").to_owned()
}
