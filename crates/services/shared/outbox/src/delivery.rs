//! Calls that the leader makes, with bounded retries.

use barque_service_kit::{IndexEntry, Resource, StoreError, Transaction, View};

use crate::budget::LARGE_INDEX;
use crate::payload::{Content, Payload};
use crate::stored::Delivery;

/// The index of deliveries by their queue.
pub const QUEUE_INDEX: &str = "queue";
/// The index of deliveries by the blob that holds their payload.
pub const BLOB_INDEX: &str = "blob";
/// Maximum number of deliveries in one queue.
pub const QUEUE_LENGTH_MAX: usize = 1000;
/// Beyond this total, queues are limited to [`CONGESTED_LENGTH_MAX`], so that dead targets leave room for others.
const CONGESTION_THRESHOLD: u64 = 10_000;
const CONGESTED_LENGTH_MAX: usize = 20;

/// The identity with which a target is called. It is authorized at each attempt.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Authority<'a> {
    /// A service principal, which the target's resource policy must allow.
    Service {
        /// The service principal, such as `logs.amazonaws.com`.
        name: &'a str,
        /// The resource that the service acts for.
        source_arn: String,
    },
    /// A role that a service principal assumes.
    Role {
        /// The service principal that the role must trust.
        service: &'a str,
        /// The role.
        role_arn: String,
        /// The resource that the service acts for.
        source_arn: String,
    },
    /// The call was authorized before it was queued.
    Granted,
}

/// When a delivery is given up.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Retry {
    /// Maximum number of retries.
    pub attempts_max: u32,
    /// Maximum time from the first attempt to the last.
    pub age_ms_max: u64,
    /// Maximum number of retries after a function has run and failed.
    pub function_errors_max: u32,
}

impl Default for Retry {
    fn default() -> Self {
        Self { attempts_max: 185, age_ms_max: 6 * 3_600_000, function_errors_max: 2 }
    }
}

/// The receiver of a delivery.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Target<'a> {
    /// The ARN of the resource to call.
    pub arn: String,
    /// The name of the queue. Queues are bounded and served independently.
    pub queue: String,
    /// The caller.
    pub authority: Authority<'a>,
    /// The limits of retries.
    pub retry: Retry,
    /// Settings of the call as JSON. A function has none.
    pub parameters: String,
    /// The delay before the first attempt.
    pub delay_ms: u64,
}

impl<'a> Target<'a> {
    /// Describes a Lambda function. Each source has its own queue for it.
    #[must_use]
    pub fn function(arn: impl Into<String>, authority: Authority<'a>) -> Self {
        let arn = arn.into();
        let queue = match &authority {
            Authority::Service { source_arn, .. } | Authority::Role { source_arn, .. } => {
                format!("{arn} {source_arn}")
            }
            Authority::Granted => arn.clone(),
        };
        Self { arn, queue, authority, retry: Retry::default(), parameters: String::new(), delay_ms: 0 }
    }

    /// Describes an SNS topic. `parameters` are members of `Publish`, and the payload is its `Message`.
    #[must_use]
    pub fn topic(arn: impl Into<String>, authority: Authority<'a>, parameters: &serde_json::Value) -> Self {
        Self { parameters: parameters.to_string(), ..Self::function(arn, authority) }
    }
}

/// Returns whether a queue accepts no more deliveries.
pub(crate) fn is_full(view: &View<'_>, queue: &str) -> bool {
    let total = view.total::<Delivery>();
    let length_max = if total < CONGESTION_THRESHOLD { QUEUE_LENGTH_MAX } else { CONGESTED_LENGTH_MAX };
    total >= Delivery::QUOTA.into() || view.count::<Delivery>(QUEUE_INDEX, queue, length_max) == length_max
}

/// Queues a call of `target`, which is made at least once after the transaction commits. Returns `false`, and
/// writes nothing, if the target's queue is full.
///
/// # Errors
///
/// Returns an error if the store is full.
pub fn deliver(tx: &mut Transaction<'_>, target: &Target<'_>, payload: &Payload) -> Result<bool, StoreError> {
    deliver_in_generation(tx, target, payload, 0)
}

/// Like [`deliver`], and records the generation of the queue's owner.
///
/// # Errors
///
/// Returns an error if the store is full.
pub fn deliver_in_generation(
    tx: &mut Transaction<'_>,
    target: &Target<'_>,
    payload: &Payload,
    generation: u64,
) -> Result<bool, StoreError> {
    if is_full(tx, &target.queue) {
        return Ok(false);
    }
    let due_at_ms = tx.now().0.saturating_add(target.delay_ms);
    let mut delivery = Delivery {
        id: crate::next_id::<Delivery>(tx),
        queue: target.queue.clone(),
        target_arn: target.arn.clone(),
        parameters: target.parameters.clone(),
        due_at_ms,
        expires_at_ms: due_at_ms.saturating_add(target.retry.age_ms_max),
        retries_max: target.retry.attempts_max,
        function_errors_max: target.retry.function_errors_max,
        generation,
        ..Delivery::default()
    };
    (delivery.service, delivery.role_arn, delivery.source_arn) = match target.authority.clone() {
        Authority::Service { name, source_arn } => (name.to_owned(), String::new(), source_arn),
        Authority::Role { service, role_arn, source_arn } => (service.to_owned(), role_arn, source_arn),
        Authority::Granted => Default::default(),
    };
    match &payload.0 {
        Content::Inline(bytes) => delivery.payload.clone_from(bytes),
        Content::Blob { name, size_bytes } => {
            delivery.blob.clone_from(name);
            delivery.blob_bytes = *size_bytes;
        }
    }
    tx.put(&delivery)?;
    Ok(true)
}

impl Resource for Delivery {
    const KIND: &'static str = "events:delivery";
    const QUOTA: u32 = 25_000;

    fn id(&self) -> String {
        self.id.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let mut entries = vec![IndexEntry::new(QUEUE_INDEX, &self.queue)];
        if !self.blob.is_empty() {
            entries
                .extend([IndexEntry::new(BLOB_INDEX, &self.blob), IndexEntry::new(LARGE_INDEX, LARGE_INDEX)]);
        }
        entries
    }
}
