//! `barque schedule`.

use std::collections::BTreeMap;

use crate::connection::Target;
use crate::error::Error;
use crate::output::{Output, age, print, table};
use barque_proto::control::v1::ListResourcesRequest;
use clap::Subcommand;
use serde_json::{Value, json};

/// Show rules and schedules.
#[derive(Debug, Subcommand)]
pub enum Schedule {
    /// List EventBridge's rules and Scheduler's schedules, with their next and last runs and their last failure
    Ls {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
    /// Show a rule or a schedule
    Show {
        /// Name, as listed by `barque schedule ls`
        name: String,
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        output: Output,
    },
}

/// The bodies of resources by their keys, as `KIND/ID`.
type Resources = BTreeMap<String, Value>;

impl Schedule {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (Self::Ls { target, output } | Self::Show { target, output, .. }) = &self;
        let channel = target.connect().await?;
        let mut resources = Resources::new();
        for kind in ["events:rule", "events:timer", "events:target-status"] {
            let request = ListResourcesRequest { kind: kind.to_owned(), ..Default::default() };
            for resource in channel.list(request).await?.resources {
                let body = serde_json::from_str(&resource.json).unwrap_or_default();
                resources.insert(format!("{kind}/{}", resource.id), body);
            }
        }
        let rules = below(&resources, "events:rule/").map(|(id, _)| summarize(&resources, "rule", id));
        let schedules = below(&resources, "events:timer/scheduler:schedule/");
        let mut rows: Vec<_> =
            rules.chain(schedules.map(|(id, _)| summarize(&resources, "schedule", id))).collect();

        if let Self::Show { name, .. } = &self {
            // A rule and a schedule can have the same name.
            crate::lookup::find("schedule", name, &rows, |row| crate::invoke::text(&row["name"]))?;
            rows.retain(|row| row["name"] == *name);
        }
        print(&if output.is_json() { format!("{:#}", json!({"schedules": rows})) } else { render(&rows) })
    }
}

/// Returns the resources whose keys start with `prefix`, with the rest of their keys.
fn below<'a>(resources: &'a Resources, prefix: &str) -> impl Iterator<Item = (&'a str, &'a Value)> {
    resources.range(prefix.to_owned()..).map_while(move |(key, body)| Some((key.strip_prefix(prefix)?, body)))
}

/// Reads a 64-bit number, which the JSON mapping of protobuf writes as a string.
fn number(body: &Value, field: &str) -> u64 {
    body[field].as_str().and_then(|text| text.parse().ok()).unwrap_or_default()
}

fn summarize(resources: &Resources, kind: &str, id: &str) -> Value {
    let get = |key: String| resources.get(&key).unwrap_or(&Value::Null);
    let (owner, timer, statuses): (_, _, Vec<_>) = if kind == "rule" {
        let prefix = format!("events:target-status/events:target/{id}/");
        let statuses = below(resources, &prefix).map(|(_, status)| status).collect();
        (get(format!("events:rule/{id}")), get(format!("events:timer/events:rule/{id}")), statuses)
    } else {
        let timer = get(format!("events:timer/scheduler:schedule/{id}"));
        (timer, timer, vec![get(format!("events:target-status/scheduler:schedule/{id}"))])
    };
    let all = |field| statuses.iter().map(move |status| number(status, field));
    let failed = statuses.iter().max_by_key(|status| number(status, "lastFailureAtMs"));
    // A rule without a schedule runs when an event matches.
    let last_call_ms = all("lastSuccessAtMs").chain(all("lastFailureAtMs")).max().unwrap_or_default();
    json!({
        "kind": kind,
        "name": id.strip_prefix("default/").unwrap_or(id),
        "state": if owner["isEnabled"] == true { "ENABLED" } else { "DISABLED" },
        "expression": timer["expression"],
        "time_zone": timer["timeZone"],
        "next_run_at_ms": number(timer, "nextRunAtMs"),
        "last_run_at_ms": if timer.is_null() { last_call_ms } else { number(timer, "lastRunAtMs") },
        "success_count": all("successCount").sum::<u64>(),
        "failure_count": all("failureCount").sum::<u64>(),
        "last_failure_at_ms": all("lastFailureAtMs").max().unwrap_or_default(),
        "last_failure": failed.map(|status| &status["lastFailure"]),
    })
}

fn render(rows: &[Value]) -> String {
    let cells = |row: &Value| {
        let text = |field: &str| row[field].as_str().unwrap_or_default().to_owned();
        let time = |field: &str| {
            let at = row[field].as_i64().filter(|at_ms| *at_ms > 0).map(jiff::Timestamp::from_millisecond);
            at.and_then(Result::ok).map_or_else(|| "-".to_owned(), |at| format!("{at:.0}"))
        };
        let when = match text("expression").as_str() {
            "" => "on events".to_owned(),
            expression => format!("{expression} {}", text("time_zone")),
        };
        let failure = match row["last_failure_at_ms"].as_u64().unwrap_or_default() {
            0 => "-".to_owned(),
            at_ms => format!("{} ago: {}", age(at_ms), text("last_failure")),
        };
        vec![
            text("kind"),
            text("name"),
            text("state"),
            when,
            time("next_run_at_ms"),
            time("last_run_at_ms"),
            failure,
        ]
    };
    table(&["kind", "name", "state", "when", "next run", "last run", "last failure"], rows.iter().map(cells))
}
