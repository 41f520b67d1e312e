//! Two revisions beside each other: the one that serves keeps all its tasks while those of the next one start, until it is
//! known that they are not needed any more. Then the rest is a rolling deployment that has only its end before it.

use crate::census::Census;
use crate::deployment::settle;
use crate::draw::Draw;
use crate::message;
use crate::plan::{Note, Plan};
use crate::service::keep;
use crate::stop;
use crate::view::Placer;
use alloc::vec::Vec;
use barque_model::{
    Deployment, DeploymentStatus, LifecycleStage, Progress, Service, ServiceDeployment, Timestamp,
};
use barque_state::State;

/// Plans for a service whose deployment is at `progress`.
pub(crate) fn plan(
    placer: &dyn Placer,
    state: &State,
    service: &Service,
    (record, progress): (&ServiceDeployment, &Progress),
    (now, seed): (Timestamp, u64),
) -> Plan {
    let mut plan = Plan::default();
    let mut messages = Vec::new();
    let mut draw = Draw::new(seed, now, state.last_applied());
    let mut lost = Vec::new();
    for known in &service.deployments {
        let is_kept = service.is_kept(known.id);
        let has_begun = progress.stage > LifecycleStage::PreScaleUp || known.id != record.target;
        // What an earlier deployment left has no tasks to keep, but may get traffic until that is directed otherwise.
        if !has_begun || !is_kept && !progress.is_directed {
            continue;
        }
        let alone = alone(service, known);
        let census = Census::take_apart(state, &alone, now);
        let (part, said) = keep(placer, state, &alone, &census, (now, draw.number()));
        plan.append(part);
        messages.extend(said);
        if !is_kept {
            // Nobody waits for them any more.
            stop::command(&mut plan, &alone, &census.lost);
            lost.extend(census.lost);
        }
    }
    settle::retire(&mut plan, (state, service), &lost, None);
    if let Some(pause) = progress.open_pause().filter(|_| record.is_under_way()) {
        plan.note(Note::Paused(pause.stage));
        messages.push(message::paused(&service.key, record.id, pause.stage));
    }
    message::retain_news(service, &mut messages, now);
    plan.record(&service.key, messages);
    plan
}

/// The service as it would be if it had this deployment only. Its tasks are not moved while there are others.
pub(crate) fn alone(service: &Service, deployment: &Deployment) -> Service {
    let mut alone = service.clone();
    alone.settings.availability_zone_rebalancing = false;
    alone.desired_count = deployment.desired_count;
    alone.definition = Some(deployment.definition.clone());
    if let Some(task_set) = &deployment.task_set {
        alone.launch_type = task_set.launch_type;
        alone.capacity_provider_strategy.clone_from(&task_set.capacity_provider_strategy);
        alone.network = task_set.network.clone().or(alone.network);
    }
    let revision = service.revision(deployment.id);
    if let Some(revision) = revision.filter(|revision| revision.launch_type != service.launch_type) {
        alone.launch_type = revision.launch_type;
        alone.capacity_provider_strategy.clone_from(&revision.capacity_provider_strategy);
    }
    alone.deployments = Vec::from([Deployment { status: DeploymentStatus::Primary, ..deployment.clone() }]);
    alone
}
