//! Describes, lists and deletes clusters.

use super::{
    PLATFORM_VERSION, arn, in_use, invalid, invalid_request, logging, not_found, page, tags, update,
};
use crate::rows::child_id;
use crate::shapes::{self, ClusterIssueCode, ClusterStatus, op};
use crate::stored::{Cluster, Issue, Nodegroup, Status};
use barque_aws_protocol::protocol::shorten;
use barque_aws_protocol::shape::{Blob, Timestamp};
use barque_service_kit::{Access, Caller, Error, Mutation, Query, Stored, Transaction, View};

pub(super) fn cluster_arn(view: &View<'_>, name: &str) -> String {
    arn(view, &format!("cluster/{name}"))
}

/// Returns the permission for an operation on a cluster.
pub(super) fn access(view: &View<'_>, name: &str) -> Result<Access, Error> {
    Ok(Access::on(cluster_arn(view, name))
        .resource_tags(barque_service_kit::tags::of::<Cluster>(view, name)?))
}

pub(super) fn find(view: &View<'_>, name: &str) -> Result<Stored<Cluster>, Error> {
    view.get(name)?.ok_or_else(|| not_found(format!("No cluster found for name: {}.", shorten(name))))
}

pub(super) fn status(cluster: &Cluster) -> ClusterStatus {
    match cluster.status() {
        Status::Unspecified | Status::Creating => ClusterStatus::Creating,
        Status::Active => ClusterStatus::Active,
        Status::Updating => ClusterStatus::Updating,
        Status::Deleting => ClusterStatus::Deleting,
        Status::Failed => ClusterStatus::Failed,
    }
}

/// Returns the issues. A cluster that is being created always has one, which says what it waits for.
fn health(cluster: &Cluster) -> shapes::ClusterHealth {
    let waiting = (cluster.status() == Status::Creating && cluster.issues.is_empty())
        .then(|| Issue::new("Other", "Waiting for the leading master to start the control plane."));
    let issues = cluster.issues.iter().cloned().chain(waiting).map(|issue| shapes::ClusterIssue {
        code: Some(ClusterIssueCode::parse(&issue.code).unwrap_or(ClusterIssueCode::Other)),
        message: Some(issue.message),
        resource_ids: Some(issue.resource_ids),
    });
    shapes::ClusterHealth { issues: Some(issues.collect()) }
}

pub(super) fn describe(view: &View<'_>, name: &str) -> Result<shapes::Cluster, Error> {
    let Stored { value: cluster, tags, .. } = find(view, name)?;
    let known = |text: String| Some(text).filter(|text| !text.is_empty());
    Ok(shapes::Cluster {
        arn: Some(cluster_arn(view, name)),
        status: Some(status(&cluster)),
        health: Some(health(&cluster)),
        identity: Some(shapes::Identity {
            oidc: Some(shapes::Oidc { issuer: Some(cluster.issuer(&view.scope().region)) }),
        }),
        logging: Some(logging::describe(&cluster)),
        name: Some(cluster.name),
        created_at: Some(Timestamp::from_ms(cluster.created_at_ms)),
        client_request_token: cluster.client_token.map(|token| token.token),
        version: Some(cluster.version),
        platform_version: Some(PLATFORM_VERSION.to_owned()),
        role_arn: Some(cluster.role_arn),
        endpoint: known(cluster.endpoint),
        certificate_authority: Some(shapes::Certificate {
            data: known(cluster.certificate_authority).map(|pem| Blob(pem.into_bytes()).to_base64()),
            active: None,
        }),
        resources_vpc_config: Some(shapes::VpcConfigResponse {
            vpc_id: Some(cluster.vpc_id),
            subnet_ids: Some(cluster.subnet_ids),
            security_group_ids: Some(cluster.security_group_ids),
            cluster_security_group_id: known(cluster.cluster_security_group_id),
            endpoint_public_access: Some(cluster.endpoint_public_access),
            endpoint_private_access: Some(cluster.endpoint_private_access),
            public_access_cidrs: Some(cluster.public_access_cidrs),
            control_plane_egress_mode: None,
        }),
        kubernetes_network_config: Some(shapes::KubernetesNetworkConfigResponse {
            service_ipv4_cidr: Some(cluster.service_ipv4_cidr),
            ip_family: Some(shapes::IpFamily::Ipv4),
            elastic_load_balancing: Some(shapes::ElasticLoadBalancing {
                enabled: Some(false),
                gateway_api: None,
            }),
            service_ipv6_cidr: None,
        }),
        access_config: Some(shapes::AccessConfigResponse {
            authentication_mode: Some(shapes::AuthenticationMode::Api),
            bootstrap_cluster_creator_admin_permissions: Some(cluster.bootstrap_creator_admin),
        }),
        upgrade_policy: Some(shapes::UpgradePolicyResponse {
            support_type: shapes::SupportType::parse(&cluster.support_type),
        }),
        deletion_protection: Some(cluster.deletion_protection),
        tags: Some(tags::to_map(tags)),
        ..Default::default()
    })
}

impl Query for op::DescribeCluster {
    const FIELDS: &'static [&'static str] = &["name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.name)?])
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        Ok(shapes::DescribeClusterResponse { cluster: Some(describe(view, &input.name)?) })
    }
}

impl Query for op::ListClusters {
    const FIELDS: &'static [&'static str] = &["include", "maxResults", "nextToken"];

    fn access(_: &View<'_>, _: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(Vec::new())
    }

    fn run(view: &View<'_>, input: &Self::Input) -> Result<Self::Output, Error> {
        // `all` adds the connected clusters, of which there are none.
        if input.include.iter().flatten().any(|value| value != "all") {
            return Err(invalid("The only valid value of include is 'all'."));
        }
        let page = page("clusters", input.next_token.as_ref(), input.max_results)?;
        let (names, next_token) =
            page.collect(view.list::<Cluster>("", page.after()), |cluster| Ok(Some(cluster.name.clone())))?;
        Ok(shapes::ListClustersResponse { clusters: Some(names), next_token })
    }
}

impl Mutation for op::DeleteCluster {
    const FIELDS: &'static [&'static str] = &["name"];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let mut cluster = find(tx, &input.name)?.value;
        let name = &input.name;
        if cluster.deletion_protection {
            return Err(invalid_request(format!(
                "Cluster {name} has deletion protection. Turn it off with UpdateClusterConfig first."
            )));
        }
        if let Some(group) = tx.list::<Nodegroup>(&child_id(name, ""), None).next().transpose()? {
            return Err(in_use(format!(
                "Cluster has nodegroups attached. Delete node group {} first.",
                group.name
            )));
        }
        update::cancel(tx, name, "", &std::mem::take(&mut cluster.update_id))?;
        cluster.set_status(Status::Deleting);
        tx.put(&cluster)?;
        Ok(shapes::DeleteClusterResponse { cluster: Some(describe(tx, name)?) })
    }
}
