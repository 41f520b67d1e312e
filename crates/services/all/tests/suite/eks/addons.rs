//! Tests of add-ons and Pod Identity associations.

use serde_json::{Value, json};

use super::{ROLE, assert_refused, cluster, merge, settle, start, start_with_cluster};

const INVALID: &str = "InvalidParameterException";
const IN_USE: &str = "ResourceInUseException";

fn addon(name: &str, members: Value) -> Value {
    merge(json!({"clusterName": "shop", "addonName": name}), members)
}

#[tokio::test]
async fn default_add_ons_are_listed_and_adopted_once() {
    let master = start().await;
    master.ok("eks:CreateCluster", cluster(json!({"bootstrapSelfManagedAddons": false}))).await;
    settle(&master).await;
    let listed = master.ok("eks:ListAddons", json!({"clusterName": "shop"})).await["addons"].to_string();
    assert!(listed.contains("vpc-cni") && !listed.contains("coredns"), "{listed}");

    for name in ["coredns", "vpc-cni"] {
        let created = master.ok("eks:CreateAddon", addon(name, json!({"addonVersion": "v1.2.3"}))).await;
        assert_eq!(created["addon"]["addonVersion"], "v1.2.3");
        assert_refused(&master, "CreateAddon", addon(name, json!({})), IN_USE, "already exists").await;
    }
    assert_refused(&master, "CreateAddon", addon("adot", json!({})), INVALID, "Helm").await;

    for values in [r#"{"enableNetworkPolicy": "true"}"#, "enableNetworkPolicy: true"] {
        let input = addon("vpc-cni", json!({"configurationValues": values}));
        assert_refused(&master, "UpdateAddon", input, INVALID, "NetworkPolicies").await;
    }
    let update = master.ok("eks:UpdateAddon", addon("vpc-cni", json!({"addonVersion": "v2.0.0"}))).await;
    let input = json!({"name": "shop", "addonName": "vpc-cni", "updateId": update["update"]["id"]});
    assert_eq!(master.ok("eks:DescribeUpdate", input).await, update);
    assert_eq!(master.ok("eks:ListUpdates", json!({"name": "shop"})).await["updateIds"], json!([]));
}

#[tokio::test]
async fn a_service_account_has_one_association_with_an_existing_role() {
    const CREATE: &str = "CreatePodIdentityAssociation";
    let master = start_with_cluster().await;
    let input = json!({"clusterName": "shop", "namespace": "a", "serviceAccount": "b.c", "roleArn": ROLE});
    master.ok("eks:CreatePodIdentityAssociation", input.clone()).await;

    for (overrides, code, reason) in [
        (json!({}), IN_USE, "already exists"),
        (json!({"namespace": "a.b", "serviceAccount": "c"}), INVALID, "Kubernetes names"),
        (json!({"namespace": "b", "roleArn": format!("{ROLE}-missing")}), INVALID, "existing role"),
        (json!({"namespace": "b", "policy": "{}"}), INVALID, "policy"),
    ] {
        assert_refused(&master, CREATE, merge(input.clone(), overrides), code, reason).await;
    }
}
