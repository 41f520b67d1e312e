//! `barque lb show`.

use super::balancer::{Balancer, Node, pages};
use super::{classic, elb, items};
use crate::error::Error;
use crate::invoke::{Invoker, text};
use crate::output::{key_values, short, table};
use barque_client::Channel;
use serde::Serialize;
use serde_json::{Value, json};

#[derive(Debug, Serialize)]
pub(super) struct Details {
    #[serde(flatten)]
    pub(super) balancer: Balancer,
    urls: Vec<String>,
    nodes: Vec<Node>,
    targets: Vec<Target>,
}

#[derive(Debug, Serialize)]
#[serde(rename_all = "camelCase")]
struct Target {
    group: String,
    target: String,
    state: String,
    /// Why the target is not healthy.
    description: String,
    /// What the health check sends and expects.
    health_check: String,
}

impl Details {
    pub(super) async fn load(channel: Channel, balancer: Balancer) -> Result<Self, Error> {
        let invoker = Invoker::new(channel.clone());
        let nodes = balancer.nodes(channel).await?;
        let targets = if balancer.is_classic() {
            classic_targets(&invoker, &balancer.name).await?
        } else {
            targets(&invoker, &balancer.arn).await?
        };
        Ok(Self { urls: balancer.urls(&invoker, &nodes).await?, balancer, nodes, targets })
    }

    pub(super) fn has_healthy_targets(&self) -> bool {
        self.targets.iter().any(|target| ["healthy", "InService"].contains(&target.state.as_str()))
    }

    pub(super) fn render(&self) -> String {
        let Balancer { name, arn, kind, scheme, state, reason, dns_name, .. } = &self.balancer;
        let facts = [("name", name), ("arn", arn), ("type", kind), ("scheme", scheme), ("state", state)];
        let facts = facts.into_iter().chain([("reason", reason), ("dns name", dns_name)]);
        let facts =
            facts.chain(self.urls.iter().map(|url| ("url", url))).filter(|(_, value)| !value.is_empty());
        let head = key_values(&facts.map(|(key, value)| (key, value.clone())).collect::<Vec<_>>());
        let nodes = self.nodes.iter().map(|node| {
            let state = if node.is_ready { "ready" } else { "not ready" }.to_owned();
            vec![
                short(&node.instance),
                node.zone.clone(),
                node.describe_addresses(),
                state,
                node.errors.join("; "),
            ]
        });
        let targets = self.targets.iter().map(|it| {
            let reason = match it.state.as_str() {
                "unhealthy" => format!("{} ({})", it.description, it.health_check),
                _ => it.description.clone(),
            };
            vec![it.group.clone(), it.target.clone(), it.state.clone(), reason]
        });
        let nodes = table(&["instance", "zone", "address", "node", "errors"], nodes);
        format!("{head}\n{nodes}\n\n{}", table(&["group", "target", "state", "reason"], targets))
    }
}

async fn targets(invoker: &Invoker, arn: &str) -> Result<Vec<Target>, Error> {
    let mut targets = Vec::new();
    for group in
        pages(invoker, &elb("DescribeTargetGroups"), json!({"LoadBalancerArn": arn}), "TargetGroups").await?
    {
        let input = json!({"TargetGroupArn": group["TargetGroupArn"]});
        let described = invoker.call(&elb("DescribeTargetHealth"), input).await?;
        targets.extend(items(&described["TargetHealthDescriptions"]).map(|it| Target {
            group: text(&group["TargetGroupName"]),
            target: format!("{}:{}", text(&it["Target"]["Id"]), it["Target"]["Port"]),
            state: text(&it["TargetHealth"]["State"]),
            description: text(&it["TargetHealth"]["Description"]),
            health_check: health_check(&group),
        }));
    }
    Ok(targets)
}

fn health_check(group: &Value) -> String {
    let protocol = text(&group["HealthCheckProtocol"]);
    let port = text(&group["HealthCheckPort"]);
    let port = if port == "traffic-port" { String::new() } else { format!(" on port {port}") };
    let timeout_s = &group["HealthCheckTimeoutSeconds"];
    match group["Matcher"]["HttpCode"].as_str().or_else(|| group["Matcher"]["GrpcCode"].as_str()) {
        Some(codes) => {
            format!(
                "{protocol} {}{port} must return {codes} within {timeout_s} s",
                text(&group["HealthCheckPath"])
            )
        }
        None => format!("{protocol}{port} must connect within {timeout_s} s"),
    }
}

async fn classic_targets(invoker: &Invoker, name: &str) -> Result<Vec<Target>, Error> {
    let described =
        invoker.call(&classic("DescribeInstanceHealth"), json!({"LoadBalancerName": name})).await?;
    let targets = items(&described["InstanceStates"]).map(|it| Target {
        group: "-".into(),
        target: text(&it["InstanceId"]),
        state: text(&it["State"]),
        description: Some(text(&it["Description"])).filter(|text| text != "N/A").unwrap_or_default(),
        health_check: String::new(),
    });
    Ok(targets.collect())
}
