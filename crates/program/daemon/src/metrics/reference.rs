//! Generates `deploy/docs/reference/metrics.md` from the metric catalogs, and checks the files in
//! `deploy/monitoring` against them.

use super::{add_certificates, process};
use crate::server::metrics::Sample;
use barque_telemetry::metrics::{AgentMetrics, Catalog, Description, MasterMetrics};
use std::fmt::Write;
use std::path::Path;

const INTRODUCTION: &str = "\
# Metrics

<!-- Generated from the metric catalogs. Update with `UPDATE_EXPECT=1 cargo test -p barque-daemon reference`. -->

Masters serve `/metrics` on the AWS port, and agents on `monitoring_addr`. To collect them, see
[Collect metrics and alerts](../how-to/metrics.md).

Counters and histograms cover only the work of the process that reports them, so aggregate them with `sum`. Gauges of the
replicated state are reported by every master from its own copy, so aggregate them with `max`. Timestamps are in seconds
since the Unix epoch. No metric has a series per task, service or container instance.
";

const RULES: &str = include_str!("../../../../../deploy/monitoring/alerts.yml");
const DASHBOARD: &str = include_str!("../../../../../deploy/monitoring/dashboard.json");
const RULE_TESTS: &str = include_str!("../../../../../deploy/monitoring/alerts_test.yml");
const RUNBOOK: &str = include_str!("../../../../../deploy/docs/runbooks/alerts.md");

fn sections() -> [(&'static str, Vec<Description>); 3] {
    let mut master = Catalog::default();
    let mut agent = Catalog::default();
    let mut both = Catalog::default();
    MasterMetrics::register(&mut master);
    Sample::default().add_to(&mut master);
    AgentMetrics::register(&mut agent);
    super::proxy::add(&mut agent, &barque_proxy_api::ProxyStatus::default());
    add_certificates(&mut both, &[]);
    process::add(&mut both, "master", Path::new("/"));
    [("Masters", master), ("Agents", agent), ("Masters and agents", both)].map(|(title, catalog)| {
        let mut descriptions = catalog.descriptions().to_vec();
        descriptions.sort_by(|a, b| a.name.cmp(&b.name));
        (title, descriptions)
    })
}

#[test]
fn metrics_reference_is_up_to_date() {
    let mut page = INTRODUCTION.to_owned();
    for (title, descriptions) in sections() {
        write!(page, "\n## {title}\n\n| Metric | Type | Labels | Description |\n|---|---|---|---|\n")
            .unwrap();
        for Description { name, kind, labels, help } in descriptions {
            let labels: Vec<String> = labels.iter().map(|label| format!("`{label}`")).collect();
            writeln!(page, "| `{name}` | {kind} | {} | {help}. |", labels.join(", ")).unwrap();
        }
    }
    expect_test::expect_file!["../../../../../deploy/docs/reference/metrics.md"].assert_eq(&page);
}

#[test]
fn counter_suffix_is_not_repeated() {
    let mut names = sections().into_iter().flat_map(|(_, section)| section).map(|metric| metric.name);
    assert_eq!(names.find(|name| name.ends_with("_total_total")), None);
}

#[test]
fn rules_and_dashboard_use_only_known_metrics() {
    let descriptions: Vec<Description> = sections().into_iter().flat_map(|(_, section)| section).collect();
    let is_known = |word: &str| {
        descriptions.iter().any(|metric| match word.strip_prefix(metric.name.as_str()) {
            Some(suffix) if metric.kind == "histogram" => ["_bucket", "_count", "_sum"].contains(&suffix),
            suffix => suffix == Some(""),
        })
    };
    for text in [RULES, DASHBOARD] {
        let words = text.split(|letter: char| !letter.is_ascii_alphanumeric() && letter != '_');
        let names: Vec<&str> =
            words.filter(|word| word.starts_with("barque_") || word.starts_with("process_")).collect();
        assert!(!names.is_empty());
        assert_eq!(names.into_iter().find(|name| !is_known(name)), None);
    }
}

#[test]
fn every_alert_has_runbook_section_and_test() {
    let alerts: Vec<&str> = RULES.split("- alert: ").skip(1).collect();
    assert!(!alerts.is_empty());
    for rule in alerts {
        let name = rule.lines().next().unwrap();
        assert!(rule.contains(&format!("runbooks/alerts.md#{}\n", name.to_lowercase())), "{name}");
        assert!(RUNBOOK.contains(&format!("\n### {name}\n")), "{name} has no section in the runbook");
        assert!(RULE_TESTS.contains(&format!("alertname=\"{name}\"")), "{name} has no test");
    }
}
