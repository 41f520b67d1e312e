//! The reports of drills. `barque drill` stores each as one JSON event in a log group.

use axum::extract::Path;
use serde_json::{Value, json};

use super::listing::Document as _;
use super::widget::timeline::{Timeline, seconds};
use super::widget::{div, humanize, two_lines};
use crate::api::ApiError;
use crate::context::Context;
use crate::ui::{Badge, Card, Html, Notice, Page, Stat, Table, Tone, format};
use crate::url::Url;

const LOG_GROUP: &str = "/barque/drills";
const PAGE_ROWS: usize = 15;

/// Returns reports with the times at which their drills ended, newest first, and the token of the next page.
async fn reports(context: &Context, mut input: Value) -> Result<(Vec<(u64, Value)>, String), ApiError> {
    input["logGroupName"] = LOG_GROUP.into();
    input["limit"] = PAGE_ROWS.into();
    let output = match context.api.invoke("logs:FilterLogEvents", input).await {
        // The first drill creates the group.
        Err(error) if error.code == tonic::Code::NotFound => Value::Null,
        output => output?,
    };

    let parse = |event: &Value| {
        let report: Value = serde_json::from_str(event.text("/message")).ok()?;
        report["drill"].is_string().then(|| (event.number("/timestamp"), report))
    };
    Ok((output.items("/events").iter().filter_map(parse).collect(), output.text("/nextToken").to_owned()))
}

fn result(report: &Value) -> Badge {
    Badge::status(if report["passed"] == true { "passed" } else { "failed" })
}

fn recovery(report: &Value) -> String {
    report["recovery_ms"].as_u64().map_or_else(|| "Incomplete".to_owned(), seconds)
}

/// Returns the messages of the checks with this verdict.
fn messages<'a>(report: &'a Value, verdict: &'a str) -> impl Iterator<Item = &'a str> {
    let checks = report.items("/checks").iter().filter(move |check| check["verdict"] == verdict);
    checks.map(|check| check.text("/message"))
}

pub(super) async fn list(context: Context) -> Page {
    let mut input = json!({"startFromHead": false});
    if !context.query("token").is_empty() {
        input["nextToken"] = context.query("token").into();
    }

    let row = |(ended_at_ms, report): &(u64, Value)| {
        let link = Html::link(&Url::new(["drills", &ended_at_ms.to_string()]), report.text("/drill"));
        let remark = messages(report, "failed").chain(messages(report, "skipped")).next();
        [
            two_lines(link, report.text("/target")),
            two_lines(result(report), remark),
            seconds(report.number("/fault_ms")).into(),
            recovery(report).into(),
            Html::time(*ended_at_ms),
        ]
    };
    let table = reports(&context, input).await.map(|(reports, next)| {
        Table::new(&context.url, &["Drill", "Result", "#~Fault", "#~Recovery", "Ended"])
            .empty("No drills", Html::command("barque drill --help"))
            .next_token(next)
            .rows(reports.iter().map(row))
    });
    Page::new(&context, "Drills").push(Card::new("", table))
}

pub(super) async fn show(context: Context, Path(ended_at): Path<String>) -> Page {
    let start =
        |title: &str| Page::new(&context, title).breadcrumb(&Url::new(["drills"]), "Drills").refresh_ms(0);
    let ended_at_ms = u64::try_from(ended_at.parse::<i64>().unwrap_or_default()).unwrap_or_default();

    let found = reports(&context, json!({"startTime": ended_at_ms, "endTime": ended_at_ms + 1})).await;
    let missing = || ApiError::not_found("The report does not exist, or has expired.");
    let find = |(reports, _): (Vec<_>, _)| reports.into_iter().find(|(at_ms, _)| *at_ms == ended_at_ms);
    let report: Value = match found.and_then(|page| find(page).ok_or_else(missing)) {
        Ok((_, report)) => report,
        Err(error) => return start("Drill").error(error),
    };

    let failures =
        messages(&report, "failed").next().map(|it| Notice::new(Tone::Bad, "The drill failed.", it));
    let shortened = (report["is_shortened"] == true).then(|| {
        Notice::new(Tone::Neutral, "", "The report was too large, so its longest lists are incomplete.")
    });
    let cards =
        [Card::new("Events", events(&context, &report)), Card::new("Checks", checks(&context, &report))];

    start(report.text("/drill"))
        .badge(result(&report))
        .subtitle(format!("{} · {}", report.text("/target"), format::timestamp(ended_at_ms)))
        .push(failures)
        .push(shortened)
        .push(stats(&report))
        .push(Card::new("Timeline", Html::render(&timeline(&report))))
        .push(div("columns main-side", cards.map(Html::from)))
}

fn stats(report: &Value) -> Html {
    let number = |pointer| report.number(pointer);
    let lost = format!("{} of {} writes lost", number("/lost_writes"), number("/acknowledged_writes"));
    let stats = [
        Stat::new("Fault", seconds(number("/fault_ms")), ""),
        Stat::new("Recovery", recovery(report), "After the fault"),
        Stat::new("Write downtime", seconds(number("/write_downtime_ms")), lost),
        Stat::new(
            "Restarted tasks",
            number("/restarted_tasks"),
            format!("{} ran before", number("/running_tasks_before")),
        ),
    ];
    div("stats", stats.map(Html::from))
}

fn timeline(report: &Value) -> Timeline {
    let duration_ms = report.number("/duration_ms");
    let started_at_ms = report.number("/fault_started_at_ms");
    let ended_at_ms = started_at_ms.saturating_add(report.number("/fault_ms"));
    let recovered_at_ms =
        report["recovery_ms"].as_u64().map_or(duration_ms, |ms| ended_at_ms.saturating_add(ms));

    let mut timeline = Timeline::new(duration_ms);
    timeline.push("Fault", [(started_at_ms, ended_at_ms, Tone::Warning)]);
    timeline.push("Recovery", [(ended_at_ms, recovered_at_ms, Tone::Busy)]);
    for probe in report.items("/probes") {
        let outages = probe.items("/outages").iter().map(|outage| {
            (
                outage.number("/started_at_ms"),
                outage["recovered_at_ms"].as_u64().unwrap_or(duration_ms),
                Tone::Bad,
            )
        });
        timeline.push(probe.text("/name"), [(0, duration_ms, Tone::Good)].into_iter().chain(outages));
    }
    timeline
}

fn events(context: &Context, report: &Value) -> Table {
    let row = |event: &Value| {
        [
            seconds(event.number("/at_ms")).into(),
            Html::muted(humanize(event.text("/source"))),
            Html::element("span", "wrap", event.text("/message")),
        ]
    };
    Table::new(&context.url, &["#Time", "~Source", "Event"]).rows(report.items("/timeline").iter().map(row))
}

fn checks(context: &Context, report: &Value) -> Table {
    let row = |check: &Value| {
        let name = Html::element("span", "wrap", check.text("/name"));
        [two_lines(name, check.text("/message")), Badge::status(check.text("/verdict")).into()]
    };
    Table::new(&context.url, &["Check", "Result"])
        .prefix("checks-")
        .rows(report.items("/checks").iter().map(row))
}
