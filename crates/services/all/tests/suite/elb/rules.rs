//! Listeners, rules, conditions and actions.

use serde_json::{Value, json};

use super::{Elb, forward, respond, vpc, with};

fn path(values: &[&str]) -> Value {
    json!([{"Field": "path-pattern", "Values": values}])
}

fn redirect(config: Value) -> Value {
    json!([{"Type": "redirect", "RedirectConfig": with(json!({"StatusCode": "HTTP_301"}), config)}])
}

fn weighted(groups: &[(&Value, i32)]) -> Value {
    let groups: Vec<_> =
        groups.iter().map(|(arn, weight)| json!({"TargetGroupArn": arn, "Weight": weight})).collect();
    json!([{"Type": "forward", "ForwardConfig": {"TargetGroups": groups}}])
}

fn rule(listener: &Value, changes: Value) -> Value {
    with(
        json!({"ListenerArn": listener, "Priority": 1, "Conditions": path(&["/"]), "Actions": respond("200")}),
        changes,
    )
}

#[tokio::test]
async fn refuses_invalid_conditions() {
    let elb = Elb::start().await;
    let listener = elb.listener(&elb.balancer("web", "application").await, json!({})).await;
    for conditions in [
        json!([]),
        path(&[]),
        path(&[""]),
        path(&["/1", "/2", "/3", "/4", "/5", "/6"]),
        path(&["/*/*/*", "/???"]),
        path(&["/a\r\n"]),
        json!([{"Field": "path-pattern", "Values": ["/a"]}, {"Field": "path-pattern", "Values": ["/b"]}]),
        json!([{"Field": "path-pattern", "Values": ["/a"], "PathPatternConfig": {"Values": ["/b"]}}]),
        json!([{"Field": "path-pattern", "HostHeaderConfig": {"Values": ["a.example.com"]}}]),
        json!([{"Field": "path-pattern", "RegexValues": ["(a"]}]),
        json!([{"Field": "path-pattern", "RegexValues": ["((a{999}){999}){999}"]}]),
        json!([{"Field": "cookie", "Values": ["a"]}]),
        json!([{"Field": "host-header", "Values": ["a/b"]}]),
        json!([{"Field": "http-header", "HttpHeaderConfig": {"HttpHeaderName": "a b", "Values": ["c"]}}]),
        json!([{"Field": "http-request-method", "HttpRequestMethodConfig": {"Values": ["get"]}}]),
        json!([{"Field": "query-string", "QueryStringConfig": {"Values": [{"Key": "a"}]}}]),
        json!([{"Field": "source-ip", "SourceIpConfig": {"Values": ["10.0.0.1"]}}]),
    ] {
        let input = rule(&listener, json!({"Conditions": conditions}));
        assert_eq!(elb.code("CreateRule", input).await, "ValidationError", "{conditions}");
    }
}

#[tokio::test]
async fn refuses_invalid_actions() {
    let elb = Elb::start().await;
    let listener = elb.listener(&elb.balancer("web", "application").await, json!({})).await;
    let group = elb.group("web", json!({})).await;
    let taken = elb.group("taken", json!({})).await;
    elb.listener(
        &elb.balancer("other", "application").await,
        json!({"Port": 81, "DefaultActions": forward(&taken)}),
    )
    .await;
    let missing = json!(group.as_str().unwrap().replace("/web/", "/gone/"));
    for (actions, code) in [
        (json!([]), "InvalidLoadBalancerAction"),
        (json!([{"Type": "forward"}]), "ValidationError"),
        (json!([{"Type": "authenticate-oidc"}, forward(&group)[0]]), "ValidationError"),
        (forward(&missing), "TargetGroupNotFound"),
        (forward(&taken), "TargetGroupAssociationLimit"),
        (forward(&elb.group("tcp", json!({"Protocol": "TCP"})).await), "IncompatibleProtocols"),
        (forward(&elb.group("grpc", json!({"ProtocolVersion": "GRPC"})).await), "InvalidLoadBalancerAction"),
        (forward(&elb.group("far", json!({"VpcId": vpc("other")})).await), "InvalidConfigurationRequest"),
        (weighted(&[(&group, 1000)]), "ValidationError"),
        (weighted(&[(&group, 1), (&group, 1)]), "ValidationError"),
        (redirect(json!({"Query": "a=b", "Port": "80", "Protocol": "HTTP"})), "InvalidLoadBalancerAction"),
        (redirect(json!({"Path": "/a\r\nSet-Cookie: a"})), "InvalidLoadBalancerAction"),
        (redirect(json!({"Host": "#{path}"})), "InvalidLoadBalancerAction"),
        (redirect(json!({"Port": "65536"})), "InvalidLoadBalancerAction"),
    ] {
        assert_eq!(
            elb.code("CreateRule", rule(&listener, json!({"Actions": actions}))).await,
            code,
            "{actions}"
        );
    }
}

#[tokio::test]
async fn described_rules_can_be_sent_back() {
    let elb = Elb::start().await;
    let listener = elb.listener(&elb.balancer("web", "application").await, json!({})).await;
    let blue = elb.group("blue", json!({})).await;
    let green = elb.group("green", json!({})).await;
    let conditions = json!([
        {"Field": "host-header", "HostHeaderConfig": {"Values": ["*.example.com"]}},
        {"Field": "http-header", "HttpHeaderConfig": {"HttpHeaderName": "X-Beta", "RegexValues": ["^y"]}},
        {"Field": "http-request-method", "HttpRequestMethodConfig": {"Values": ["GET"]}},
        {"Field": "query-string", "QueryStringConfig": {"Values": [{"Value": "v?"}]}},
        {"Field": "source-ip", "SourceIpConfig": {"Values": ["10.0.0.0/8"]}},
    ]);
    let cases = [
        (forward(&blue), true),
        (weighted(&[(&blue, 9), (&green, 0)]), false),
        (redirect(json!({"Protocol": "HTTPS"})), false),
    ];
    for ((actions, has_arn), priority) in cases.into_iter().zip(1..) {
        let input =
            rule(&listener, json!({"Priority": priority, "Conditions": conditions, "Actions": actions}));
        let created = elb.call("CreateRule", input).await;
        let rule = &created["Rules"][0];
        assert_eq!(rule["Conditions"].as_array().unwrap()[1..], conditions.as_array().unwrap()[1..]);
        assert_eq!(rule["Actions"][0]["TargetGroupArn"].is_string(), has_arn);
        let input =
            json!({"RuleArn": rule["RuleArn"], "Conditions": rule["Conditions"], "Actions": rule["Actions"]});
        assert_eq!(elb.call("ModifyRule", input).await, created);
    }
}

#[tokio::test]
async fn priorities_are_unique_and_can_be_swapped() {
    let elb = Elb::start().await;
    let listener = elb.listener(&elb.balancer("web", "application").await, json!({})).await;
    let mut arns = Vec::new();
    for priority in [9, 10] {
        arns.push(elb.call("CreateRule", rule(&listener, json!({"Priority": priority}))).await["Rules"][0]["RuleArn"].clone());
    }
    assert_eq!(elb.code("CreateRule", rule(&listener, json!({"Priority": 9}))).await, "PriorityInUse");
    let pairs = [json!({"RuleArn": arns[0], "Priority": 10}), json!({"RuleArn": arns[1], "Priority": 9})];
    assert_eq!(elb.code("SetRulePriorities", json!({"RulePriorities": pairs[..1]})).await, "PriorityInUse");
    elb.call("SetRulePriorities", json!({"RulePriorities": pairs})).await;
    let page = elb.call("DescribeRules", json!({"ListenerArn": listener, "PageSize": 2})).await;
    assert_eq!([&page["Rules"][0]["RuleArn"], &page["Rules"][1]["RuleArn"]], [&arns[1], &arns[0]]);
    let last =
        elb.call("DescribeRules", json!({"ListenerArn": listener, "Marker": page["NextMarker"]})).await;
    assert_eq!(last["Rules"][0]["Priority"], "default");
    assert_eq!(
        elb.code("DeleteRule", json!({"RuleArn": last["Rules"][0]["RuleArn"]})).await,
        "OperationNotPermitted"
    );
}

#[tokio::test]
async fn listeners_match_their_load_balancer() {
    let elb = Elb::start().await;
    let application = elb.balancer("web", "application").await;
    let network = elb.balancer("db", "network").await;
    let listener = elb.listener(&application, json!({})).await;
    assert_eq!(elb.listener(&application, json!({})).await, listener);
    let tcp = forward(&elb.group("db", json!({"Protocol": "TCP"})).await);
    for (balancer, protocol, actions, code) in [
        (&application, "HTTP", respond("200"), "DuplicateListener"),
        (&application, "HTTPS", respond("200"), "ValidationError"),
        (&application, "TCP", tcp.clone(), "ValidationError"),
        (&network, "TCP", respond("200"), "InvalidLoadBalancerAction"),
        (&network, "UDP", tcp.clone(), "IncompatibleProtocols"),
        (&network, "QUIC", tcp.clone(), "UnsupportedProtocol"),
    ] {
        let input =
            json!({"LoadBalancerArn": balancer, "Protocol": protocol, "Port": 80, "DefaultActions": actions});
        assert_eq!(elb.code("CreateListener", input).await, code, "{protocol}");
    }
    let tcp = elb.listener(&network, json!({"Protocol": "TCP", "Port": 81, "DefaultActions": tcp})).await;
    assert_eq!(elb.code("CreateRule", rule(&tcp, json!({}))).await, "InvalidConfigurationRequest");
    // On port 8080, this rule would redirect to itself.
    elb.call("CreateRule", rule(&listener, json!({"Actions": redirect(json!({"Port": "8080"}))}))).await;
    let moved = json!({"ListenerArn": listener, "Port": 8080});
    assert_eq!(elb.code("ModifyListener", moved).await, "InvalidLoadBalancerAction");
}
