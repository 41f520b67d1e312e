//! `StartLiveTail`. A session follows the index of chunks, so it sees the events that any master receives.

use barque_chunks::Follower;
use barque_context::{Consistency, MasterContext};
use barque_service_kit::{Access, Context, Error, Events, Streaming, View, read};
use futures::{StreamExt, stream};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};
use tokio::time::{Instant, sleep};

use super::EventId;
use super::search::{Criteria, Found};
use crate::access::{arn, identified, on_group};
use crate::pattern::Pattern;
use crate::shapes::{
    LiveTailSessionLogEvent, LiveTailSessionMetadata, LiveTailSessionStart, LiveTailSessionUpdate,
    StartLiveTailRequest, StartLiveTailResponseStream, code, op,
};
use crate::stored::Group;
use crate::{Api, LOGS, long};

const UPDATE_INTERVAL: Duration = Duration::from_secs(1);
const SESSION_TIME: Duration = Duration::from_secs(3 * 3600);
/// An update with more events, or with more data to scan, is sampled.
const UPDATE_EVENTS_MAX: usize = 500;
const UPDATE_SCAN_BYTES_MAX: u64 = 32 << 20;
/// Maximum sessions of one master. They share the endpoint's limit of long requests with Lambda's `Invoke`.
const SESSIONS_MAX: usize = 64;

struct Sessions(Arc<Semaphore>);

impl Default for Sessions {
    fn default() -> Self {
        Self(Arc::new(Semaphore::new(SESSIONS_MAX)))
    }
}

struct Session {
    _permit: OwnedSemaphorePermit,
    master: MasterContext,
    /// The ARN and the criteria of each group, by UID.
    groups: BTreeMap<String, (String, Arc<Criteria>)>,
    follower: Follower,
    ends_at: Instant,
}

impl Streaming<op::StartLiveTail> for Api {
    const FIELDS: &'static [&'static str] =
        &["logGroupIdentifiers", "logStreamNames", "logStreamNamePrefixes", "logEventFilterPattern"];

    fn access(view: &View<'_>, input: &StartLiveTailRequest) -> Result<Vec<Access>, Error> {
        input
            .log_group_identifiers
            .iter()
            .map(|identifier| on_group(view, identified(view, identifier)?))
            .collect()
    }

    async fn open(
        &self,
        context: &Context,
        input: &StartLiveTailRequest,
    ) -> Result<Events<StartLiveTailResponseStream>, Error> {
        let pattern = Pattern::parse(input.log_event_filter_pattern.as_deref().unwrap_or_default())?;
        let names = input.log_stream_names.clone().unwrap_or_default();
        let prefixes = input.log_stream_name_prefixes.clone().unwrap_or_default();
        let selectors = usize::from(!names.is_empty()) + usize::from(!prefixes.is_empty());
        if selectors > usize::from(input.log_group_identifiers.len() == 1) {
            return Err(Error::invalid(
                "Specify either logStreamNames or logStreamNamePrefixes, and only with one log group.",
            ));
        }
        let master = context.master.clone();
        let permit = Arc::clone(&master.local::<Sessions>().0).try_acquire_owned().map_err(|_| {
            let message = format!(
                "A master serves at most {SESSIONS_MAX} Live Tail sessions. Close one, or retry later."
            );
            Error::new(code::LIMIT_EXCEEDED, message)
        })?;
        let groups = read(&master, Consistency::Linearizable, |view| {
            let select = |identifier: &String| {
                let group = Group::find(view, identified(view, identifier)?)?;
                let uid = group.uid.clone();
                let arn = arn(view, &group.name);
                let criteria = Criteria {
                    group,
                    names: names.clone(),
                    prefixes: prefixes.clone(),
                    pattern: pattern.clone(),
                };
                Ok((uid, (arn, Arc::new(criteria))))
            };
            input.log_group_identifiers.iter().map(select).collect::<Result<BTreeMap<_, _>, Error>>()
        })
        .await?;
        let start = LiveTailSessionStart {
            log_event_filter_pattern: input.log_event_filter_pattern.clone(),
            log_group_identifiers: Some(groups.values().map(|(arn, _)| arn.clone()).collect()),
            log_stream_name_prefixes: input.log_stream_name_prefixes.clone(),
            log_stream_names: input.log_stream_names.clone(),
            request_id: None,
            session_id: Some(format!("{:032x}", rand::random::<u128>())),
        };
        let session = Session {
            _permit: permit,
            follower: LOGS.follow(&master),
            master,
            groups,
            ends_at: Instant::now() + SESSION_TIME,
        };
        let updates = stream::try_unfold(session, |mut session| async move {
            sleep(UPDATE_INTERVAL).await;
            if Instant::now() >= session.ends_at {
                return Err(Error::new(
                    code::SESSION_TIMEOUT,
                    "The session has reached its limit of three hours.",
                ));
            }
            let update =
                session.update().await.map_err(|error| Error::new(code::SESSION_STREAMING, error.message))?;
            Ok(Some((
                StartLiveTailResponseStream { session_start: None, session_update: Some(update) },
                session,
            )))
        });
        let start = StartLiveTailResponseStream { session_start: Some(start), session_update: None };
        Ok(stream::iter([Ok(start)]).chain(updates).boxed())
    }
}

impl Session {
    async fn update(&mut self) -> Result<LiveTailSessionUpdate, Error> {
        // Fails on a master that has lost its quorum, which would otherwise report that there are no events.
        read(&self.master, Consistency::Linearizable, |_| Ok::<_, Error>(())).await?;
        let mut blocks = self.follower.poll(&self.master, |uid| self.groups.contains_key(uid));
        let count = blocks.len();
        let mut scan_bytes = 0;
        blocks.retain(|block| {
            scan_bytes += block.raw_bytes();
            scan_bytes <= UPDATE_SCAN_BYTES_MAX
        });
        let mut is_sampled = self.follower.has_missed() || blocks.len() < count;
        let mut results = Vec::new();
        for (uid, (arn, criteria)) in &self.groups {
            let own: Vec<_> = blocks.iter().filter(|block| block.partition() == uid).cloned().collect();
            let mut found =
                Found::new(EventId::first_at(0)..EventId::first_at(u64::MAX), false, UPDATE_EVENTS_MAX);
            found.scan(&self.master, criteria, &own).await?;
            is_sampled |= found.is_truncated;
            results.extend(found.events.into_iter().map(|(id, event)| LiveTailSessionLogEvent {
                ingestion_time: long(event.ingested_at_ms),
                log_group_identifier: Some(arn.clone()),
                log_stream_name: Some(event.stream.to_string()),
                message: Some(event.message),
                timestamp: long(id.timestamp_ms),
            }));
        }
        results.sort_by_key(|event| event.timestamp);
        is_sampled |= results.len() > UPDATE_EVENTS_MAX;
        results.truncate(UPDATE_EVENTS_MAX);
        let metadata = LiveTailSessionMetadata { sampled: Some(is_sampled) };
        Ok(LiveTailSessionUpdate { session_metadata: Some(metadata), session_results: Some(results) })
    }
}
