//! EC2: VPCs, subnets, zones, tags, filters and permissions.

mod native;
mod routes;
mod security_groups;
mod wire;

use barque_model::{
    Attribute, ClusterName, InstanceId, InterfaceId, Resources, Verbatim, attribute, capability,
};
use barque_service_kit::{Code, StoreError, transact};
use barque_state::Command;
use barque_state::command::{CreateCluster, NetworkChange, RegisterInstance};
use serde_json::{Value, json};

use crate::master::Master;

/// Makes a call that must succeed, and returns the string at `pointer` of its output.
async fn text(master: &Master, operation: &str, input: Value, pointer: &str) -> String {
    let output = master.ok(&format!("ec2:{operation}"), input).await;
    output.pointer(pointer).and_then(Value::as_str).unwrap_or_else(|| panic!("{output}")).to_owned()
}

/// Asserts that a call fails with `code` and changes neither the rows nor the network tables.
async fn assert_fails(master: &Master, operation: &str, input: Value, code: &str) {
    let version = || master.operations.replica().with_state(|state| state.network().version);
    let before = version();
    let error = master.rejected(&format!("ec2:{operation}"), input.clone()).await;
    assert_eq!((error.code.ec2_name(), version()), (code, before), "{operation} {input}: {error}");
}

async fn create_vpc(master: &Master) -> String {
    text(master, "CreateVpc", json!({"CidrBlock": "10.0.0.0/16"}), "/Vpc/VpcId").await
}

async fn create_subnet(master: &Master, vpc: &str, number: u8) -> String {
    let input = json!({"VpcId": vpc, "CidrBlock": format!("10.0.{number}.0/24")});
    text(master, "CreateSubnet", input, "/Subnet/SubnetId").await
}

fn filter(name: &str, values: &[&str]) -> Value {
    json!({"Filters": [{"Name": name, "Values": values}]})
}

fn tagged(kind: &str, key: &str, value: &str) -> Value {
    json!([{"ResourceType": kind, "Tags": [{"Key": key, "Value": value}]}])
}

/// Returns one member of every item of a list.
fn column<'a>(list: &'a Value, member: &str) -> Vec<&'a str> {
    list.as_array().unwrap().iter().map(|item| item[member].as_str().unwrap()).collect()
}

async fn register_instance(master: &Master, number: u128, zone: &str) {
    let cluster = ClusterName::new("default").unwrap();
    master.propose(Command::CreateCluster(CreateCluster { name: cluster.clone(), tags: Vec::new() })).await;
    let attributes = vec![
        Attribute { name: attribute::AVAILABILITY_ZONE.to_owned(), value: Some(zone.to_owned()) },
        Attribute { name: capability::VPCS.to_owned(), value: None },
    ];
    let registration = RegisterInstance {
        id: InstanceId(number),
        cluster,
        name: format!("host-{number}"),
        registered: Resources { cpu_units: 1024, memory_mib: 1024 },
        reserved_ports: Vec::new(),
        devices: Vec::new(),
        attributes,
        agent_version: String::new(),
        runtime_version: String::new(),
        verbatim: Verbatim::default(),
    };
    master.propose(Command::RegisterInstance(registration)).await;
}

#[tokio::test]
async fn default_vpc_is_complete() {
    let master = Master::start().await;
    register_instance(&master, 1, "rack-1").await;
    let vpc = text(&master, "DescribeVpcs", filter("isDefault", &["true"]), "/Vpcs/0/VpcId").await;
    let in_vpc = filter("vpc-id", &[&vpc]);
    let attached = filter("attachment.vpc-id", &[&vpc]);
    let gateway =
        text(&master, "DescribeInternetGateways", attached, "/InternetGateways/0/InternetGatewayId").await;
    for (operation, pointer, expected) in [
        ("DescribeVpcs", "/Vpcs/0/CidrBlock", "10.178.0.0/16"),
        ("DescribeSubnets", "/Subnets/0/AvailabilityZone", "rack-1"),
        ("DescribeSecurityGroups", "/SecurityGroups/0/GroupName", "default"),
        ("DescribeRouteTables", "/RouteTables/0/Routes/1/GatewayId", &gateway),
        ("DescribeNetworkAcls", "/NetworkAcls/0/Entries/0/RuleAction", "allow"),
    ] {
        assert_eq!(text(&master, operation, in_vpc.clone(), pointer).await, expected);
    }
    let detach = json!({"VpcId": vpc, "InternetGatewayId": gateway});
    assert_fails(&master, "DetachInternetGateway", detach, "OperationNotPermitted").await;
    assert_fails(&master, "DeleteVpc", json!({"VpcId": vpc}), "OperationNotPermitted").await;
}

#[tokio::test]
async fn validates_ranges_and_zones() {
    let master = Master::start().await;
    for (range, code) in [
        ("10.0.0.0/8", "InvalidVpc.Range"),
        ("10.0.0.0/32", "InvalidVpc.Range"),
        ("10.0.0", "InvalidParameterValue"),
    ] {
        assert_fails(&master, "CreateVpc", json!({"CidrBlock": range}), code).await;
    }
    let vpc = create_vpc(&master).await;
    let overlapping = create_vpc(&master).await;
    register_instance(&master, 1, "rack-1").await;
    create_subnet(&master, &overlapping, 1).await;
    create_subnet(&master, &vpc, 1).await;
    for (range, zone, code) in [
        ("10.0.1.128/25", "rack-1", "InvalidSubnet.Conflict"),
        ("10.1.0.0/24", "rack-1", "InvalidSubnet.Range"),
        ("10.0.2.0/24", "rack-2", "InvalidParameterValue"),
    ] {
        let input = json!({"VpcId": vpc, "CidrBlock": range, "AvailabilityZone": zone});
        assert_fails(&master, "CreateSubnet", input, code).await;
    }
    let zones = async || master.ok("ec2:DescribeAvailabilityZones", filter("state", &["available"])).await;
    assert_eq!(column(&zones().await["AvailabilityZones"], "ZoneName"), ["rack-1", "us-east-1a"]);
    register_instance(&master, 2, "rack-2").await;
    assert_eq!(column(&zones().await["AvailabilityZones"], "ZoneName"), ["rack-1", "rack-2"]);
}

#[tokio::test]
async fn deletion_respects_dependencies_and_leaves_nothing() {
    let master = Master::start().await;
    register_instance(&master, 1, "rack-1").await;
    let before = master.rows();
    let vpc = create_vpc(&master).await;
    let subnet = create_subnet(&master, &vpc, 1).await;
    let in_vpc = filter("vpc-id", &[&vpc]);
    let resources = [
        text(&master, "DescribeRouteTables", in_vpc.clone(), "/RouteTables/0/RouteTableId").await,
        text(&master, "DescribeNetworkAcls", in_vpc.clone(), "/NetworkAcls/0/NetworkAclId").await,
        text(&master, "DescribeSecurityGroups", in_vpc, "/SecurityGroups/0/GroupId").await,
        subnet.clone(),
        vpc.clone(),
    ];
    master.ok("ec2:CreateTags", json!({"Resources": resources, "Tags": [{"Key": "a"}]})).await;
    master
        .ok("ec2:ModifySubnetAttribute", json!({"SubnetId": subnet, "MapPublicIpOnLaunch": {"Value": true}}))
        .await;
    master.ok("ec2:ModifyVpcAttribute", json!({"VpcId": vpc, "EnableDnsHostnames": {"Value": true}})).await;

    let change = async |change: NetworkChange| {
        let caller = barque_operations::Caller { principal: "test".to_owned() };
        transact::<_, StoreError>(&master.operations, &caller, |tx| tx.change_network(change.clone()))
            .await
            .unwrap();
    };
    change(NetworkChange::CreateInterface {
        id: InterfaceId(1),
        owner: "arn:aws:elasticloadbalancing:us-east-1:000000000000:loadbalancer/app/web/1".to_owned(),
        subnet: subnet.parse().unwrap(),
        security_groups: Vec::new(),
        instance: InstanceId(1),
        address: None,
    })
    .await;
    let by_name = filter("description", &["ELB app/web/1"]);
    let pointer = "/NetworkInterfaces/0/PrivateIpAddress";
    assert_eq!(text(&master, "DescribeNetworkInterfaces", by_name, pointer).await, "10.0.1.4");
    let subnets = master.ok("ec2:DescribeSubnets", json!({"SubnetIds": [subnet]})).await;
    assert_eq!(subnets["Subnets"][0]["AvailableIpAddressCount"], 250);
    assert_fails(&master, "DeleteSubnet", json!({"SubnetId": subnet}), "DependencyViolation").await;
    assert_fails(&master, "DeleteVpc", json!({"VpcId": vpc}), "DependencyViolation").await;
    let entry = json!({"NetworkAclId": resources[1], "Egress": false, "RuleNumber": 100});
    assert_fails(&master, "DeleteNetworkAclEntry", entry, "UnsupportedOperation").await;

    change(NetworkChange::DeleteInterface(InterfaceId(1))).await;
    master.ok("ec2:DeleteSubnet", json!({"SubnetId": subnet})).await;
    master.ok("ec2:DeleteVpc", json!({"VpcId": vpc})).await;
    assert_eq!(master.rows(), before);
    for (operation, member, id, code) in [
        ("DescribeRouteTables", "RouteTableIds", &resources[0], "InvalidRouteTableID.NotFound"),
        ("DescribeNetworkAcls", "NetworkAclIds", &resources[1], "InvalidNetworkAclID.NotFound"),
        ("DescribeSecurityGroups", "GroupIds", &resources[2], "InvalidGroup.NotFound"),
        ("DescribeSubnets", "SubnetIds", &subnet, "InvalidSubnetID.NotFound"),
        ("DescribeVpcs", "VpcIds", &vpc, "InvalidVpcID.NotFound"),
    ] {
        assert_fails(&master, operation, json!({member: [id]}), code).await;
    }
}

#[tokio::test]
async fn filters_match_tags_and_wildcards_across_pages() {
    let master = Master::start().await;
    for name in ["web-1", "web-2", "web-3", "web-4", "web-5", "web-66", "web*", "db"] {
        let input = json!({"CidrBlock": "10.0.0.0/16", "TagSpecifications": tagged("vpc", "Name", name)});
        master.ok("ec2:CreateVpc", input).await;
    }
    for (name, values, count) in [
        ("tag:Name", &["web-?"][..], 5),
        ("tag:Name", &["web*"], 7),
        ("tag:Name", &["web\\*", "db"], 2),
        ("tag:Name", &["d."], 0),
        ("tag:name", &["*"], 0),
        ("tag-key", &["Name"], 8),
        ("cidr-block-association.cidr-block", &["10.178.*"], 1),
    ] {
        let output = master.ok("ec2:DescribeVpcs", filter(name, values)).await;
        assert_eq!(output["Vpcs"].as_array().unwrap().len(), count, "{name} {values:?}");
    }
    assert_fails(&master, "DescribeVpcs", filter("colour", &["red"]), "InvalidParameterValue").await;

    let mut input = filter("tag:Name", &["web*"]);
    input["MaxResults"] = json!(5);
    let first = master.ok("ec2:DescribeVpcs", input.clone()).await;
    input["NextToken"] = first["NextToken"].clone();
    let second = master.ok("ec2:DescribeVpcs", input.clone()).await;
    let ids = [column(&first["Vpcs"], "VpcId"), column(&second["Vpcs"], "VpcId")].concat();
    assert!(ids.len() == 7 && ids.is_sorted_by(|a, b| a < b) && second["NextToken"].is_null());
    assert_fails(&master, "DescribeSubnets", input, "InvalidPaginationToken").await;
}

#[tokio::test]
async fn changes_tags_of_all_resources_or_none() {
    let master = Master::start().await;
    let vpc = create_vpc(&master).await;
    let tags = json!([{"Key": "a", "Value": "1"}, {"Key": "b", "Value": "2"}, {"Key": "c", "Value": "3"}]);
    let with_unknown = json!({"Resources": [vpc, "subnet-0123456789abcdef0"], "Tags": tags});
    assert_fails(&master, "CreateTags", with_unknown, "InvalidSubnetID.NotFound").await;
    assert_fails(&master, "CreateTags", json!({"Resources": ["x-1"], "Tags": tags}), "InvalidID").await;
    let other_type = json!({"TagSpecifications": tagged("vpc", "a", "1")});
    assert_fails(&master, "CreateInternetGateway", other_type, "InvalidParameterValue").await;

    master.ok("ec2:CreateTags", json!({"Resources": [vpc], "Tags": tags})).await;
    let removed = json!([{"Key": "a"}, {"Key": "b", "Value": "other"}]);
    master.ok("ec2:DeleteTags", json!({"Resources": [vpc], "Tags": removed})).await;
    let remaining = async || master.ok("ec2:DescribeTags", filter("resource-type", &["vpc"])).await;
    assert_eq!(column(&remaining().await["Tags"], "Key"), ["b", "c"]);
    master.ok("ec2:DeleteTags", json!({"Resources": [vpc]})).await;
    assert_eq!(remaining().await["Tags"], json!([]));
}

#[tokio::test]
async fn dry_run_reports_permissions_and_changes_nothing() {
    let master = Master::start().await;
    let input = json!({"CidrBlock": "10.0.0.0/16", "TagSpecifications": tagged("vpc", "team", "red")});
    let own = text(&master, "CreateVpc", input.clone(), "/Vpc/VpcId").await;
    let other = create_vpc(&master).await;
    let condition = json!({"StringEquals": {"ec2:ResourceTag/team": "red"}});
    let statements = [
        json!({"Effect": "Allow", "Action": "ec2:DeleteVpc", "Resource": "*", "Condition": condition}),
        json!({"Effect": "Allow", "Action": "ec2:CreateVpc", "Resource": "*"}),
    ];
    let user = master.user("ann", &statements).await;
    for (vpc, code) in [(&own, "DryRunOperation"), (&other, "UnauthorizedOperation")] {
        let result = master.call_as(&user, "ec2:DeleteVpc", json!({"VpcId": vpc, "DryRun": true})).await;
        assert_eq!(result.unwrap_err().code.ec2_name(), code);
    }
    master.ok("ec2:DescribeVpcs", json!({"VpcIds": [own, other]})).await;
    // Tagging on creation also requires `ec2:CreateTags`.
    assert_eq!(master.call_as(&user, "ec2:CreateVpc", input).await.unwrap_err().code, Code::AccessDenied);
}

#[tokio::test]
async fn network_acl_never_appears_to_restrict_traffic() {
    let master = Master::start().await;
    let in_vpc = filter("vpc-id", &[&create_vpc(&master).await]);
    let acl = text(&master, "DescribeNetworkAcls", in_vpc.clone(), "/NetworkAcls/0/NetworkAclId").await;
    let entry = |action: &str, protocol: &str, range: &str| {
        json!({
            "NetworkAclId": acl, "Egress": true, "RuleNumber": 50,
            "RuleAction": action, "Protocol": protocol, "CidrBlock": range,
        })
    };
    for refused in [
        entry("deny", "-1", "0.0.0.0/0"),
        entry("allow", "6", "0.0.0.0/0"),
        entry("allow", "-1", "10.0.0.0/8"),
    ] {
        assert_fails(&master, "CreateNetworkAclEntry", refused, "InvalidParameterValue").await;
    }
    let egress = async || {
        let output = master.ok("ec2:DescribeNetworkAcls", in_vpc.clone()).await;
        let entries = output["NetworkAcls"][0]["Entries"].as_array().unwrap().iter();
        let entries = entries.filter(|entry| entry["Egress"] == true);
        entries.map(|entry| entry["RuleNumber"].as_i64().unwrap()).collect::<Vec<_>>()
    };
    master
        .ok("ec2:DeleteNetworkAclEntry", json!({"NetworkAclId": acl, "Egress": true, "RuleNumber": 100}))
        .await;
    assert_eq!(egress().await, [100, 32767]);
    master.ok("ec2:CreateNetworkAclEntry", entry("allow", "-1", "0.0.0.0/0")).await;
    assert_eq!(egress().await, [50, 32767]);
}
