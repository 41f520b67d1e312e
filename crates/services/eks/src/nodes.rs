//! Managed node groups. A node is a name, a disk, and a standalone task that runs containerd, the kubelet and kube-proxy.
//! The task belongs to no ECS service, because a service would stop it without a drain.
//!
//! The disk is a persistent volume, so each task of the node runs at its home. It holds what the node writes to its root
//! file system, and the PersistentVolumes that [`storage`] has provisioned.
//!
//! **Invariants**
//! - A node is in at most one group, whose row lists it before its first task starts.
//! - What a node reports about itself never decides its group, its version or its certificates.
//! - A task is stopped only after its drain has been recorded in the group's row, unless its instance or its Node
//!   object is lost.
//! - A disk is deleted only if its node is in no group and has no PersistentVolume, or together with the cluster. After
//!   a restore of etcd, every older disk may have one.

mod certificates;
mod drain;
mod group;
mod health;
mod identity;
mod launch;
mod metadata;
mod observe;
mod plan;
mod storage;
mod sweep;

pub(crate) use identity::{file, node_of};

use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::Client;
use crate::rows::children;
use crate::stored::Nodegroup;
use barque_context::Consistency;
use barque_service_kit::read;
use observe::Observation;
use std::collections::BTreeSet;

/// Makes one round for all nodes of a cluster.
pub(crate) async fn reconcile(context: &ClusterContext) -> Result<Progress, DriverError> {
    let groups =
        read(&context.master, Consistency::Stale, |view| children::<Nodegroup>(view, &context.cluster.name))
            .await?;
    let members = BTreeSet::from_iter(groups.iter().flat_map(|group| &group.nodes).map(String::as_str));

    let client = context.kubernetes();
    let observation = Observation::take(context, &client).await?;

    // The outcomes are combined last, so that one failure does not hold up the other steps.
    let swept = sweep::run(context, &client, &observation, &members).await;
    let is_swept = matches!(swept, Ok(Progress::Idle));
    let mut outcomes = vec![swept, maintain(context, &client, &observation, &members).await];

    for row in &groups {
        outcomes.push(
            group::Round { context, client: &client, observation: &observation, row, is_swept }.run().await,
        );
    }
    outcomes.into_iter().try_fold(Progress::Idle, |progress, outcome| Ok(progress.and(outcome?)))
}

/// Approves certificates and provisions volumes.
async fn maintain(
    context: &ClusterContext,
    client: &Client,
    observation: &Observation,
    members: &BTreeSet<&str>,
) -> Result<Progress, DriverError> {
    if observation.objects.is_err() || context.is_deleting() {
        return Ok(Progress::Idle);
    }

    certificates::approve(client, &observation.addresses()).await?;
    storage::Provisioner { context, client, observation, members }.run().await
}
