//! Gives each Kubernetes Service of type LoadBalancer a Network Load Balancer, whose targets are the nodes.
//!
//! ```text
//! client --> listener (port) --> node (nodePort) --> kube-proxy --> pod
//! ```
//!
//! A row owns the resources of each Service. It is written in the same transaction as they are, and deleted after
//! them and after the Service's finalizer. Nothing is therefore left behind if a user removes the finalizer, or if
//! the cluster is deleted while its API is down.

mod authorization;
mod objects;
mod pass;
mod plan;
mod report;
mod resources;
mod security_groups;
mod settings;
#[cfg(test)]
mod tests;

use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::Client;
use crate::rows::child_id;
use crate::stored::ServiceLoadBalancer;
use barque_context::Consistency;
use barque_model::{Invalid, SecurityGroupId, VpcId};
use barque_routing::elb::Zone;
use barque_service_kit::{StoreError, read};
use objects::List;
use pass::Pass;
use serde::de::DeserializeOwned;
use serde_json::Value;
use std::collections::BTreeMap;

/// The number of Services that one pass may change. The others wait for the next pass.
const CHANGES_MAX: usize = 50;

/// Runs one pass. A Service that fails does not hold up the others.
pub(crate) async fn reconcile(context: &ClusterContext) -> Result<Progress, DriverError> {
    let prefix = child_id(&context.cluster.name, "");
    let rows: Vec<ServiceLoadBalancer> = read(&context.master, Consistency::Linearizable, |view| {
        view.list(&prefix, None).map(|row| row.map(|row| row.value)).collect::<Result<_, StoreError>>()
    })
    .await?;
    let client = context.kubernetes();
    let services = match context.is_deleting() {
        true => Vec::new(),
        false => list(&client, "/api/v1/services?fieldSelector=spec.type%3DLoadBalancer").await?,
    };
    let steps = plan::plan(&services, &rows);
    if steps.is_empty() {
        return Ok(Progress::Idle);
    }
    let nodes = if services.is_empty() { Vec::new() } else { list(&client, "/api/v1/nodes").await? };
    let network = ClusterNetwork::of(context)?;
    let pass = Pass { context, client, network, targets: plan::targets(&nodes) };
    let mut changes = 0;
    let mut failure = None;
    for step in steps {
        match pass.execute(step).await {
            Ok(Progress::Idle) => continue,
            Ok(Progress::Busy) => {}
            // The Service has changed since it was listed.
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

async fn list<T: DeserializeOwned>(client: &Client, path: &str) -> Result<Vec<T>, DriverError> {
    Ok(decode::<List<T>>(client.get(path).await?)?.items)
}

fn decode<T: DeserializeOwned>(value: Value) -> Result<T, DriverError> {
    serde_json::from_value(value)
        .map_err(|error| DriverError::Unexpected(format!("failed to decode a Kubernetes object: {error}")))
}

/// Where the load balancers of a cluster are.
struct ClusterNetwork {
    vpc: VpcId,
    /// The cluster security group, which the nodes are in.
    group: SecurityGroupId,
    /// The first of the cluster's subnets in each zone.
    zones: Vec<Zone>,
}

impl ClusterNetwork {
    fn of(context: &ClusterContext) -> Result<Self, DriverError> {
        let invalid = |error: Invalid| DriverError::Unexpected(error.to_string());
        let zones: BTreeMap<_, _> = context.master.replica().with_state(|state| {
            let ids = context.cluster.subnet_ids.iter().rev();
            let subnets = ids.filter_map(|id| state.network().subnet(id.parse().ok()?));
            subnets.map(|subnet| (subnet.zone.clone(), subnet.id.to_string())).collect()
        });
        Ok(Self {
            vpc: context.cluster.vpc_id.parse().map_err(invalid)?,
            group: context.security_group().parse().map_err(invalid)?,
            zones: zones.into_iter().map(|(name, subnet)| Zone { name, subnet }).collect(),
        })
    }
}
