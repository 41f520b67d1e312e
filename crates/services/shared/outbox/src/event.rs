//! Events for the default event bus.

use barque_model::{Scope, Timestamp};
use barque_service_kit::{Resource, StoreError, Transaction};
use serde_json::{Value, json};

use crate::stored::{PendingEvent, Subscription};

/// Maximum size of an event that a service publishes.
const EVENT_BYTES_MAX: usize = 64 << 10;

/// The members of an event that its producer chooses.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Event<'a> {
    /// The producer, such as `aws.cloudwatch`.
    pub source: &'a str,
    /// The type, such as `CloudWatch Alarm State Change`.
    pub detail_type: &'a str,
    /// The ARNs of the resources that the event concerns.
    pub resources: Vec<String>,
    /// A JSON object.
    pub detail: Value,
}

impl Event<'_> {
    /// Returns the event in EventBridge's format.
    #[must_use]
    pub fn into_document(self, scope: &Scope, id: &str, time: Timestamp) -> Value {
        json!({
            "version": "0",
            "id": id,
            "detail-type": self.detail_type,
            "source": self.source,
            "account": scope.account,
            "time": format_time(time.0 - time.0 % 1000),
            "region": scope.region,
            "resources": self.resources,
            "detail": self.detail,
        })
    }
}

/// Formats a time in RFC 3339 and UTC, with milliseconds unless they are zero.
#[must_use]
pub fn format_time(time_ms: u64) -> String {
    let time =
        i64::try_from(time_ms).ok().and_then(|time_ms| jiff::Timestamp::from_millisecond(time_ms).ok());
    let precision = if time_ms.is_multiple_of(1000) { 0 } else { 3 };
    format!("{:.precision$}", time.unwrap_or(jiff::Timestamp::MAX))
}

/// Publishes an event on the default bus when the transaction commits. The event is dropped with a warning if it is
/// too large or too many events are waiting.
///
/// # Errors
///
/// Returns an error if the store is full.
pub fn publish(tx: &mut Transaction<'_>, event: Event<'_>) -> Result<(), StoreError> {
    if tx.total::<Subscription>() == 0 {
        return Ok(());
    }
    let source = event.source;
    let detail_type = event.detail_type;
    let id = tx.uuid();
    let document = event.into_document(tx.scope(), &id, tx.now()).to_string();
    let size_bytes = document.len();
    let waiting = tx.total::<PendingEvent>();
    if size_bytes > EVENT_BYTES_MAX || waiting >= PendingEvent::QUOTA.into() {
        tracing::warn!(source, detail_type, size_bytes, waiting, "dropped an event that exceeds a limit");
        return Ok(());
    }
    let id = crate::next_id::<PendingEvent>(tx);
    tx.put(&PendingEvent { id, document })
}

impl Resource for Subscription {
    const KIND: &'static str = barque_replica::FEED_SUBSCRIPTION_KIND;

    fn id(&self) -> String {
        "default".to_owned()
    }
}

impl Resource for PendingEvent {
    const KIND: &'static str = "events:pending-event";
    const QUOTA: u32 = 10_000;

    fn id(&self) -> String {
        self.id.clone()
    }
}
