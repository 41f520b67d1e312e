//! Rules as resources of their own, which are read and modified by ID.

use barque_model::security_group::{Direction, Peer, RuleDetails};
use barque_model::{SecurityGroup, SecurityGroupRule};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use barque_state::command::NetworkChange;

use super::permission::{self, ANY};
use crate::describe::{Items, describe};
use crate::error::{change_network, error, missing};
use crate::filter::Table;
use crate::resource::Type;
use crate::shapes::{self, op};
use crate::tag;

/// Returns the rule of `group` that has this ID.
pub(super) fn find(group: &SecurityGroup, id: &str) -> Result<SecurityGroupRule, Error> {
    let rule = id.parse().ok().and_then(|id| group.rules.iter().find(|rule| group.rule_id(rule) == id));
    rule.copied().ok_or_else(|| Type::SecurityGroupRule.not_found(id))
}

pub(super) fn describe_one(
    view: &View<'_>,
    group: &SecurityGroup,
    rule: &SecurityGroupRule,
) -> Result<shapes::SecurityGroupRule, Error> {
    let id = group.rule_id(rule).to_string();
    let account = &view.scope().account;
    let (protocol, ports) = permission::describe_traffic(rule.traffic);
    let (from_port, to_port) = ports.unwrap_or((ANY, ANY));
    let peer = |applies: bool| applies.then(|| rule.peer.to_string());
    let referenced = peer(matches!(rule.peer, Peer::Group(_))).map(|id| shapes::ReferencedSecurityGroup {
        group_id: Some(id),
        user_id: Some(account.clone()),
        ..Default::default()
    });
    Ok(shapes::SecurityGroupRule {
        cidr_ipv4: peer(matches!(rule.peer, Peer::Addresses(_))),
        cidr_ipv6: peer(matches!(rule.peer, Peer::Ipv6Addresses(_))),
        description: permission::description(group, rule),
        from_port: Some(from_port),
        group_id: Some(group.id.to_string()),
        group_owner_id: Some(account.clone()),
        ip_protocol: Some(protocol),
        is_egress: Some(rule.direction == Direction::Egress),
        prefix_list_id: None,
        referenced_group_info: referenced,
        security_group_rule_arn: Some(Type::SecurityGroupRule.arn(view, &id)),
        tags: Some(tag::describe(view, &id)?),
        security_group_rule_id: Some(id),
        to_port: Some(to_port),
    })
}

fn describe_all(view: &View<'_>) -> Result<Items<shapes::SecurityGroupRule>, Error> {
    let rules = view.security_groups().flat_map(|group| group.rules.iter().map(move |rule| (group, rule)));
    rules
        .map(|(group, rule)| Ok((group.rule_id(rule).to_string(), describe_one(view, group, rule)?)))
        .collect()
}

const FILTERS: Table =
    &[("group-id", "GroupId"), ("security-group-rule-id", "SecurityGroupRuleId"), ("tag", "Tags")];

describe!(
    DescribeSecurityGroupRules, Type::SecurityGroupRule, FILTERS, |view, _| describe_all(view),
    ids: security_group_rule_ids = "SecurityGroupRuleIds", filters: filters = "Filters",
    output: DescribeSecurityGroupRulesResult.security_group_rules
);

/// Replaces existing rules with new ones and their descriptions. The rules keep their IDs.
pub(super) fn replace(
    tx: &mut Transaction<'_>,
    group: &SecurityGroup,
    replacements: Vec<(SecurityGroupRule, permission::Described)>,
) -> Result<(), Error> {
    let (revoked, allowed) = (replacements.into_iter())
        .map(|(old, (new, description))| (old, (new, RuleDetails { id: group.rule_id(&old), description })))
        .unzip();
    change_network(tx, NetworkChange::ChangeRules { group: group.id, revoked, allowed })
}

fn parse(
    direction: Direction,
    request: &shapes::SecurityGroupRuleRequest,
) -> Result<permission::Described, Error> {
    let traffic =
        permission::parse_traffic(request.ip_protocol.as_deref(), request.from_port, request.to_port)?;
    let peer = match (&request.cidr_ipv4, &request.cidr_ipv6, &request.referenced_group_id) {
        (Some(block), None, None) => permission::parse_ipv4(block)?,
        (None, Some(block), None) => permission::parse_ipv6(block)?,
        (None, None, Some(id)) => permission::parse_group(id)?,
        _ => {
            let message = "A rule must have exactly one of CidrIpv4, CidrIpv6 and ReferencedGroupId.";
            return Err(error("InvalidParameterCombination", message));
        }
    };
    Ok((SecurityGroupRule { direction, traffic, peer }, request.description.clone().unwrap_or_default()))
}

impl Mutation for op::ModifySecurityGroupRules {
    const FIELDS: &'static [&'static str] = &[
        "DryRun",
        "GroupId",
        "SecurityGroupRules.SecurityGroupRule.CidrIpv4",
        "SecurityGroupRules.SecurityGroupRule.CidrIpv6",
        "SecurityGroupRules.SecurityGroupRule.Description",
        "SecurityGroupRules.SecurityGroupRule.FromPort",
        "SecurityGroupRules.SecurityGroupRule.IpProtocol",
        "SecurityGroupRules.SecurityGroupRule.ReferencedGroupId",
        "SecurityGroupRules.SecurityGroupRule.ToPort",
        "SecurityGroupRules.SecurityGroupRuleId",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let ids = input.security_group_rules.iter().map(|update| update.security_group_rule_id.as_str());
        if ids.len() > 2 * barque_model::limits::SECURITY_GROUP_RULES_MAX {
            return Err(Error::invalid("The request has more rules than a security group can have."));
        }
        let rules = ids.map(|id| Type::SecurityGroupRule.access(view, id));
        [Type::SecurityGroup.access(view, &input.group_id)].into_iter().chain(rules).collect()
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = super::find(tx, &input.group_id)?;
        let replacements = input.security_group_rules.iter().map(|update| {
            let old = find(&group, &update.security_group_rule_id)?;
            let request = update.security_group_rule.as_ref().ok_or_else(|| missing("SecurityGroupRule"))?;
            Ok((old, parse(old.direction, request)?))
        });
        replace(tx, &group, replacements.collect::<Result<_, Error>>()?)?;
        Ok(shapes::ModifySecurityGroupRulesResult { r#return: Some(true) })
    }
}
