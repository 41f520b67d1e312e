//! The URLs at which load balancers serve a service.

use std::collections::BTreeSet;

use barque_proto::control::v1::ListResourcesRequest;
use barque_proto::types::v1::Service;
use barque_proto::types::v1::target_group::Kind;
use serde_json::{Value, json};

use super::traffic;
use crate::api::ApiError;
use crate::context::Context;
use crate::pages::listing::Document as _;
use crate::pages::widget::targets::Weights;
use crate::ui::{Html, Notice, Tone};

/// Returns the links, and why a load balancer does not serve. One that the caller may not describe is left out.
pub(super) async fn urls(context: &Context, service: &Service) -> (Html, Html) {
    let mut urls = BTreeSet::new();
    let mut reasons = BTreeSet::new();
    for balancer in traffic::balancers(service) {
        let found = match traffic::kind(balancer) {
            Some(Kind::ClassicName(name)) => of_classic(context, name).await,
            Some(Kind::Arn(_)) | None => of_groups(context, &traffic::groups(balancer), &mut reasons).await,
        };
        urls.extend(found.unwrap_or_default());
    }

    let links: Html = urls.iter().map(|url| Html::external_link(url)).collect();
    let links = Html::from((!links.is_empty()).then(|| Html::element("div", "row urls", links)));
    let notice = |reason| Notice::new(Tone::Warning, "The load balancer is not active:", reason);
    (links, reasons.into_iter().map(notice).collect())
}

async fn of_classic(context: &Context, name: &str) -> Result<Vec<String>, ApiError> {
    let action = "elasticloadbalancing@2012-06-01:DescribeLoadBalancers";
    let output = context.api.invoke(action, json!({"LoadBalancerNames": [name]})).await?;
    let balancer = &output["LoadBalancerDescriptions"][0];
    let node = first_node(context, name).await;

    let of_listener = |each: &Value| {
        let port = bound_port(&node, each.number("/Listener/LoadBalancerPort"));
        url(each.text("/Listener/Protocol"), balancer.text("/DNSName"), port, "")
    };
    Ok(balancer.items("/ListenerDescriptions").iter().map(of_listener).collect())
}

/// Returns a URL for each listener and rule that forwards to one of the target groups. If their load balancer is not
/// active, adds the reason to `reasons`.
async fn of_groups(
    context: &Context,
    groups: &[&str],
    reasons: &mut BTreeSet<String>,
) -> Result<Vec<String>, ApiError> {
    let described = elb(context, "DescribeTargetGroups", json!({"TargetGroupArns": groups})).await?;
    let mut owners = described.items("/TargetGroups").iter().map(|group| group.text("/LoadBalancerArns/0"));
    let Some(arn) = owners.find(|arn| !arn.is_empty()) else { return Ok(Vec::new()) };

    let balancer = elb(context, "DescribeLoadBalancers", json!({"LoadBalancerArns": [arn]})).await?;
    reasons.extend(balancer["LoadBalancers"][0]["State"]["Reason"].as_str().map(str::to_owned));

    let listeners = elb(context, "DescribeListeners", json!({"LoadBalancerArn": arn})).await?;
    let node = first_node(context, arn.split_once(":loadbalancer/").map_or(arn, |(_, id)| id)).await;

    let mut urls = Vec::new();
    for listener in listeners.items("/Listeners") {
        let protocol = listener.text("/Protocol");
        let port = bound_port(&node, listener.number("/Port"));
        let rules = match protocol.starts_with("HTTP") {
            true => elb(context, "DescribeRules", json!({"ListenerArn": listener["ListenerArn"]})).await?,
            false => json!({"Rules": [{"Actions": listener["DefaultActions"]}]}),
        };

        for rule in rules.items("/Rules") {
            if Weights::of(rule.items("/Actions")).0.iter().any(|(arn, _)| groups.contains(&arn.as_str())) {
                let path = condition(rule, "path-pattern").first().copied().unwrap_or_default();
                let mut hosts = condition(rule, "host-header");
                hosts.extend(hosts.is_empty().then(|| balancer.text("/LoadBalancers/0/DNSName")));
                urls.extend(hosts.into_iter().map(|host| url(protocol, host, port, path)));
            }
        }
    }
    Ok(urls)
}

async fn elb(context: &Context, operation: &str, input: Value) -> Result<Value, ApiError> {
    context.api.invoke(&format!("elasticloadbalancing:{operation}"), input).await
}

/// Returns the values of a rule's condition on `field`.
fn condition<'a>(rule: &'a Value, field: &str) -> Vec<&'a str> {
    let conditions = rule.items("/Conditions").iter().filter(|each| each["Field"] == field);
    let lists = ["/Values", "/HostHeaderConfig/Values", "/PathPatternConfig/Values"];
    conditions.flat_map(|each| lists.map(|list| each.items(list))).flatten().map(|it| it.text("")).collect()
}

/// Returns a stored node of a load balancer, or null if the caller may not inspect resources.
async fn first_node(context: &Context, balancer_id: &str) -> Value {
    let request = ListResourcesRequest {
        kind: "elb:node".into(),
        id_prefix: format!("{balancer_id}:"),
        page_size: 1,
        stale: context.stale,
        ..Default::default()
    };
    let nodes = context.api.resources().list_resources(request).await;
    let node = nodes.ok().and_then(|nodes| nodes.into_inner().resources.pop());
    node.and_then(|node| serde_json::from_str(&node.json).ok()).unwrap_or_default()
}

/// A node that may not bind a privileged port listens on another.
fn bound_port(node: &Value, port: u64) -> u64 {
    node["substitutedPorts"][port.to_string()].as_u64().unwrap_or(port)
}

fn url(protocol: &str, host: &str, port: u64, path_pattern: &str) -> String {
    let scheme = protocol.to_lowercase();
    let path = path_pattern.split(['*', '?']).next().unwrap_or_default().trim_start_matches('/');
    match (scheme.as_str(), port) {
        ("http", 80) | ("https", 443) => format!("{scheme}://{host}/{path}"),
        ("http" | "https", _) => format!("{scheme}://{host}:{port}/{path}"),
        _ => format!("{scheme}://{host}:{port}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn urls_omit_default_ports_and_wildcards() {
        assert_eq!(url("HTTPS", "example.com", 443, "/api/*"), "https://example.com/api/");
        assert_eq!(url("HTTP", "web", 8080, ""), "http://web:8080/");
        assert_eq!(url("TCP", "db", 5432, ""), "tcp://db:5432");
        assert_eq!(bound_port(&json!({"substitutedPorts": {"80": 8080}}), 80), 8080);
    }
}
