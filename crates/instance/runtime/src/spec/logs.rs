//! Where the output of a container goes.

use std::collections::BTreeMap;

/// Who takes what a container writes, and how.
#[derive(Debug, Clone, PartialEq, Eq, Default)]
pub struct LogSettings {
    /// Docker's name of the driver; empty means `json-file`: files on this machine.
    pub driver: String,
    /// The driver's own settings. For files: `max-size` (such as `10m`) and `max-file`.
    pub options: BTreeMap<String, String>,
    /// The container waits while its log files are full of lines that have not been delivered
    /// ([`Runtime::log_delivered`](crate::Runtime::log_delivered)), instead of losing the oldest.
    pub waits_for_delivery: bool,
}

/// Reads `10m`, as Docker does. `None` if it is no number of bytes, or 0.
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
