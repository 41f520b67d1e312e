//! The lists of managed policies and of the roles, users and groups that use one.

use std::collections::BTreeMap;

use barque_service_kit::{Access, Error, Query, View};

use super::{access, aws};
use crate::entity::{self, Entity};
use crate::holder::Holder;
use crate::shapes::{EntityType, PolicyGroup, PolicyRole, PolicyScopeType, PolicyUsageType, PolicyUser, op};
use crate::stored::{Group, Policy, Role, User};

/// A holder that uses a policy.
struct Usage {
    kind: EntityType,
    name: String,
    path: String,
    unique_id: String,
}

/// Returns the holders that use a policy in the given way, or in either way, by their positions in lists.
fn holders(
    view: &View<'_>,
    arn: &str,
    usage: Option<PolicyUsageType>,
) -> Result<BTreeMap<String, Usage>, Error> {
    fn of_kind<'v, H: Holder>(
        view: &'v View<'_>,
        (index, arn): (&str, &str),
        kind: EntityType,
    ) -> impl Iterator<Item = Result<(String, Usage), Error>> + use<'v, H> {
        view.find::<H>(index, arn, None).map(move |holder| {
            let holder = holder?;
            let name = holder.name().to_owned();
            let path = holder.path().to_owned();
            let usage = Usage { kind, name, path, unique_id: holder.unique_id().to_owned() };
            Ok((format!("{}/{}", H::TYPE, holder.id()), usage))
        })
    }
    let usages = [PolicyUsageType::PermissionsPolicy, PolicyUsageType::PermissionsBoundary];
    let usages = usages.into_iter().filter(|each| usage.is_none_or(|usage| usage == *each));
    usages
        .flat_map(|usage| {
            let entry = (usage.as_str(), arn);
            of_kind::<Group>(view, entry, EntityType::Group)
                .chain(of_kind::<Role>(view, entry, EntityType::Role))
                .chain(of_kind::<User>(view, entry, EntityType::User))
        })
        .collect()
}

pub(super) fn count(view: &View<'_>, arn: &str, usage: PolicyUsageType) -> Result<i32, Error> {
    Ok(i32::try_from(holders(view, arn, Some(usage))?.len()).unwrap_or(i32::MAX))
}

pub(super) fn is_used(view: &View<'_>, arn: &str, usage: Option<PolicyUsageType>) -> Result<bool, Error> {
    Ok(!holders(view, arn, usage)?.is_empty())
}

impl Query for op::ListEntitiesForPolicy {
    const FIELDS: &'static [&'static str] =
        &["PolicyArn", "EntityFilter", "PathPrefix", "PolicyUsageFilter", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        access(view, &input.policy_arn)
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let arn = entity::find::<Policy>(view, &input.policy_arn)?.arn(view.scope());
        let matching = holders(view, &arn, input.policy_usage_filter)?.into_iter().filter(|(_, holder)| {
            input.entity_filter.is_none_or(|kind| kind == holder.kind)
                && holder.path.starts_with(input.path_prefix.as_deref().unwrap_or("/"))
        });
        let page = entity::page("entities", input.marker.as_deref(), input.max_items)?;
        let (holders, marker) = page.fill(matching.map(Ok))?;
        let of_kind = |kind| {
            let holders = holders.iter().filter(move |holder| holder.kind == kind);
            holders.map(|holder| (Some(holder.name.clone()), Some(holder.unique_id.clone())))
        };
        let groups =
            of_kind(EntityType::Group).map(|(group_name, group_id)| PolicyGroup { group_name, group_id });
        let roles = of_kind(EntityType::Role).map(|(role_name, role_id)| PolicyRole { role_name, role_id });
        let users = of_kind(EntityType::User).map(|(user_name, user_id)| PolicyUser { user_name, user_id });
        Ok(Self::Output {
            policy_groups: Some(groups.collect()),
            policy_roles: Some(roles.collect()),
            policy_users: Some(users.collect()),
            is_truncated: Some(marker.is_some()),
            marker,
        })
    }
}

impl Query for op::ListPolicies {
    const FIELDS: &'static [&'static str] =
        &["Scope", "OnlyAttached", "PathPrefix", "PolicyUsageFilter", "Marker", "MaxItems"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(entity::access_to_list::<Policy>(view, input.path_prefix.as_deref()))
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let page = entity::page("policies", input.marker.as_deref(), input.max_items)?;
        let local = view.list::<Policy>("", page.after().and_then(|after| after.strip_prefix('0')));
        let local = local.map(|policy| policy.map(|policy| policy.value));
        let must_be_used = input.only_attached == Some(true) || input.policy_usage_filter.is_some();
        let entry = |policy: Policy| {
            let other_scope =
                if policy.is_aws_managed { PolicyScopeType::Local } else { PolicyScopeType::Aws };
            let is_listed = input.scope != Some(other_scope)
                && policy.path.starts_with(input.path_prefix.as_deref().unwrap_or("/"))
                && (!must_be_used || is_used(view, &policy.arn(view.scope()), input.policy_usage_filter)?);
            is_listed.then(|| Ok((policy.sort_key(), policy.to_summary(view)?))).transpose()
        };
        let all = local.chain(aws::all().cloned().map(Ok));
        let (policies, marker) =
            page.fill(all.filter_map(|policy| policy.map_err(Error::from).and_then(entry).transpose()))?;
        Ok(Self::Output { policies: Some(policies), is_truncated: Some(marker.is_some()), marker })
    }
}
