//! Security groups and the three ways to write their rules.

use serde_json::{Value, json};

use super::{assert_fails, column, create_vpc, filter, tagged, text};
use crate::master::Master;

async fn create_group(master: &Master, vpc: &str, name: &str) -> String {
    text(
        master,
        "CreateSecurityGroup",
        json!({"VpcId": vpc, "GroupName": name, "Description": "d"}),
        "/GroupId",
    )
    .await
}

/// Returns the rules as agents enforce them.
fn enforced(master: &Master, group: &str) -> Vec<String> {
    let group =
        master.operations.replica().with_state(|state| state.security_group(group.parse().unwrap()).cloned());
    group.unwrap().rules.iter().map(ToString::to_string).collect()
}

fn permission(group: &str, protocol: &str, (from, to): (i32, i32), range: &str) -> Value {
    let permission =
        json!({"IpProtocol": protocol, "FromPort": from, "ToPort": to, "IpRanges": [{"CidrIp": range}]});
    json!({"GroupId": group, "IpPermissions": [permission]})
}

#[tokio::test]
async fn rules_keep_their_ids_and_tags_until_revoked() {
    let master = Master::start().await;
    let vpc = create_vpc(&master).await;
    let web = create_group(&master, &vpc, "web").await;
    let db = create_group(&master, &vpc, "db").await;
    master.ok("ec2:RevokeSecurityGroupEgress", permission(&db, "-1", (0, 0), "0.0.0.0/0")).await;
    let pairs = json!([{"GroupId": web, "Description": "first"}]);
    let input = json!({
        "GroupId": db,
        "IpPermissions": [{"IpProtocol": "6", "FromPort": 5432, "ToPort": 5432, "UserIdGroupPairs": pairs}],
        "TagSpecifications": tagged("security-group-rule", "a", "1"),
    });
    let id =
        text(&master, "AuthorizeSecurityGroupIngress", input, "/SecurityGroupRules/0/SecurityGroupRuleId")
            .await;
    assert_eq!(enforced(&master, &db), [format!("tcp 5432 from {web}")]);
    assert_fails(&master, "DeleteSecurityGroup", json!({"GroupId": web}), "DependencyViolation").await;
    let referrers = master.ok("ec2:DescribeSecurityGroups", filter("ip-permission.group-id", &[&web])).await;
    assert_eq!(column(&referrers["SecurityGroups"], "GroupName"), ["db"]);

    let rule = json!({"IpProtocol": "udp", "FromPort": 1, "ToPort": 9, "CidrIpv4": "10.0.0.9/24"});
    let updates = json!([{"SecurityGroupRuleId": id, "SecurityGroupRule": rule}]);
    master.ok("ec2:ModifySecurityGroupRules", json!({"GroupId": db, "SecurityGroupRules": updates})).await;
    let descriptions = json!([{"SecurityGroupRuleId": id, "Description": "second"}]);
    let input = json!({"GroupId": db, "SecurityGroupRuleDescriptions": descriptions});
    master.ok("ec2:UpdateSecurityGroupRuleDescriptionsIngress", input).await;
    assert_eq!(enforced(&master, &db), ["udp 1-9 from 10.0.0.0/24"]);
    let rules = master.ok("ec2:DescribeSecurityGroupRules", filter("tag:a", &["1"])).await;
    assert_eq!(column(&rules["SecurityGroupRules"], "SecurityGroupRuleId"), [&id]);
    assert_eq!(column(&rules["SecurityGroupRules"], "Description"), ["second"]);

    let by_id = json!({"GroupId": db, "SecurityGroupRuleIds": [id]});
    assert_fails(&master, "RevokeSecurityGroupEgress", by_id.clone(), "InvalidSecurityGroupRuleId.NotFound")
        .await;
    master.ok("ec2:RevokeSecurityGroupIngress", by_id).await;
    assert!(enforced(&master, &db).is_empty());
    assert!(!master.rows().iter().any(|row| row.contains(&id)));
}

#[tokio::test]
async fn described_permissions_revoke_the_same_rules() {
    let master = Master::start().await;
    let group = create_group(&master, &create_vpc(&master).await, "web").await;
    for (protocol, ports) in
        [("tcp", (80, 80)), ("icmp", (8, -1)), ("icmp", (-1, -1)), ("50", (0, 0)), ("-1", (0, 0))]
    {
        master
            .ok("ec2:AuthorizeSecurityGroupIngress", permission(&group, protocol, ports, "10.0.0.0/8"))
            .await;
    }
    let single =
        json!({"GroupId": group, "IpProtocol": "tcp", "FromPort": 80, "ToPort": 80, "CidrIp": "0.0.0.0/0"});
    master.ok("ec2:AuthorizeSecurityGroupIngress", single).await;
    let ipv6 =
        json!([{"IpProtocol": "tcp", "FromPort": 80, "ToPort": 80, "Ipv6Ranges": [{"CidrIpv6": "::/0"}]}]);
    master.ok("ec2:AuthorizeSecurityGroupIngress", json!({"GroupId": group, "IpPermissions": ipv6})).await;
    assert_eq!(enforced(&master, &group).len(), 8);

    let described = master.ok("ec2:DescribeSecurityGroups", json!({"GroupIds": [group]})).await;
    let permissions = &described["SecurityGroups"][0]["IpPermissions"];
    assert_eq!(column(permissions, "IpProtocol"), ["-1", "tcp", "icmp", "icmp", "50"]);
    master
        .ok("ec2:RevokeSecurityGroupIngress", json!({"GroupId": group, "IpPermissions": permissions}))
        .await;
    assert_eq!(enforced(&master, &group), ["all to 0.0.0.0/0"]);
}

#[tokio::test]
async fn rejects_invalid_groups_and_rules() {
    let master = Master::start().await;
    let vpc = create_vpc(&master).await;
    let group = create_group(&master, &vpc, "web").await;
    let foreign = create_group(&master, &create_vpc(&master).await, "web").await;
    let with = |member: &str, peer: Value| json!({"GroupId": group, "IpPermissions": [{"IpProtocol": "-1", member: [peer]}]});
    for (input, code) in [
        (permission(&group, "-1", (0, 0), "0.0.0.0/0"), "InvalidPermission.Duplicate"),
        (permission(&group, "tcp", (9, 1), "0.0.0.0/0"), "InvalidParameterValue"),
        (permission(&group, "tcp", (1, 65536), "0.0.0.0/0"), "InvalidParameterValue"),
        (permission(&group, "icmp", (-1, 3), "0.0.0.0/0"), "InvalidParameterValue"),
        (permission(&group, "http", (1, 1), "0.0.0.0/0"), "InvalidParameterValue"),
        (permission(&group, "tcp", (1, 1), "::/0"), "InvalidParameterValue"),
        (with("PrefixListIds", json!({"PrefixListId": "pl-1"})), "InvalidParameterValue"),
        (with("UserIdGroupPairs", json!({"GroupId": foreign})), "InvalidGroup.NotFound"),
        (
            with("UserIdGroupPairs", json!({"GroupId": group, "UserId": "111111111111"})),
            "InvalidGroup.NotFound",
        ),
        (json!({"GroupId": group}), "MissingParameter"),
    ] {
        assert_fails(&master, "AuthorizeSecurityGroupEgress", input, code).await;
    }
    let ipv6 = with("Ipv6Ranges", json!({"CidrIpv6": "::/0"}));
    assert_fails(&master, "RevokeSecurityGroupEgress", ipv6, "InvalidPermission.NotFound").await;
    let again = json!({"VpcId": vpc, "GroupName": "web", "Description": "d"});
    assert_fails(&master, "CreateSecurityGroup", again, "InvalidGroup.Duplicate").await;
    assert_fails(&master, "DeleteSecurityGroup", json!({"GroupName": "default"}), "CannotDelete").await;
    assert_fails(&master, "DeleteSecurityGroup", json!({"GroupName": "web"}), "InvalidGroup.NotFound").await;
}
