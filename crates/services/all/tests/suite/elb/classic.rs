//! The Classic API.

use barque_routing::elb::{Attributes, Listener, LoadBalancer, TargetGroup, TargetHealth, attribute};
use serde_json::{Value, json};

use super::{Elb, subnet, with};

impl Elb {
    /// Makes a call on the Classic load balancer `app`. The name is also the first segment of ELBv2's IDs.
    async fn classic(&self, operation: &str, input: Value) -> Value {
        self.ok(&format!("elasticloadbalancing@2012-06-01:{operation}"), named(input)).await
    }

    async fn classic_code(&self, operation: &str, input: Value) -> &'static str {
        self.rejected(&format!("elasticloadbalancing@2012-06-01:{operation}"), named(input))
            .await
            .code
            .query_name()
    }
}

fn named(input: Value) -> Value {
    with(json!({"LoadBalancerName": "app"}), input)
}

fn listener(protocol: &str, port: u16) -> Value {
    json!({"Protocol": protocol, "LoadBalancerPort": port, "InstancePort": 8000 + port})
}

fn creation() -> Value {
    json!({"Subnets": [subnet("a")], "Listeners": [listener("http", 80), listener("TCP", 25)]})
}

#[tokio::test]
async fn apis_do_not_share_resources() {
    let elb = Elb::start().await;
    let arn = elb.balancer("app", "application").await;
    let created = elb.classic("CreateLoadBalancer", creation()).await;
    assert_eq!(elb.classic("CreateLoadBalancer", creation()).await, created);
    let other = with(creation(), json!({"Listeners": [listener("HTTP", 81)]}));
    assert_eq!(elb.classic_code("CreateLoadBalancer", other).await, "DuplicateLoadBalancerName");
    assert_eq!(
        elb.call("DescribeLoadBalancers", json!({})).await["LoadBalancers"].as_array().unwrap().len(),
        1
    );
    assert_eq!(elb.call("DescribeTargetGroups", json!({})).await["TargetGroups"], json!([]));
    let prefix = "arn:aws:elasticloadbalancing:us-east-1:000000000000";
    elb.code("DeleteLoadBalancer", json!({"LoadBalancerArn": format!("{prefix}:loadbalancer/app")})).await;
    elb.code("DeleteListener", json!({"ListenerArn": format!("{prefix}:listener/app/80")})).await;
    elb.classic_code("DeleteLoadBalancer", json!({"LoadBalancerName": elb.id::<LoadBalancer>(&arn)})).await;
    elb.classic("DeleteLoadBalancer", json!({})).await;
    assert_eq!(elb.rows().iter().filter(|row| row.contains("elb:")).count(), 1);
}

#[tokio::test]
async fn settings_reach_the_rows_of_each_listener() {
    let elb = Elb::start().await;
    elb.classic("CreateLoadBalancer", creation()).await;
    let check = json!({"Target": "HTTP:81/up", "Interval": 10, "Timeout": 3, "HealthyThreshold": 2, "UnhealthyThreshold": 2});
    elb.classic("ConfigureHealthCheck", json!({"HealthCheck": check})).await;
    let draining = json!({"ConnectionDraining": {"Enabled": true, "Timeout": 30}});
    elb.classic("ModifyLoadBalancerAttributes", json!({"LoadBalancerAttributes": draining})).await;
    let secure =
        with(listener("HTTPS", 443), json!({"SSLCertificateId": elb.certificate("example.com").await}));
    elb.classic("CreateLoadBalancerListeners", json!({"Listeners": [secure]})).await;
    elb.classic("CreateLBCookieStickinessPolicy", json!({"PolicyName": "sticky"})).await;
    let enabled = json!([{"AttributeName": "ProxyProtocol", "AttributeValue": "True"}]);
    let policy = json!({"PolicyName": "proxy", "PolicyTypeName": "ProxyProtocolPolicyType", "PolicyAttributes": enabled});
    elb.classic("CreateLoadBalancerPolicy", policy).await;
    let front = "SetLoadBalancerPoliciesOfListener";
    let back = "SetLoadBalancerPoliciesForBackendServer";
    for (operation, input) in [
        (front, json!({"LoadBalancerPort": 25, "PolicyNames": ["sticky"]})),
        (back, json!({"InstancePort": 8080, "PolicyNames": ["proxy"]})),
    ] {
        assert_eq!(elb.classic_code(operation, input).await, "InvalidConfigurationRequest");
    }
    let tls13 = "ELBSecurityPolicy-TLS13-1-3-2021-06";
    elb.classic(front, json!({"LoadBalancerPort": 443, "PolicyNames": ["sticky", tls13]})).await;
    elb.classic(back, json!({"InstancePort": 8025, "PolicyNames": ["proxy"]})).await;
    assert!(elb.row::<Listener>("app/443").await.requires_tls13());
    for (port, is_sticky, has_header) in [(25, false, true), (80, false, false), (443, true, false)] {
        let group = elb.row::<TargetGroup>(&format!("classic/app/{port}")).await;
        assert_eq!(
            (group.flag(attribute::STICKINESS), group.flag(attribute::PROXY_PROTOCOL_V1)),
            (is_sticky, has_header)
        );
        assert_eq!((group.port, group.number(attribute::DEREGISTRATION_DELAY)), (8000 + port, 30));
        assert_eq!(group.health_check.as_ref().unwrap().path, "/up");
    }
    let sticky = json!({"PolicyName": "sticky"});
    assert_eq!(
        elb.classic_code("DeleteLoadBalancerPolicy", sticky.clone()).await,
        "InvalidConfigurationRequest"
    );
    elb.classic("DeleteLoadBalancerListeners", json!({"LoadBalancerPorts": [443]})).await;
    elb.classic("DeleteLoadBalancerPolicy", sticky).await;
}

#[tokio::test]
async fn instance_is_in_service_once_healthy() {
    let elb = Elb::start().await;
    elb.register_host(1, "host-1", "red").await;
    elb.classic("CreateLoadBalancer", creation()).await;
    let instances = json!({"Instances": [{"InstanceId": "host-1"}]});
    let unknown = json!({"Instances": [{"InstanceId": "x"}]});
    assert_eq!(elb.classic_code("RegisterInstancesWithLoadBalancer", unknown).await, "InvalidInstance");
    assert_eq!(elb.classic("RegisterInstancesWithLoadBalancer", instances.clone()).await, instances);
    let state = async || {
        elb.classic("DescribeInstanceHealth", instances.clone()).await["InstanceStates"][0]["State"].clone()
    };
    assert_eq!(state().await, "OutOfService");
    let target_group = "classic/app/25".to_owned();
    let key = "host-1:8025".to_owned();
    let health = TargetHealth { target_group, key, is_healthy: true, ..Default::default() };
    elb.write(|tx| Ok(tx.put(&health)?)).await;
    assert_eq!(state().await, "InService");
    assert_eq!(
        elb.classic("DeregisterInstancesFromLoadBalancer", instances.clone()).await,
        json!({"Instances": []})
    );
    assert_eq!(state().await, "OutOfService");
}
