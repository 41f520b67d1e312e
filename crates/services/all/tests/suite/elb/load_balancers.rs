//! Load balancers: creation, networks, state, attributes and permissions.

use barque_model::{SecurityGroupId, VpcId};
use barque_routing::elb::{LoadBalancer, Node};
use barque_service_kit::Code;
use serde_json::json;

use super::{Elb, attributes, forward, subnet, with};

#[tokio::test]
async fn creation_is_idempotent_and_validates_the_network() {
    let elb = Elb::start().await;
    let input = json!({"Name": "Web", "Subnets": [subnet("b"), subnet("a")]});
    let created = elb.call("CreateLoadBalancer", input.clone()).await;
    assert_eq!(elb.call("CreateLoadBalancer", input.clone()).await, created);
    let balancer = &created["LoadBalancers"][0];
    let default_group = |vpc| SecurityGroupId::in_vpc(VpcId::of(vpc), "default");
    assert_eq!(balancer["SecurityGroups"], json!([default_group("main").to_string()]));
    let dns_name = balancer["DNSName"].as_str().unwrap();
    assert!(dns_name.starts_with("web-") && dns_name.ends_with(".elb.barque.internal"), "{dns_name}");
    for (changes, code) in [
        (json!({"Scheme": "internal"}), "DuplicateLoadBalancerName"),
        (json!({"Name": "-web"}), "ValidationError"),
        (json!({"Name": "internal-web"}), "ValidationError"),
        (json!({"Subnets": [subnet("a")]}), "ValidationError"),
        (json!({"Subnets": [subnet("a"), subnet("a2")]}), "InvalidConfigurationRequest"),
        (json!({"Subnets": [subnet("b"), subnet("c")]}), "InvalidConfigurationRequest"),
        (json!({"Subnets": [subnet("a"), subnet("missing")]}), "SubnetNotFound"),
        (json!({"SecurityGroups": [default_group("other").to_string()]}), "InvalidSecurityGroup"),
    ] {
        assert_eq!(
            elb.code("CreateLoadBalancer", with(input.clone(), changes.clone())).await,
            code,
            "{changes}"
        );
    }
    // One zone is enough if the VPC has no other.
    elb.call("CreateLoadBalancer", json!({"Name": "small", "Subnets": [subnet("c")]})).await;
    let moved = json!({"LoadBalancerArn": balancer["LoadBalancerArn"], "Subnets": [subnet("c")]});
    assert_eq!(elb.code("SetSubnets", moved).await, "InvalidConfigurationRequest");
}

#[tokio::test]
async fn subnets_and_groups_in_use_cannot_be_deleted() {
    let elb = Elb::start().await;
    let input = json!({"VpcId": super::vpc("main"), "GroupName": "web", "Description": "d"});
    let group = elb.ok("ec2:CreateSecurityGroup", input).await["GroupId"].clone();
    let arn = elb.balancer("web", "application").await;
    elb.call("SetSecurityGroups", json!({"LoadBalancerArn": arn, "SecurityGroups": [group]})).await;
    let deletions = [
        ("ec2:DeleteSubnet", json!({"SubnetId": subnet("a")})),
        ("ec2:DeleteSecurityGroup", json!({"GroupId": group})),
    ];
    for (action, input) in deletions.clone() {
        assert_eq!(elb.rejected(action, input).await.code.query_name(), "DependencyViolation");
    }
    elb.call("DeleteLoadBalancer", json!({"LoadBalancerArn": arn})).await;
    for (action, input) in deletions {
        elb.ok(action, input).await;
    }
}

#[tokio::test]
async fn state_follows_the_nodes() {
    let elb = Elb::start().await;
    let arn = elb.balancer("web", "network").await;
    let state =
        async || elb.call("DescribeLoadBalancers", json!({})).await["LoadBalancers"][0]["State"].clone();
    let unplaced = state().await;
    assert_eq!(unplaced["Code"], "provisioning");
    assert!(unplaced["Reason"].as_str().unwrap().contains("ingress address"));
    let node = Node {
        load_balancer: elb.id::<LoadBalancer>(&arn),
        instance: "1".into(),
        is_ready: true,
        ..Default::default()
    };
    elb.write(|tx| Ok(tx.put(&node)?)).await;
    assert_eq!(state().await, json!({"Code": "active"}));
    let node = Node { errors: vec!["Port 80 is in use".into()], ..node };
    elb.write(|tx| Ok(tx.put(&node)?)).await;
    assert_eq!(state().await, json!({"Code": "active_impaired", "Reason": "Port 80 is in use"}));
}

#[tokio::test]
async fn unsupported_attributes_accept_only_their_defaults() {
    let elb = Elb::start().await;
    let arn = elb.balancer("web", "application").await;
    let defaults = elb.call("DescribeLoadBalancerAttributes", json!({"LoadBalancerArn": arn})).await;
    for chunk in defaults["Attributes"].as_array().unwrap().chunks(20) {
        let input = json!({"LoadBalancerArn": arn, "Attributes": chunk});
        assert_eq!(elb.call("ModifyLoadBalancerAttributes", input).await, defaults);
    }
    for (key, value) in [
        ("routing.http.x_amzn_tls_kx.enabled", "true"),
        ("load_balancing.cross_zone.enabled", "false"),
        ("idle_timeout.timeout_seconds", "4001"),
        ("routing.http.desync_mitigation_mode", "off"),
        ("dns_record.client_routing_policy", "any_availability_zone"),
    ] {
        let pairs = attributes(&[("routing.http2.enabled", "false"), (key, value)]);
        let input = json!({"LoadBalancerArn": arn, "Attributes": pairs});
        let error = elb.rejected("elasticloadbalancing:ModifyLoadBalancerAttributes", input).await;
        assert!(error.message.contains(key), "{error}");
    }
}

#[tokio::test]
async fn deletion_honors_protection_and_frees_target_groups() {
    let elb = Elb::start().await;
    let arn = elb.balancer("web", "application").await;
    let group = elb.group("web", json!({})).await;
    elb.listener(&arn, json!({"DefaultActions": forward(&group)})).await;
    let balancer = json!({"LoadBalancerArn": arn});
    let group = json!({"TargetGroupArn": group});
    let protect = |value| json!({"LoadBalancerArn": arn, "Attributes": attributes(&[("deletion_protection.enabled", value)])});
    elb.call("ModifyLoadBalancerAttributes", protect("true")).await;
    assert_eq!(elb.code("DeleteLoadBalancer", balancer.clone()).await, "OperationNotPermitted");
    assert_eq!(elb.code("DeleteTargetGroup", group.clone()).await, "ResourceInUse");
    elb.call("ModifyLoadBalancerAttributes", protect("false")).await;
    for _ in 0..2 {
        elb.call("DeleteLoadBalancer", balancer.clone()).await;
        elb.call("DeleteTargetGroup", group.clone()).await;
    }
    assert!(!elb.rows().concat().contains("elb:"));
    assert_eq!(
        elb.code("DescribeLoadBalancers", json!({"LoadBalancerArns": [arn]})).await,
        "LoadBalancerNotFound"
    );
}

#[tokio::test]
async fn policies_can_require_a_scheme_and_restrict_tagging() {
    let elb = Elb::start().await;
    let action = "elasticloadbalancing:CreateLoadBalancer";
    let condition = json!({"StringEquals": {"elasticloadbalancing:Scheme": "internal"}});
    let user = elb
        .user("ann", &[json!({"Effect": "Allow", "Action": action, "Resource": "*", "Condition": condition})])
        .await;
    let input = json!({"Name": "web", "Scheme": "internal", "Subnets": [subnet("c")]});
    for changes in [json!({"Scheme": "internet-facing"}), json!({"Tags": [{"Key": "team"}]})] {
        let error = elb.call_as(&user, action, with(input.clone(), changes)).await.unwrap_err();
        assert_eq!(error.code, Code::AccessDenied);
    }
    elb.call_as(&user, action, input).await.unwrap();
}
