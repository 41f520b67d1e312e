//! Durations and sizes.

use crate::diagnostic::Report;
use crate::document::Node;
use jiff::SignedDuration;

/// Parses a duration such as `1m30s` into seconds, rounded up. Problems are reported at `node`.
pub(super) fn seconds(text: &str, node: &Node, report: &mut Report) -> Option<u64> {
    let duration = if text == "0" { Some(SignedDuration::ZERO) } else { text.parse().ok() };
    let seconds = duration.and_then(|it| u64::try_from(it.as_millis()).ok()).map(|ms| ms.div_ceil(1000));
    seconds.or_else(|| report.fail(node, "expected a duration such as 30s or 1m30s"))
}

/// Parses a size such as `512m`, `1.5GB` or a number of bytes into MiB, rounded up.
pub(super) fn mebibytes(text: &str, node: &Node, report: &mut Report) -> Option<u32> {
    let text = text.trim().to_ascii_lowercase();
    let (number, unit) = text.split_at(text.find(|it: char| it.is_alphabetic()).unwrap_or(text.len()));
    let exponent = ["", "k", "m", "g", "t"].iter().position(|it| *it == unit.trim_end_matches(['b', 'i']));
    let size = number
        .trim()
        .parse::<f64>()
        .ok()
        .zip(exponent)
        .map(|(it, power)| it * 1024_f64.powi(power as i32 - 2));
    let size = size.filter(|size| (0.0..=f64::from(i32::MAX)).contains(size));
    size.map(|size| size.ceil() as u32).or_else(|| report.fail(node, "expected a size such as 512m or 2g"))
}

impl Node {
    pub(super) fn read_seconds(&mut self, key: &str, report: &mut Report) -> Option<u64> {
        let child = self.take(key)?;
        seconds(child.as_str().unwrap_or_default(), &child, report)
    }

    pub(super) fn read_mebibytes(&mut self, key: &str, report: &mut Report) -> Option<u32> {
        let child = self.take(key)?;
        mebibytes(child.as_str().unwrap_or_default(), &child, report)
    }
}
