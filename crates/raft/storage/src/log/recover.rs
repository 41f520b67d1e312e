//! Log recovery: verifies the files, opens the engine, and reads every entry once.

use super::record::{self, COMMITTED, IDENTITY, PURGED, REGION, RecordError, VOID_FROM, VOTE};
use super::scan;
use super::tail::{self, Tail};
use super::writer::panic_text;
use crate::error::OpenError;
use crate::types::LogId;
use barque_seal::Sealer;
use raft_engine::env::FileSystem;
use raft_engine::{Config, Engine, ReadableSize, RecoveryMode};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// An inconsistency found in the log during recovery.
#[derive(Debug, thiserror::Error)]
enum Corruption {
    #[error("entries {first} to {last} are missing")]
    Gap { first: u64, last: u64 },
    #[error("entry {index}: {source}")]
    Read { index: u64, source: raft_engine::Error },
    #[error("entry {index}: {source}")]
    Decode { index: u64, source: RecordError },
    #[error("expected entry {expected}, found entry {last_id}")]
    OutOfOrder { expected: u64, last_id: u64 },
}

/// Target log file size. Small files let log compaction free space promptly.
const FILE_BYTES: u64 = 32 << 20;
/// Total log size above which obsolete files are removed.
const PURGE_THRESHOLD_BYTES: u64 = 2 * FILE_BYTES;
/// Size of one read while verifying entries.
const CHECK_BYTES: usize = 8 << 20;
/// raft-engine has its own directory lock, which a dying process may hold slightly longer than Barque's.
const ENGINE_LOCK_TIMEOUT: Duration = Duration::from_secs(5);

/// Opens the engine in `dir` and recovers its contents.
///
/// Reads on a separate thread, for the reason given at [`super::reader::start`].
pub(super) fn open<F: FileSystem + 'static>(
    dir: &Path,
    file_system: Arc<F>,
    sealer: &Sealer,
) -> Result<(Engine<F>, Tail), OpenError> {
    let recovery = || recover(dir, file_system, sealer);
    std::thread::scope(|scope| scope.spawn(recovery).join()).unwrap_or_else(|panic| {
        Err(OpenError::Engine { dir: dir.to_owned(), reason: panic_text(panic.as_ref()) })
    })
}

fn recover<F: FileSystem>(
    dir: &Path,
    file_system: Arc<F>,
    sealer: &Sealer,
) -> Result<(Engine<F>, Tail), OpenError> {
    scan::verify(file_system.as_ref(), dir)?;
    let engine = open_engine(dir, file_system)?;
    let corrupt_log = |reason: String| OpenError::Corrupt { file: dir.to_owned(), offset: 0, reason };
    let corrupt = |error: RecordError| corrupt_log(error.to_string());
    let log_id = |key: &[u8]| -> Result<Option<LogId>, OpenError> {
        let bytes = engine.get(REGION, key);
        bytes.map(|bytes| record::read_log_id(&bytes)).transpose().map_err(corrupt)
    };
    let vote =
        engine.get(REGION, VOTE).map(|bytes| record::read_vote(&bytes)).transpose().map_err(corrupt)?;
    let committed = log_id(COMMITTED)?;
    let purged = log_id(PURGED)?;
    let void_from = engine.get(REGION, VOID_FROM).map_or(Ok(u64::MAX), |bytes| {
        bytes
            .first_chunk::<8>()
            .map(|bytes| u64::from_le_bytes(*bytes))
            .ok_or_else(|| corrupt(RecordError::Truncated("void_from")))
    })?;
    let last = check_entries(&engine, sealer, purged.as_ref(), void_from)
        .map_err(|error| corrupt_log(error.to_string()))?;
    let start = engine.first_index(REGION).unwrap_or(0).max(tail::end(purged.as_ref()));
    // The committed index is only a hint. If it is ahead of the log, fall back to the
    // purged index, which is certainly committed. The last entry may not be, because the missing range may
    // have been a snapshot that supersedes it.
    let committed = committed.filter(|committed| committed.index < tail::end(last.as_ref())).or(purged);
    let mut tail = Tail::recovered(vote, committed, purged, last.or(purged), start);
    let identity = engine.get(REGION, IDENTITY).map(|bytes| record::read_identity(&bytes));
    tail.identity = identity.transpose().map_err(corrupt)?;
    Ok((engine, tail))
}

fn open_engine<F: FileSystem>(dir: &Path, file_system: Arc<F>) -> Result<Engine<F>, OpenError> {
    let engine_error = |reason: String| OpenError::Engine { dir: dir.to_owned(), reason };
    let path = dir.to_str().ok_or_else(|| engine_error("the path is not UTF-8".to_owned()))?;
    let config = Config {
        dir: path.to_owned(),
        recovery_mode: RecoveryMode::AbsoluteConsistency,
        recovery_threads: 2,
        batch_compression_threshold: ReadableSize(0),
        target_file_size: ReadableSize(FILE_BYTES),
        purge_threshold: ReadableSize(PURGE_THRESHOLD_BYTES),
        // A recycled file has stale records after the new ones, which the scan would have to distinguish.
        enable_log_recycle: false,
        ..Config::default()
    };
    let since = Instant::now();
    loop {
        let attempt = || Engine::open_with_file_system(config.clone(), Arc::clone(&file_system));
        match catch_unwind(AssertUnwindSafe(attempt)) {
            Ok(Ok(engine)) => return Ok(engine),
            Ok(Err(error)) if error.to_string().contains("lock") && since.elapsed() < ENGINE_LOCK_TIMEOUT => {
                std::thread::sleep(Duration::from_millis(50));
            }
            Ok(Err(error)) => return Err(engine_error(error.to_string())),
            Err(panic) => return Err(engine_error(panic_text(panic.as_ref()))),
        }
    }
}

/// Reads all entries, because the engine verifies an entry only when it is read. Returns the last one.
fn check_entries<F: FileSystem>(
    engine: &Engine<F>,
    sealer: &Sealer,
    purged: Option<&LogId>,
    void_from: u64,
) -> Result<Option<LogId>, Corruption> {
    let (Some(first), Some(last)) = (engine.first_index(REGION), engine.last_index(REGION)) else {
        return Ok(None);
    };
    let end = void_from.min(last + 1);
    let mut next = first.max(tail::end(purged));
    if purged.is_some() && next < end && first > tail::end(purged) {
        return Err(Corruption::Gap { first: tail::end(purged), last: first - 1 });
    }
    let mut last_id = None;
    while next < end {
        let mut records = Vec::new();
        engine
            .fetch_entries_to::<record::Record>(REGION, next, end, Some(CHECK_BYTES), &mut records)
            .map_err(|source| Corruption::Read { index: next, source })?;
        for record in records {
            let entry = record::decode(record, sealer)
                .map_err(|source| Corruption::Decode { index: next, source })?;
            if entry.log_id.index != next {
                return Err(Corruption::OutOfOrder { expected: next, last_id: entry.log_id.index });
            }
            last_id = Some(entry.log_id);
            next += 1;
        }
    }
    Ok(last_id)
}
