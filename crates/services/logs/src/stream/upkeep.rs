//! The leader's loop that removes streams. Each container creates one, so they would otherwise reach the quota.

use barque_chunks::Block;
use barque_context::{Consistency, MasterContext};
use barque_service_kit::control::{Leader, Periodic, ProviderError, decodable, skip_undecodable};
use barque_service_kit::{Error, Resource, StoreError, read, transact};
use std::collections::BTreeMap;

use crate::status::{Counter, report};
use crate::stored::{Group, Stream};
use crate::{DAY_MS, HOUR_MS, LOGS, caller};

/// The number of streams beyond which the least recently active automatic ones are removed with their events.
const STREAMS_KEPT_MAX: usize = Stream::QUOTA as usize / 10 * 9;
/// The number of streams that are read without yielding.
const PAGE_SIZE: usize = 2000;
const DELETES_PER_COMMIT: usize = 200;

/// Removes unused streams.
pub(crate) struct Upkeep(pub(crate) MasterContext);

impl Periodic for Upkeep {
    type Memory = ();

    const INTERVAL_MS: u64 = 5 * 60_000;
    const KINDS: &'static [&'static str] = &[Stream::KIND];

    fn name(&self) -> &'static str {
        "log-streams"
    }

    async fn run(&self, leader: &Leader, (): &mut ()) -> Result<(), ProviderError> {
        Ok(remove_streams(&self.0, leader.now().0).await?)
    }
}

/// Removes the streams of deleted groups, and the streams of containers whose events have all expired or been evicted.
/// Near the quota, it also removes the streams of containers that have been silent for longest.
///
/// # Errors
///
/// Returns an error if the store is unavailable.
pub async fn remove_streams(master: &MasterContext, now_ms: u64) -> Result<(), Error> {
    let mut after = None;
    let mut horizons = BTreeMap::new();
    let mut kept = 0;
    let mut silent = Vec::new();
    loop {
        let page = read(master, Consistency::Linearizable, |view| {
            let streams = view.list::<Stream>("", after.as_deref()).filter_map(decodable);
            Ok::<Vec<_>, StoreError>(streams.take(PAGE_SIZE).collect())
        });
        let page = page.await?;
        let mut unused = Vec::new();
        let Some(last) = page.last() else { break };
        after = Some(last.id());
        for stream in page {
            if !horizons.contains_key(&stream.group_uid) {
                horizons.insert(stream.group_uid.clone(), oldest_event_ms(master, &stream.group_uid).await?);
            }
            let active_at_ms = stream.active_at_ms();
            // The margin of a day covers activity that has not been stored, which `save_if_stale` bounds.
            let is_empty = |oldest_ms: u64| {
                stream.is_automatic && active_at_ms.saturating_add(DAY_MS) < oldest_ms.min(now_ms)
            };
            if horizons[&stream.group_uid].is_none_or(is_empty) {
                unused.push((active_at_ms, stream.id(), stream.uid));
                continue;
            }
            kept += 1;
            if stream.is_automatic && active_at_ms.saturating_add(HOUR_MS) < now_ms {
                silent.push((active_at_ms, stream.id(), stream.uid));
            }
        }
        delete(master, &unused).await?;
        tokio::task::yield_now().await;
    }
    silent.sort_unstable();
    silent.truncate(usize::saturating_sub(kept, STREAMS_KEPT_MAX));
    delete(master, &silent).await?;
    report(master, Counter::EvictedStreams, silent.len(), "", "the number of streams is near its quota");
    Ok(())
}

/// Returns the earliest timestamp in a group's chunks, or `None` if the group was deleted.
async fn oldest_event_ms(master: &MasterContext, group_uid: &str) -> Result<Option<u64>, Error> {
    let group = read(master, Consistency::Stale, |view| Group::with_uid(view, group_uid)).await;

    // A group or a chunk that cannot be read may have events of any age.
    let Some(group) = skip_undecodable(group)? else { return Ok(Some(0)) };
    let Some(group) = group else { return Ok(None) };
    if LOGS.is_partial(master) {
        return Ok(Some(0));
    }

    let blocks = LOGS.list(master, Consistency::Stale, &group.all_records()).await?;
    Ok(Some(blocks.first().map_or(u64::MAX, Block::start_ms)))
}

/// Deletes streams, given by time of activity, ID and UID, unless they have been active since.
async fn delete(master: &MasterContext, streams: &[(u64, String, u64)]) -> Result<(), StoreError> {
    for streams in streams.chunks(DELETES_PER_COMMIT) {
        transact(master, &caller(), |tx| {
            for (active_at_ms, id, uid) in streams {
                let stream = tx.get::<Stream>(id)?;
                if stream.is_some_and(|stream| stream.uid == *uid && stream.active_at_ms() == *active_at_ms) {
                    tx.delete::<Stream>(id)?;
                }
            }
            Ok::<_, StoreError>(())
        })
        .await?;
    }
    Ok(())
}
