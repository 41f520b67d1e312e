//! Container log settings.

use std::collections::BTreeMap;

/// The log driver of a container and its options.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogSettings {
    /// Docker's name for the driver. Empty means `json-file`, which writes files on this host.
    pub driver: String,
    /// Driver options. For `json-file`: `max-size` (such as `10m`) and `max-file`.
    pub options: BTreeMap<String, String>,
    /// Whether the container blocks while its log files are full of undelivered lines
    /// ([`Runtime::acknowledge_logs`](crate::Runtime::acknowledge_logs)), instead of losing the oldest lines.
    pub waits_for_delivery: bool,
}

/// Parses a size such as `10m`, as Docker does. Returns `None` if it is invalid or 0.
#[must_use]
pub fn parse_bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit = match &text[digits.len()..] {
        "" | "b" => 1,
        "k" | "kb" => 1 << 10,
        "m" | "mb" => 1 << 20,
        "g" | "gb" => 1 << 30,
        _ => return None,
    };
    digits.parse::<u64>().ok()?.checked_mul(unit).filter(|bytes| *bytes > 0)
}
