//! Application, Network and Classic Load Balancers.

use axum::extract::Path;
use futures::future::join_all;
use serde_json::{Value, json};

use super::{Kind, Related};
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::link;
use crate::pages::listing::Cell::{Chips, Code, Custom, Link, Status, Text, Time};
use crate::pages::listing::{Column, Document as _, Listing, facts};
use crate::pages::widget::chart::{self, Chart, Series};
use crate::pages::widget::targets::{TargetGroup, Weights};
use crate::pages::widget::{chips, div, humanize, lines, page_of};
use crate::ui::{Badge, Card, Empty, Html, Page, Table};
use crate::url::Url;

const TOKENS: (&str, &str) = ("Marker", "NextMarker");
const DESCRIBE: &str = "elasticloadbalancing@2015-12-01:DescribeLoadBalancers";
const DESCRIBE_CLASSIC: &str = "elasticloadbalancing@2012-06-01:DescribeLoadBalancers";
const GROUPS_PER_PAGE: usize = 12;

pub(super) const KIND: Kind = Kind {
    segment: "load-balancers",
    title: "Load balancers",
    page_size: ("PageSize", 400),
    listing: Listing {
        noun: "load balancers",
        action: DESCRIBE,
        items: "/LoadBalancers",
        tokens: TOKENS,
        columns: &[
            ("Name", Link("load-balancers", "/LoadBalancerName")),
            ("State", Status("/State/Code")),
            ("Type", Custom(|each| humanize(each.text("/Type")).into())),
            ("~DNS name", Code("/DNSName")),
            ("~Scheme", Text("/Scheme")),
            ("~Created", Time("/CreatedTime")),
        ],
        hint: "barque service create web --taskdef web --publish 80:8080",
        ..Listing::MAIN
    },
    related: Some(Related { title: "Classic Load Balancers", listing: CLASSIC, input: || json!({}) }),
};

const CLASSIC: Listing = Listing {
    noun: "Classic Load Balancers",
    action: DESCRIBE_CLASSIC,
    items: "/LoadBalancerDescriptions",
    tokens: TOKENS,
    columns: &[
        (
            "Name",
            Custom(|each| {
                let name = each.text("/LoadBalancerName");
                Html::link(&Url::new(["load-balancers", "classic", name]), name)
            }),
        ),
        ("Listeners", Custom(classic_listeners)),
        ("~DNS name", Code("/DNSName")),
        ("~Created", Time("/CreatedTime")),
    ],
    prefix: "classic-",
    ..Listing::MAIN
};

/// The facts of both APIs. Each has only some of the members.
const FACTS: &[Column] = &[
    ("DNS name", Code("/DNSName")),
    ("State", Text("/State/Reason")),
    ("Scheme", Text("/Scheme")),
    ("Listeners", Custom(classic_listeners)),
    ("Health check", Code("/HealthCheck/Target")),
    (
        "Zones",
        Custom(|each| {
            chips(
                each.items("/AvailabilityZones")
                    .iter()
                    .map(|zone| zone.as_str().unwrap_or(zone.text("/ZoneName")).to_owned()),
            )
        }),
    ),
    ("Security groups", Chips("/SecurityGroups")),
    ("Created", Time("/CreatedTime")),
    ("ARN", Code("/LoadBalancerArn")),
];

const LISTENERS: Listing = Listing {
    action: "elasticloadbalancing:DescribeListeners",
    items: "/Listeners",
    tokens: TOKENS,
    ..Listing::MAIN
};
const RULES: Listing = Listing { action: "elasticloadbalancing:DescribeRules", items: "/Rules", ..LISTENERS };
const GROUPS: Listing =
    Listing { action: "elasticloadbalancing:DescribeTargetGroups", items: "/TargetGroups", ..LISTENERS };

fn classic_listeners(balancer: &Value) -> Html {
    chips(balancer.items("/ListenerDescriptions").iter().map(|each| {
        let port = each.number("/Listener/LoadBalancerPort");
        let target = each.number("/Listener/InstancePort");
        format!("{}:{port} → {target}", each.text("/Listener/Protocol"))
    }))
}

fn conditions(rule: &Value) -> Html {
    let describe = |condition: &Value| {
        let config = condition.as_object().into_iter().flatten().find(|(name, _)| name.ends_with("Config"));
        let config = config.map_or(condition, |(_, config)| config);
        let values = Code("/Values").render(config).and(Code("/RegexValues").render(config));
        Html::muted(format!("{} {} ", condition.text("/Field"), config.text("/HttpHeaderName"))).and(values)
    };
    match rule.items("/Conditions") {
        [] => Html::muted("Default"),
        conditions => lines(conditions.iter().map(describe)),
    }
}

fn actions(actions: &[Value]) -> Html {
    let describe = |action: &Value| match action.text("/Type") {
        "forward" => {
            let weights = Weights::of(std::slice::from_ref(action));
            lines(weights.0.iter().map(|(arn, _)| {
                let share = weights.share(arn).map(|(_, percent)| Html::muted(format!(" {percent}")));
                Html::text(format!("Forward to {}", link::target_group_name(arn))).and(share)
            }))
        }
        "fixed-response" => format!("Respond with {}", action.text("/FixedResponseConfig/StatusCode")).into(),
        "redirect" => {
            let part = |name: &str| action["RedirectConfig"][name].text("");
            format!("Redirect to {}://{}:{}{}", part("Protocol"), part("Host"), part("Port"), part("Path"))
                .into()
        }
        other => other.into(),
    };
    lines(actions.iter().map(describe))
}

async fn rules(context: &Context, balancer: &Value) -> Result<Table, ApiError> {
    let listeners =
        LISTENERS.fetch(context, &json!({"LoadBalancerArn": balancer["LoadBalancerArn"]})).await?.items;
    let mut rows = Vec::new();
    for listener in &listeners {
        let name = Html::code(format!("{}:{}", listener.text("/Protocol"), listener.number("/Port")));
        if balancer.text("/Type") == "application" {
            let rules = RULES.fetch(context, &json!({"ListenerArn": listener["ListenerArn"]})).await?.items;
            let row = |rule: &Value| {
                [
                    name.clone(),
                    rule.text("/Priority").into(),
                    conditions(rule),
                    actions(rule.items("/Actions")),
                ]
            };
            rows.extend(rules.iter().filter(|rule| rule["IsDefault"] != true).map(row));
        }
        rows.push([name, Html::default(), conditions(listener), actions(listener.items("/DefaultActions"))]);
    }
    let table = Table::new(&context.url, &["Listener", "~Priority", "If", "Then"]).page_rows(20);
    Ok(table.empty("No listeners", Html::command("aws elbv2 create-listener help")).rows(rows))
}

async fn target_group(context: &Context, group: &Value) -> Html {
    let mut shown = TargetGroup::load(context, group.text("/TargetGroupArn")).await;
    let protocol = group.text("/HealthCheckProtocol");
    let path = group.text("/HealthCheckPath");
    shown.detail =
        format!("Checks {protocol} {path} every {} s", group.number("/HealthCheckIntervalSeconds")).into();
    Html::render(&shown)
}

async fn target_groups(context: &Context, balancer: &Value) -> Result<Html, ApiError> {
    let groups = GROUPS.fetch(context, &json!({"LoadBalancerArn": balancer["LoadBalancerArn"]})).await?.items;
    if groups.is_empty() {
        return Ok(Empty::new("No target groups", "No listener forwards to a target group.").into());
    }
    let (shown, pager) = page_of(context, "groups-page", &groups, GROUPS_PER_PAGE);
    let calls: Vec<_> = shown.iter().map(|group| target_group(context, group)).collect();
    Ok(div("target-groups", [join_all(calls).await.into_iter().collect()]).and(pager))
}

fn charts(balancer: &Value) -> Vec<Chart> {
    let id = link::resource_of(balancer.text("/LoadBalancerArn")).trim_start_matches("loadbalancer/");
    let is_application = balancer.text("/Type") == "application";
    let namespace = if is_application { "AWS/ApplicationELB" } else { "AWS/NetworkELB" };
    let series =
        |label, name, statistic| Series::new(label, (namespace, name), &[("LoadBalancer", id)], statistic);
    let bytes = Chart::per_minute("Bytes per minute", vec![series("Processed", "ProcessedBytes", "Sum")]);
    if !is_application {
        return vec![
            Chart::per_minute("Flows per minute", vec![series("New", "NewFlowCount", "Sum")]),
            bytes,
        ];
    }
    let requests = vec![
        series("All", "RequestCount", "Sum"),
        series("Target 5xx", "HTTPCode_Target_5XX_Count", "Sum"),
        series("Own 5xx", "HTTPCode_ELB_5XX_Count", "Sum"),
    ];
    let latency =
        vec![series("Average", "TargetResponseTime", "Average"), series("p99", "TargetResponseTime", "p99")];
    vec![
        Chart::per_minute("Requests per minute", requests),
        Chart::milliseconds("Response time", latency),
        bytes,
    ]
}

pub(super) async fn show(context: Context, Path(name): Path<String>) -> Result<Page, Page> {
    let (page, balancer) =
        KIND.open(&context, &name, (DESCRIBE, json!({"Names": [name]})), "/LoadBalancers/0").await?;
    let (rules, groups, charts) = tokio::join!(
        rules(&context, &balancer),
        target_groups(&context, &balancer),
        chart::draw(&context, charts(&balancer), 0)
    );
    let main = div(
        "stack",
        [Card::new("Listeners and rules", rules).into(), Card::new("Target groups", groups).into()],
    );
    Ok(page
        .badge(Badge::status(balancer.text("/State/Code")))
        .subtitle(format!("{} Load Balancer", humanize(balancer.text("/Type"))))
        .push(Card::new("Metrics", charts).aside(chart::ranges(&context)))
        .push(div("columns main-side", [main, Card::new("Details", facts(&balancer, FACTS)).into()])))
}

pub(super) async fn show_classic(context: Context, Path(name): Path<String>) -> Result<Page, Page> {
    let call = (DESCRIBE_CLASSIC, json!({"LoadBalancerNames": [name]}));
    let (page, balancer) = KIND.open(&context, &name, call, "/LoadBalancerDescriptions/0").await?;
    let targets = Html::render(&TargetGroup::load_classic(&context, &name).await);
    let cards = [Card::new("Instances", targets), Card::new("Details", facts(&balancer, FACTS))];
    Ok(page.subtitle("Classic Load Balancer").push(div("columns", cards.map(Html::from))))
}
