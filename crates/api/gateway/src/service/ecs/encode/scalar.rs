//! Numbers, times, texts, tags and failures.

use barque_model::{Tag, Timestamp};
use barque_operations::Failure;

use crate::service::ecs::shapes;

/// Seconds with a fraction.
pub(in crate::service::ecs) fn time(at: Timestamp) -> f64 {
    // Milliseconds since 1970 are exact in a double for a quarter of a million years.
    #[expect(clippy::cast_precision_loss, reason = "see above")]
    let milliseconds = at.0 as f64;
    milliseconds / 1000.0
}

/// A count on the wire, where it has 31 bits.
pub(in crate::service::ecs) fn count(number: u32) -> Option<i32> {
    Some(i32::try_from(number).unwrap_or(i32::MAX))
}

/// A version on the wire, where it has 63 bits.
pub(in crate::service::ecs) fn version(number: u64) -> Option<i64> {
    Some(i64::try_from(number).unwrap_or(i64::MAX))
}

/// Text that is absent when empty.
pub(in crate::service::ecs) fn text(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// A list of texts that is absent when empty.
pub(in crate::service::ecs) fn texts(texts: &[String]) -> Option<Vec<String>> {
    (!texts.is_empty()).then(|| texts.to_vec())
}

/// Tags, when the caller asked for them.
pub(in crate::service::ecs) fn tags(tags: &[Tag], asked: bool) -> Option<Vec<shapes::Tag>> {
    let tag = |tag: &Tag| shapes::Tag { key: Some(tag.key.clone()), value: Some(tag.value.clone()) };
    asked.then(|| tags.iter().map(tag).collect())
}

/// `failures[]`.
pub(in crate::service::ecs) fn failures(failures: Vec<Failure>) -> Option<Vec<shapes::Failure>> {
    let failure = |failure: Failure| shapes::Failure {
        arn: text(&failure.arn),
        reason: text(&failure.reason),
        detail: text(&failure.detail),
    };
    Some(failures.into_iter().map(failure).collect())
}
