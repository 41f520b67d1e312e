//! CloudWatch alarms.

use axum::extract::Path;
use serde_json::{Value, json};

use super::{Kind, Related};
use crate::context::Context;
use crate::pages::link;
use crate::pages::listing::Cell::{Code, Custom, Status, Text, Time};
use crate::pages::listing::{Column, Document as _, Listing, facts};
use crate::pages::widget::chart::{self, Chart, Series};
use crate::pages::widget::{chips, div, lines};
use crate::ui::{Badge, Card, Html, Notice, Page, format};
use crate::url::Url;

pub(super) const KIND: Kind = Kind {
    segment: "alarms",
    title: "Alarms",
    page_size: ("MaxRecords", 100),
    listing: ALARMS,
    related: Some(Related {
        title: "Composite alarms",
        listing: Listing { items: "/CompositeAlarms", prefix: "composite-", ..ALARMS },
        input: || json!({"AlarmTypes": ["CompositeAlarm"], "MaxRecords": 100}),
    }),
};

const ALARMS: Listing = Listing {
    noun: "alarms",
    action: "cloudwatch:DescribeAlarms",
    items: "/MetricAlarms",
    columns: &[
        ("Name", Custom(name_link)),
        ("State", Status("/StateValue")),
        ("~Condition", Custom(condition)),
        ("~Since", Time("/StateUpdatedTimestamp")),
    ],
    // The alarms of target tracking fire in normal operation, so they come last.
    rank: Some(|alarm| {
        2 * i64::from(is_target_tracking(alarm)) + i64::from(alarm.text("/StateValue") != "ALARM")
    }),
    hint: "aws cloudwatch put-metric-alarm help",
    ..Listing::MAIN
};

const FACTS: &[Column] = &[
    ("Condition", Custom(condition)),
    ("Namespace", Text("/Namespace")),
    (
        "Dimensions",
        Custom(|alarm| chips(dimensions(alarm).iter().map(|(name, value)| format!("{name} = {value}")))),
    ),
    (
        "Expressions",
        Custom(|alarm| lines(alarm.items("/Metrics").iter().map(|query| Code("/Expression").render(query)))),
    ),
    ("Missing data", Text("/TreatMissingData")),
    ("Actions enabled", Text("/ActionsEnabled")),
    (
        "Alarm actions",
        Custom(|alarm| lines(alarm.items("/AlarmActions").iter().map(|arn| action_name(arn.text(""))))),
    ),
    ("In this state since", Time("/StateUpdatedTimestamp")),
    ("ARN", Code("/AlarmArn")),
];

const HISTORY: Listing = Listing {
    noun: "history entries",
    action: "cloudwatch:DescribeAlarmHistory",
    items: "/AlarmHistoryItems",
    columns: &[
        ("Time", Time("/Timestamp")),
        ("Summary", Custom(|each| Html::element("span", "wrap", each.text("/HistorySummary")))),
    ],
    ..Listing::SECTION
};

fn is_target_tracking(alarm: &Value) -> bool {
    alarm.text("/AlarmName").starts_with("TargetTracking-")
}

/// Links to an alarm. The UUID that ends the name of a target tracking alarm is shortened.
fn name_link(alarm: &Value) -> Html {
    let name = alarm.text("/AlarmName");
    let label =
        name.rsplitn(5, '-').nth(4).filter(|label| is_target_tracking(alarm) && label.contains("-Alarm"));
    Html::link(
        &Url::new(["alarms", name]),
        Html::element("span", "wrap", label.map_or_else(|| name.to_owned(), |label| format!("{label}…"))),
    )
}

fn action_name(arn: &str) -> String {
    let policy = arn.split_once(":policyName/").map(|(_, name)| name.split(':').next().unwrap_or(name));
    policy.map_or_else(|| link::resource_of(arn).to_owned(), |name| format!("Scaling policy {name}"))
}

fn dimensions(alarm: &Value) -> Vec<(&str, &str)> {
    alarm.items("/Dimensions").iter().map(|each| (each.text("/Name"), each.text("/Value"))).collect()
}

fn statistic(alarm: &Value) -> &str {
    alarm["Statistic"].as_str().unwrap_or_else(|| alarm.text("/ExtendedStatistic"))
}

fn condition(alarm: &Value) -> Html {
    if let Some(rule) = alarm["AlarmRule"].as_str() {
        return Html::code(rule);
    }
    let operator = match alarm.text("/ComparisonOperator") {
        "GreaterThanThreshold" => ">",
        "GreaterThanOrEqualToThreshold" => "≥",
        "LessThanThreshold" => "<",
        "LessThanOrEqualToThreshold" => "≤",
        other => other,
    };
    let threshold = alarm["Threshold"].as_f64().unwrap_or_default();
    let periods = alarm.number("/EvaluationPeriods");
    let required = alarm["DatapointsToAlarm"].as_u64().unwrap_or(periods);
    let subject = alarm["MetricName"]
        .as_str()
        .map_or_else(|| "Expression".to_owned(), |name| format!("{} {name}", statistic(alarm)));
    let duration = match alarm.number("/Period") {
        period_s if period_s > 0 && required == periods => match period_s * periods {
            total_s if total_s % 60 == 0 => format!("for {} min", total_s / 60),
            total_s => format!("for {total_s} s"),
        },
        _ => format!("in {required} of {}", format::plural(periods, "period")),
    };
    Html::text(format!("{subject} {operator} {threshold} ")).and(Html::element(
        "span",
        "muted nowrap",
        duration,
    ))
}

pub(super) async fn show(context: Context, Path(name): Path<String>) -> Result<Page, Page> {
    let describe = |kind: &str| (ALARMS.action, json!({"AlarmNames": [name], "AlarmTypes": [kind]}));
    let (page, alarm) = match KIND.open(&context, &name, describe("MetricAlarm"), "/MetricAlarms/0").await {
        Ok(found) => found,
        Err(_) => KIND.open(&context, &name, describe("CompositeAlarm"), "/CompositeAlarms/0").await?,
    };
    let state = Badge::status(alarm.text("/StateValue"));
    let reason = Notice::new(state.tone, format!("{}.", state.label), alarm.text("/StateReason"));
    let mut page = page.badge(state).subtitle(alarm.text("/AlarmDescription")).push(reason);
    if let Some(metric) = alarm["MetricName"].as_str() {
        let series = Series::new(
            statistic(&alarm),
            (alarm.text("/Namespace"), metric),
            &dimensions(&alarm),
            statistic(&alarm),
        );
        let chart = Chart::new(metric, "", vec![series]).threshold(alarm["Threshold"].as_f64());
        let drawn = chart::draw(&context, vec![chart], alarm.number("/Period")).await;
        page = page.push(Card::new("Metric", drawn).aside(chart::ranges(&context)));
    }
    let kind = if alarm["AlarmRule"].is_null() { "MetricAlarm" } else { "CompositeAlarm" };
    let history =
        HISTORY.show(&context, json!({"AlarmName": name, "AlarmTypes": [kind], "MaxRecords": 100})).await;
    Ok(page.push(div(
        "columns",
        [Card::new("Details", facts(&alarm, FACTS)).into(), Card::new("History", history).into()],
    )))
}
