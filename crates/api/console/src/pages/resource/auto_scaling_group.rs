//! EC2 Auto Scaling groups.

use axum::extract::Path;
use serde_json::{Value, json};

use super::Kind;
use crate::context::Context;
use crate::pages::link;
use crate::pages::listing::Cell::{Chips, Code, Custom, Link, Status, Text, Time};
use crate::pages::listing::{Column, Document as _, Listing, facts};
use crate::pages::widget::{chips, div, two_lines};
use crate::ui::{Badge, Card, Html, Meter, Page, Stat, Table};
use crate::url::Url;

pub(super) const KIND: Kind = Kind {
    segment: "auto-scaling-groups",
    title: "Auto Scaling groups",
    page_size: ("MaxRecords", 100),
    listing: Listing {
        noun: "Auto Scaling groups",
        action: "autoscaling:DescribeAutoScalingGroups",
        items: "/AutoScalingGroups",
        columns: &[
            ("Name", Link("auto-scaling-groups", "/AutoScalingGroupName")),
            ("In service", Custom(capacity)),
            ("#~Minimum", Text("/MinSize")),
            ("#~Maximum", Text("/MaxSize")),
            ("~Launch template", Custom(template)),
            ("~Zones", Text("/AvailabilityZones")),
        ],
        hint: "aws autoscaling create-auto-scaling-group help",
        ..Listing::MAIN
    },
    related: None,
};

const FACTS: &[Column] = &[
    ("Launch template", Custom(template)),
    ("Zones", Chips("/AvailabilityZones")),
    ("Health checks", Text("/HealthCheckType")),
    (
        "Suspended processes",
        Custom(|group| {
            chips(group.items("/SuspendedProcesses").iter().map(|each| each.text("/ProcessName").to_owned()))
        }),
    ),
    (
        "Tags",
        Custom(|group| {
            chips(
                group
                    .items("/Tags")
                    .iter()
                    .map(|tag| format!("{} = {}", tag.text("/Key"), tag.text("/Value"))),
            )
        }),
    ),
    ("Created", Time("/CreatedTime")),
    ("ARN", Code("/AutoScalingGroupARN")),
];

const ACTIVITIES: Listing = Listing {
    noun: "activities",
    action: "autoscaling:DescribeScalingActivities",
    items: "/Activities",
    columns: &[
        ("Started", Time("/StartTime")),
        ("Status", Status("/StatusCode")),
        (
            "Activity",
            Custom(|each| {
                two_lines(
                    two_lines(each.text("/Description"), each.text("/Cause")),
                    each.text("/StatusMessage"),
                )
            }),
        ),
    ],
    prefix: "activities-",
    ..Listing::SECTION
};

const POLICIES: Listing = Listing {
    noun: "scaling policies",
    action: "autoscaling:DescribePolicies",
    items: "/ScalingPolicies",
    columns: &[("Name", Text("/PolicyName")), ("Type", Text("/PolicyType"))],
    prefix: "policies-",
    ..Listing::SECTION
};

fn in_service(group: &Value) -> u64 {
    group.items("/Instances").iter().filter(|each| each.text("/LifecycleState") == "InService").count() as u64
}

fn capacity(group: &Value) -> Html {
    let running = in_service(group);
    let desired = group.number("/DesiredCapacity");
    Meter::new(running, desired).label(format!("{running} of {desired}")).into()
}

fn template(group: &Value) -> Html {
    let Some(template) = group.get("LaunchTemplate") else {
        return group.text("/LaunchConfigurationName").into();
    };
    Html::text(format!("{} ", template.text("/LaunchTemplateName")))
        .and(Html::muted(template.text("/Version")))
}

fn instances(context: &Context, group: &Value) -> Table {
    let row = |each: &Value| {
        let name = each.text("/InstanceId");
        let state = match each.text("/LifecycleState") {
            "InService" => "IN_SERVICE",
            other => other,
        };
        [
            Html::link(&Url::new(["instances"]).with("q", name), Html::element("span", "mono", name)),
            Badge::status(state).into(),
            Status("/HealthStatus").render(each),
            Text("/AvailabilityZone").render(each),
            Text("/InstanceType").render(each),
        ]
    };
    Table::new(&context.url, &["Instance", "State", "~Health", "~Zone", "~Type"])
        .searchable("Filter instances")
        .page_rows(10)
        .empty("No instances", "The group launches instances when its desired capacity rises.")
        .rows(group.items("/Instances").iter().map(row))
}

pub(super) async fn show(context: Context, Path(name): Path<String>) -> Result<Page, Page> {
    let call = ("autoscaling:DescribeAutoScalingGroups", json!({"AutoScalingGroupNames": [name]}));
    let (page, group) = KIND.open(&context, &name, call, "/AutoScalingGroups/0").await?;
    let input = json!({"AutoScalingGroupName": name});
    let (activities, policies) =
        tokio::join!(ACTIVITIES.show(&context, input.clone()), POLICIES.show(&context, input));
    let range = format!("Between {} and {}", group.number("/MinSize"), group.number("/MaxSize"));
    let total = group.items("/Instances").len() as u64;
    let stats = [
        Stat::new("In service", in_service(&group), capacity(&group)),
        Stat::new("Desired", group.number("/DesiredCapacity"), range),
        Stat::new("In transition", total - in_service(&group), "Launching, terminating or on standby"),
    ];
    let main = div(
        "stack",
        [
            Card::new("Instances", instances(&context, &group)).into(),
            Card::new("Activities", activities).into(),
        ],
    );
    let side = div(
        "stack",
        [Card::new("Details", facts(&group, FACTS)).into(), Card::new("Scaling policies", policies).into()],
    );
    Ok(page
        .action(Html::button(&link::action("scale-group", &[("group", &name)]), "Scale", "primary"))
        .push(div("stats", stats.map(Html::from)))
        .push(div("columns main-side", [main, side])))
}
