//! Checks that the cluster's role may create a load balancer. As on AWS, Kubernetes users act through that role.

use super::spec::Spec;
use super::{ClusterNetwork, security_groups};
use crate::driver::{ClusterContext, DriverError};
use crate::stored::ServiceLoadBalancer;
use barque_context::access::{AccessRequest, Authorizer, ConditionValue};
use std::collections::BTreeMap;

const SERVICE_PRINCIPAL: &str = "eks.amazonaws.com";

/// Authorizes the settings `spec` of `owner`. Updating targets and deleting resources need no permission.
pub(super) async fn check(
    context: &ClusterContext,
    network: &ClusterNetwork,
    owner: &ServiceLoadBalancer,
    spec: &Spec,
) -> Result<(), DriverError> {
    let master = &context.master;
    let cluster = &context.cluster;
    let scope = master.scope();
    let source = scope.arn("eks", format!("cluster/{}", cluster.name));
    let requester = master.assume_service_role(SERVICE_PRINCIPAL, &cluster.role_arn, &source)?;
    let authorizer = Authorizer::load(master, &requester).await?;

    let subnets = spec.balancer.zones.iter().map(|zone| zone.subnet.clone()).collect();
    let group = security_groups::id(network, owner);
    let scheme = if spec.balancer.is_internal { "internal" } else { "internet-facing" };
    let keys = [
        ("Scheme", ConditionValue::One(scheme.into())),
        ("Subnet", ConditionValue::Many(subnets)),
        ("SecurityGroup", ConditionValue::Many(vec![group.to_string()])),
    ];
    let mut keys = BTreeMap::from(keys.map(|(key, value)| (format!("elasticloadbalancing:{key}"), value)));

    let balancer =
        scope.arn("elasticloadbalancing", format!("loadbalancer/{}/{}/*", owner.type_name(), owner.name()));
    let targets =
        scope.arn("elasticloadbalancing", format!("targetgroup/{}/*", owner.target_group_name("*")));
    let group = scope.arn("ec2", format!("security-group/{group}"));
    for (action, resource) in [
        ("elasticloadbalancing:CreateLoadBalancer", &balancer),
        ("elasticloadbalancing:CreateListener", &balancer),
        ("elasticloadbalancing:CreateTargetGroup", &targets),
        ("elasticloadbalancing:RegisterTargets", &targets),
        ("ec2:CreateSecurityGroup", &group),
        ("ec2:AuthorizeSecurityGroupIngress", &group),
    ] {
        // Only the first action has these condition keys.
        let request = AccessRequest::new(action, Some(resource.clone()));
        authorizer.check(vec![AccessRequest { keys: std::mem::take(&mut keys), ..request }]).await?;
    }
    Ok(())
}
