//! Creates node groups.

use super::nodegroup::{describe, nodegroup_arn};
use super::nodegroup_settings as settings;
use super::{
    SERVICE_PRINCIPAL, check_name, check_role, client_token, cluster, in_use, invalid, invalid_request,
};
use super::{is_retry, network, tags};
use crate::instance_type;
use crate::rows::child_id;
use crate::shapes::{CreateNodegroupRequest, CreateNodegroupResponse, code, op};
use crate::stored::{Cluster, Nodegroup, Status};
use barque_aws_protocol::protocol::shorten;
use barque_service_kit::{Access, Caller, Error, Mutation, Resource, Transaction, View};

const NAME_LENGTH_MAX: usize = 63;
/// Maximum number of node groups of a cluster.
const GROUPS_MAX: usize = 30;
/// The service principal that a node role must trust.
const NODE_PRINCIPAL: &str = "ec2.amazonaws.com";

/// Returns the first type, which sizes the nodes. On AWS, the others are alternatives for a lack of capacity.
fn instance_type(requested: &[String]) -> Result<&str, Error> {
    if let Some(name) = requested.iter().find(|name| instance_type::size(name).is_none()) {
        return Err(invalid(format!(
            "The instance type '{}' is not supported. Specify one of the families t, c, m or r, such as t3.small or \
             m7i.large.",
            shorten(name)
        )));
    }
    Ok(requested.first().map_or(instance_type::DEFAULT, String::as_str))
}

fn validate(view: &View<'_>, cluster: &Cluster, input: &CreateNodegroupRequest) -> Result<Nodegroup, Error> {
    check_name("nodegroupName", &input.nodegroup_name, NAME_LENGTH_MAX)?;
    let version = input.version.as_ref().unwrap_or(&cluster.version);
    settings::check_version(cluster, version)?;
    let subnets = network::subnets(view, "subnets", &input.subnets)?;
    if let Some(subnet) = subnets.iter().find(|subnet| subnet.vpc.to_string() != cluster.vpc_id) {
        return Err(invalid(format!(
            "Subnet {} is not in the cluster's VPC, {}.",
            subnet.id, cluster.vpc_id
        )));
    }
    check_role(view, &input.node_role, NODE_PRINCIPAL, &cluster::cluster_arn(view, &cluster.name))?;
    let mut group = Nodegroup {
        cluster: cluster.name.clone(),
        name: input.nodegroup_name.clone(),
        node_role_arn: input.node_role.clone(),
        subnet_ids: input.subnets.clone(),
        min_size: 1,
        max_size: 2,
        desired_size: 2,
        instance_type: instance_type(input.instance_types.as_deref().unwrap_or_default())?.to_owned(),
        other_instance_types: input.instance_types.iter().flatten().skip(1).cloned().collect(),
        ami_type: input.ami_type.map(|ami_type| ami_type.as_str().to_owned()).unwrap_or_default(),
        max_unavailable: 1,
        status: Status::Creating.into(),
        version: version.clone(),
        target_version: version.clone(),
        ..Nodegroup::default()
    };
    input.scaling_config.iter().try_for_each(|config| settings::scale(&mut group, config))?;
    input.update_config.iter().try_for_each(|config| settings::set_update_config(&mut group, config))?;
    settings::add_labels(&mut group, input.labels.as_ref())?;
    settings::add_taints(&mut group, input.taints.as_deref())?;
    Ok(group)
}

fn check_room(view: &View<'_>, cluster: &Cluster) -> Result<(), Error> {
    let name = &cluster.name;
    if !matches!(cluster.status(), Status::Active | Status::Updating) {
        let status = cluster::status(cluster).as_str();
        return Err(invalid_request(format!("Cluster '{name}' is not in ACTIVE status, but in {status}.")));
    }
    if view.list::<Nodegroup>(&child_id(name, ""), None).count() >= GROUPS_MAX {
        let message = format!("Cluster {name} already has the maximum of {GROUPS_MAX} node groups.");
        return Err(Error::new(code::RESOURCE_LIMIT_EXCEEDED, message));
    }
    Ok(())
}

impl Mutation for op::CreateNodegroup {
    const FIELDS: &'static [&'static str] = &[
        "amiType=AL2023_ARM_64_STANDARD",
        "amiType=AL2023_x86_64_STANDARD",
        "amiType=AL2_ARM_64",
        "amiType=AL2_x86_64",
        "clientRequestToken",
        "clusterName",
        "instanceTypes",
        "labels",
        "nodeRole",
        "nodegroupName",
        "scalingConfig",
        "subnets",
        "tags",
        "taints",
        "updateConfig",
        "version",
    ];

    fn access(view: &View<'_>, input: &Self::Input) -> Result<Vec<Access>, Error> {
        let arn = nodegroup_arn(view, &input.cluster_name, &input.nodegroup_name, "*");
        let mut required =
            tags::on_create(cluster::access(view, &input.cluster_name)?, arn, input.tags.as_ref());
        required.push(Access::pass_role(view, &input.node_role, SERVICE_PRINCIPAL));
        Ok(required)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &Self::Input) -> Result<Self::Output, Error> {
        let cluster = cluster::find(tx, &input.cluster_name)?;
        let name = &input.nodegroup_name;
        let group = validate(tx, &cluster, input)?;
        let client_token = client_token(input.client_request_token.as_ref(), &group, input.tags.as_ref())?;
        if let Some(existing) = tx.get::<Nodegroup>(&group.id())? {
            if !is_retry(client_token.as_ref(), existing.client_token.as_ref())? {
                let cluster = &cluster.name;
                return Err(in_use(format!(
                    "NodeGroup already exists with name {name} and cluster name {cluster}"
                )));
            }
        } else {
            check_room(tx, &cluster)?;
            let uid = tx.uuid();
            let now = tx.now().0;
            let group = Nodegroup { uid, created_at_ms: now, modified_at_ms: now, client_token, ..group };
            tx.put(&group)?;
            tags::add::<Nodegroup>(tx, &group.id(), input.tags.as_ref())?;
        }
        Ok(CreateNodegroupResponse { nodegroup: Some(describe(tx, &cluster.name, name)?) })
    }
}
