//! `barque security-group create --file` and `barque security-group update`.

use crate::document::{self, difference};
use crate::error::Error;
use crate::invoke::{Invoker, text};
use barque_client::Channel;
use barque_proto::control::v1::security_group_service_client::SecurityGroupServiceClient;
use barque_proto::control::v1::{
    ChangeSecurityGroupRulesRequest, CreateSecurityGroupRequest, ListSecurityGroupsRequest,
};
use barque_proto::types::v1::{SecurityGroup, SecurityGroupRule};
use serde_json::{Value, json};
use std::path::Path;

/// Creates a group in the VPC of the file, and returns its ID.
pub(super) async fn create(channel: &Channel, name: &str, file: &Path) -> Result<String, Error> {
    let mut wanted: SecurityGroup = document::read(file, "")?;
    let current = create_empty(channel, name, &wanted).await?;

    // A rule for traffic within the original group applies within the new one.
    let described = wanted.details.iter_mut().filter_map(|details| details.rule.as_mut());
    for rule in wanted.rules.iter_mut().chain(described).filter(|rule| rule.peer == wanted.id) {
        rule.peer.clone_from(&current.id);
    }

    let applied = apply(channel, &wanted, &current).await;
    applied
        .map_err(|error| document::incomplete("security-group", &super::qualified_name(&current), &error))?;
    Ok(current.id)
}

async fn create_empty(channel: &Channel, name: &str, like: &SecurityGroup) -> Result<SecurityGroup, Error> {
    if like.vpc.is_empty() {
        let description = like.description.clone();
        let request = CreateSecurityGroupRequest { name: name.to_owned(), description, ..Default::default() };
        let created = SecurityGroupServiceClient::new(channel.clone()).create_security_group(request).await?;
        return Ok(created.into_inner().group.unwrap_or_default());
    }

    let input = json!({"GroupName": name, "Description": like.description, "VpcId": like.vpc});
    let created = Invoker::new(channel.clone()).call("ec2:CreateSecurityGroup", input).await?;

    let all = channel.list(ListSecurityGroupsRequest::default()).await?.groups;
    super::find(&all, &text(&created["GroupId"])).cloned()
}

pub(super) async fn update(channel: &Channel, current: &SecurityGroup, file: &Path) -> Result<(), Error> {
    let wanted = document::read_edit(file, "", current, &["rules", "details"])?;
    apply(channel, &wanted, current).await
}

async fn apply(channel: &Channel, wanted: &SecurityGroup, current: &SecurityGroup) -> Result<(), Error> {
    let mut orphans =
        wanted.details.iter().filter(|it| !wanted.rules.iter().any(|rule| it.rule.as_ref() == Some(rule)));
    if let Some(orphan) = orphans.find(|it| !it.description.is_empty() || !current.details.contains(it)) {
        return Err(Error::Input(format!(
            "the rule of the entry '{}' in `details` is not in `rules`; change or remove it in both",
            orphan.description
        )));
    }
    replace_rules(channel, &wanted.rules, current).await?;

    for rule in wanted.rules.iter().filter(|rule| description(wanted, rule) != description(current, rule)) {
        let direction = if rule.egress { "Egress" } else { "Ingress" };
        let action = format!("ec2:UpdateSecurityGroupRuleDescriptions{direction}");

        let input =
            json!({"GroupId": current.id, "IpPermissions": [permission(rule, description(wanted, rule))]});
        let described = Invoker::new(channel.clone()).call(&action, input).await;
        described.map_err(|error| document::interrupted("security-group", &current.id, &error))?;
    }
    Ok(())
}

fn description<'a>(group: &'a SecurityGroup, rule: &SecurityGroupRule) -> &'a str {
    let details = group.details.iter().find(|details| details.rule.as_ref() == Some(rule));
    details.map_or("", |details| &details.description)
}

/// Returns a rule as an `IpPermission` of EC2, in which the ports of ICMP are its type and code.
fn permission(rule: &SecurityGroupRule, description: &str) -> Value {
    let mut parts = rule.protocol.split(':');
    let protocol = parts.next().unwrap_or_default();
    let mut number = || parts.next().and_then(|text| text.parse().ok()).unwrap_or(-1);

    let mut permission = match protocol {
        "all" => json!({"IpProtocol": "-1"}),
        "icmp" => json!({"IpProtocol": protocol, "FromPort": number(), "ToPort": number()}),
        _ => json!({"IpProtocol": protocol, "FromPort": rule.first_port, "ToPort": rule.last_port}),
    };

    let (list, member) = match rule.peer.as_str() {
        peer if peer.starts_with("sg-") => ("UserIdGroupPairs", "GroupId"),
        peer if peer.contains(':') => ("Ipv6Ranges", "CidrIpv6"),
        _ => ("IpRanges", "CidrIp"),
    };
    permission[list] = json!([{member: rule.peer, "Description": description}]);
    permission
}

async fn replace_rules(
    channel: &Channel,
    wanted: &[SecurityGroupRule],
    current: &SecurityGroup,
) -> Result<(), Error> {
    let request = ChangeSecurityGroupRulesRequest {
        group: current.id.clone(),
        allow: difference(wanted, &current.rules),
        revoke: difference(&current.rules, wanted),
        expected_version: Some(current.version),
    };

    if !request.allow.is_empty() || !request.revoke.is_empty() {
        SecurityGroupServiceClient::new(channel.clone()).change_security_group_rules(request).await?;
    }
    Ok(())
}
