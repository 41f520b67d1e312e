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

/// Parses a size such as `10m`, `1.5g` or `64 KiB`, as Docker does. Returns `None` if it is invalid or 0.
#[must_use]
pub fn parse_bytes(text: &str) -> Option<u64> {
    let text = text.trim().to_ascii_lowercase();
    let digits = text.trim_end_matches(|letter: char| letter.is_ascii_alphabetic());
    let unit: u64 = match &text[digits.len()..] {
        "" | "b" => 1,
        "k" | "kb" | "kib" => 1 << 10,
        "m" | "mb" | "mib" => 1 << 20,
        "g" | "gb" | "gib" => 1 << 30,
        "t" | "tb" | "tib" => 1 << 40,
        _ => return None,
    };
    let (whole, fraction) = digits.trim_end().split_once('.').unwrap_or((digits.trim_end(), ""));
    let scale = 10_u64.checked_pow(fraction.len().try_into().ok()?)?;
    let scaled = format!("{whole}{fraction}").parse::<u64>().ok()?.checked_mul(unit)?;
    Some(scaled / scale).filter(|bytes| *bytes > 0)
}
