//! The Raft log and vote, stored in raft-engine and exposed through openraft's traits.

mod reader;
mod record;
mod recover;
mod scan;
mod tail;
mod writer;

use crate::directory::Directory;
use crate::error::{Fatal, OpenError};
use crate::space::ReservedDisk;
use crate::types::{DirectoryIdentity, Entry, LogId, TypeConfig, Vote};
use crate::worker::{Worker, Workers};
use barque_seal::Sealer;
use openraft::storage::{IOFlushed, LogState, RaftLogStorage};
use openraft::{OptionalSend, RaftLogReader as _};
use parking_lot::RwLock;
use raft_engine::Engine;
use raft_engine::env::FileSystem;
pub use reader::LogReader;
use std::fmt::{self, Debug};
use std::io;
use std::path::PathBuf;
use std::sync::{Arc, OnceLock};
use tail::Tail;
pub(crate) use tail::payload_bytes;
use writer::Change;

/// Capacity of the writer's queue.
const QUEUE_CAPACITY: usize = 4096;

/// The Raft log: entries, vote, and the committed and purged indexes. Cheap to clone; dropping the last clone
/// stops the writer.
pub struct LogStore<F: FileSystem + 'static = ReservedDisk> {
    shared: Arc<Shared<F>>,
    writer: Arc<Worker<Change>>,
}

struct Shared<F: FileSystem + 'static> {
    /// Declared before the engine so that it stops first, because it reads from the engine.
    reader: Worker<reader::Request>,
    engine: Arc<Engine<F>>,
    sealer: Sealer,
    tail: RwLock<Tail>,
    fatal: OnceLock<Fatal>,
    dir: PathBuf,
    _directory: Arc<Directory>,
}

impl<F: FileSystem + 'static> LogStore<F> {
    /// Opens the log on the given file system.
    pub(crate) fn open(
        directory: Arc<Directory>,
        file_system: Arc<F>,
        sealer: Sealer,
        workers: &dyn Workers,
    ) -> Result<Self, OpenError> {
        let dir = directory.log();
        let (engine, tail) = recover::open(&dir, file_system, &sealer)?;
        let engine = Arc::new(engine);
        let reader = reader::start(workers, Arc::clone(&engine), sealer.clone());
        let shared = Arc::new(Shared {
            reader: reader.map_err(OpenError::io(&dir))?,
            engine,
            sealer,
            tail: RwLock::new(tail),
            fatal: OnceLock::new(),
            dir: dir.clone(),
            _directory: directory,
        });
        let write = |changes| writer::run(Arc::clone(&shared), changes);
        let writer = Worker::start(workers, "log-writer", QUEUE_CAPACITY, write);
        Ok(Self { writer: Arc::new(writer.map_err(OpenError::io(&dir))?), shared })
    }

    /// Returns the ID of the last purged entry.
    pub fn purged(&self) -> Option<LogId> {
        self.shared.tail.read().purged
    }

    /// Returns the ID of the last entry, even if it has been purged.
    pub fn last(&self) -> Option<LogId> {
        self.shared.tail.read().last
    }

    /// Returns whether the log has never held an entry or a vote.
    pub fn is_pristine(&self) -> bool {
        let tail = self.shared.tail.read();
        tail.last.is_none() && tail.vote.is_none()
    }

    /// Returns the directory identity, or `None` if none has been assigned yet.
    pub fn identity(&self) -> Option<DirectoryIdentity> {
        self.shared.tail.read().identity
    }

    /// Stores the directory identity and waits until it is durable.
    ///
    /// # Errors
    ///
    /// Returns an error if the log cannot be written.
    pub async fn save_identity(&self, identity: DirectoryIdentity) -> io::Result<()> {
        self.writer.call(|done| Change::Identity(identity, done)).await
    }

    /// Returns all entries, for offline inspection of a log.
    ///
    /// # Errors
    ///
    /// Returns an error if an entry cannot be read.
    pub async fn entries(&self) -> io::Result<Vec<Entry>> {
        LogReader::new(Arc::clone(&self.shared)).try_get_log_entries(..).await
    }

    /// Returns the fatal error that stopped the writer, if any.
    pub fn fatal(&self) -> Option<Fatal> {
        self.shared.fatal.get().cloned()
    }
}

impl<F: FileSystem + 'static> Shared<F> {
    fn fatal(&self, reason: &impl fmt::Display) -> Fatal {
        Fatal { dir: self.dir.clone(), reason: reason.to_string() }
    }
}

impl<F: FileSystem + 'static> RaftLogStorage<TypeConfig> for LogStore<F> {
    type LogReader = LogReader<F>;

    async fn get_log_state(&mut self) -> Result<LogState<TypeConfig>, io::Error> {
        let tail = self.shared.tail.read();
        Ok(LogState { last_purged_log_id: tail.purged, last_log_id: tail.last })
    }

    async fn get_log_reader(&mut self) -> LogReader<F> {
        LogReader::new(Arc::clone(&self.shared))
    }

    async fn save_vote(&mut self, vote: &Vote) -> Result<(), io::Error> {
        self.writer.call(|done| Change::Vote(*vote, done)).await
    }

    async fn save_committed(&mut self, committed: Option<LogId>) -> Result<(), io::Error> {
        // This is only a hint for the next start, so the writer persists it when idle.
        self.shared.tail.write().committed = committed;
        Ok(())
    }

    async fn read_committed(&mut self) -> Result<Option<LogId>, io::Error> {
        Ok(self.shared.tail.read().committed)
    }

    async fn append<I>(&mut self, entries: I, callback: IOFlushed<TypeConfig>) -> Result<(), io::Error>
    where
        I: IntoIterator<Item = Entry> + OptionalSend,
        I::IntoIter: OptionalSend,
    {
        let entries: Vec<Entry> = entries.into_iter().collect();
        self.shared.tail.write().append(&entries)?;
        self.writer.send(Change::Append(entries, callback)).await
    }

    async fn truncate_after(&mut self, last_log_id: Option<LogId>) -> Result<(), io::Error> {
        self.writer.call(|done| Change::TruncateAfter(last_log_id, done)).await?;
        self.shared.tail.write().truncate_after(last_log_id);
        Ok(())
    }

    async fn purge(&mut self, log_id: LogId) -> Result<(), io::Error> {
        self.shared.tail.write().purge(log_id);
        self.writer.call(|done| Change::Purge(log_id, done)).await
    }
}

impl<F: FileSystem + 'static> Clone for LogStore<F> {
    fn clone(&self) -> Self {
        Self { shared: Arc::clone(&self.shared), writer: Arc::clone(&self.writer) }
    }
}

impl<F: FileSystem + 'static> Debug for LogStore<F> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("LogStore").field("dir", &self.shared.dir).finish_non_exhaustive()
    }
}
