//! Removes what is left of the nodes that are in no group.

use super::identity::{is_node_name, predates_restore};
use super::observe::{Machine, Observation};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::kubernetes::{Client, Event};
use barque_context::OperationError;
use barque_model::VolumeKey;
use serde_json::json;
use std::collections::BTreeSet;

/// Returns `Idle` if only disks are left that may have PersistentVolumes or are out of reach.
pub(super) async fn run(
    context: &ClusterContext,
    client: &Client,
    observation: &Observation,
    members: &BTreeSet<&str>,
) -> Result<Progress, DriverError> {
    let mut progress = Progress::Idle;

    for (name, machine) in observation.machines.iter().filter(|(name, _)| !members.contains(name.as_str())) {
        let mut removed = remove_task(context, name, machine).await?;
        if removed == Progress::Idle {
            removed = remove_disk(context, client, observation, name, machine).await?;
        }
        progress = progress.and(removed);
    }

    let names = observation.objects.iter().flat_map(|objects| objects.keys());
    for name in names.filter(|name| is_node_name(name) && !members.contains(name.as_str())) {
        client.delete(&format!("/api/v1/nodes/{name}")).await?;
        progress = Progress::Busy;
    }
    Ok(progress)
}

/// Asks the task of a node to stop, if it has one.
pub(super) async fn stop(
    context: &ClusterContext,
    machine: &Machine,
    reason: &str,
) -> Result<(), DriverError> {
    let Some(task) = &machine.task else { return Ok(()) };

    let cluster = Some(context.ecs_cluster());
    Ok(context.master.ecs().stop_task(&context.caller(), cluster, &task.id.to_string(), Some(reason)).await?)
}

async fn remove_task(
    context: &ClusterContext,
    name: &str,
    machine: &Machine,
) -> Result<Progress, DriverError> {
    if machine.task.is_some() || machine.is_stopping {
        stop(context, machine, "The node was removed from its node group").await?;
        return Ok(Progress::Busy);
    }
    context.remove_service(&context.resource_name(name)).await
}

async fn remove_disk(
    context: &ClusterContext,
    client: &Client,
    observation: &Observation,
    name: &str,
    machine: &Machine,
) -> Result<Progress, DriverError> {
    if machine.is_out_of_reach {
        return Ok(if context.is_deleting() { Progress::Busy } else { Progress::Idle });
    }

    let may_have_volumes = observation.objects.is_err()
        || observation.has_volumes(name)
        || predates_restore(&context.control_plane, name);
    if may_have_volumes && !context.is_deleting() {
        let message = format!(
            "The volume is kept on the node {name}, which is in no group. The next node that a group with a subnet in {} \
             adds will be that one.",
            machine.zone
        );
        for claim in
            observation.volumes_on(name).map(|volume| &volume["spec"]["claimRef"]).filter(|it| it.is_object())
        {
            let claim = json!({"apiVersion": "v1", "kind": "PersistentVolumeClaim",
                "namespace": claim["namespace"], "name": claim["name"], "uid": claim["uid"]});
            client.record(&claim, &Event::warning("NodeRemoved", &message)).await;
        }
        return Ok(Progress::Idle);
    }

    let cluster =
        context.master.scope().parse_cluster(Some(context.ecs_cluster())).map_err(OperationError::from)?;
    let key = VolumeKey::Shared { cluster, name: context.resource_name(name) };
    context.master.erase_volume(&context.caller(), &key).await?;
    Ok(Progress::Idle)
}
