//! Invariants of services.

use crate::state::State;
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;
use alloc::vec::Vec;
use barque_model::{Deployment, DeploymentController, DeploymentStatus, Service, ServiceStatus, limits};

pub(super) fn check(state: &State, violations: &mut Vec<String>) {
    let closed: BTreeSet<_> = state.services.closed().map(|(_, key)| key).collect();
    for service in state.services() {
        let is_closed = service.status == ServiceStatus::Inactive;
        if is_closed != closed.contains(&service.key) {
            violations
                .push(format!("service {}: its status disagrees with the closed-service index", service.key));
        }
        if is_closed && state.tasks.counts_of_service(&service.key).desired_running > 0 {
            violations.push(format!("service {}: is INACTIVE with tasks that should run", service.key));
        }
        violations.extend(
            field_violations(service).map(|violation| format!("service {}: {violation}", service.key)),
        );
        let deployment_errors = match service.controller {
            DeploymentController::Ecs => deployment_violations(service),
            DeploymentController::External => task_set_violations(service),
        };
        violations.extend(
            deployment_errors.iter().map(|violation| format!("service {}: {violation}", service.key)),
        );
    }
    if closed.iter().any(|key| state.service(key).is_none()) {
        violations.push("the closed-service index lists a service that does not exist".into());
    }
}

fn field_violations(service: &Service) -> impl Iterator<Item = &'static str> + use<> {
    let deployments = &service.deployments;
    let ids: BTreeSet<_> = deployments.iter().map(|deployment| deployment.id).collect();
    [
        (
            service.status == ServiceStatus::Inactive && !deployments.is_empty(),
            "is INACTIVE with deployments",
        ),
        (ids.len() != deployments.len(), "two deployments have the same ID"),
        (
            service.history.iter().skip(1).any(barque_model::ServiceDeployment::is_in_progress),
            "an earlier deployment is still in progress",
        ),
        (
            service.history.len() > limits::SERVICE_DEPLOYMENTS_RETAINED,
            "its deployment history exceeds the limit",
        ),
        (!service.events.is_sorted_by(|newer, older| newer.id > older.id), "its events are out of order"),
        (service.events.len() > limits::SERVICE_EVENTS_MAX, "it has too many events"),
        (
            service.status == ServiceStatus::Draining && service.desired_count != 0,
            "is DRAINING with a desired count above 0",
        ),
        (service.version == 0, "it has no version"),
    ]
    .into_iter()
    .filter_map(|(is_broken, violation)| is_broken.then_some(violation))
}

/// Returns the violations of a service with the ECS controller.
fn deployment_violations(service: &Service) -> Vec<&'static str> {
    let deployments = &service.deployments;
    let is_inactive = service.status == ServiceStatus::Inactive;
    let primary = deployments.first().filter(|first| first.status == DeploymentStatus::Primary);
    let is_consistent = primary.is_some_and(|primary| {
        Some(&primary.definition) == service.definition.as_ref()
            && primary.desired_count == service.desired_count
    });
    let mut older = deployments.iter().skip(1);
    let has_valid_count = |entry: &Deployment| {
        entry.desired_count == 0
            || service.is_retained(entry.id) && entry.desired_count == service.desired_count
    };
    let checks = [
        (!is_inactive && primary.is_none(), "its first deployment is not PRIMARY"),
        (
            !is_inactive && !is_consistent,
            "its PRIMARY deployment has a different definition or desired count",
        ),
        (
            older.any(|entry| entry.status != DeploymentStatus::Active || !has_valid_count(entry)),
            "an older deployment has an invalid status or desired count",
        ),
        (
            deployments.iter().any(|entry| entry.task_set.is_some()),
            "it has a task set without an EXTERNAL controller",
        ),
        (
            !is_inactive && primary.is_some_and(|primary| service.revision(primary.id).is_none()),
            "the revision of its PRIMARY deployment is missing",
        ),
        (
            service
                .active_deployment()
                .is_some_and(|record| primary.is_none_or(|primary| primary.id != record.effective_target())),
            "the deployment in progress is not PRIMARY",
        ),
    ];
    checks.into_iter().filter_map(|(is_broken, violation)| is_broken.then_some(violation)).collect()
}

/// Returns the violations of a service with the EXTERNAL controller.
fn task_set_violations(service: &Service) -> Vec<&'static str> {
    let sets = &service.deployments;
    let is_inactive = service.status == ServiceStatus::Inactive;
    let is_consistent = |entry: &Deployment| match (&entry.task_set, entry.status) {
        (Some(_), DeploymentStatus::Draining) => entry.desired_count == 0,
        (Some(set), DeploymentStatus::Primary | DeploymentStatus::Active) => {
            entry.desired_count == set.scale.of(service.desired_count)
        }
        (Some(_), DeploymentStatus::Inactive) | (None, _) => false,
    };
    let primaries = sets.iter().filter(|entry| entry.status == DeploymentStatus::Primary).count();
    let primary_definition = service.primary().map(|primary| &primary.definition);
    let checks = [
        (!sets.iter().all(is_consistent), "a task set's desired count does not match its scale"),
        (primaries > 1, "two task sets are PRIMARY"),
        (
            !is_inactive && primary_definition != service.definition.as_ref(),
            "its definition differs from that of its PRIMARY task set",
        ),
        (sets.len() > limits::TASK_SETS_MAX, "it has too many task sets"),
        (!service.history.is_empty(), "it has a deployment history despite its EXTERNAL controller"),
    ];
    checks.into_iter().filter_map(|(is_broken, violation)| is_broken.then_some(violation)).collect()
}
