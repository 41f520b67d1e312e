//! What keeps a load balancer from other load balancers, from tasks and from its hosts.

use barque_model::{InstanceId, Port, Protocol};
use barque_proxy_api::{PORT_CLAIM, ProxyConfig};
use barque_reconcile::listeners;
use serde_json::json;

use super::{Agent, Elb, TIMEOUT, attributes, forward};

const HOST: InstanceId = InstanceId(1);

#[tokio::test]
async fn claims_keep_their_age_and_listeners_reserve_their_ports() {
    let elb = Elb::start().await;
    let traffic = elb.start_traffic().await;
    let balancer = elb.balancer("web", "application").await;
    let group = elb.group("web", json!({})).await;
    let listener = elb.listener(&balancer, json!({"DefaultActions": forward(&group)})).await;
    let claims = |config: &ProxyConfig| {
        let listener = config.nodes.values().flat_map(|node| &node.listeners).next();
        listener.map(|listener| listener.claimed_at_ms.clone()).unwrap_or_default()
    };
    let mut agent = Agent::connect(&traffic, HOST, HOST).await.unwrap();
    agent.until(|config| claims(config).keys().eq([PORT_CLAIM, "*"])).await;
    let first = claims(&agent.config);
    let conditions = json!([{"Field": "host-header", "Values": ["Shop.example"]}]);
    let rule =
        json!({"ListenerArn": listener, "Priority": 1, "Conditions": conditions, "Actions": forward(&group)});
    elb.call("CreateRule", rule).await;
    agent.until(|config| claims(config).contains_key("shop.example")).await;
    assert!(first.iter().all(|(name, since_ms)| claims(&agent.config)[name] == *since_ms));

    agent.report(&[], None);
    let replica = elb.operations.replica();
    let port = Port { protocol: Protocol::Tcp, number: 80 };
    let mut applied = replica.applied();
    while !replica
        .with_state(|state| listeners::instances(state, port, None).any(|instance| instance == HOST))
    {
        tokio::time::timeout(TIMEOUT, applied.changed()).await.unwrap().unwrap();
    }
}

#[tokio::test]
async fn targets_reach_neither_loopback_nor_the_network_of_a_host() {
    let elb = Elb::start().await;
    let traffic = elb.start_traffic_on("sim").await;
    let balancer = elb.balancer("web", "application").await;
    let instances = elb.group("instances", json!({"TargetType": "instance"})).await;
    elb.call(
        "RegisterTargets",
        json!({"TargetGroupArn": instances, "Targets": [{"Id": "i-1"}, {"Id": "i-3"}]}),
    )
    .await;
    elb.listener(&balancer, json!({"DefaultActions": forward(&instances)})).await;
    let addresses = |config: &ProxyConfig| -> Vec<String> {
        let targets = config.target_groups.values().flat_map(|group| group.targets.values());
        targets.map(|target| target.address.clone()).collect()
    };
    let mut agent = Agent::connect(&traffic, HOST, HOST).await.unwrap();
    agent.until(|config| !addresses(config).is_empty()).await;
    assert_eq!(addresses(&agent.config), ["192.0.2.1"]);

    let ips = elb.group("ips", json!({})).await;
    elb.call("RegisterTargets", json!({"TargetGroupArn": ips, "Targets": [{"Id": "10.1.0.10"}]})).await;
    elb.listener(&balancer, json!({"Port": 81, "DefaultActions": forward(&ips)})).await;
    let has_left = |config: &ProxyConfig| {
        assert!(!addresses(config).contains(&"10.1.0.10".to_owned()));
        config.nodes.is_empty()
    };
    agent.until(has_left).await;
}

#[tokio::test]
async fn preserving_client_addresses_is_refused() {
    let elb = Elb::start().await;
    let group = elb.group("web", json!({"Protocol": "TCP", "TargetType": "instance"})).await;
    let input = |value| json!({"TargetGroupArn": group, "Attributes": attributes(&[("preserve_client_ip.enabled", value)])});
    elb.call("ModifyTargetGroupAttributes", input("false")).await;
    let error = elb.rejected("elasticloadbalancing:ModifyTargetGroupAttributes", input("true")).await;
    assert!(error.message.contains("not supported"), "{error}");
}
