//! EKS clusters.

use axum::extract::Path;
use serde_json::{Value, json};

use super::Kind;
use crate::context::Context;
use crate::pages::action::Call;
use crate::pages::listing::Cell::{Chips, Code, Custom, Link, Role, Status, Text, Time};
use crate::pages::listing::{Column, Describe, Document as _, Listing, facts};
use crate::pages::widget::{div, lines};
use crate::ui::{Badge, Card, Html, Notice, Page, Tone};

const TOKENS: (&str, &str) = ("nextToken", "nextToken");

pub(super) const KIND: Kind = Kind {
    segment: "eks-clusters",
    title: "EKS clusters",
    page_size: ("maxResults", 100),
    listing: Listing {
        noun: "EKS clusters",
        action: "eks:ListClusters",
        items: "/clusters",
        tokens: TOKENS,
        describe: Some(Describe { action: "eks:DescribeCluster", input: |_, name| json!({"name": name}) }),
        columns: &[
            ("Name", Link("eks-clusters", "/item")),
            ("Status", Status("/detail/cluster/status")),
            ("Version", Text("/detail/cluster/version")),
            ("~Endpoint", Code("/detail/cluster/endpoint")),
            ("~Created", Time("/detail/cluster/createdAt")),
        ],
        hint: "aws eks create-cluster help",
        ..Listing::MAIN
    },
    related: None,
};

const FACTS: &[Column] = &[
    ("Version", Text("/version")),
    ("Endpoint", Code("/endpoint")),
    ("Role", Role("/roleArn")),
    ("VPC", Code("/resourcesVpcConfig/vpcId")),
    ("Subnets", Chips("/resourcesVpcConfig/subnetIds")),
    ("Service addresses", Code("/kubernetesNetworkConfig/serviceIpv4Cidr")),
    ("Created", Time("/createdAt")),
    ("ARN", Code("/arn")),
];

const NODE_GROUPS: Listing = Listing {
    noun: "node groups",
    action: "eks:ListNodegroups",
    items: "/nodegroups",
    tokens: TOKENS,
    describe: Some(Describe {
        action: "eks:DescribeNodegroup",
        input: |list, name| json!({"clusterName": list["clusterName"], "nodegroupName": name}),
    }),
    columns: &[
        ("Name", Text("/item")),
        ("Status", Custom(|each| with_messages(&each["detail"]["nodegroup"], "/health/issues", "/message"))),
        ("~Version", Text("/detail/nodegroup/version")),
        ("#Desired", Text("/detail/nodegroup/scalingConfig/desiredSize")),
        ("#~Minimum", Text("/detail/nodegroup/scalingConfig/minSize")),
        ("#~Maximum", Text("/detail/nodegroup/scalingConfig/maxSize")),
    ],
    prefix: "groups-",
    hint: "aws eks create-nodegroup help",
    ..Listing::SECTION
};

const UPDATES: Listing = Listing {
    noun: "updates",
    action: "eks:ListUpdates",
    items: "/updateIds",
    tokens: TOKENS,
    describe: Some(Describe {
        action: "eks:DescribeUpdate",
        input: |list, id| json!({"name": list["name"], "updateId": id}),
    }),
    columns: &[
        ("~ID", Code("/item")),
        ("Type", Text("/detail/update/type")),
        ("Status", Custom(|each| with_messages(&each["detail"]["update"], "/errors", "/errorMessage"))),
        ("Started", Time("/detail/update/createdAt")),
    ],
    prefix: "updates-",
    ..Listing::SECTION
};

/// Returns a resource's status, with the message of each of its problems below.
fn with_messages(resource: &Value, problems: &str, message: &str) -> Html {
    let messages = lines(resource.items(problems).iter().map(|problem| Html::muted(problem.text(message))));
    Status("/status").render(resource).and(messages)
}

pub(super) async fn show(context: Context, Path(name): Path<String>) -> Result<Page, Page> {
    let (page, cluster) =
        KIND.open(&context, &name, ("eks:DescribeCluster", json!({"name": name})), "/cluster").await?;
    let (groups, updates) = tokio::join!(
        NODE_GROUPS.show(&context, json!({"clusterName": name})),
        UPDATES.show(&context, json!({"name": name}))
    );
    let issue = |issue: &Value| Notice::new(Tone::Warning, "Health issue.", issue.text("/message"));
    let connect = Html::command(&Call::new("eks:UpdateKubeconfig").with("name", name.as_str()).command());
    let main = [
        Card::new("Node groups", groups),
        Card::new("Updates", updates),
        Card::new("Connect with kubectl", connect),
    ];
    Ok(page
        .badge(Badge::status(cluster.text("/status")))
        .push(cluster.items("/health/issues").iter().map(issue).collect::<Html>())
        .push(div(
            "columns main-side",
            [div("stack", main.map(Html::from)), Card::new("Details", facts(&cluster, FACTS)).into()],
        )))
}
