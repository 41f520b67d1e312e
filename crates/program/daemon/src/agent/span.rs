//! Durations in the agent configuration file.

use super::error::ConfigError;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// A duration, written like `1h30m`.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(try_from = "String", into = "String")]
pub(crate) struct Span(Duration);

impl TryFrom<String> for Span {
    type Error = ConfigError;

    fn try_from(text: String) -> Result<Self, ConfigError> {
        let span = text.parse::<jiff::SignedDuration>().ok().and_then(|span| Duration::try_from(span).ok());
        span.map(Self).ok_or(ConfigError::Format { text, expected: "a duration such as 1h30m" })
    }
}

impl From<Span> for String {
    fn from(span: Span) -> Self {
        format!("{}ms", span.0.as_millis())
    }
}

/// Returns the configured duration, or the default if none is set.
///
/// # Errors
///
/// Returns an error if the duration is shorter than `min_s` seconds.
pub(super) fn at_least(
    min_s: u64,
    key: &'static str,
    configured: Option<Span>,
    default: Duration,
) -> Result<Duration, ConfigError> {
    match configured {
        Some(Span(span)) if span < Duration::from_secs(min_s) => Err(ConfigError::TooShort { key, min_s }),
        Some(Span(span)) => Ok(span),
        None => Ok(default),
    }
}
