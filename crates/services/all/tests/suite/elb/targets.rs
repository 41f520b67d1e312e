//! Target groups, targets and their health.

use barque_routing::elb::{Target, TargetGroup, TargetHealth};
use serde_json::{Value, json};

use super::{Elb, attributes, forward, vpc, with};

#[tokio::test]
async fn health_checks_have_defaults_and_are_validated() {
    let elb = Elb::start().await;
    let base = json!({"Name": "web", "Protocol": "HTTP", "Port": 80, "VpcId": vpc("main")});
    for (changes, protocol, path, matcher) in [
        (json!({"ProtocolVersion": ""}), "HTTP", json!("/"), json!({"HttpCode": "200"})),
        (
            json!({"Name": "grpc", "ProtocolVersion": "GRPC"}),
            "HTTP",
            json!("/AWS.ALB/healthcheck"),
            json!({"GrpcCode": "12"}),
        ),
        (json!({"Name": "udp", "Protocol": "UDP"}), "TCP", Value::Null, Value::Null),
    ] {
        let created = elb.call("CreateTargetGroup", with(base.clone(), changes.clone())).await;
        assert_eq!(elb.call("CreateTargetGroup", with(base.clone(), changes)).await, created);
        let group = &created["TargetGroups"][0];
        assert_eq!(
            [&group["HealthCheckProtocol"], &group["HealthCheckPath"], &group["Matcher"]],
            [&json!(protocol), &path, &matcher]
        );
    }
    for (changes, code) in [
        (json!({"Port": 81}), "DuplicateTargetGroupName"),
        (json!({"VpcId": vpc("missing")}), "ValidationError"),
        (json!({"HealthCheckEnabled": false}), "InvalidConfigurationRequest"),
        (json!({"HealthCheckProtocol": "TCP"}), "ValidationError"),
        (json!({"HealthCheckIntervalSeconds": 5, "HealthCheckTimeoutSeconds": 5}), "ValidationError"),
        (json!({"HealthCheckPath": "/a b"}), "ValidationError"),
        (json!({"HealthCheckPort": "0"}), "ValidationError"),
        (json!({"Matcher": {"HttpCode": "299-200"}}), "ValidationError"),
        (json!({"Matcher": {"HttpCode": "200,500"}}), "ValidationError"),
        (json!({"Protocol": "TCP", "HealthCheckPath": "/"}), "InvalidConfigurationRequest"),
    ] {
        assert_eq!(
            elb.code("CreateTargetGroup", with(base.clone(), changes.clone())).await,
            code,
            "{changes}"
        );
    }
}

#[tokio::test]
async fn refuses_contradictory_attributes() {
    let elb = Elb::start().await;
    let group = elb.group("web", json!({})).await;
    for pairs in [
        [("slow_start.duration_seconds", "30"), ("load_balancing.algorithm.type", "weighted_random")],
        [("stickiness.enabled", "true"), ("stickiness.type", "app_cookie")],
        [("stickiness.enabled", "true"), ("stickiness.type", "source_ip")],
        [("stickiness.enabled", "true"), ("stickiness.app_cookie.cookie_name", "AWSALBTG")],
    ] {
        elb.code(
            "ModifyTargetGroupAttributes",
            json!({"TargetGroupArn": group, "Attributes": attributes(&pairs)}),
        )
        .await;
    }
}

#[tokio::test]
async fn target_passes_through_its_states() {
    let elb = Elb::start().await;
    let group = elb.group("web", json!({})).await;
    let input = json!({"TargetGroupArn": group, "Targets": [{"Id": "10.1.2.7"}]});
    let expect = async |state: &str, reason: &str| {
        let output = elb.call("DescribeTargetHealth", input.clone()).await;
        let health = &output["TargetHealthDescriptions"][0]["TargetHealth"];
        assert_eq!(
            (health["State"].as_str().unwrap(), health["Reason"].as_str().unwrap_or_default()),
            (state, reason)
        );
    };
    expect("unused", "Target.NotRegistered").await;
    elb.call("RegisterTargets", input.clone()).await;
    expect("unused", "Target.NotInUse").await;
    elb.listener(&elb.balancer("web", "application").await, json!({"DefaultActions": forward(&group)})).await;
    expect("initial", "Elb.InitialHealthChecking").await;
    let target_group = elb.id::<TargetGroup>(&group);
    let key = "10.1.2.7:8080".to_owned();
    let id = format!("{target_group}/{key}");
    let health = TargetHealth { target_group, key, reason: "Target.Timeout".into(), ..Default::default() };
    elb.write(|tx| Ok(tx.put(&health)?)).await;
    expect("unhealthy", "Target.Timeout").await;
    elb.write(|tx| Ok(tx.put(&TargetHealth { is_healthy: true, ..health.clone() })?)).await;
    elb.call("DeregisterTargets", input.clone()).await;
    expect("draining", "Target.DeregistrationInProgress").await;
    elb.call("RegisterTargets", input.clone()).await;
    expect("healthy", "").await;
    let target = elb.row::<Target>(&id).await.value;
    assert_eq!(target.zone, "us-east-1b");
    elb.write(|tx| Ok(tx.put(&Target { drain_ends_at_ms: 1, ..target.clone() })?)).await;
    expect("unused", "Target.NotRegistered").await;
}

#[tokio::test]
async fn refuses_unreachable_targets() {
    let elb = Elb::start().await;
    for (number, name) in [(1, "host-1"), (2, "twin"), (3, "twin")] {
        elb.register_host(number, name, "red").await;
    }
    let ip = elb.group("ip", json!({})).await;
    let instance = elb.group("instance", json!({"TargetType": "instance"})).await;
    for (group, id) in [
        (&ip, "127.0.0.1"),
        (&ip, "169.254.170.2"),
        (&ip, "192.168.0.9"),
        (&ip, "host-1"),
        (&instance, "twin"),
    ] {
        let input = json!({"TargetGroupArn": group, "Targets": [{"Id": id}]});
        assert_eq!(elb.code("RegisterTargets", input).await, "InvalidTarget", "{id}");
    }
    let outside = json!({"Id": "192.168.0.9", "AvailabilityZone": "all"});
    elb.call("RegisterTargets", json!({"TargetGroupArn": ip, "Targets": [outside]})).await;
    elb.call(
        "RegisterTargets",
        json!({"TargetGroupArn": instance, "Targets": [{"Id": "host-1", "Port": 81}]}),
    )
    .await;
}
