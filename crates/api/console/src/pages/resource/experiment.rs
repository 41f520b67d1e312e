//! FIS experiments.

use axum::extract::Path;
use serde_json::{Value, json};

use super::Kind;
use crate::context::Context;
use crate::pages::listing::Cell::{Code, Link, Resource, Role, Status, Text, Time};
use crate::pages::listing::{Column, Document as _, Listing, facts};
use crate::pages::widget::timeline::Timeline;
use crate::pages::widget::{chips, div, two_lines};
use crate::ui::{Badge, Card, Html, Notice, Page, Table, Tone};

const TOKENS: (&str, &str) = ("nextToken", "nextToken");

pub(super) const KIND: Kind = Kind {
    segment: "experiments",
    title: "Experiments",
    page_size: ("maxResults", 100),
    listing: Listing {
        noun: "experiments",
        action: "fis:ListExperiments",
        items: "/experiments",
        tokens: TOKENS,
        columns: &[
            ("Experiment", Link("experiments", "/id")),
            ("Status", Status("/state/status")),
            ("~Template", Text("/experimentTemplateId")),
            ("~Created", Time("/creationTime")),
        ],
        rank: Some(|experiment| -time_ms(&experiment["creationTime"]).cast_signed()),
        hint: "aws fis start-experiment help",
        ..Listing::MAIN
    },
    related: None,
};

const TARGETS: Listing = Listing {
    noun: "targets",
    action: "fis:ListExperimentResolvedTargets",
    items: "/resolvedTargets",
    tokens: TOKENS,
    columns: &[("Target", Text("/targetName")), ("Resource", Resource("/targetInformation/arn"))],
    prefix: "targets-",
    ..Listing::SECTION
};

const FACTS: &[Column] = &[
    ("Started", Time("/startTime")),
    ("Ended", Time("/endTime")),
    ("Role", Role("/roleArn")),
    ("Mode", Text("/experimentOptions/actionsMode")),
    ("Template", Code("/experimentTemplateId")),
];

fn time_ms(seconds: &Value) -> u64 {
    (seconds.as_f64().unwrap_or_default() * 1000.0).round() as u64
}

pub(super) async fn show(context: Context, Path(id): Path<String>) -> Result<Page, Page> {
    let (page, experiment) =
        KIND.open(&context, &id, ("fis:GetExperiment", json!({"id": id})), "/experiment").await?;
    let targets = TARGETS.show(&context, json!({"experimentId": id, "maxResults": 100})).await;

    let mut actions = Vec::from_iter(experiment["actions"].as_object().into_iter().flatten());
    actions.sort_by_key(|(_, action)| (action["startTime"].is_null(), time_ms(&action["startTime"])));

    // What has not ended yet lasts until now.
    let origin_ms = time_ms(&experiment["creationTime"]);
    let offset_ms =
        |time: &Value| if time.is_null() { context.now_ms } else { time_ms(time) }.saturating_sub(origin_ms);
    let mut timeline = Timeline::new(offset_ms(&experiment["endTime"]));
    for (name, action) in &actions {
        let tone = Badge::status(action.text("/state/status")).tone;
        let span =
            action.get("startTime").map(|start| (offset_ms(start), offset_ms(&action["endTime"]), tone));
        timeline.push(name, span);
    }

    let row = |(name, action): &(&String, &Value)| {
        let parameters = action["parameters"].as_object().into_iter().flatten();
        [
            two_lines(*name, action.text("/actionId")),
            two_lines(Badge::status(action.text("/state/status")), action.text("/state/reason")),
            chips(parameters.map(|(name, value)| format!("{name} = {}", value.text("")))),
        ]
    };
    let table = Table::new(&context.url, &["Action", "Status", "~Parameters"]).rows(actions.iter().map(row));

    let status = experiment.text("/state/status");
    let tone = if status == "failed" { Tone::Bad } else { Tone::Warning };
    let notice = matches!(status, "failed" | "stopped")
        .then(|| Notice::new(tone, "The experiment ended early.", experiment.text("/state/reason")));
    let cards = [Card::new("Targets", targets), Card::new("Details", facts(&experiment, FACTS))];
    Ok(page
        .badge(Badge::status(status))
        .push(notice)
        .push(Card::new("Timeline", Html::render(&timeline)))
        .push(Card::new("Actions", table))
        .push(div("columns", cards.map(Html::from))))
}
