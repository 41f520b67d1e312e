//! Executes the steps of a plan.

use super::etcd::Etcd;
use super::plan::{Host, Observation, Step};
use super::{ETCD_PEER_PORT, definitions, failure, restore, update, update_cluster};
use crate::driver::{ClusterContext, DriverError, Progress};
use crate::stored::{
    Cluster, ControlPlane, Issue, Member, RestoreStatus, SnapshotReason, Stage, Status, Upgrade,
};
use barque_context::{Consistency, ErrorKind};
use barque_model::ServiceStatus;
use barque_service_kit::{read, transact};
use serde_json::{Value, json};

/// Executes a step, and updates the control plane in `context`.
pub(super) async fn execute(
    context: &mut ClusterContext,
    seen: &Observation,
    step: &Step,
) -> Result<(), DriverError> {
    if !matches!(step, Step::Dispose(_) | Step::Promote(_) | Step::AddLearner(_)) {
        tracing::info!(cluster = context.cluster.name, ?step, "changing a Kubernetes control plane");
    }
    let now_ms = seen.now.0;
    match step {
        Step::AddMember { zone, host, stage, predecessor } => {
            update_members(context, |row| {
                add_member(row, *zone, host, &seen.etcd_image);
                set_stage(row, row.last_member, *stage, now_ms);
                predecessor.iter().for_each(|number| set_stage(row, *number, Stage::Leaving, now_ms));
            })
            .await
        }
        Step::SetStage(number, stage) => {
            update_members(context, |row| set_stage(row, *number, *stage, now_ms)).await
        }
        Step::StartMember(number) => start_member(context, member(context, *number)?).await,
        Step::AddLearner(number) => {
            let url = context.control_plane.member_url(member(context, *number)?, ETCD_PEER_PORT);
            Ok(voter(context, seen).await?.add_learner(&url).await?)
        }
        Step::Promote(id) => Ok(voter(context, seen).await?.promote(*id).await?),
        Step::RemovePeer(id) => remove_peer(context, seen, *id).await,
        Step::Dispose(number) => match dispose(context, member(context, *number)?).await? {
            Progress::Idle => {
                update_members(context, |row| row.members.retain(|it| it.number != *number)).await
            }
            Progress::Busy => Ok(()),
        },
        Step::Restore(number) => restore::run(context, seen, *number).await,
        Step::FinishRestore => {
            let restore = context.control_plane.restore.clone();
            update_row(context, |row| {
                if let Some(own) = row.restore.as_mut().filter(|own| Some(&**own) == restore.as_ref()) {
                    own.set_status(RestoreStatus::Successful);
                }
            })
            .await
        }
        Step::Deploy(zone) => deploy(context, *zone).await,
        Step::Activate => update_cluster(context, activate).await,
        Step::BeginUpgrade | Step::UpgradeZone(_) | Step::FinishUpgrade { .. } => {
            upgrade(context, step, now_ms).await
        }
    }
}

/// Logs a failed step, and returns its health issue. etcd refuses changes of its membership for a few seconds after
/// the previous one, which is not worth reporting.
pub(super) fn explain(context: &ClusterContext, step: &Step, error: &DriverError) -> Option<Issue> {
    let cluster = &context.cluster.name;
    let is_membership = matches!(step, Step::AddLearner(_) | Step::Promote(_) | Step::RemovePeer(_));
    if is_membership && matches!(error, DriverError::Request(error) if error.status().is_some()) {
        tracing::debug!(cluster, ?step, %error, "etcd refused a change of its membership; retrying");
        return None;
    }
    tracing::warn!(cluster, ?step, %error, "failed to change a Kubernetes control plane; retrying");
    Some(failure("change the control plane", error))
}

fn activate(cluster: &mut Cluster) {
    if cluster.status() == Status::Creating {
        cluster.set_status(Status::Active);
        cluster.issues.clear();
    }
}

pub(super) fn member(context: &ClusterContext, number: u32) -> Result<&Member, DriverError> {
    let member = context.control_plane.members.iter().find(|member| member.number == number);
    member.ok_or_else(|| DriverError::Unexpected(format!("the etcd member {number} no longer exists")))
}

pub(super) async fn update_row(
    context: &mut ClusterContext,
    change: impl Fn(&mut ControlPlane),
) -> Result<(), DriverError> {
    context.control_plane = update(context, change).await?;
    Ok(())
}

/// Changes the row, unless another leader has changed its members.
pub(super) async fn update_members(
    context: &mut ClusterContext,
    change: impl Fn(&mut ControlPlane),
) -> Result<(), DriverError> {
    let members = context.control_plane.members.clone();
    let last = context.control_plane.last_member;
    update_row(context, |row| {
        if row.members == members && row.last_member == last {
            change(row);
        }
    })
    .await
}

pub(super) fn add_member(row: &mut ControlPlane, zone: usize, host: &Host, image: &str) {
    row.last_member += 1;
    row.members.push(Member {
        number: row.last_member,
        zone: u32::try_from(zone).unwrap_or_default(),
        instance: host.id.clone(),
        instance_name: host.name.clone(),
        image: image.to_owned(),
        ..Member::default()
    });
}

pub(super) fn set_stage(row: &mut ControlPlane, number: u32, stage: Stage, now_ms: u64) {
    if let Some(member) = row.members.iter_mut().find(|member| member.number == number) {
        member.set_stage(stage);
        member.staged_at_ms = now_ms;
    }
}

/// Connects to a healthy member that stays.
async fn voter(context: &ClusterContext, seen: &Observation) -> Result<Etcd, DriverError> {
    let mut states =
        context.control_plane.members_in(Stage::Active).filter_map(|it| seen.members.get(&it.number));
    let task = states.find_map(|state| state.task.as_ref().filter(|_| state.is_healthy));
    let task = task.ok_or_else(|| DriverError::Unexpected("no etcd member is healthy".to_owned()))?;
    Ok(Etcd::connect(context, task).await?)
}

async fn remove_peer(context: &ClusterContext, seen: &Observation, id: u64) -> Result<(), DriverError> {
    let row = &context.control_plane;
    // A deposed leader would take a member that the next leader has added for an unwanted one.
    let stored =
        read(&context.master, Consistency::Linearizable, |view| view.get::<ControlPlane>(&row.cluster));
    if stored.await?.is_none_or(|stored| stored.last_member != row.last_member) {
        return Ok(());
    }
    let healthy = |stage: Stage| {
        Vec::from_iter(row.members_in(stage).filter_map(|member| {
            let state = seen.members.get(&member.number).filter(|state| state.is_healthy)?;
            let url = row.member_url(member, ETCD_PEER_PORT);
            Some((seen.peers.iter().flatten().find(|peer| peer.url == url)?.id, state.task.clone()?))
        }))
    };
    let leaving = healthy(Stage::Leaving).into_iter().find(|(own, _)| *own == id);
    // The newest member is the last to be replaced.
    if let (Some((_, task)), Some((successor, _))) = (leaving, healthy(Stage::Active).pop()) {
        Etcd::connect(context, &task).await?.hand_over(successor).await?;
    }
    Ok(voter(context, seen).await?.remove(id).await?)
}

async fn start_member(context: &ClusterContext, member: &Member) -> Result<(), DriverError> {
    let row = &context.control_plane;
    let (name, definition) = if member.stage() == Stage::Restoring {
        (row.restore_service(member), definitions::restore(context, member))
    } else {
        // The task that filled the volume must be gone, because its instance may have no room for both.
        if context.remove_service(&row.restore_service(member)).await? == Progress::Busy {
            return Ok(());
        }
        (row.member_name(member), definitions::member(context, member))
    };
    let definition = context.ensure_task_definition(definition).await?;
    create_or_deploy(context, &name, definitions::member_service(context, member, &name, &definition)).await
}

async fn deploy(context: &ClusterContext, zone: usize) -> Result<(), DriverError> {
    let row = &context.control_plane;
    let Some(etcd) = row.serving_member(zone) else { return Ok(()) };
    let definition = context.ensure_task_definition(definitions::api_server(context, zone, etcd)).await?;
    create_or_deploy(context, &row.api_service(zone), definitions::api_service(context, zone, &definition))
        .await
}

/// Creates a service from an input of CreateService, or starts a deployment if it exists.
async fn create_or_deploy(context: &ClusterContext, name: &str, input: Value) -> Result<(), DriverError> {
    let exists = context.service_key(name).is_some_and(|key| {
        let status = context.master.replica().with_state(|state| state.service(&key).map(|it| it.status));
        status == Some(ServiceStatus::Active)
    });
    if !exists {
        return context.invoke("ecs:CreateService", input).await.map(drop);
    }
    let update = json!({
        "cluster": input["cluster"], "service": name, "taskDefinition": input["taskDefinition"],
        "loadBalancers": input["loadBalancers"], "forceNewDeployment": true,
    });
    context.invoke("ecs:UpdateService", update).await.map(drop)
}

/// Deletes the services and the volume of a member. Returns `Idle` when they are gone.
pub(super) async fn dispose(context: &ClusterContext, member: &Member) -> Result<Progress, DriverError> {
    let master = &context.master;
    let name = context.control_plane.member_name(member);
    let restore = context.remove_service(&context.control_plane.restore_service(member)).await?;
    if context.remove_service(&name).await?.and(restore) == Progress::Busy {
        return Ok(Progress::Busy);
    }
    let instance =
        master.replica().with_state(|state| state.instance(member.instance.parse().ok()?).cloned());
    let Some(instance) = instance else { return Ok(Progress::Idle) };
    if !instance.connected {
        return Ok(Progress::Busy);
    }
    match master.ecs().delete_volume(&context.caller(), instance.id, &name).await {
        Ok(()) => Ok(Progress::Idle),
        Err(error) if matches!(error.kind, ErrorKind::ResourceInUse | ErrorKind::TargetNotConnected) => {
            Ok(Progress::Busy)
        }
        Err(error) => Err(error.into()),
    }
}

/// Executes a step of a version update, if that update is still in progress.
async fn upgrade(context: &ClusterContext, step: &Step, now_ms: u64) -> Result<(), DriverError> {
    transact(&context.master, &context.caller(), |tx| {
        let name = &context.cluster.name;
        let Some((cluster, row)) = tx.get::<Cluster>(name)?.zip(tx.get::<ControlPlane>(name)?) else {
            return Ok(());
        };
        let mut cluster = cluster.value;
        let mut row = row.value;
        if cluster.update_id != context.cluster.update_id || row.upgrade != context.control_plane.upgrade {
            return Ok(());
        }
        apply_upgrade(&mut row, &cluster, step, now_ms);
        if let Step::FinishUpgrade { errors, .. } = step {
            cluster.finish_update(tx, errors.clone())?;
            tx.put(&cluster)?;
        }
        Ok(tx.put(&row)?)
    })
    .await
}

pub(super) fn apply_upgrade(row: &mut ControlPlane, cluster: &Cluster, step: &Step, now_ms: u64) {
    let begin =
        |zone| Some(Upgrade { update_id: cluster.update_id.clone(), step_started_at_ms: now_ms, zone });
    let (zone, version) = if let Step::UpgradeZone(zone) = step {
        row.upgrade = begin(u32::try_from(*zone).ok());
        (Some(*zone), &cluster.target_version)
    } else if let Step::FinishUpgrade { failed_zone, .. } = step {
        (*failed_zone, &cluster.version)
    } else {
        row.upgrade = begin(None);
        row.set_requested_snapshot(SnapshotReason::Upgrade);
        return;
    };
    if let Some(zone) = zone.and_then(|zone| row.zones.get_mut(zone)) {
        zone.version.clone_from(version);
    }
}
