//! Tests of node groups and their updates.

use serde_json::{Value, json};

use super::{ROLE, SUBNETS, assert_refused, cluster, merge, settle, start, start_with_cluster};

const INVALID: &str = "InvalidParameterException";
const IN_USE: &str = "ResourceInUseException";

fn named(members: Value) -> Value {
    merge(json!({"clusterName": "shop", "nodegroupName": "general"}), members)
}

/// Returns an input of `CreateNodegroup`.
fn group(overrides: Value) -> Value {
    merge(named(json!({"nodeRole": ROLE, "subnets": SUBNETS})), overrides)
}

#[tokio::test]
async fn invalid_node_groups_are_refused_with_their_reason() {
    let master = start().await;
    master.ok("eks:CreateCluster", cluster(json!({}))).await;
    assert_refused(&master, "CreateNodegroup", group(json!({})), "InvalidRequestException", "CREATING").await;
    settle(&master).await;
    for (overrides, reason) in [
        (json!({"nodegroupName": "a/b"}), "nodegroupName"),
        (json!({"version": "1.34"}), "must be that of the cluster, 1.33"),
        (json!({"subnets": []}), "must not be empty"),
        (json!({"nodeRole": format!("{ROLE}-missing")}), "does not exist"),
        (json!({"instanceTypes": ["p5.48xlarge"]}), "p5.48xlarge"),
        (json!({"scalingConfig": {"desiredSize": 3}}), "desiredSize (3) <= maxSize (2)"),
        (json!({"updateConfig": {"maxUnavailable": 1, "maxUnavailablePercentage": 5}}), "either"),
        (json!({"labels": {"tier": "a,b=c"}}), "tier=a,b=c"),
        (json!({"labels": {"node-role.kubernetes.io/master": "true"}}), "reserved"),
        (json!({"taints": [{"key": "dedicated"}]}), "a key and an effect"),
        (json!({"remoteAccess": {"ec2SshKey": "ann"}}), "remoteAccess"),
    ] {
        assert_refused(&master, "CreateNodegroup", group(overrides), INVALID, reason).await;
    }
}

#[tokio::test]
async fn updates_change_only_what_they_name() {
    let master = start_with_cluster().await;
    let taint = |key: &str, value: &str| json!({"key": key, "value": value, "effect": "NO_EXECUTE"});
    let settings = json!({"labels": {"a": "1", "b": "2"}, "taints": [taint("a", "1"), taint("b", "2")]});
    let recorded =
        json!({"diskSize": 20, "capacityType": "SPOT", "instanceTypes": ["t3.small", "t3a.small"]});
    let created =
        master.ok("eks:CreateNodegroup", group(merge(settings, recorded.clone()))).await["nodegroup"].take();
    assert_eq!(merge(created.clone(), recorded), created);

    let changes = named(json!({
        "scalingConfig": {"maxSize": 5},
        "labels": {"removeLabels": ["a"], "addOrUpdateLabels": {"c": "3"}},
        "taints": {"removeTaints": [taint("a", "1")], "addOrUpdateTaints": [taint("b", "3")]},
    }));
    assert_refused(&master, "UpdateNodegroupConfig", changes.clone(), IN_USE, "CREATING").await;
    settle(&master).await;
    let started = master.ok("eks:UpdateNodegroupConfig", changes).await;
    settle(&master).await;

    let described = master.ok("eks:DescribeNodegroup", named(json!({}))).await["nodegroup"].take();
    assert_eq!(described["scalingConfig"], json!({"minSize": 1, "desiredSize": 2, "maxSize": 5}));
    assert_eq!(
        [&described["labels"], &described["taints"]],
        [&json!({"b": "2", "c": "3"}), &json!([taint("b", "3")])]
    );
    let own = master.ok("eks:ListUpdates", json!({"name": "shop", "nodegroupName": "general"})).await;
    assert_eq!(own["updateIds"], json!([started["update"]["id"]]));
    assert_eq!(master.ok("eks:ListUpdates", json!({"name": "shop"})).await["updateIds"], json!([]));

    let arn = &described["nodegroupArn"];
    master.ok("eks:TagResource", json!({"resourceArn": arn, "tags": {"team": "red"}})).await;
    assert_eq!(
        master.ok("eks:ListTagsForResource", json!({"resourceArn": arn})).await["tags"],
        json!({"team": "red"})
    );
    let stale = json!({"resourceArn": format!("{}0", arn.as_str().unwrap())});
    assert_refused(&master, "ListTagsForResource", stale, "NotFoundException", "general").await;
}

#[tokio::test]
async fn node_groups_follow_the_version_of_their_cluster_and_prevent_its_deletion() {
    let master = start_with_cluster().await;
    master.ok("eks:CreateNodegroup", group(json!({}))).await;
    settle(&master).await;
    let to = |version: &str| named(json!({"version": version}));
    master.ok("eks:UpdateClusterVersion", json!({"name": "shop", "version": "1.34"})).await;
    assert_refused(&master, "UpdateNodegroupVersion", to("1.34"), INVALID, "that of the cluster").await;
    settle(&master).await;
    master.ok("eks:UpdateNodegroupVersion", named(json!({}))).await;
    settle(&master).await;
    assert_refused(&master, "UpdateNodegroupVersion", to("1.33"), INVALID, "downgraded from 1.34").await;

    master.ok("eks:DeleteNodegroup", named(json!({}))).await;
    assert_refused(&master, "DeleteCluster", json!({"name": "shop"}), IN_USE, "general").await;
    settle(&master).await;
    master.ok("eks:DeleteCluster", json!({"name": "shop"})).await;
}
