//! Describes, lists and deletes node groups.

use super::nodegroup_settings::describe_taint;
use super::{arn, cluster, not_found, page, tags, update};
use crate::rows::child_id;
use crate::shapes::{self, NodegroupIssueCode, NodegroupStatus, op};
use crate::stored::{Nodegroup, Status};
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::Timestamp;
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Stored, Transaction, View};

pub(super) fn nodegroup_arn(view: &View<'_>, cluster: &str, name: &str, uid: &str) -> String {
    arn(view, &format!("nodegroup/{cluster}/{name}/{uid}"))
}

/// Returns the permission for an operation on a node group. A denial does not reveal whether it exists.
pub(super) fn access(view: &View<'_>, cluster: &str, name: &str) -> Result<Access, Error> {
    let any = nodegroup_arn(view, cluster, name, "*");
    let Some(group) = view.get::<Nodegroup>(&child_id(cluster, name))? else { return Ok(Access::on(any)) };
    Ok(Access::on(nodegroup_arn(view, cluster, name, &group.uid)).shown_as(any).resource_tags(group.tags))
}

pub(super) fn find(view: &View<'_>, cluster: &str, name: &str) -> Result<Stored<Nodegroup>, Error> {
    cluster::find(view, cluster)?;
    let group = view.get(&child_id(cluster, name))?;
    group.ok_or_else(|| not_found(format!("No node group found for name: {}.", shorten(name))))
}

pub(super) fn status(group: &Nodegroup) -> NodegroupStatus {
    match group.status() {
        Status::Unspecified | Status::Creating => NodegroupStatus::Creating,
        Status::Active if group.issues.is_empty() => NodegroupStatus::Active,
        Status::Active => NodegroupStatus::Degraded,
        Status::Updating => NodegroupStatus::Updating,
        Status::Deleting => NodegroupStatus::Deleting,
        Status::Failed => NodegroupStatus::CreateFailed,
    }
}

pub(super) fn describe(view: &View<'_>, cluster: &str, name: &str) -> Result<shapes::Nodegroup, Error> {
    let Stored { value: group, tags, .. } = find(view, cluster, name)?;
    let status = status(&group);
    let number = |value: u32| i32::try_from(value).ok();
    let issues = group.issues.into_iter().map(|issue| shapes::Issue {
        code: Some(NodegroupIssueCode::parse(&issue.code).unwrap_or(NodegroupIssueCode::Unknown)),
        message: Some(issue.message),
        resource_ids: Some(issue.resource_ids),
    });
    Ok(shapes::Nodegroup {
        nodegroup_arn: Some(nodegroup_arn(view, cluster, name, &group.uid)),
        nodegroup_name: Some(group.name),
        cluster_name: Some(group.cluster),
        status: Some(status),
        health: Some(shapes::NodegroupHealth { issues: Some(issues.collect()) }),
        version: Some(group.version),
        created_at: Some(Timestamp::from_ms(group.created_at_ms)),
        modified_at: Some(Timestamp::from_ms(group.modified_at_ms)),
        node_role: Some(group.node_role_arn),
        subnets: Some(group.subnet_ids),
        instance_types: Some([vec![group.instance_type], group.other_instance_types].concat()),
        ami_type: shapes::AMITypes::parse(&group.ami_type),
        capacity_type: Some(shapes::CapacityTypes::OnDemand),
        scaling_config: Some(shapes::NodegroupScalingConfig {
            min_size: number(group.min_size),
            max_size: number(group.max_size),
            desired_size: number(group.desired_size),
        }),
        update_config: Some(shapes::NodegroupUpdateConfig {
            max_unavailable: number(group.max_unavailable).filter(|count| *count > 0),
            max_unavailable_percentage: number(group.max_unavailable_percentage).filter(|share| *share > 0),
            update_strategy: shapes::NodegroupUpdateStrategies::parse(&group.update_strategy),
        }),
        labels: Some(group.labels),
        taints: Some(group.taints.into_iter().map(describe_taint).collect()),
        tags: Some(tags::to_map(tags)),
        ..Default::default()
    })
}

impl Query for op::DescribeNodegroup {
    const FIELDS: &'static [&'static str] = &["clusterName", "nodegroupName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.nodegroup_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let nodegroup = Some(describe(view, &input.cluster_name, &input.nodegroup_name)?);
        Ok(shapes::DescribeNodegroupResponse { nodegroup })
    }
}

impl Query for op::ListNodegroups {
    const FIELDS: &'static [&'static str] = &["clusterName", "maxResults", "nextToken"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![cluster::access(view, &input.cluster_name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        let prefix = child_id(&cluster::find(view, &input.cluster_name)?.name, "");
        let page = page(&format!("nodegroups/{prefix}"), input.next_token.as_ref(), input.max_results)?;
        let (names, next_token) = page
            .collect(view.list::<Nodegroup>(&prefix, page.after()), |group| Ok(Some(group.name.clone())))?;
        Ok(shapes::ListNodegroupsResponse { nodegroups: Some(names), next_token })
    }
}

impl Mutation for op::DeleteNodegroup {
    const FIELDS: &'static [&'static str] = &["clusterName", "nodegroupName"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.cluster_name, &input.nodegroup_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let cluster = &input.cluster_name;
        let name = &input.nodegroup_name;
        let mut group = find(tx, cluster, name)?.value;
        if group.status() != Status::Deleting {
            update::cancel(tx, cluster, name, &std::mem::take(&mut group.update_id))?;
            tx.put(&Nodegroup { status: Status::Deleting.into(), modified_at_ms: tx.now().0, ..group })?;
        }
        Ok(shapes::DeleteNodegroupResponse { nodegroup: Some(describe(tx, cluster, name)?) })
    }
}
