//! Security groups. They are tables of the state machine, which the native API also changes.

mod change;
mod permission;
mod rule;

use std::collections::BTreeSet;
use std::sync::Arc;

use barque_model::managed::{NAME_PREFIX, PRINCIPAL};
use barque_model::security_group::Direction;
use barque_model::{SecurityGroup, SecurityGroupId, VpcId};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View};
use barque_state::command::NetworkChange;

use crate::describe::{Items, describe};
use crate::error::{change_network, error, missing};
use crate::filter::Table;
use crate::resource::Type;
use crate::shapes::{self, op};
use crate::{tag, vpc};

pub(crate) fn find(view: &View<'_>, id: &str) -> Result<Arc<SecurityGroup>, Error> {
    let group = id.parse().ok().and_then(|id| view.security_group(id));
    group.cloned().ok_or_else(|| Type::SecurityGroup.not_found(id))
}

/// How a request names a group: by ID or, in the default VPC, by name.
#[derive(Clone, Copy)]
struct GroupRef<'a> {
    id: Option<&'a str>,
    name: Option<&'a str>,
}

impl GroupRef<'_> {
    fn id(self) -> Result<String, Error> {
        let named = || Some(SecurityGroupId::in_vpc(VpcId::DEFAULT, self.name?).to_string());
        self.id.map(str::to_owned).or_else(named).ok_or_else(|| missing("groupName or groupId"))
    }

    fn access(self, view: &View<'_>) -> Result<Vec<Access>, Error> {
        Ok(vec![Type::SecurityGroup.access(view, &self.id()?)?])
    }

    fn find(self, view: &View<'_>) -> Result<Arc<SecurityGroup>, Error> {
        let group =
            find(view, &self.id()?).ok().filter(|group| self.id.is_some() || group.vpc == VpcId::DEFAULT);
        group.ok_or_else(|| Type::SecurityGroup.not_found(self.id.or(self.name).unwrap_or_default()))
    }
}

/// Returns the VPC of the group that has the rule `id`.
pub(crate) fn owner_of_rule(view: &View<'_>, id: &str) -> Result<VpcId, Error> {
    let group = id.parse().ok().and_then(|id| {
        view.security_groups().find(|group| group.rules.iter().any(|rule| group.rule_id(rule) == id))
    });
    group.map(|group| group.vpc).ok_or_else(|| Type::SecurityGroupRule.not_found(id))
}

/// Returns the IDs of the rules of all groups.
pub(crate) fn rule_ids(view: &View<'_>) -> BTreeSet<String> {
    let groups = view.security_groups();
    groups.flat_map(|group| group.rules.iter().map(|rule| group.rule_id(rule).to_string())).collect()
}

/// Removes the tags of a group and of its rules.
pub(crate) fn clear_tags(tx: &mut Transaction<'_>, id: SecurityGroupId) -> Result<(), Error> {
    let group = find(tx, &id.to_string())?;
    group.rules.iter().try_for_each(|rule| tag::clear(tx, &group.rule_id(rule).to_string()))?;
    tag::clear(tx, &id.to_string())
}

fn describe_one(view: &View<'_>, group: &SecurityGroup) -> Result<(String, shapes::SecurityGroup), Error> {
    let id = group.id.to_string();
    let described = shapes::SecurityGroup {
        description: Some(group.description.clone()),
        group_id: Some(id.clone()),
        group_name: Some(group.name.clone()),
        ip_permissions: Some(permission::describe(view, group, Direction::Ingress)),
        ip_permissions_egress: Some(permission::describe(view, group, Direction::Egress)),
        owner_id: Some(view.scope().account.clone()),
        security_group_arn: Some(Type::SecurityGroup.arn(view, &id)),
        tags: Some(tag::describe(view, &id)?),
        vpc_id: Some(group.vpc.to_string()),
    };
    Ok((id, described))
}

/// Describes the groups of the default VPC with these names, or all groups if there are none.
fn describe_named(view: &View<'_>, names: &[String]) -> Result<Items<shapes::SecurityGroup>, Error> {
    if names.is_empty() {
        return view.security_groups().map(|group| describe_one(view, group)).collect();
    }
    let names = BTreeSet::from_iter(names).into_iter();
    names.map(|name| describe_one(view, &*GroupRef { id: None, name: Some(name) }.find(view)?)).collect()
}

const FILTERS: Table = &[
    ("description", "Description"),
    ("egress.ip-permission.cidr", "IpPermissionsEgress.IpRanges.CidrIp"),
    ("egress.ip-permission.from-port", "IpPermissionsEgress.FromPort"),
    ("egress.ip-permission.group-id", "IpPermissionsEgress.UserIdGroupPairs.GroupId"),
    ("egress.ip-permission.ipv6-cidr", "IpPermissionsEgress.Ipv6Ranges.CidrIpv6"),
    ("egress.ip-permission.protocol", "IpPermissionsEgress.IpProtocol"),
    ("egress.ip-permission.to-port", "IpPermissionsEgress.ToPort"),
    ("group-id", "GroupId"),
    ("group-name", "GroupName"),
    ("ip-permission.cidr", "IpPermissions.IpRanges.CidrIp"),
    ("ip-permission.from-port", "IpPermissions.FromPort"),
    ("ip-permission.group-id", "IpPermissions.UserIdGroupPairs.GroupId"),
    ("ip-permission.ipv6-cidr", "IpPermissions.Ipv6Ranges.CidrIpv6"),
    ("ip-permission.protocol", "IpPermissions.IpProtocol"),
    ("ip-permission.to-port", "IpPermissions.ToPort"),
    ("owner-id", "OwnerId"),
    ("tag", "Tags"),
    ("vpc-id", "VpcId"),
];

describe!(
    DescribeSecurityGroups, Type::SecurityGroup, FILTERS,
    |view, input| describe_named(view, input.group_names.as_deref().unwrap_or_default()),
    ids: group_ids = "GroupIds", filters: filters = "Filters",
    output: DescribeSecurityGroupsResult.security_groups, also: "GroupNames"
);

fn vpc_of(input: &shapes::CreateSecurityGroupRequest) -> String {
    input.vpc_id.clone().unwrap_or_else(|| VpcId::DEFAULT.to_string())
}

impl Mutation for op::CreateSecurityGroup {
    const FIELDS: &'static [&'static str] =
        &["Description", "DryRun", "GroupName", "TagSpecifications", "VpcId"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let tags = input.tag_specifications.as_deref();
        let mut access = tag::creation_access(view, "CreateSecurityGroup", Type::SecurityGroup, tags)?;
        access.push(Type::Vpc.access(view, &vpc_of(input))?);
        Ok(access)
    }

    fn run(tx: &mut Transaction<'_>, caller: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let vpc = vpc::find(tx, &vpc_of(input))?.id;
        let name = input.group_name.clone();
        // EKS finds its groups by their names.
        if name.starts_with(NAME_PREFIX) && caller.arn != PRINCIPAL {
            return Err(Error::invalid(format!(
                "Names that begin with '{NAME_PREFIX}' are reserved for EKS."
            )));
        }
        if name.len() > barque_model::limits::SECURITY_GROUP_NAME_LENGTH_MAX {
            return Err(Error::invalid("A security group name can have at most 255 characters."));
        }
        let id = SecurityGroupId::in_vpc(vpc, &name).to_string();
        change_network(
            tx,
            NetworkChange::CreateSecurityGroup { vpc, name, description: input.description.clone() },
        )?;
        tag::initialize(tx, Type::SecurityGroup, &id, input.tag_specifications.as_deref())?;
        Ok(shapes::CreateSecurityGroupResult {
            security_group_arn: Some(Type::SecurityGroup.arn(tx, &id)),
            tags: Some(tag::describe(tx, &id)?),
            group_id: Some(id),
        })
    }
}

impl Mutation for op::DeleteSecurityGroup {
    const FIELDS: &'static [&'static str] = &["DryRun", "GroupId", "GroupName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        GroupRef { id: input.group_id.as_deref(), name: input.group_name.as_deref() }.access(view)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let id = GroupRef { id: input.group_id.as_deref(), name: input.group_name.as_deref() }.find(tx)?.id;
        if let Some(balancer) = barque_routing::elb::users_of_security_group(tx, &id.to_string())?.first() {
            let message =
                format!("resource {id} has a dependent object: the load balancer {}", balancer.name);
            return Err(error("DependencyViolation", message));
        }
        clear_tags(tx, id)?;
        change_network(tx, NetworkChange::DeleteSecurityGroup(id))?;
        Ok(shapes::DeleteSecurityGroupResult { group_id: Some(id.to_string()), r#return: Some(true) })
    }
}
