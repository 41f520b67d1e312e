//! Managed node groups. A node is a standalone task that runs containerd, the kubelet and kube-proxy. It belongs to no
//! ECS service, because a service would stop it without a drain.
//!
//! **Invariants**
//! - A node's name and first certificate derive from its task, and no credential is shared between nodes.
//! - What a node reports about itself never decides its group, its version or its certificates.
//! - A task is stopped only after its drain has been recorded in the group's row, unless its instance or its Node
//!   object is lost.

mod addons;
mod certificates;
mod drain;
mod group;
mod health;
mod identity;
mod launch;
mod metadata;
mod observe;
mod plan;

pub(crate) use identity::file;

use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::Client;
use crate::rows::child_id;
use crate::stored::Nodegroup;
use barque_context::Consistency;
use barque_service_kit::read;
use observe::Observation;

/// Makes one round for all node groups of a cluster.
pub(crate) async fn reconcile(context: &ClusterContext) -> Result<Progress, DriverError> {
    let groups = read(&context.master, Consistency::Stale, |view| {
        let prefix = child_id(&context.cluster.name, "");
        view.list::<Nodegroup>(&prefix, None)
            .map(|group| group.map(|group| group.value))
            .collect::<Result<Vec<_>, _>>()
    });
    let groups = groups.await?;
    // DeleteCluster is refused while the cluster has groups, so its deletion always ends here.
    if groups.is_empty() {
        return Ok(Progress::Idle);
    }
    let client = context.kubernetes();
    let observation = Observation::take(context, &client).await?;
    // The outcomes are combined last, so that one failure does not hold up the other steps.
    let mut outcomes = vec![maintain(context, &client, &observation).await];
    for row in &groups {
        outcomes.push(group::Round { context, client: &client, observation: &observation, row }.run().await);
    }
    outcomes.into_iter().try_fold(Progress::Idle, |progress, outcome| Ok(progress.and(outcome?)))
}

/// Deletes the Node objects of tasks that have stopped, approves certificates and installs the add-ons.
async fn maintain(
    context: &ClusterContext,
    client: &Client,
    observation: &Observation,
) -> Result<Progress, DriverError> {
    let Ok(objects) = &observation.objects else { return Ok(Progress::Idle) };
    let addresses = observation.addresses();
    for name in objects.keys().filter(|name| identity::is_node_name(name) && !addresses.contains_key(*name)) {
        client.delete(&format!("/api/v1/nodes/{name}")).await?;
    }
    certificates::approve(client, &addresses).await?;
    addons::install(client, &context.cluster).await?;
    Ok(Progress::Idle)
}
