//! Receives the output of containers from agents.

use barque_context::access::Requester;
use barque_context::{Caller, Consistency, MasterContext};
use barque_service_kit::{Error, Guard, Transaction, View, read, transact};
use parking_lot::Mutex;
use ring::digest::{SHA256, digest};
use std::collections::HashMap;
use std::ops::RangeInclusive;

use crate::access::{on_group, to_write};
use crate::append::{Destination, check_size};
use crate::event::Input;
use crate::stored::{Group, Stream};

/// The number of tracked sources at which all are forgotten.
const TRACKED_SOURCES_MAX: usize = 100_000;

/// Lines of one container for one stream: at most 10,000, and 1 MiB with 26 bytes added for each.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Batch {
    /// The name of the log group.
    pub group: String,
    /// The name of the log stream, which is created if it does not exist.
    pub stream: String,
    /// Whether the group is created if it does not exist.
    pub create_group: bool,
    /// Identifies the sequence in which positions count.
    pub source: String,
    /// The lines, in the order of their positions.
    pub lines: Vec<Line>,
}

/// A line of output.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Line {
    /// A number that increases strictly within the source.
    pub position: u64,
    /// Milliseconds since the Unix epoch.
    pub timestamp_ms: u64,
    /// The text. An empty line is dropped.
    pub message: String,
}

/// The positions of each source's last stored batch. Reads drop resent lines in any case. This also keeps them from
/// filters, live tails and the export, as long as the agent resends to the same master.
#[derive(Default)]
struct Positions(Mutex<HashMap<u64, RangeInclusive<u64>>>);

/// Stores a batch on behalf of `requester`. Reads return a line once, however often it is sent with the same source,
/// position and timestamp.
///
/// # Errors
///
/// Returns the errors of `CreateLogGroup`, `CreateLogStream` and `PutLogEvents`. Throttling and server errors can be
/// retried.
pub async fn ingest(master: &MasterContext, requester: &Requester, batch: Batch) -> Result<(), Error> {
    let Batch { group, stream, create_group, source, lines } = &batch;
    let lines = lines.iter().filter(|line| !line.message.is_empty());
    let mut inputs: Vec<_> = lines
        .map(|line| Input {
            timestamp_ms: line.timestamp_ms,
            position: line.position,
            message: &line.message,
        })
        .collect();
    check_size(&inputs)?;
    let guard = |action, is_audited| Guard { master, requester, action, is_audited };
    let caller = Caller { principal: requester.principal.arn(master.scope()) };
    let lookup = |view: &View<'_>| {
        let group = view.get::<Group>(group)?;
        let stream = group.as_ref().map(|group| Stream::get(view, group, stream)).transpose()?;
        Ok::<_, Error>((group.is_some(), stream.flatten().is_some()))
    };
    let (has_group, has_stream) = read(master, Consistency::Stale, lookup).await?;
    if !has_group && *create_group {
        let create =
            |tx: &mut Transaction<'_>| if lookup(tx)?.0 { Ok(()) } else { Group::create(tx, group, false) };
        let access = |view: &View<'_>| Ok(vec![on_group(view, group)?]);
        guard("logs:CreateLogGroup", true).run(access, transact(master, &caller, create)).await?;
    }
    let access = |view: &View<'_>| to_write(view, group, stream);
    if !has_stream {
        let create = |tx: &mut Transaction<'_>| {
            let group = Group::find(tx, group)?;
            if lookup(tx)?.1 { Ok(()) } else { Stream::create(tx, &group, stream, true).map(drop) }
        };
        // Every container creates a stream, which would crowd out the other records of the audit trail.
        guard("logs:CreateLogStream", false).run(access, transact(master, &caller, create)).await?;
    }
    let Some(sent) = inputs.first().zip(inputs.last()).map(|(first, last)| first.position..=last.position)
    else {
        return Ok(());
    };
    let put = async {
        let destination = Destination::find(master, group, stream).await?;
        let source = source_id(destination.stream.uid, source);
        let positions = master.local::<Positions>();
        if let Some(stored) = positions.0.lock().get(&source) {
            inputs.retain(|input| !stored.contains(&input.position));
        }
        destination.append(master, source, inputs).await?;
        let mut positions = positions.0.lock();
        if positions.len() >= TRACKED_SOURCES_MAX {
            positions.clear();
        }
        positions.insert(source, sent);
        Ok(())
    };
    guard("logs:PutLogEvents", false).run(access, put).await
}

/// Every master derives the same number. A sender cannot choose that of another stream, which would hide its events.
fn source_id(stream_uid: u64, source: &str) -> u64 {
    let hash = digest(&SHA256, format!("{stream_uid}/{source}").as_bytes());
    hash.as_ref().first_chunk().copied().map_or(0, u64::from_be_bytes)
}
