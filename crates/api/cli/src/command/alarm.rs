//! `barque alarm`.

pub(crate) mod notify;

use super::scope::CommonArgs;
use crate::error::Error;
use crate::invoke::{Invoker, print_document, text, timestamp_ms};
use crate::output::{age, key_values, table, time};
use clap::Subcommand;
use serde_json::{Value, json};

/// Number of history items that `show` prints.
const HISTORY_ITEMS: u32 = 20;
const ALARM_TYPES: [&str; 2] = ["MetricAlarm", "CompositeAlarm"];

/// Show CloudWatch alarms, and send health alarms to an address.
#[derive(Debug, Subcommand)]
pub enum Alarm {
    /// List alarms with their states and conditions
    Ls {
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Show an alarm's condition, the reason for its state, its actions and its latest history
    Show {
        /// Alarm name
        name: String,
        #[command(flatten)]
        scope: CommonArgs,
    },
    /// Send all of Barque's health alarms to an address, beginning with a test message; without one, list the addresses
    Notify {
        /// Mail address, or HTTP or HTTPS URL
        address: Option<String>,
        /// Stop sending alarms to the address
        #[arg(long, requires = "address")]
        remove: bool,
        #[command(flatten)]
        scope: CommonArgs,
    },
}

impl Alarm {
    pub(super) async fn run(self) -> Result<(), Error> {
        let (Self::Ls { scope } | Self::Show { scope, .. } | Self::Notify { scope, .. }) = &self;
        let invoker = Invoker::connect(&scope.target).await?;
        let output = scope.output;
        match self {
            Self::Notify { address, remove, .. } => {
                notify::run(&invoker, address.as_deref(), remove, output).await
            }
            Self::Ls { .. } => {
                let alarms = describe(&invoker, json!({"MaxRecords": 100})).await?;
                print_document(output, &json!({"alarms": alarms}), |_| render_table(&alarms))
            }
            Self::Show { name, .. } => {
                let alarm = describe(&invoker, json!({"AlarmNames": [name]})).await?.pop();
                let alarm = alarm.ok_or_else(|| Error::Input(format!("alarm '{name}' does not exist")))?;
                let input =
                    json!({"AlarmName": name, "AlarmTypes": ALARM_TYPES, "MaxRecords": HISTORY_ITEMS});
                let history =
                    invoker.call("cloudwatch:DescribeAlarmHistory", input).await?["AlarmHistoryItems"].take();
                print_document(output, &json!({"alarm": alarm, "history": history}), |_| {
                    render(&alarm, &history)
                })
            }
        }
    }
}

/// Returns the matching alarms of both types, sorted by name.
async fn describe(invoker: &Invoker, mut input: Value) -> Result<Vec<Value>, Error> {
    let mut alarms = Vec::new();
    for alarm_type in ALARM_TYPES {
        input["AlarmTypes"] = json!([alarm_type]);
        let members = (&*format!("{alarm_type}s"), "NextToken");
        alarms.extend(invoker.list("cloudwatch:DescribeAlarms", input.clone(), members).await?);
    }
    alarms.sort_by_key(|alarm| text(&alarm["AlarmName"]));
    Ok(alarms)
}

fn items(list: &Value) -> impl Iterator<Item = &Value> {
    list.as_array().into_iter().flatten()
}

/// Describes the condition, such as `Average(CPUUtilization) > 60 for 2 of 3 periods of 60 s`.
fn condition(alarm: &Value) -> String {
    if let Some(rule) = alarm["AlarmRule"].as_str() {
        return rule.to_owned();
    }
    let subject = match items(&alarm["Metrics"]).find(|query| query["ReturnData"] == true) {
        Some(query) => text(query.get("Expression").unwrap_or(&query["Id"])),
        None => {
            let statistic = alarm.get("Statistic").unwrap_or(&alarm["ExtendedStatistic"]);
            format!("{}({})", text(statistic), text(&alarm["MetricName"]))
        }
    };
    let operator = text(&alarm["ComparisonOperator"]);
    let sign = if operator.starts_with("Greater") { ">" } else { "<" };
    let equal = if operator.contains("OrEqual") { "=" } else { "" };
    let period = items(&alarm["Metrics"])
        .find_map(|query| query["MetricStat"].get("Period"))
        .unwrap_or(&alarm["Period"]);
    let threshold = alarm["Threshold"].as_f64().unwrap_or_default();
    let periods = &alarm["EvaluationPeriods"];
    let needed = alarm.get("DatapointsToAlarm").unwrap_or(periods);
    format!("{subject} {sign}{equal} {threshold} for {needed} of {periods} periods of {period} s")
}

/// Describes a metric, such as `AWS/ECS CPUUtilization ClusterName=prod`.
fn metric(metric: &Value) -> String {
    let dimensions =
        items(&metric["Dimensions"]).map(|each| format!("{}={}", text(&each["Name"]), text(&each["Value"])));
    let names = [text(&metric["Namespace"]), text(&metric["MetricName"])];
    Vec::from_iter(names.into_iter().chain(dimensions)).join(" ")
}

fn render_table(alarms: &[Value]) -> String {
    let rows = alarms.iter().map(|alarm| {
        let since = age(timestamp_ms(&alarm["StateTransitionedTimestamp"]));
        vec![text(&alarm["AlarmName"]), text(&alarm["StateValue"]), since, condition(alarm)]
    });
    table(&["alarm", "state", "since", "condition"], rows)
}

fn render(alarm: &Value, history: &Value) -> String {
    let since = time(timestamp_ms(&alarm["StateTransitionedTimestamp"]));
    let mut facts = vec![
        ("alarm", text(&alarm["AlarmName"])),
        ("description", text(&alarm["AlarmDescription"])),
        ("state", format!("{} since {since}", text(&alarm["StateValue"]))),
        ("reason", text(&alarm["StateReason"])),
        ("condition", condition(alarm)),
        ("missing data", text(&alarm["TreatMissingData"])),
    ];
    facts.extend(alarm.get("MetricName").map(|_| ("metric", metric(alarm))));
    facts.extend(items(&alarm["Metrics"]).map(|query| {
        let stat = &query["MetricStat"];
        let definition = query
            .get("Expression")
            .map_or_else(|| format!("{}({})", text(&stat["Stat"]), metric(&stat["Metric"])), text);
        ("query", format!("{} = {definition}", text(&query["Id"])))
    }));
    facts.extend((alarm["ActionsEnabled"] == false).then(|| ("actions", "disabled".to_owned())));
    for (label, member) in [
        ("on ALARM", "AlarmActions"),
        ("on OK", "OKActions"),
        ("on INSUFFICIENT_DATA", "InsufficientDataActions"),
    ] {
        facts.extend(items(&alarm[member]).map(|arn| (label, text(arn))));
    }
    facts.retain(|(_, value)| !value.is_empty());
    let rows = items(history)
        .map(|item| vec![time(timestamp_ms(&item["Timestamp"])), text(&item["HistorySummary"])]);
    format!("{}\n\n{}", key_values(&facts).trim_end(), table(&["time", "event"], rows))
}
