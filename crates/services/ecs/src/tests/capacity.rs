//! Tests of capacity providers, following Terraform's usage.

use barque_test_support::aws::recorded_at;
use expect_test::expect;
use serde_json::{Value, json};

use super::master::Master;

const ARN: &str = "arn:aws:ecs:us-east-1:123456789012:capacity-provider/";

async fn described(master: &Master, input: Value) -> Vec<String> {
    let response = master.ok("DescribeCapacityProviders", input).await;
    let providers = response["capacityProviders"].as_array().expect("capacityProviders is a list");
    let shown = |provider: &Value| format!("{} {}", provider["name"], provider["updateStatus"]);
    providers.iter().map(|provider| shown(provider).replace('"', "")).collect()
}

#[tokio::test]
async fn provider_reports_update_status() {
    let master = Master::start(recorded_at).await;
    let group = json!({"autoScalingGroupArn": "workers"});
    master.ok("CreateCapacityProvider", json!({"name": "spare", "autoScalingGroupProvider": group})).await;
    let named = json!({"capacityProviders": ["spare"]});
    assert_eq!(described(&master, named.clone()).await, ["spare CREATE_COMPLETE"]);
    let change = json!({"managedScaling": {"status": "ENABLED", "targetCapacity": 80}});
    master.ok("UpdateCapacityProvider", json!({"name": "spare", "autoScalingGroupProvider": change})).await;
    assert_eq!(described(&master, named).await, ["spare UPDATE_COMPLETE"]);

    let in_cluster = json!({"capacityProviders": ["spare", "FARGATE"], "cluster": "default"});
    assert_eq!(described(&master, in_cluster.clone()).await, [""; 0], "the cluster has no providers");
    let association =
        json!({"cluster": "default", "capacityProviders": ["spare"], "defaultCapacityProviderStrategy": []});
    master.ok("PutClusterCapacityProviders", association).await;
    assert_eq!(described(&master, in_cluster).await, ["spare UPDATE_COMPLETE"]);
}

#[tokio::test]
async fn provider_supports_tags() {
    let master = Master::start(recorded_at).await;
    let group = json!({"autoScalingGroupArn": "workers"});
    master.ok("CreateCapacityProvider", json!({"name": "spare", "autoScalingGroupProvider": group})).await;
    let arn = format!("{ARN}spare");
    let tags = json!([{"key": "team", "value": "sails"}]);
    master.ok("TagResource", json!({"resourceArn": arn, "tags": tags})).await;
    assert_eq!(master.ok("ListTagsForResource", json!({"resourceArn": arn})).await["tags"], tags);
    let shown = json!({"capacityProviders": ["spare"], "include": ["TAGS"]});
    let shown = master.ok("DescribeCapacityProviders", shown).await;
    assert_eq!(shown["capacityProviders"][0]["tags"], tags);
    master.ok("UntagResource", json!({"resourceArn": arn, "tagKeys": ["team"]})).await;
    assert_eq!(master.ok("ListTagsForResource", json!({"resourceArn": arn})).await["tags"], json!([]));
}

#[tokio::test]
async fn rejects_invalid_provider_requests() {
    let master = Master::start(recorded_at).await;
    let check = async |operation: &str, input: Value, expected: expect_test::Expect| {
        expected.assert_eq(&master.rejected(operation, input).await);
    };
    check(
        "DeleteCapacityProvider",
        json!({"capacityProvider": "FARGATE"}),
        expect![[r#"ClientException: The capacity provider 'FARGATE' is reserved and cannot be changed or deleted."#]],
    )
    .await;
    check(
        "DescribeCapacityProviders",
        json!({"maxResults": 11}),
        expect!["InvalidParameterException: maxResults must be between 1 and 10."],
    )
    .await;
    check(
        "ListAccountSettings",
        json!({"maxResults": 11}),
        expect!["InvalidParameterException: maxResults must be between 1 and 10."],
    )
    .await;
    check("TagResource", json!({"resourceArn": format!("{ARN}none"), "tags": []}), expect!["ResourceNotFoundException: The specified capacity provider does not exist. Specify a valid name or ARN and try again."]).await;
}
