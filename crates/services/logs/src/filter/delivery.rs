//! Collects the events that match subscriptions, and passes them to the outbox at a bounded rate.

use barque_aws_protocol::shape::Blob;
use barque_context::{Consistency, MasterContext};
use barque_outbox::{Authority, Payload, Target};
use barque_service_kit::{Code, Error, Resource, View, read, transact};
use flate2::Compression;
use flate2::write::GzEncoder;
use futures::future::join_all;
use serde_json::json;
use std::collections::{BTreeMap, VecDeque};
use std::io::Write as _;
use std::sync::Arc;

use super::subscription::source_arn;
use crate::append::Appended;
use crate::event::EventId;
use crate::pattern::Pattern;
use crate::status::{Counter, report};
use crate::stored::Subscription;
use crate::{blocking, caller};

/// Maximum number of invocations per pass, each of which costs writes to the Raft log.
const PAYLOADS_PER_PASS_MAX: usize = 20;
/// A payload ends with the event that takes it to this size before compression.
const PAYLOAD_BYTES: usize = 256 << 10;
/// Maximum size of the waiting events of one subscription, and of all.
const SUBSCRIPTION_BYTES_MAX: usize = 8 << 20;
const PENDING_BYTES_MAX: usize = 32 << 20;
const EVENT_OVERHEAD_BYTES: usize = 100;

/// Events of one stream for one subscription.
pub(super) struct Matched {
    subscription: Arc<Subscription>,
    stream: String,
    events: Vec<(EventId, String)>,
}

pub(super) fn select<'a>(
    batches: impl Iterator<Item = &'a Arc<Appended>>,
    subscription: Subscription,
) -> Result<Vec<Matched>, Error> {
    let pattern = Pattern::parse(&subscription.pattern)?;
    let subscription = Arc::new(subscription);
    let select = |batch: &Arc<Appended>| {
        let events = batch.iter().filter(|(_, message)| pattern.matches(message));
        let events = events.map(|(id, message)| (id, message.to_owned())).collect();
        Matched { subscription: Arc::clone(&subscription), stream: batch.events.stream.clone(), events }
    };
    Ok(batches.map(select).filter(|matched| !matched.events.is_empty()).collect())
}

fn size_bytes(events: &[(EventId, String)]) -> usize {
    events.iter().map(|(_, message)| message.len() + EVENT_OVERHEAD_BYTES).sum()
}

/// The events that wait for delivery. Subscriptions take turns, and so do the streams of each.
#[derive(Default)]
pub(super) struct Pending {
    /// The streams of each subscription, by its ID.
    queues: BTreeMap<String, Streams>,
    turns: VecDeque<String>,
    size_bytes: usize,
}

#[derive(Default)]
struct Streams {
    matched: BTreeMap<String, Matched>,
    turns: VecDeque<String>,
    size_bytes: usize,
}

impl Pending {
    pub(super) fn is_empty(&self) -> bool {
        self.turns.is_empty()
    }

    pub(super) fn extend(&mut self, master: &MasterContext, all: Vec<Matched>) {
        for matched in all {
            let queued_bytes =
                self.queues.get(&matched.subscription.id()).map_or(0, |streams| streams.size_bytes);
            if queued_bytes < SUBSCRIPTION_BYTES_MAX && self.size_bytes < PENDING_BYTES_MAX {
                self.push(matched);
            } else {
                let cause = "events match a subscription faster than they can be delivered";
                report(
                    master,
                    Counter::NotDelivered,
                    matched.events.len(),
                    &matched.subscription.group,
                    cause,
                );
            }
        }
    }

    fn push(&mut self, Matched { subscription, stream, events }: Matched) {
        let streams = self.queues.entry(subscription.id()).or_insert_with(|| {
            self.turns.push_back(subscription.id());
            Streams::default()
        });
        self.size_bytes += size_bytes(&events);
        streams.size_bytes += size_bytes(&events);
        let queued = streams.matched.entry(stream.clone()).or_insert_with(|| {
            streams.turns.push_back(stream.clone());
            Matched { subscription, stream, events: Vec::new() }
        });
        queued.events.extend(events);
    }

    /// Removes the events of the next payload.
    fn pop(&mut self) -> Option<Matched> {
        let id = self.turns.pop_front()?;
        let streams = self.queues.get_mut(&id)?;
        let mut next = streams.matched.remove(&streams.turns.pop_front()?)?;
        streams.size_bytes -= size_bytes(&next.events);
        self.size_bytes -= size_bytes(&next.events);
        if streams.turns.is_empty() {
            self.queues.remove(&id);
        } else {
            self.turns.push_back(id);
        }
        let mut payload_bytes = 0;
        let excess = next.events.iter().position(|(_, message)| {
            payload_bytes += message.len() + EVENT_OVERHEAD_BYTES;
            payload_bytes >= PAYLOAD_BYTES
        });
        if let Some(last) = excess.filter(|last| last + 1 < next.events.len()) {
            let subscription = Arc::clone(&next.subscription);
            let stream = next.stream.clone();
            self.push(Matched { subscription, stream, events: next.events.split_off(last + 1) });
        }
        Some(next)
    }

    /// After a failure, the events wait for the next pass.
    pub(super) async fn deliver(&mut self, master: &MasterContext) {
        let batch: Vec<_> =
            std::iter::from_fn(|| self.pop()).take(PAYLOADS_PER_PASS_MAX).map(Arc::new).collect();
        if batch.is_empty() {
            return;
        }
        match queue(master, &batch).await {
            Ok(refused) => {
                report(master, Counter::NotDelivered, refused, "", "the queue of a function is full")
            }
            Err(error) => {
                tracing::debug!(%error, "failed to queue the events of subscriptions; retrying");
                batch.into_iter().filter_map(Arc::into_inner).for_each(|matched| self.push(matched));
            }
        }
    }
}

/// Returns the subscription as it is now and its source ARN, or `None` if it has been deleted.
fn current(view: &View<'_>, matched: &Matched) -> Result<Option<(Subscription, String)>, Error> {
    let current = view.get::<Subscription>(&matched.subscription.id())?;
    Ok(current.map(|current| (current.value, source_arn(view, &matched.subscription.group))))
}

fn target((subscription, source_arn): &(Subscription, String)) -> Target<'_> {
    let authority = Authority::Service { name: &subscription.principal, source_arn: source_arn.clone() };
    Target::function(&subscription.destination_arn, authority)
}

/// Adds one delivery for each element of `batch`. Returns the number of events for which there was no room.
async fn queue(master: &MasterContext, batch: &[Arc<Matched>]) -> Result<usize, Error> {
    let payloads = join_all(batch.iter().map(|matched| payload(master, Arc::clone(matched)))).await;
    let payloads = payloads.into_iter().collect::<Result<Vec<_>, _>>()?;
    transact(master, &caller(), |tx| {
        let mut refused = 0;
        for (matched, payload) in batch.iter().zip(&payloads) {
            let Some(current) = current(tx, matched)? else { continue };
            let queued =
                payload.as_ref().map(|payload| barque_outbox::deliver(tx, &target(&current), payload));
            if queued.transpose()? != Some(true) {
                refused += matched.events.len();
            }
        }
        Ok(refused)
    })
    .await
}

/// Returns `None` instead of storing a payload that no delivery would use.
async fn payload(master: &MasterContext, matched: Arc<Matched>) -> Result<Option<Payload>, Error> {
    let subscription = read(master, Consistency::Stale, |view| current(view, &matched)).await?;
    let Some(subscription) = subscription else { return Ok(None) };

    let owner = master.scope().account.clone();
    let encoded = blocking(move || encode(&owner, &matched)).await?;
    let encoded =
        encoded.map_err(|error| Error::new(Code::Internal, format!("Failed to compress events: {error}")))?;

    if !barque_outbox::admit(master, &target(&subscription).queue, encoded.len()).await? {
        return Ok(None);
    }
    Ok(Some(Payload::store(master, encoded).await?))
}

fn encode(owner: &str, Matched { subscription, stream, events }: &Matched) -> std::io::Result<String> {
    let event = |(id, message): &(EventId, String)| json!({"id": id.to_string(), "timestamp": id.timestamp_ms, "message": message});
    let data = json!({
        "messageType": "DATA_MESSAGE",
        "owner": owner,
        "logGroup": subscription.group,
        "logStream": stream,
        "subscriptionFilters": [subscription.name],
        "logEvents": events.iter().map(event).collect::<Vec<_>>(),
    });
    let mut encoder = GzEncoder::new(Vec::new(), Compression::fast());
    encoder.write_all(data.to_string().as_bytes())?;
    Ok(json!({"awslogs": {"data": Blob(encoder.finish()?).to_base64()}}).to_string())
}
