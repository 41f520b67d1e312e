//! Tests of clusters and their updates.

use barque_service_kit::Code;
use serde_json::{Value, json};

use super::start_with_cluster;
use super::{CLUSTER_ARN, ROLE, SUBNETS, assert_refused, cluster, create_role, merge, settle, start};
use crate::master::Master;

const INVALID: &str = "InvalidParameterException";
const IN_USE: &str = "ResourceInUseException";

async fn describe(master: &Master) -> Value {
    master.ok("eks:DescribeCluster", json!({"name": "shop"})).await["cluster"].take()
}

#[tokio::test]
async fn invalid_clusters_are_refused_with_their_reason() {
    let master = start().await;
    create_role(&master, "other", json!({"Service": "ecs-tasks.amazonaws.com"})).await;
    let vpc = |config: Value| json!({"resourcesVpcConfig": merge(json!({"subnetIds": SUBNETS}), config)});
    let services = |range: &str| json!({"kubernetesNetworkConfig": {"serviceIpv4Cidr": range}});
    for (overrides, reason) in [
        (json!({"version": "1.12"}), "The supported versions are: 1.33, 1.34"),
        (json!({"name": "a/b"}), "a/b"),
        (json!({"roleArn": "kubernetes"}), "not the ARN of a role"),
        (json!({"roleArn": ROLE.replace("kubernetes", "other")}), "trust policy"),
        (json!({"accessConfig": {"authenticationMode": "CONFIG_MAP"}}), "authenticationMode"),
        (json!({"encryptionConfig": [{"resources": ["secrets"]}]}), "encryptionConfig"),
        (vpc(json!({"subnetIds": SUBNETS[..1]})), "only in us-east-1a"),
        (vpc(json!({"subnetIds": ["subnet-1"]})), "'subnet-1' was not found"),
        (
            vpc(json!({"securityGroupIds": [barque_model::SecurityGroupId::of("default").to_string()]})),
            "not found in vpc-",
        ),
        (vpc(json!({"endpointPublicAccess": false})), "cannot both be false"),
        (vpc(json!({"publicAccessCidrs": ["192.0.2.1/24"]})), "not an IPv4 CIDR block"),
        (services("10.90.128.0/24"), "must not overlap"),
        (services("10.80.0.0/12"), "must not overlap"),
        (services("198.51.100.0/24"), "within 10.0.0.0/8"),
    ] {
        assert_refused(&master, "CreateCluster", cluster(overrides), INVALID, reason).await;
    }
}

#[tokio::test]
async fn common_settings_are_accepted_and_changed() {
    let master = start().await;
    let logging =
        |is_enabled: bool, types: Value| json!({"clusterLogging": [{"enabled": is_enabled, "types": types}]});
    let settings = json!({
        "resourcesVpcConfig": {"subnetIds": SUBNETS[..2]},
        "accessConfig": {"authenticationMode": "API_AND_CONFIG_MAP"},
        "logging": logging(true, json!(["audit", "api"])),
    });
    master.ok("eks:CreateCluster", cluster(settings)).await;
    settle(&master).await;
    assert_eq!(describe(&master).await["accessConfig"]["authenticationMode"], "API_AND_CONFIG_MAP");

    for change in [
        json!({"logging": logging(false, json!(["api"]))}),
        json!({"accessConfig": {"authenticationMode": "API"}}),
        json!({"resourcesVpcConfig": {"publicAccessCidrs": ["192.0.2.0/24"]}}),
        json!({"resourcesVpcConfig": {"endpointPrivateAccess": true, "publicAccessCidrs": []}}),
    ] {
        master.ok("eks:UpdateClusterConfig", merge(json!({"name": "shop"}), change)).await;
    }

    let described = describe(&master).await;
    assert_eq!(described["logging"]["clusterLogging"][0], json!({"enabled": true, "types": ["audit"]}));
    assert_eq!(described["accessConfig"]["authenticationMode"], "API");
    assert_eq!(described["resourcesVpcConfig"]["publicAccessCidrs"], json!(["192.0.2.0/24"]));
}

#[tokio::test]
async fn a_client_token_identifies_one_request() {
    let master = start().await;
    let input = cluster(json!({"clientRequestToken": "one", "tags": {"team": "red"}}));
    let created = master.ok("eks:CreateCluster", input.clone()).await;
    assert_eq!(created["cluster"]["status"], "CREATING");
    assert!(created["cluster"]["health"]["issues"][0]["message"].as_str().unwrap().starts_with("Waiting"));
    assert_eq!(master.ok("eks:CreateCluster", input.clone()).await, created);
    let retagged = merge(input.clone(), json!({"tags": {"team": "blue"}}));
    assert_refused(&master, "CreateCluster", retagged, INVALID, "clientRequestToken").await;
    let another = merge(input, json!({"clientRequestToken": "two"}));
    assert_refused(&master, "CreateCluster", another, IN_USE, "already exists").await;
}

#[tokio::test]
async fn upgrades_advance_one_minor_version_at_a_time() {
    let master = start().await;
    master.ok("eks:CreateCluster", cluster(json!({}))).await;
    let to = |version: &str| json!({"name": "shop", "version": version});
    assert_refused(&master, "UpdateClusterVersion", to("1.34"), IN_USE, "CREATING").await;
    settle(&master).await;
    assert_refused(&master, "UpdateClusterVersion", to("1.33"), INVALID, "already at").await;
    assert_refused(&master, "UpdateClusterVersion", to("1.35"), INVALID, "one minor version at a time").await;

    let input = merge(to("1.34"), json!({"clientRequestToken": "one"}));
    let started = master.ok("eks:UpdateClusterVersion", input.clone()).await;
    assert_eq!(started["update"]["status"], "InProgress");
    assert_eq!(master.ok("eks:UpdateClusterVersion", input).await, started);
    assert_refused(&master, "UpdateClusterVersion", to("1.34"), IN_USE, "in progress").await;
    let updating = describe(&master).await;
    assert_eq!([&updating["status"], &updating["version"]], ["UPDATING", "1.33"]);

    settle(&master).await;
    let update =
        master.ok("eks:DescribeUpdate", json!({"name": "shop", "updateId": started["update"]["id"]})).await;
    assert_eq!([&update["update"]["status"], &describe(&master).await["version"]], ["Successful", "1.34"]);
    assert_refused(&master, "UpdateClusterVersion", to("1.33"), INVALID, "from 1.34 to 1.33").await;
    assert_refused(&master, "UpdateClusterVersion", to("1.35"), INVALID, "supported versions").await;
}

#[tokio::test]
async fn deletion_honours_protection_and_cancels_the_update() {
    let master = start_with_cluster().await;
    let name = json!({"name": "shop"});
    let protect = |is_protected: bool| json!({"name": "shop", "deletionProtection": is_protected});
    master.ok("eks:UpdateClusterConfig", protect(true)).await;
    assert_refused(&master, "DeleteCluster", name.clone(), "InvalidRequestException", "protection").await;
    let private = merge(protect(false), json!({"resourcesVpcConfig": {"endpointPublicAccess": false}}));
    assert_refused(&master, "UpdateClusterConfig", private, INVALID, "cannot both be false").await;
    master.ok("eks:UpdateClusterConfig", protect(false)).await;

    let started = master.ok("eks:UpdateClusterVersion", json!({"name": "shop", "version": "1.34"})).await;
    assert_eq!(master.ok("eks:DeleteCluster", name.clone()).await["cluster"]["status"], "DELETING");
    let update =
        master.ok("eks:DescribeUpdate", json!({"name": "shop", "updateId": started["update"]["id"]})).await;
    assert_eq!(update["update"]["status"], "Cancelled");
    settle(&master).await;
    assert_refused(&master, "DescribeCluster", name, "ResourceNotFoundException", "shop").await;
    assert!(!master.rows().iter().any(|row| row.contains("\"eks:")), "{:?}", master.rows());
}

#[tokio::test]
async fn creation_needs_pass_role_and_honours_condition_keys() {
    let master = start().await;
    let condition = json!({"Bool": {"eks:endpointPublicAccess": "false"}});
    let create = json!({"Effect": "Allow", "Action": "eks:CreateCluster", "Resource": CLUSTER_ARN, "Condition": condition});
    let pass = json!({"Effect": "Allow", "Action": "iam:PassRole", "Resource": ROLE});
    let without_role = master.user("ann", std::slice::from_ref(&create)).await;
    let user = master.user("bob", &[create, pass]).await;
    let private = json!({"subnetIds": SUBNETS, "endpointPublicAccess": false, "endpointPrivateAccess": true});
    let private = cluster(json!({"resourcesVpcConfig": private}));
    for (principal, input, action) in [
        (&without_role, private.clone(), "iam:PassRole"),
        (&user, cluster(json!({})), "eks:CreateCluster"),
        (&user, merge(private.clone(), json!({"tags": {"team": "red"}})), "eks:TagResource"),
    ] {
        let error = master.call_as(principal, "eks:CreateCluster", input).await.unwrap_err();
        assert!(error.code == Code::AccessDenied && error.message.contains(action), "{error}");
    }
    master.call_as(&user, "eks:CreateCluster", private).await.unwrap();
    let administrators = "arn:aws:eks::aws:cluster-access-policy/AmazonEKSClusterAdminPolicy";
    let input = json!({"clusterName": "shop", "associatedPolicyArn": administrators});
    let entries = master.ok("eks:ListAccessEntries", input).await;
    assert_eq!(entries["accessEntries"], json!(["arn:aws:iam::000000000000:user/bob"]));
}
