//! A load balancer of either API, with its listeners, nodes and URLs.

use super::site::Sites;
use super::{classic, elb, items};
use crate::error::Error;
use crate::invoke::{Invoker, optional, text, timestamp_ms};
use barque_client::Channel;
use barque_proto::control::v1::ListResourcesRequest;
use barque_proto::control::v1::resource_service_client::ResourceServiceClient;
use barque_proto::types::v1::{Service, target_group};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use std::collections::BTreeMap;

#[derive(Debug, Default, Serialize)]
#[serde(rename_all = "camelCase")]
pub(crate) struct Balancer {
    pub(crate) name: String,
    /// Empty for a Classic load balancer, as are the state and its reason.
    pub(crate) arn: String,
    #[serde(rename = "type")]
    pub(super) kind: String,
    pub(super) scheme: String,
    pub(crate) state: String,
    pub(crate) reason: String,
    pub(crate) dns_name: String,
    pub(super) created_at_ms: u64,
    /// The listeners of a Classic load balancer.
    #[serde(skip)]
    classic_listeners: Vec<Value>,
}

/// The stored form of a node.
#[derive(Debug, Default, Serialize, Deserialize)]
#[serde(rename_all = "camelCase", default)]
pub(crate) struct Node {
    pub(super) instance: String,
    pub(super) zone: String,
    pub(super) ingress_address: String,
    pub(super) further_addresses: Vec<String>,
    pub(super) published_addresses: Vec<String>,
    pub(super) is_ready: bool,
    pub(super) errors: Vec<String>,
    pub(crate) substituted_ports: BTreeMap<u64, u64>,
}

impl Node {
    pub(super) fn describe_addresses(&self) -> String {
        let addresses = format!("{} {}", self.ingress_address, self.further_addresses.join(" "));

        match (addresses.trim(), self.published_addresses.join(" ")) {
            ("", _) => "-".into(),
            (addresses, published) if published.is_empty() || published == addresses => addresses.into(),
            (addresses, published) => format!("{addresses} (in DNS: {published})"),
        }
    }
}

/// Returns a sentence with the addresses to which the domains of a load balancer must resolve.
pub(crate) fn describe_addresses(nodes: &[Node]) -> String {
    let addresses = Vec::from_iter(nodes.iter().map(Node::describe_addresses));
    if addresses.is_empty() {
        String::new()
    } else {
        format!("The load balancer's addresses are {}.", addresses.join(", "))
    }
}

impl Balancer {
    pub(crate) fn from_v2(described: &Value) -> Self {
        Self {
            name: text(&described["LoadBalancerName"]),
            arn: text(&described["LoadBalancerArn"]),
            kind: text(&described["Type"]),
            scheme: text(&described["Scheme"]),
            state: text(&described["State"]["Code"]),
            reason: text(&described["State"]["Reason"]),
            dns_name: text(&described["DNSName"]),
            created_at_ms: timestamp_ms(&described["CreatedTime"]),
            classic_listeners: Vec::new(),
        }
    }

    fn from_classic(described: &Value) -> Self {
        let listeners = items(&described["ListenerDescriptions"]).map(|entry| &entry["Listener"]);
        let listeners =
            listeners.map(|it| json!({"Protocol": it["Protocol"], "Port": it["LoadBalancerPort"]}));
        Self { kind: "classic".into(), classic_listeners: listeners.collect(), ..Self::from_v2(described) }
    }

    pub(super) async fn list(invoker: &Invoker) -> Result<Vec<Self>, Error> {
        let v2 = pages(invoker, &elb("DescribeLoadBalancers"), json!({}), "LoadBalancers").await?;
        let old =
            pages(invoker, &classic("DescribeLoadBalancers"), json!({}), "LoadBalancerDescriptions").await?;
        Ok(v2.iter().map(Self::from_v2).chain(old.iter().map(Self::from_classic)).collect())
    }

    pub(super) async fn find(invoker: &Invoker, name: &str) -> Result<Self, Error> {
        let missing = || Error::Input(format!("the load balancer {name} does not exist: see `barque lb ls`"));
        Self::list(invoker).await?.into_iter().find(|balancer| balancer.name == name).ok_or_else(missing)
    }

    pub(super) const fn is_classic(&self) -> bool {
        self.arn.is_empty()
    }

    pub(super) async fn delete(&self, invoker: &Invoker) -> Result<(), Error> {
        let (action, input) = if self.is_classic() {
            (classic("DeleteLoadBalancer"), json!({"LoadBalancerName": self.name}))
        } else {
            (elb("DeleteLoadBalancer"), json!({"LoadBalancerArn": self.arn}))
        };
        invoker.call(&action, input).await.map(drop)
    }

    /// Returns the nodes, or none if the caller may not inspect resources.
    pub(crate) async fn nodes(&self, channel: Channel) -> Result<Vec<Node>, Error> {
        let id = self.arn.split_once(":loadbalancer/").map_or(self.name.as_str(), |(_, id)| id);
        let request = ListResourcesRequest {
            kind: "elb:node".into(),
            id_prefix: format!("{id}:"),
            ..Default::default()
        };
        let rows = match ResourceServiceClient::new(channel).list_resources(request).await {
            Err(status) if status.code() == tonic::Code::PermissionDenied => Vec::new(),
            listed => listed?.into_inner().resources,
        };
        Ok(rows.iter().filter_map(|row| serde_json::from_str(&row.json).ok()).collect())
    }

    /// Returns the URL of each listener, with the port that the nodes have bound.
    pub(super) async fn urls(&self, invoker: &Invoker, nodes: &[Node]) -> Result<Vec<String>, Error> {
        let listeners = if self.is_classic() {
            self.classic_listeners.clone()
        } else {
            pages(invoker, &elb("DescribeListeners"), json!({"LoadBalancerArn": self.arn}), "Listeners")
                .await?
        };
        Ok(listeners.iter().map(|listener| self.url(listener, nodes)).collect())
    }

    fn url(&self, listener: &Value, nodes: &[Node]) -> String {
        let scheme = text(&listener["Protocol"]).to_lowercase();
        let port = listener["Port"].as_u64().unwrap_or(0);
        let port = nodes.iter().find_map(|node| node.substituted_ports.get(&port)).map_or(port, |port| *port);
        match (scheme.as_str(), port) {
            ("http", 80) | ("https", 443) => format!("{scheme}://{}/", self.dns_name),
            ("http" | "https", _) => format!("{scheme}://{}:{port}/", self.dns_name),
            _ => format!("{scheme}://{}:{port}", self.dns_name),
        }
    }
}

/// Returns the URLs of the sites and the listeners that forward to a service's target groups.
pub(crate) async fn service_urls(channel: &Channel, service: &Service) -> Result<Vec<String>, Error> {
    let invoker = Invoker::new(channel.clone());
    let mut urls = Vec::new();

    for balancer in service.routing.iter().flat_map(|routing| &routing.load_balancers) {
        let Some(target_group::Kind::Arn(group)) = balancer.group.as_ref().and_then(|it| it.kind.as_ref())
        else {
            continue;
        };
        let described = invoker.call(&elb("DescribeTargetGroups"), json!({"TargetGroupArns": [group]})).await;
        let described = optional(described, "TargetGroupNotFound")?.unwrap_or_default();

        for arn in items(&described["TargetGroups"][0]["LoadBalancerArns"]) {
            let found =
                invoker.call(&elb("DescribeLoadBalancers"), json!({"LoadBalancerArns": [arn]})).await?;
            let balancer = Balancer::from_v2(&found["LoadBalancers"][0]);
            if balancer.kind == "application" {
                let sites = Sites::read(&invoker, &balancer.arn).await?;
                let routes = sites.routes().filter(|route| route.target_groups.contains(group));
                urls.extend(
                    routes.flat_map(|route| route.domains).map(|domain| format!("https://{domain}/")),
                );
            }

            let nodes = balancer.nodes(channel.clone()).await?;
            let input = json!({"LoadBalancerArn": arn});
            let listeners = pages(&invoker, &elb("DescribeListeners"), input, "Listeners").await?;
            let forwarding = listeners.iter().filter(|it| it["DefaultActions"].to_string().contains(group));
            urls.extend(forwarding.map(|listener| balancer.url(listener, &nodes)));
        }
    }
    Ok(urls)
}

/// Returns the items of all pages. Elastic Load Balancing names its token differently in requests and responses.
pub(crate) async fn pages(
    invoker: &Invoker,
    action: &str,
    mut input: Value,
    member: &str,
) -> Result<Vec<Value>, Error> {
    let mut all = Vec::new();
    loop {
        let page = invoker.call(action, input.clone()).await?;
        all.extend(items(&page[member]).cloned());
        match page.get("NextMarker") {
            Some(next) => input["Marker"] = next.clone(),
            None => return Ok(all),
        }
    }
}
