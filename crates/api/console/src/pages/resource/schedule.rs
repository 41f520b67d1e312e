//! EventBridge Scheduler's schedules, and EventBridge rules.

use axum::extract::Path;
use serde_json::{Value, json};

use super::{Kind, Related};
use crate::context::Context;
use crate::pages::link;
use crate::pages::listing::Cell::{Code, Custom, Resource, Role, Status, Text, Time};
use crate::pages::listing::{Column, Describe, Document as _, Listing, facts};
use crate::pages::widget::div;
use crate::ui::{Badge, Card, Html, Page};
use crate::url::Url;

pub(super) const KIND: Kind = Kind {
    segment: "schedules",
    title: "Schedules",
    page_size: ("MaxResults", 100),
    listing: Listing {
        noun: "schedules",
        action: "scheduler:ListSchedules",
        items: "/Schedules",
        describe: Some(Describe {
            action: "scheduler:GetSchedule",
            input: |_, schedule| json!({"Name": schedule["Name"], "GroupName": schedule["GroupName"]}),
        }),
        columns: &[
            (
                "Name",
                Custom(|each| {
                    let name = each.text("/item/Name");
                    Html::link(&Url::new(["schedules", each.text("/item/GroupName"), name]), name)
                }),
            ),
            ("State", Status("/item/State")),
            ("Expression", Code("/detail/ScheduleExpression")),
            ("~Runs", Custom(|each| target(&each["detail"]))),
            ("~Group", Text("/item/GroupName")),
            ("~Changed", Time("/item/LastModificationDate")),
        ],
        hint: "aws scheduler create-schedule help",
        ..Listing::MAIN
    },
    related: Some(Related {
        title: "EventBridge rules on the default bus",
        listing: RULES,
        input: || json!({}),
    }),
};

const RULES: Listing = Listing {
    noun: "rules",
    action: "events:ListRules",
    items: "/Rules",
    columns: &[
        ("Name", Text("/Name")),
        ("State", Status("/State")),
        ("Expression", Code("/ScheduleExpression")),
        ("~Event pattern", Code("/EventPattern")),
    ],
    prefix: "rules-",
    ..Listing::MAIN
};

const TIMING: &[Column] = &[
    ("Expression", Code("/ScheduleExpression")),
    ("Time zone", Text("/ScheduleExpressionTimezone")),
    ("Flexible window (minutes)", Text("/FlexibleTimeWindow/MaximumWindowInMinutes")),
    ("Starts", Time("/StartDate")),
    ("Ends", Time("/EndDate")),
    ("Group", Text("/GroupName")),
    ("Changed", Time("/LastModificationDate")),
    ("ARN", Code("/Arn")),
];

const TARGET: &[Column] = &[
    ("Runs", Custom(target)),
    ("Target", Resource("/Target/Arn")),
    ("Tasks", Text("/Target/EcsParameters/TaskCount")),
    ("Role", Role("/Target/RoleArn")),
    ("Retries", Text("/Target/RetryPolicy/MaximumRetryAttempts")),
    ("Input", Code("/Target/Input")),
];

fn target(schedule: &Value) -> Html {
    let definition = link::resource_of(schedule.text("/Target/EcsParameters/TaskDefinitionArn"));
    let Some(name) = definition.strip_prefix("task-definition/") else {
        return Resource("/Target/Arn").render(schedule);
    };
    Html::link(&Url::new(["task-definitions"].into_iter().chain(name.split(':'))), name)
}

pub(super) async fn show(
    context: Context,
    Path((group, name)): Path<(String, String)>,
) -> Result<Page, Page> {
    let call = ("scheduler:GetSchedule", json!({"Name": name, "GroupName": group}));
    let (page, schedule) = KIND.open(&context, &name, call, "").await?;
    let cards =
        [Card::new("Timing", facts(&schedule, TIMING)), Card::new("Target", facts(&schedule, TARGET))];
    Ok(page
        .badge(Badge::status(schedule.text("/State")))
        .subtitle(schedule.text("/Description"))
        .push(div("columns", cards.map(Html::from))))
}
