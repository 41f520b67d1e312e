//! Authorizes, revokes and describes rules. Each operation exists once per direction.

use barque_model::security_group::{Direction, RuleDetails};
use barque_model::{SecurityGroup, SecurityGroupRule, SecurityGroupRuleId};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use barque_state::command::NetworkChange;

use super::{GroupRef, permission, rule};
use crate::error::{change_network, error, missing, required};
use crate::resource::Type;
use crate::shapes::{self, IpPermission, TagSpecification, op};
use crate::tag;

/// Lists the supported fields of an operation together with those of `IpPermissions`, which lack prefix lists and
/// peering connections.
macro_rules! with_permissions {
    ($($field:literal),*) => {
        &[
            $($field,)* "DryRun", "GroupId",
            "IpPermissions.FromPort", "IpPermissions.IpProtocol", "IpPermissions.IpRanges",
            "IpPermissions.Ipv6Ranges", "IpPermissions.ToPort", "IpPermissions.UserIdGroupPairs.Description",
            "IpPermissions.UserIdGroupPairs.GroupId", "IpPermissions.UserIdGroupPairs.GroupName",
            "IpPermissions.UserIdGroupPairs.UserId", "IpPermissions.UserIdGroupPairs.VpcId",
        ]
    };
}

/// Names the group of a request that has `GroupId` and `GroupName`.
macro_rules! group {
    ($input:ident) => {
        GroupRef { id: $input.group_id.as_deref(), name: $input.group_name.as_deref() }
    };
}

/// Returns the rules of an ingress request, which can also give a single rule in top-level members.
macro_rules! ingress_rules {
    ($view:expr, $group:expr, $input:ident) => {{
        let is_single = $input.ip_protocol.is_some() || $input.cidr_ip.is_some();
        let single = (is_single || $input.from_port.or($input.to_port).is_some()).then(|| IpPermission {
            ip_protocol: $input.ip_protocol.clone(),
            from_port: $input.from_port,
            to_port: $input.to_port,
            ip_ranges: Some(vec![shapes::IpRange { cidr_ip: $input.cidr_ip.clone(), description: None }]),
            ..Default::default()
        });
        match (single.as_slice(), $input.ip_permissions.as_deref().unwrap_or_default()) {
            ([], permissions) | (permissions, []) => {
                permission::parse($view, $group, Direction::Ingress, permissions)
            }
            _ => Err(error(
                "InvalidParameterCombination",
                "Specify either IpPermissions or a single rule, not both.",
            )),
        }
    }};
}

fn by_id(id: &str) -> GroupRef<'_> {
    GroupRef { id: Some(id), name: None }
}

fn egress_rules(
    view: &View<'_>,
    group: &SecurityGroup,
    permissions: Option<&[IpPermission]>,
) -> Result<Vec<permission::Described>, Error> {
    permission::parse(view, group, Direction::Egress, permissions.unwrap_or_default())
}

/// As on AWS, the permission on the new rules is required only if they are tagged.
fn authorization_access(
    view: &View<'_>,
    action: &str,
    group: GroupRef<'_>,
    tags: Option<&[TagSpecification]>,
) -> Result<Vec<Access>, Error> {
    let mut access = group.access(view)?;
    if tags.is_some_and(|tags| !tags.is_empty()) {
        access.extend(tag::creation_access(view, action, Type::SecurityGroupRule, tags)?);
    }
    Ok(access)
}

fn authorize(
    tx: &mut Transaction<'_>,
    group: &SecurityGroup,
    rules: &[permission::Described],
    tags: Option<&[TagSpecification]>,
) -> Result<Vec<shapes::SecurityGroupRule>, Error> {
    if rules.is_empty() {
        return Err(missing("ipPermissions"));
    }
    let with_id = |(rule, description): &permission::Described| {
        (*rule, RuleDetails { id: SecurityGroupRuleId::of(&tx.uuid()), description: description.clone() })
    };
    let allowed = rules.iter().map(with_id).collect();
    change_network(tx, NetworkChange::ChangeRules { group: group.id, revoked: Vec::new(), allowed })?;
    let group = super::find(tx, &group.id.to_string())?;
    let finish = |(rule, _): &permission::Described| {
        tag::initialize(tx, Type::SecurityGroupRule, &group.rule_id(rule).to_string(), tags)?;
        rule::describe_one(tx, &group, rule)
    };
    rules.iter().map(finish).collect()
}

/// Returns the rule of one direction that has this ID.
fn find_directed(group: &SecurityGroup, direction: Direction, id: &str) -> Result<SecurityGroupRule, Error> {
    let rule = rule::find(group, id)?;
    if rule.direction == direction { Ok(rule) } else { Err(Type::SecurityGroupRule.not_found(id)) }
}

fn revoke(
    tx: &mut Transaction<'_>,
    (group, direction): (&SecurityGroup, Direction),
    rules: &[permission::Described],
    ids: Option<&[String]>,
) -> Result<Vec<shapes::RevokedSecurityGroupRule>, Error> {
    let by_id = ids.unwrap_or_default().iter().map(|id| find_directed(group, direction, id));
    let revoked: Vec<_> = rules.iter().map(|(rule, _)| Ok(*rule)).chain(by_id).collect::<Result<_, _>>()?;
    if revoked.is_empty() {
        return Err(missing("ipPermissions or securityGroupRuleIds"));
    }
    change_network(
        tx,
        NetworkChange::ChangeRules { group: group.id, revoked: revoked.clone(), allowed: Vec::new() },
    )?;
    let finish = |rule: &SecurityGroupRule| {
        tag::clear(tx, &group.rule_id(rule).to_string())?;
        let rule = rule::describe_one(tx, group, rule)?;
        Ok(shapes::RevokedSecurityGroupRule {
            cidr_ipv4: rule.cidr_ipv4,
            cidr_ipv6: rule.cidr_ipv6,
            description: rule.description,
            from_port: rule.from_port,
            group_id: rule.group_id,
            ip_protocol: rule.ip_protocol,
            is_egress: rule.is_egress,
            prefix_list_id: None,
            referenced_group_id: rule.referenced_group_info.and_then(|referenced| referenced.group_id),
            security_group_rule_id: rule.security_group_rule_id,
            to_port: rule.to_port,
        })
    };
    revoked.iter().map(finish).collect()
}

fn update_descriptions(
    tx: &mut Transaction<'_>,
    (group, direction): (GroupRef<'_>, Direction),
    permissions: Option<&[IpPermission]>,
    by_id: Option<&[shapes::SecurityGroupRuleDescription]>,
) -> Result<(), Error> {
    let group = group.find(tx)?;
    let mut rules = permission::parse(tx, &group, direction, permissions.unwrap_or_default())?;
    for update in by_id.unwrap_or_default() {
        let id = required(update.security_group_rule_id.as_deref(), "SecurityGroupRuleId")?;
        rules.push((find_directed(&group, direction, id)?, update.description.clone().unwrap_or_default()));
    }
    if rules.is_empty() {
        return Err(missing("ipPermissions or securityGroupRuleDescriptions"));
    }
    rule::replace(tx, &group, rules.into_iter().map(|described| (described.0, described)).collect())
}

impl Mutation for op::AuthorizeSecurityGroupIngress {
    const FIELDS: &'static [&'static str] =
        with_permissions!["CidrIp", "FromPort", "GroupName", "IpProtocol", "TagSpecifications", "ToPort"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = input.tag_specifications.as_deref();
        authorization_access(view, "AuthorizeSecurityGroupIngress", group!(input), tags)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = group!(input).find(tx)?;
        let rules = ingress_rules!(tx, &group, input)?;
        let security_group_rules = Some(authorize(tx, &group, &rules, input.tag_specifications.as_deref())?);
        Ok(shapes::AuthorizeSecurityGroupIngressResult { r#return: Some(true), security_group_rules })
    }
}

impl Mutation for op::AuthorizeSecurityGroupEgress {
    const FIELDS: &'static [&'static str] = with_permissions!["TagSpecifications"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = input.tag_specifications.as_deref();
        authorization_access(view, "AuthorizeSecurityGroupEgress", by_id(&input.group_id), tags)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = super::find(tx, &input.group_id)?;
        let rules = egress_rules(tx, &group, input.ip_permissions.as_deref())?;
        let security_group_rules = Some(authorize(tx, &group, &rules, input.tag_specifications.as_deref())?);
        Ok(shapes::AuthorizeSecurityGroupEgressResult { r#return: Some(true), security_group_rules })
    }
}

impl Mutation for op::RevokeSecurityGroupIngress {
    const FIELDS: &'static [&'static str] =
        with_permissions!["CidrIp", "FromPort", "GroupName", "IpProtocol", "SecurityGroupRuleIds", "ToPort"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group!(input).access(view)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = group!(input).find(tx)?;
        let rules = ingress_rules!(tx, &group, input)?;
        let revoked =
            revoke(tx, (&group, Direction::Ingress), &rules, input.security_group_rule_ids.as_deref())?;
        Ok(shapes::RevokeSecurityGroupIngressResult {
            r#return: Some(true),
            revoked_security_group_rules: Some(revoked),
            unknown_ip_permissions: None,
        })
    }
}

impl Mutation for op::RevokeSecurityGroupEgress {
    const FIELDS: &'static [&'static str] = with_permissions!["SecurityGroupRuleIds"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        by_id(&input.group_id).access(view)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let group = super::find(tx, &input.group_id)?;
        let rules = egress_rules(tx, &group, input.ip_permissions.as_deref())?;
        let revoked =
            revoke(tx, (&group, Direction::Egress), &rules, input.security_group_rule_ids.as_deref())?;
        Ok(shapes::RevokeSecurityGroupEgressResult {
            r#return: Some(true),
            revoked_security_group_rules: Some(revoked),
            unknown_ip_permissions: None,
        })
    }
}

impl Mutation for op::UpdateSecurityGroupRuleDescriptionsIngress {
    const FIELDS: &'static [&'static str] = with_permissions!["GroupName", "SecurityGroupRuleDescriptions"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group!(input).access(view)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let permissions = input.ip_permissions.as_deref();
        let by_id = input.security_group_rule_descriptions.as_deref();
        update_descriptions(tx, (group!(input), Direction::Ingress), permissions, by_id)?;
        Ok(shapes::UpdateSecurityGroupRuleDescriptionsIngressResult { r#return: Some(true) })
    }
}

impl Mutation for op::UpdateSecurityGroupRuleDescriptionsEgress {
    const FIELDS: &'static [&'static str] = with_permissions!["GroupName", "SecurityGroupRuleDescriptions"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        group!(input).access(view)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let permissions = input.ip_permissions.as_deref();
        let by_id = input.security_group_rule_descriptions.as_deref();
        update_descriptions(tx, (group!(input), Direction::Egress), permissions, by_id)?;
        Ok(shapes::UpdateSecurityGroupRuleDescriptionsEgressResult { r#return: Some(true) })
    }
}
