//! Gives each Kubernetes Service of type LoadBalancer a Network Load Balancer, and each Ingress of the class `alb` an
//! Application Load Balancer.
//!
//! ```text
//! Service, Ingress --> specification --> rows of ELB <-- targets <-- Nodes, EndpointSlices
//! ```
//!
//! A row owns the resources of each load balancer. It is written in the same transaction as they are, and deleted after
//! them and after a Service's finalizer. Nothing is therefore left behind if a user removes the finalizer, or if the
//! cluster is deleted while its API is down.

mod annotations;
mod authorization;
mod certificates;
mod ingress;
mod objects;
mod pass;
mod plan;
mod report;
mod resources;
mod security_groups;
mod service;
mod spec;
mod targets;
#[cfg(test)]
mod tests;

use crate::driver::{ClusterContext, DriverError, Progress};
use crate::rows::children;
use crate::stored::ServiceLoadBalancer;
use barque_context::Consistency;
use barque_model::{Invalid, SecurityGroupId, VpcId};
use barque_routing::elb::Zone;
use barque_service_kit::read;
use certificates::Certificates;
use objects::Objects;
use pass::Pass;
use spec::Environment;
use std::collections::BTreeMap;
use targets::Targets;

/// The number of load balancers that one pass may change. The others wait for the next pass.
const CHANGES_MAX: usize = 50;

/// Runs one pass. An object that fails does not hold up the others.
pub(crate) async fn reconcile(context: &ClusterContext) -> Result<Progress, DriverError> {
    let master = &context.master;
    let rows = read(master, Consistency::Linearizable, |view| {
        children::<ServiceLoadBalancer>(view, &context.cluster.name)
    });
    let rows = rows.await?;

    let client = context.kubernetes();
    let objects = if context.is_deleting() { Objects::default() } else { Objects::list(&client).await? };
    if rows.is_empty() && objects.services.is_empty() && objects.ingresses.is_empty() {
        return Ok(Progress::Idle);
    }

    let network = ClusterNetwork::of(context)?;
    let certificates = read(master, Consistency::Stale, Certificates::load).await?;
    let requests = plan::requests(&objects, &Environment { network: &network, certificates: &certificates });
    let targets = if requests.is_empty() { Targets::default() } else { Targets::list(&client).await? };

    let pass = Pass { context, client, network, targets };
    let mut changes = 0;
    let mut failure = None;
    for step in plan::plan(&objects, &requests, &rows) {
        match pass.execute(step).await {
            Ok(Progress::Idle) => continue,
            Ok(Progress::Busy) => {}
            // The object has changed since it was listed.
            Err(DriverError::Request(error)) if matches!(error.status(), Some(404 | 409)) => {}
            Err(error) => failure = Some(error),
        }
        changes += 1;
        if changes == CHANGES_MAX {
            break;
        }
    }
    failure.map_or(Ok(if changes == 0 { Progress::Idle } else { Progress::Busy }), Err)
}

/// Where the load balancers of a cluster are.
struct ClusterNetwork {
    vpc: VpcId,
    /// The cluster security group, which the nodes are in.
    group: SecurityGroupId,
    /// The cluster's subnets.
    default_subnets: Vec<String>,
    /// The zone of each subnet of the VPC.
    subnet_zones: BTreeMap<String, String>,
}

impl ClusterNetwork {
    fn of(context: &ClusterContext) -> Result<Self, DriverError> {
        let invalid = |error: Invalid| DriverError::Unexpected(error.to_string());
        let vpc = context.cluster.vpc_id.parse().map_err(invalid)?;

        let subnet_zones = context.master.replica().with_state(|state| {
            let subnets = state.network().all_subnets().filter(|subnet| subnet.vpc == vpc);
            subnets.map(|subnet| (subnet.id.to_string(), subnet.zone.clone())).collect()
        });
        Ok(Self {
            vpc,
            group: context.security_group().parse().map_err(invalid)?,
            default_subnets: context.cluster.subnet_ids.clone(),
            subnet_zones,
        })
    }

    /// Returns the first of `subnets` in each zone, and skips those that do not exist.
    fn zones(&self, subnets: &[String]) -> Vec<Zone> {
        let located =
            subnets.iter().rev().filter_map(|id| Some((self.subnet_zones.get(id)?.clone(), id.clone())));
        BTreeMap::from_iter(located).into_iter().map(|(name, subnet)| Zone { name, subnet }).collect()
    }
}
