//! The addresses and ports that load balancers get on their hosts.

use barque_model::{Attribute, ClusterName, InstanceId, Resources, attribute, capability};
use barque_operations::access::Principal;
use barque_proxy_api::{FurtherAddresses, ProxyConfig};
use barque_routing::elb::{Listener, Protocol};
use barque_state::Command;
use barque_state::command::RegisterInstance;
use serde_json::{Value, json};

use super::super::{respond, subnet, with};
use super::{Agent, Elb, forward};

const HOLDER: InstanceId = InstanceId(4);

impl Elb {
    /// Returns the message with which a call is refused.
    async fn refusal(&self, operation: &str, input: Value) -> String {
        let action = format!("elasticloadbalancing:{operation}");
        self.call_as(&Principal::Root, &action, input).await.unwrap_err().message
    }

    /// Registers a host with further addresses, in a zone that no load balancer has.
    async fn add_holder(&self) {
        let parse = |list: [&str; 2]| list.map(|address| address.parse().unwrap()).into();
        let further = FurtherAddresses {
            extra: parse(["192.0.2.100", "2001:db8::100"]),
            spare: parse(["192.0.2.101", "2001:db8::101"]),
            ..FurtherAddresses::default()
        };
        let own = [
            (attribute::INGRESS_ADDRESS, "192.0.2.4"),
            (attribute::AVAILABILITY_ZONE, "elsewhere"),
            (capability::VPCS, "true"),
        ];
        let attributes = further.to_attributes().chain(own.map(|(name, value)| (name.into(), value.into())));

        self.propose(Command::RegisterInstance(RegisterInstance {
            id: HOLDER,
            cluster: ClusterName::new("default").unwrap(),
            name: "holder".into(),
            registered: Resources { cpu_units: 1024, memory_mib: 1024 },
            reserved_ports: Vec::new(),
            attributes: attributes.map(|(name, value)| Attribute { name, value: Some(value) }).collect(),
            devices: Vec::new(),
            agent_version: "1.0.0".into(),
            runtime_version: "oci".into(),
            verbatim: Default::default(),
        }))
        .await;
    }
}

fn listener(balancer: &Value, changes: Value) -> Value {
    with(
        json!({"LoadBalancerArn": balancer, "Protocol": "HTTP", "Port": 80, "DefaultActions": respond("404")}),
        changes,
    )
}

/// Returns each listener's load balancer and port, whether it has the ingress address, and its further addresses.
fn bindings(config: &ProxyConfig) -> Vec<String> {
    let listeners = config.nodes.values().flat_map(|node| &node.listeners);
    let describe = |it: &barque_proxy_api::Listener| {
        let name = it.id.split('/').nth(1).unwrap();
        format!("{name}:{} {} {}", it.port, !it.is_exclusive, it.further_addresses.join(" "))
    };

    let mut bindings = Vec::from_iter(listeners.map(describe));
    bindings.sort();
    bindings
}

#[tokio::test]
async fn call_that_would_send_traffic_to_another_load_balancer_is_refused() {
    let elb = Elb::start().await;
    let _traffic = elb.start_traffic().await;
    let staging = elb.balancer("staging", "application").await;
    elb.listener(&staging, json!({"DefaultActions": forward(&elb.group("staging", json!({})).await)})).await;

    let prod = elb.balancer("prod", "application").await;
    let message = elb.refusal("CreateListener", listener(&prod, json!({}))).await;
    assert!(message.contains("app/staging/") && message.contains("ingress_spare_addresses"), "{message}");

    let moved = elb.listener(&prod, json!({"Port": 81})).await;
    assert!(
        elb.refusal("ModifyListener", json!({"ListenerArn": moved, "Port": 80})).await.contains("port 80")
    );

    let network = elb.balancer("network", "network").await;
    let group = elb.group("network", json!({"Protocol": "TCP"})).await;
    let tcp = listener(&network, json!({"Protocol": "TCP", "Port": 81, "DefaultActions": forward(&group)}));
    assert!(elb.refusal("CreateListener", tcp).await.contains("app/prod/"));

    let group = elb.group("datagrams", json!({"Protocol": "UDP"})).await;
    elb.listener(&network, json!({"Protocol": "UDP", "DefaultActions": forward(&group)})).await;

    let internal = json!({"Name": "inner", "Scheme": "internal", "Subnets": [subnet("a"), subnet("b")]});
    let internal =
        elb.call("CreateLoadBalancer", internal).await["LoadBalancers"][0]["LoadBalancerArn"].take();
    elb.listener(&internal, json!({})).await;
}

#[tokio::test]
async fn listeners_share_a_port_only_with_distinct_host_names() {
    let elb = Elb::start().await;
    let first = elb.listener(&elb.balancer("first", "application").await, json!({})).await;
    let second = elb.listener(&elb.balancer("second", "application").await, json!({})).await;
    let rule = |listener: &Value, priority: u32, field: &str, value: &str| {
        let conditions = json!([{"Field": field, "Values": [value]}]);
        json!({"ListenerArn": listener, "Priority": priority, "Conditions": conditions, "Actions": respond("200")})
    };

    elb.call("CreateRule", rule(&first, 1, "host-header", "*.first.example")).await;
    let own = elb.call("CreateRule", rule(&second, 1, "host-header", "second.example")).await;

    // A rule must not move a listener that serves, even if there is now a spare address.
    let _traffic = elb.start_traffic().await;
    elb.add_holder().await;

    for (field, value) in [
        ("host-header", "A.first.example"),
        ("host-header", "*.example"),
        ("host-header", "api.*.test"),
        ("path-pattern", "/a"),
    ] {
        assert!(
            elb.refusal("CreateRule", rule(&second, 2, field, value)).await.contains("app/first/"),
            "{value}"
        );
    }
    let change = json!({"RuleArn": own["Rules"][0]["RuleArn"], "Conditions": [{"Field": "path-pattern", "Values": ["/"]}]});
    assert!(elb.refusal("ModifyRule", change).await.contains("app/first/"));
}

#[tokio::test]
async fn later_load_balancer_takes_the_spare_addresses_until_it_is_deleted() {
    let elb = Elb::start().await;
    let traffic = elb.start_traffic().await;
    elb.add_holder().await;
    let serving = json!({"DefaultActions": respond("200")});

    elb.listener(&elb.balancer("first", "application").await, serving.clone()).await;
    let second = elb.balancer("second", "application").await;
    let old = elb.listener(&second, json!({"Port": 81})).await;
    let id = elb.id::<Listener>(&old);
    elb.write(|tx| {
        let claimed_at_ms = [(format!("{}/81/", Protocol::Http as i32), 1)].into();
        Ok(tx.put(&Listener { claimed_at_ms, ..tx.get::<Listener>(&id)?.unwrap().value })?)
    })
    .await;
    elb.listener(&second, json!({"Port": 82})).await;
    elb.listener(&second, serving.clone()).await;
    elb.call("SetIpAddressType", json!({"LoadBalancerArn": second, "IpAddressType": "dualstack"})).await;

    let expected = [
        "first:80 true 192.0.2.100",
        "second:80 false 192.0.2.101 2001:db8::101",
        "second:81 true 192.0.2.100 2001:db8::100 192.0.2.101 2001:db8::101",
        "second:82 false 192.0.2.101 2001:db8::101",
    ];
    Agent::connect(&traffic, HOLDER, HOLDER)
        .await
        .unwrap()
        .until(|config| bindings(config) == expected)
        .await;

    let third = elb.balancer("third", "application").await;
    assert!(
        elb.refusal("CreateListener", listener(&third, serving.clone())).await.contains("no spare address")
    );
    elb.call("DeleteLoadBalancer", json!({"LoadBalancerArn": second})).await;
    elb.listener(&third, serving).await;
}

#[tokio::test]
async fn listener_of_a_site_stays_at_the_shared_addresses_or_is_refused() {
    let elb = Elb::start().await;
    let _traffic = elb.start_traffic().await;
    elb.add_holder().await;
    let tags = json!([{"Key": "barque:site", "Value": "true"}]);

    for name in ["first", "second"] {
        let site = elb.listener(&elb.balancer(name, "application").await, json!({"Tags": tags})).await;
        let stored = elb.row::<Listener>(&elb.id::<Listener>(&site)).await;
        assert_eq!(stored.exposure(), barque_routing::elb::Exposure::Shared);
    }

    let serving = json!({"Port": 81, "DefaultActions": respond("200")});
    elb.listener(&elb.balancer("third", "application").await, serving.clone()).await;
    let exclusive = elb.listener(&elb.balancer("fourth", "application").await, serving).await;
    elb.call("AddTags", json!({"ResourceArns": [exclusive], "Tags": tags})).await;

    let message = elb.refusal("ModifyListener", json!({"ListenerArn": exclusive, "Port": 80})).await;
    assert!(message.contains("A site shares"), "{message}");
}
