//! What holds of every service.

use crate::state::State;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{Deployment, DeploymentController, DeploymentStatus, Service, ServiceStatus, limits};

pub(super) fn check(state: &State, wrong: &mut Vec<String>) {
    let closed: BTreeSet<_> = state.services.closed().map(|(_, key)| key).collect();
    for service in state.services() {
        let is_closed = service.status == ServiceStatus::Inactive;
        if is_closed != closed.contains(&service.key) {
            wrong.push(format!("service {}: the time it became INACTIVE does not fit", service.key));
        }
        if is_closed && state.tasks.counts_of_service(&service.key).wanted > 0 {
            wrong.push(format!("service {}: is INACTIVE with tasks that should run", service.key));
        }
        wrong.extend(broken_facts(service).map(|what| format!("service {}: {what}", service.key)));
        let steered = match service.controller {
            DeploymentController::Ecs => broken_deployments(service),
            DeploymentController::External => broken_task_sets(service),
        };
        wrong.extend(steered.iter().map(|what| format!("service {}: {what}", service.key)));
    }
    if closed.iter().any(|key| state.service(key).is_none()) {
        wrong.push("a service that is gone is remembered as INACTIVE".into());
    }
}

fn broken_facts(service: &Service) -> impl Iterator<Item = &'static str> + use<> {
    let deployments = &service.deployments;
    let ids: BTreeSet<_> = deployments.iter().map(|deployment| deployment.id).collect();
    [
        (
            service.status == ServiceStatus::Inactive && !deployments.is_empty(),
            "is INACTIVE with deployments",
        ),
        (ids.len() != deployments.len(), "two deployments have one id"),
        (
            service.history.iter().skip(1).any(barque_model::ServiceDeployment::is_under_way),
            "a former deployment is still under way",
        ),
        (service.history.len() > limits::SERVICE_DEPLOYMENTS_KEPT, "it remembers too many deployments"),
        (!service.events.is_sorted_by(|newer, older| newer.id > older.id), "its events are out of order"),
        (service.events.len() > limits::SERVICE_EVENTS_MAX, "it has too many events"),
        (
            service.status == ServiceStatus::Draining && service.desired_count != 0,
            "is DRAINING to more than 0",
        ),
        (service.version == 0, "it has no version"),
    ]
    .into_iter()
    .filter_map(|(is_broken, what)| is_broken.then_some(what))
}

/// Of a service whose tasks we replace.
fn broken_deployments(service: &Service) -> Vec<&'static str> {
    let deployments = &service.deployments;
    let is_inactive = service.status == ServiceStatus::Inactive;
    let primary = deployments.first().filter(|first| first.status == DeploymentStatus::Primary);
    let fits = primary.is_some_and(|primary| {
        Some(&primary.definition) == service.definition.as_ref()
            && primary.desired_count == service.desired_count
    });
    let mut older = deployments.iter().skip(1);
    let may_want = |known: &Deployment| {
        known.desired_count == 0 || service.is_kept(known.id) && known.desired_count == service.desired_count
    };
    let facts = [
        (!is_inactive && primary.is_none(), "its first deployment is not PRIMARY"),
        (!is_inactive && !fits, "its PRIMARY says otherwise than itself"),
        (
            older.any(|known| known.status != DeploymentStatus::Active || !may_want(known)),
            "an older deployment still wants tasks",
        ),
        (deployments.iter().any(|known| known.task_set.is_some()), "it has a task set that nobody steers"),
        (
            !is_inactive && primary.is_some_and(|primary| service.revision(primary.id).is_none()),
            "the revision that it runs is not known",
        ),
        (
            service.under_way().is_some_and(|record| primary.is_none_or(|it| it.id != record.heads_for())),
            "the deployment under way is not PRIMARY",
        ),
    ];
    facts.into_iter().filter_map(|(is_broken, what)| is_broken.then_some(what)).collect()
}

/// Of a service that somebody else steers.
fn broken_task_sets(service: &Service) -> Vec<&'static str> {
    let sets = &service.deployments;
    let is_inactive = service.status == ServiceStatus::Inactive;
    let fits = |known: &Deployment| match (&known.task_set, known.status) {
        (Some(_), DeploymentStatus::Draining) => known.desired_count == 0,
        (Some(set), DeploymentStatus::Primary | DeploymentStatus::Active) => {
            known.desired_count == set.scale.of(service.desired_count)
        }
        (Some(_), DeploymentStatus::Inactive) | (None, _) => false,
    };
    let primaries = sets.iter().filter(|known| known.status == DeploymentStatus::Primary).count();
    let shown = service.primary().map(|primary| &primary.definition);
    let facts = [
        (!sets.iter().all(fits), "a task set has another count than its part"),
        (primaries > 1, "two task sets are PRIMARY"),
        (!is_inactive && shown != service.definition.as_ref(), "it shows what its PRIMARY does not run"),
        (sets.len() > limits::TASK_SETS_MAX, "it has too many task sets"),
        (!service.history.is_empty(), "it has deployments of ours"),
    ];
    facts.into_iter().filter_map(|(is_broken, what)| is_broken.then_some(what)).collect()
}
