//! Encodes numbers, timestamps, strings, tags and failures.

use barque_model::{Tag, Timestamp};
use barque_operations::Failure;

use crate::shapes;

/// Encodes a timestamp as fractional seconds.
pub(crate) fn time(at: Timestamp) -> f64 {
    // Unix milliseconds are exact in an `f64` for about 285,000 years.
    #[expect(clippy::cast_precision_loss, reason = "see above")]
    let milliseconds = at.0 as f64;
    milliseconds / 1000.0
}

/// Encodes a count, saturating at `i32::MAX`.
pub(crate) fn count(number: u32) -> Option<i32> {
    Some(i32::try_from(number).unwrap_or(i32::MAX))
}

/// Encodes a version, saturating at `i64::MAX`.
pub(crate) fn version(number: u64) -> Option<i64> {
    Some(i64::try_from(number).unwrap_or(i64::MAX))
}

/// Encodes a string, or returns `None` if it is empty.
pub(crate) fn text(text: &str) -> Option<String> {
    (!text.is_empty()).then(|| text.to_owned())
}

/// Encodes a list of strings, or returns `None` if it is empty.
pub(crate) fn texts(texts: &[String]) -> Option<Vec<String>> {
    (!texts.is_empty()).then(|| texts.to_vec())
}

/// Encodes a name and its value.
pub(super) fn pair(name: &str, value: impl Into<String>) -> shapes::KeyValuePair {
    shapes::KeyValuePair { name: Some(name.to_owned()), value: Some(value.into()) }
}

/// Encodes tags if the caller requested them.
pub(crate) fn tags(tags: &[Tag], is_requested: bool) -> Option<Vec<shapes::Tag>> {
    let tag = |tag: &Tag| shapes::Tag { key: Some(tag.key.clone()), value: Some(tag.value.clone()) };
    is_requested.then(|| tags.iter().map(tag).collect())
}

/// Encodes `failures[]`.
pub(crate) fn failures(failures: Vec<Failure>) -> Option<Vec<shapes::Failure>> {
    let failure = |failure: Failure| shapes::Failure {
        arn: text(&failure.arn),
        reason: text(&failure.reason),
        detail: text(&failure.detail),
    };
    Some(failures.into_iter().map(failure).collect())
}
