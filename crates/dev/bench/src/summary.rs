//! The summary: one row for each measurement that names a peer, with the ratio between the two systems.

use crate::measure::{Measure, rounded};
use crate::run_info::RunInfo;
use anyhow::Context;
use serde::{Deserialize, Serialize};
use std::fmt::Write as _;
use std::path::Path;

/// The same measurement of Barque and of a peer, from one run.
#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Comparison {
    pub(crate) subject: String,
    pub(crate) unit: String,
    pub(crate) barque_value: f64,
    pub(crate) peer: String,
    pub(crate) peer_value: f64,
}

impl Comparison {
    /// Returns a ratio that is above 1 if Barque is better. Units that end in `/s` are rates, and all others
    /// are costs.
    pub(crate) fn ratio(&self) -> f64 {
        if self.unit.ends_with("/s") {
            self.barque_value / self.peer_value
        } else {
            self.peer_value / self.barque_value
        }
    }

    /// Formats one of the two values with its unit.
    pub(crate) fn quantity(&self, value: f64) -> String {
        match self.unit.as_str() {
            "us" => format!("{} µs", rounded(value)),
            "/s" => format!("{}/s", rounded(value)),
            unit => format!("{} {unit}", rounded(value)),
        }
    }
}

/// The part of a `--json` file that the summary needs.
#[derive(Deserialize)]
pub(crate) struct Recorded {
    #[serde(rename = "sitting")]
    pub(crate) run_info: RunInfo,
    pub(crate) comparisons: Vec<Comparison>,
}

impl Recorded {
    pub(crate) fn read(path: &Path) -> anyhow::Result<Self> {
        let read = || anyhow::Ok(serde_json::from_slice(&std::fs::read(path)?)?);
        read().with_context(|| format!("failed to read results from {}", path.display()))
    }
}

/// Pairs each measurement that names a peer with the peer's measurement. Pairs without a ratio are omitted.
pub(crate) fn comparisons(measures: &[Measure]) -> Vec<Comparison> {
    let compare = |barque: &Measure| {
        let peer = barque.peer?;
        let subject = barque.name.strip_suffix(": Barque")?;
        let key = (&format!("{subject}: {peer}"), barque.size, barque.unit);
        let other = measures.iter().find(|other| (&other.name, other.size, other.unit) == key)?;
        Some(Comparison {
            subject: Measure { name: subject.to_owned(), ..barque.clone() }.label(),
            unit: barque.unit.to_owned(),
            barque_value: barque.value,
            peer: peer.to_owned(),
            peer_value: other.value,
        })
    };
    measures.iter().filter_map(compare).filter(|comparison| comparison.ratio().is_normal()).collect()
}

/// Groups comparisons by peer, in order of first appearance.
pub(crate) fn by_peer(comparisons: &[Comparison]) -> Vec<(&str, Vec<&Comparison>)> {
    let mut groups: Vec<(&str, Vec<&Comparison>)> = Vec::new();
    for comparison in comparisons {
        match groups.iter_mut().find(|(peer, _)| *peer == comparison.peer) {
            Some((_, rows)) => rows.push(comparison),
            None => groups.push((&comparison.peer, vec![comparison])),
        }
    }
    groups
}

/// Formats the comparisons as a Markdown table.
pub(crate) fn table(comparisons: &[Comparison]) -> String {
    let mut text = "| Peer | Measure | Barque | Peer's result | Ratio |\n|---|---|---|---|---|\n".to_owned();
    for row in by_peer(comparisons).into_iter().flat_map(|(_, rows)| rows) {
        let barque = row.quantity(row.barque_value);
        let other = row.quantity(row.peer_value);
        let ratio = rounded(row.ratio());
        let ratio = if row.ratio() < 1.0 { format!("**{ratio} (Barque loses)**") } else { ratio };
        // Writing to a String cannot fail.
        let _ = writeln!(text, "| {} | {} | {barque} | {other} | {ratio} |", row.peer, row.subject);
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::measure::json;

    fn measures() -> Vec<Measure> {
        vec![
            Measure::new("reads: Barque", 100.0, "/s").with_size(64, "clients").compared_with("etcd"),
            Measure::new("reads: Barque", 20.0, "/s").with_size(1, "clients").compared_with("etcd"),
            Measure::new("reads: etcd", 10.0, "/s").with_size(1, "clients"),
            Measure::new("reads: etcd", 200.0, "/s").with_size(64, "clients"),
            Measure::new("start: Barque", 1.0, "s").compared_with("Nomad"),
            Measure::new("start: Nomad", 4.0, "s"),
            Measure::new("p99: Barque", 1.0, "ms"),
            Measure::new("p99: etcd", 2.0, "ms"),
        ]
    }

    #[test]
    fn ratio_is_above_one_where_barque_is_better() {
        let table = table(&comparisons(&measures()));
        let expected = [
            "| etcd | reads, 64 clients | 100/s | 200/s | **0.50 (Barque loses)** |",
            "| etcd | reads, 1 client | 20.0/s | 10.0/s | 2.00 |",
            "| Nomad | start | 1.00 s | 4.00 s | 4.00 |",
        ];
        assert_eq!(table.lines().skip(2).collect::<Vec<_>>(), expected);
    }

    #[test]
    fn comparisons_survive_a_json_file() {
        let recorded: Recorded = serde_json::from_str(&json(&RunInfo::default(), &measures())).unwrap();
        assert_eq!(recorded.comparisons.len(), 3);
        assert_eq!(recorded.comparisons, comparisons(&measures()));
    }
}
