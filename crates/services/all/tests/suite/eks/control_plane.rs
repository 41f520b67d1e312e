//! Tests of the leader's loop in an installation without instances, and of the operations on snapshots.

use barque_test_support::wait;
use serde_json::{Value, json};

use super::{SUBNETS, cluster, merge, start, start_with_cluster};
use crate::master::Master;

/// Runs the leader's loops until `is_done` accepts the output of a call.
async fn lead_until(master: &Master, action: &str, input: Value, is_done: impl Fn(&Value) -> bool) -> Value {
    let poll = wait::until(action, wait::TIMEOUT, async || {
        let output = master.ok(action, input.clone()).await;
        if is_done(&output) { Ok(output) } else { Err(output) }
    });
    tokio::select! {
        output = poll => output,
        never = crate::master::run(master.services.loops(&master.operations)) => match never {},
    }
}

#[tokio::test]
async fn clusters_without_capacity_say_so_and_are_deleted_completely() {
    let master = start().await;
    let groups = master.ok("ec2:DescribeSecurityGroups", json!({})).await;
    for name in ["shop", "bank"] {
        master.ok("eks:CreateCluster", cluster(json!({"name": name}))).await;
    }
    for name in ["shop", "bank"] {
        let described = lead_until(&master, "eks:DescribeCluster", json!({"name": name}), |output| {
            output["cluster"]["health"].to_string().contains("No container instance hosts the load balancer")
        });
        let described = &described.await["cluster"];
        assert_eq!(described["status"], "CREATING");
        assert_eq!(described["health"].to_string().matches("can take an etcd member").count(), 3);
    }
    let mut ports = Vec::new();
    let balancers = master.ok("elasticloadbalancing:DescribeLoadBalancers", json!({})).await;
    for balancer in balancers["LoadBalancers"].as_array().unwrap() {
        let input = json!({"LoadBalancerArn": balancer["LoadBalancerArn"]});
        let listeners = master.ok("elasticloadbalancing:DescribeListeners", input).await;
        ports.push(listeners["Listeners"][0]["Port"].as_u64().unwrap());
    }
    ports.sort_unstable();
    assert_eq!(ports, [6443, 6444]);

    for name in ["shop", "bank"] {
        master.ok("eks:DeleteCluster", json!({"name": name})).await;
    }
    lead_until(&master, "eks:ListClusters", json!({}), |output| output["clusters"] == json!([])).await;
    let rows = master.rows().join("\n");
    assert!(!rows.contains("eks:") && !rows.contains("barque-eks-"), "{rows}");
    assert_eq!(master.ok("ec2:DescribeSecurityGroups", json!({})).await, groups);
}

#[tokio::test]
async fn the_resources_of_an_endpoint_are_restored_and_their_names_are_reserved() {
    let elb = |operation: &str| format!("elasticloadbalancing:{operation}");
    let master = start().await;
    master.ok("eks:CreateCluster", cluster(json!({}))).await;
    let has_endpoint = |output: &Value| output.to_string().contains("hosts the load balancer");
    lead_until(&master, "eks:DescribeCluster", json!({"name": "shop"}), has_endpoint).await;
    let old = &master.ok(&elb("DescribeLoadBalancers"), json!({})).await["LoadBalancers"][0];
    let name = old["LoadBalancerName"].as_str().unwrap();
    let vpc = &old["VpcId"];
    let etcd = name.replace("-api", "-etcd");
    let filter = json!({"Filters": [{"Name": "group-name", "Values": [etcd]}]});
    let groups = master.ok("ec2:DescribeSecurityGroups", filter.clone()).await;
    let group = &groups["SecurityGroups"][0]["GroupId"];
    master.ok("ec2:DeleteSecurityGroup", json!({"GroupId": group})).await;
    master.ok(&elb("DeleteLoadBalancer"), json!({"LoadBalancerArn": old["LoadBalancerArn"]})).await;

    let targets =
        |name: &str| json!({"Name": name, "Protocol": "TCP", "Port": 1, "VpcId": vpc, "TargetType": "ip"});
    for (action, input) in [
        (elb("CreateLoadBalancer"), json!({"Name": name, "Type": "network", "Subnets": SUBNETS})),
        (elb("CreateTargetGroup"), targets(name)),
        ("ec2:CreateSecurityGroup".into(), json!({"GroupName": etcd, "Description": "d", "VpcId": vpc})),
    ] {
        assert!(master.rejected(&action, input).await.message.contains("reserved for EKS"), "{action}");
    }

    let has_name = |output: &Value| output["LoadBalancers"][0]["DNSName"] == old["DNSName"];
    let new = lead_until(&master, &elb("DescribeLoadBalancers"), json!({}), has_name).await;
    assert_eq!(master.ok("ec2:DescribeSecurityGroups", filter).await["SecurityGroups"][0]["GroupId"], *group);
    let balancer = json!({"LoadBalancerArn": new["LoadBalancers"][0]["LoadBalancerArn"]});
    let is_forwarding = |output: &Value| output["Listeners"][0]["DefaultActions"].to_string().contains(name);
    let listeners = lead_until(&master, &elb("DescribeListeners"), balancer.clone(), is_forwarding).await;

    let other = master.ok(&elb("CreateTargetGroup"), targets("other")).await;
    let action = json!({"Type": "forward", "TargetGroupArn": other["TargetGroups"][0]["TargetGroupArn"]});
    let diversion =
        json!({"ListenerArn": listeners["Listeners"][0]["ListenerArn"], "DefaultActions": [action]});
    assert!(!is_forwarding(&master.ok(&elb("ModifyListener"), diversion).await));
    lead_until(&master, &elb("DescribeListeners"), balancer, is_forwarding).await;
}

#[tokio::test]
async fn endpoint_follows_the_access_settings_in_two_zones() {
    let master = start().await;
    master.ok("eks:CreateCluster", cluster(json!({"resourcesVpcConfig": {"subnetIds": SUBNETS[..2]}}))).await;
    let has_endpoint = |output: &Value| output.to_string().contains("hosts the load balancer");
    lead_until(&master, "eks:DescribeCluster", json!({"name": "shop"}), has_endpoint).await;

    let update = async |config: Value| {
        master.ok("eks:UpdateClusterConfig", json!({"name": "shop", "resourcesVpcConfig": config})).await
    };
    let admits = async |expected: Value| {
        let filter = json!({"Filters": [{"Name": "group-name", "Values": ["*-endpoint"]}]});
        lead_until(&master, "ec2:DescribeSecurityGroups", filter, |output| {
            let ranges = output["SecurityGroups"][0]["IpPermissions"][0]["IpRanges"].as_array().unwrap();
            Value::from_iter(ranges.iter().map(|range| range["CidrIp"].clone())) == expected
        })
        .await
    };

    update(json!({"publicAccessCidrs": ["192.0.2.0/24"]})).await;
    admits(json!(["10.90.0.0/16", "192.0.2.0/24"])).await;

    update(json!({"endpointPublicAccess": false, "endpointPrivateAccess": true})).await;
    admits(json!(["10.90.0.0/16"])).await;
    let is_internal = |output: &Value| output["LoadBalancers"][0]["Scheme"] == "internal";
    lead_until(&master, "elasticloadbalancing:DescribeLoadBalancers", json!({}), is_internal).await;
}

#[tokio::test]
async fn a_restore_needs_a_known_snapshot_and_excludes_another() {
    const RESTORE: &str = "barque:RestoreKubernetesSnapshot";
    let master = start_with_cluster().await;
    let input = json!({"clusterName": "shop", "snapshotId": "first"});
    for wrong in [json!({"clusterName": "other"}), json!({"snapshotId": "other"})] {
        let error = master.rejected(RESTORE, merge(input.clone(), wrong)).await;
        assert_eq!(error.code.json_name(), "ResourceNotFoundException");
    }
    master.ok(RESTORE, input.clone()).await;
    assert_eq!(master.rejected(RESTORE, input).await.code.json_name(), "ResourceInUseException");
    let listed = master.ok("barque:ListKubernetesSnapshots", json!({"clusterName": "shop"})).await;
    assert_eq!(listed["restore"]["status"], "COPYING");
}
