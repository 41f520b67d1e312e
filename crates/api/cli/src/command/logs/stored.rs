//! Reads the logs that the masters store, which outlive their tasks and instances.

use crate::error::Error;
use crate::invoke::{Invoker, text};
use barque_proto::agent::v1::LogLine;
use jiff::Timestamp;
use serde_json::{Value, json};
use std::collections::{BTreeMap, VecDeque};

/// How far each poll reaches back, because events arrive later than their timestamps.
const LATE_EVENTS_MS: u64 = 15_000;
/// The length of a task ID.
const TASK_ID_LENGTH: usize = 32;

/// Some streams of a log group.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Source {
    pub(super) group: String,
    pub(super) streams: Streams,
}

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Streams {
    All,
    Prefix(String),
    Named(String),
}

/// Selects the events of a source.
#[derive(Debug, Clone, Default)]
pub(super) struct Query {
    pub(super) pattern: Option<String>,
    pub(super) since_ms: u64,
    /// The number of most recent events of each stream; 0 for all.
    pub(super) tail: u32,
    pub(super) follow: bool,
}

/// The events of one source, oldest first.
pub(super) struct Reader {
    invoker: Invoker,
    query: Query,
    /// The input of the next `FilterLogEvents` call.
    input: Value,
    has_more: bool,
    events: VecDeque<Value>,
    /// The timestamps of the events that a later poll returns again, by event ID.
    seen: BTreeMap<String, u64>,
    /// The start time of the next poll.
    next_start_ms: u64,
}

impl Reader {
    pub(super) fn new(invoker: Invoker, source: &Source, query: Query) -> Self {
        let mut input = json!({"logGroupName": source.group, "startTime": query.since_ms});
        match &source.streams {
            Streams::All => {}
            Streams::Prefix(prefix) => input["logStreamNamePrefix"] = json!(prefix),
            Streams::Named(name) => input["logStreamNames"] = json!([name]),
        }
        if let Some(pattern) = &query.pattern {
            input["filterPattern"] = json!(pattern);
        }
        let events = VecDeque::new();
        let seen = BTreeMap::new();
        let next_start_ms = next_start_ms(&query);
        Self { invoker, query, input, has_more: true, events, seen, next_start_ms }
    }

    /// Returns the next line with the label of its task, or `None` after the last stored one.
    pub(super) async fn next(&mut self) -> Result<Option<(String, LogLine)>, Error> {
        // The tail is known only after the last page.
        while self.has_more && (self.events.is_empty() || self.query.tail > 0) {
            self.fetch().await?;
        }
        Ok(self.events.pop_front().map(|event| line(&event)))
    }

    /// Makes [`Self::next`] return the lines that have been stored since it returned `None`.
    pub(super) fn poll_again(&mut self) {
        let start_ms = std::mem::replace(&mut self.next_start_ms, next_start_ms(&self.query));
        self.seen.retain(|_, at_ms| *at_ms >= start_ms);
        (self.input["startTime"], self.has_more, self.query.tail) = (json!(start_ms), true, 0);
    }

    async fn fetch(&mut self) -> Result<(), Error> {
        let mut page = self.invoker.call("logs:FilterLogEvents", self.input.clone()).await?;
        self.input["nextToken"] = page["nextToken"].take();
        self.has_more = !self.input["nextToken"].is_null();
        for event in page["events"].as_array_mut().map(std::mem::take).unwrap_or_default() {
            let id = text(&event["eventId"]);
            let at_ms = event["timestamp"].as_u64().unwrap_or_default();
            if self.seen.contains_key(&id) {
                continue;
            }
            if self.query.follow && at_ms >= self.next_start_ms {
                self.seen.insert(id, at_ms);
            }
            self.events.push_back(event);
        }
        if self.query.tail > 0 {
            keep_tails(&mut self.events, self.query.tail);
        }
        Ok(())
    }
}

fn next_start_ms(query: &Query) -> u64 {
    let now_ms = u64::try_from(Timestamp::now().as_millisecond()).unwrap_or_default();
    now_ms.saturating_sub(LATE_EVENTS_MS).max(query.since_ms)
}

/// Keeps the last `tail` events of each stream.
fn keep_tails(events: &mut VecDeque<Value>, tail: u32) {
    let mut remaining: BTreeMap<String, u32> = BTreeMap::new();
    for event in events.iter() {
        *remaining.entry(text(&event["logStreamName"])).or_default() += 1;
    }
    events.retain(|event| {
        let count = remaining.entry(text(&event["logStreamName"])).or_default();
        *count -= 1;
        *count < tail
    });
}

/// Returns the container and the task in a stream name of the form `PREFIX/CONTAINER/TASK`.
pub(super) fn container_and_task(stream: &str) -> Option<(&str, &str)> {
    let mut parts = stream.rsplit('/');
    let task = parts.next().filter(|task| task.len() == TASK_ID_LENGTH)?;
    Some((parts.next()?, task))
}

fn line(event: &Value) -> (String, LogLine) {
    let stream = text(&event["logStreamName"]);
    let (container, label) = match container_and_task(&stream) {
        Some((container, task)) => (container.to_owned(), crate::output::short(task)),
        None => (String::new(), stream),
    };
    let at_ms = event["timestamp"].as_u64().unwrap_or_default();
    (label, LogLine { container, at_ms, line: text(&event["message"]).into(), ..LogLine::default() })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tail_applies_to_each_stream() {
        let event = |text: &str| json!({"logStreamName": text[..1], "message": text});
        let mut events = ["a1", "b1", "a2", "a3"].map(event).into();
        keep_tails(&mut events, 2);
        assert_eq!(events, ["b1", "a2", "a3"].map(event));
    }
}
