//! `GetLogEvents` and `FilterLogEvents`.
//!
//! A token is a direction and a point between two IDs, so it is valid on every master and across compaction.

use barque_context::Consistency;
use barque_service_kit::{Access, Action, Context, Error, View, read};

use super::EventId;
use super::search::{Criteria, Event, Found};
use crate::access::{on_group, on_stream, requested};
use crate::pattern::Pattern;
use crate::shapes::{
    FilterLogEventsRequest, FilterLogEventsResponse, FilteredLogEvent, GetLogEventsRequest,
    GetLogEventsResponse, OutputLogEvent, op,
};
use crate::stored::{Group, Stream};
use crate::{Api, long};

const LIMIT_MAX: usize = 10_000;
/// Maximum number of streams with a prefix by whose UIDs a search skips blocks.
const KEYS_MAX: usize = 100;

/// A forward token continues at `cut`, and a backward token below it.
#[derive(Clone, Copy)]
struct Token {
    is_backward: bool,
    cut: EventId,
}

impl Token {
    fn parse(text: &str) -> Result<Self, Error> {
        let parsed = text.split_once('/').filter(|(direction, _)| matches!(*direction, "b" | "f"));
        let token = parsed.and_then(|(direction, cut)| {
            Some(Self { is_backward: direction == "b", cut: EventId::parse(cut)? })
        });
        token.ok_or_else(|| Error::invalid("The specified nextToken is invalid."))
    }

    fn format(is_backward: bool, cut: EventId) -> Option<String> {
        Some(format!("{}/{cut}", if is_backward { 'b' } else { 'f' }))
    }
}

/// The members that select a page.
struct Request {
    start_ms: u64,
    /// Exclusive.
    end_ms: u64,
    token: Option<Token>,
    is_backward: bool,
    limit: usize,
}

impl Request {
    fn new(
        start: Option<i64>,
        end: Option<i64>,
        token: Option<&str>,
        is_backward: bool,
        limit: Option<i32>,
    ) -> Result<Self, Error> {
        let token = token.map(Token::parse).transpose()?;
        Ok(Self {
            start_ms: start.map_or(0, i64::unsigned_abs),
            end_ms: end.map_or(u64::MAX, i64::unsigned_abs),
            token,
            is_backward: token.map_or(is_backward, |token| token.is_backward),
            limit: limit.and_then(|limit| limit.try_into().ok()).unwrap_or(LIMIT_MAX),
        })
    }

    fn empty_page(&self, group: &Group, now_ms: u64) -> Found {
        let start_ms = self.start_ms.max(group.expires_before_ms(now_ms));
        let mut range = EventId::first_at(start_ms)..EventId::first_at(self.end_ms);
        match self.token {
            Some(Token { is_backward: true, cut }) => range.end = range.end.min(cut),
            Some(Token { is_backward: false, cut }) => range.start = range.start.max(cut),
            None => {}
        }
        Found::new(range, self.is_backward, self.limit)
    }
}

impl Action<op::GetLogEvents> for Api {
    // Nothing is masked, because there are no data protection policies.
    const FIELDS: &'static [&'static str] = &[
        "logGroupName",
        "logGroupIdentifier",
        "logStreamName",
        "startTime",
        "endTime",
        "nextToken",
        "limit",
        "startFromHead",
        "unmask",
    ];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &GetLogEventsRequest) -> Result<Vec<Access>, Error> {
        let group = requested(view, input.log_group_name.as_ref(), input.log_group_identifier.as_ref())?;
        Ok(vec![on_stream(view, group, &input.log_stream_name)?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &GetLogEventsRequest,
    ) -> Result<GetLogEventsResponse, Error> {
        let token = input.next_token.as_deref();
        let is_backward = input.start_from_head != Some(true);
        let request = Request::new(input.start_time, input.end_time, token, is_backward, input.limit)?;
        let (mut found, group, stream) = read(&context.master, Consistency::Linearizable, |view| {
            let name = requested(view, input.log_group_name.as_ref(), input.log_group_identifier.as_ref())?;
            let group = Group::find(view, name)?;
            let stream = Stream::find(view, &group, &input.log_stream_name)?;
            Ok::<_, Error>((request.empty_page(&group, view.now().0), group, stream))
        })
        .await?;
        let criteria =
            Criteria { group, names: vec![stream.name], prefixes: Vec::new(), pattern: Pattern::default() };
        found.search(&context.master, criteria, &[stream.uid]).await?;
        // Without events, both tokens stay where they were. That is how clients detect the end of the stream.
        let resumed = found.is_truncated.then(|| found.far_end());
        let unmoved =
            resumed.or(request.token.map(|token| token.cut)).unwrap_or(EventId::first_at(request.start_ms));
        let first = found.events.keys().next().map_or(unmoved, |id| *id);
        let after_last = found.events.keys().next_back().map_or(unmoved, |id| id.successor());
        let describe = |(id, event): (EventId, Event)| OutputLogEvent {
            ingestion_time: long(event.ingested_at_ms),
            message: Some(event.message),
            timestamp: long(id.timestamp_ms),
        };
        Ok(GetLogEventsResponse {
            events: Some(found.events.into_iter().map(describe).collect()),
            next_backward_token: Token::format(true, first),
            next_forward_token: Token::format(false, after_last),
        })
    }
}

impl Action<op::FilterLogEvents> for Api {
    // AWS always interleaves.
    const FIELDS: &'static [&'static str] = &[
        "logGroupName",
        "logGroupIdentifier",
        "logStreamNames",
        "logStreamNamePrefix",
        "startTime",
        "endTime",
        "filterPattern",
        "nextToken",
        "limit",
        "startFromHead",
        "interleaved",
        "unmask",
    ];
    const IS_AUDITED: bool = false;

    fn access(view: &View<'_>, input: &FilterLogEventsRequest) -> Result<Vec<Access>, Error> {
        Ok(vec![on_group(
            view,
            requested(view, input.log_group_name.as_ref(), input.log_group_identifier.as_ref())?,
        )?])
    }

    async fn run(
        &self,
        context: &Context,
        input: &FilterLogEventsRequest,
    ) -> Result<FilterLogEventsResponse, Error> {
        let token = input.next_token.as_deref();
        let is_backward = input.start_from_head == Some(false);
        let end = input.end_time.map(|inclusive| inclusive.saturating_add(1));
        let request = Request::new(input.start_time, end, token, is_backward, input.limit)?;
        let pattern = Pattern::parse(input.filter_pattern.as_deref().unwrap_or_default())?;
        let names = input.log_stream_names.clone().unwrap_or_default();
        let prefixes = Vec::from_iter(input.log_stream_name_prefix.clone());
        if !names.is_empty() && !prefixes.is_empty() {
            return Err(Error::invalid("logStreamNames and logStreamNamePrefix are mutually exclusive."));
        }
        let (mut found, criteria, keys) = read(&context.master, Consistency::Linearizable, |view| {
            let name = requested(view, input.log_group_name.as_ref(), input.log_group_identifier.as_ref())?;
            let criteria = Criteria { group: Group::find(view, name)?, names, prefixes, pattern };
            let keys = keys(view, &criteria)?;
            Ok::<_, Error>((request.empty_page(&criteria.group, view.now().0), criteria, keys))
        })
        .await?;
        if let Some(keys) = keys {
            found.search(&context.master, criteria, &keys).await?;
        }
        let next_token = Token::format(request.is_backward, found.far_end()).filter(|_| found.is_truncated);
        let describe = |(id, event): (EventId, Event)| FilteredLogEvent {
            event_id: Some(id.to_string()),
            ingestion_time: long(event.ingested_at_ms),
            log_stream_name: Some(event.stream.to_string()),
            message: Some(event.message),
            timestamp: long(id.timestamp_ms),
        };
        let mut events: Vec<_> = found.events.into_iter().map(describe).collect();
        if request.is_backward {
            events.reverse();
        }
        Ok(FilterLogEventsResponse {
            events: Some(events),
            next_token,
            searched_log_streams: Some(Vec::new()),
        })
    }
}

/// Returns the UIDs of the selected streams, an empty list if there are too many, or `None` if there are none.
fn keys(
    view: &View<'_>,
    Criteria { group, names, prefixes, .. }: &Criteria,
) -> Result<Option<Vec<u64>>, Error> {
    let mut keys = Vec::new();
    for name in names {
        keys.extend(Stream::get(view, group, name)?.map(|stream| stream.uid));
    }
    for prefix in prefixes {
        for stream in view.list::<Stream>(&group.child_id(prefix), None).take(KEYS_MAX + 1) {
            keys.push(stream?.uid);
        }
    }
    let is_unknown = keys.len() > KEYS_MAX || names.is_empty() && prefixes.is_empty();
    Ok(if is_unknown { Some(Vec::new()) } else { Some(keys).filter(|keys| !keys.is_empty()) })
}
