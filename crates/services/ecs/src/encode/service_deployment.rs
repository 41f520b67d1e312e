//! Encodes service deployments and service revisions.

use barque_model::id::{DeploymentId, ServiceKey};
use barque_model::{
    LaunchType, Monitoring, Scope, ServiceDeployment, ServiceDeploymentStatus, Share, fargate,
};
use barque_operations::service_deployment::{ServiceDeploymentView, ServiceRevisionView};

use super::scalar::{count, text, time};
use super::service::configuration;
use super::{capacity, network, rollout, routing};
use crate::shapes;
use crate::verbatim::restore;

pub(crate) fn brief(view: &ServiceDeploymentView, scope: &Scope) -> shapes::ServiceDeploymentBrief {
    let key = &view.service.key;
    let record = &view.deployment;
    shapes::ServiceDeploymentBrief {
        service_deployment_arn: Some(scope.service_deployment(key, record.id)),
        service_arn: Some(scope.service(key)),
        cluster_arn: Some(scope.cluster(&key.cluster)),
        created_at: Some(time(record.created_at)),
        started_at: Some(time(record.created_at)),
        finished_at: record.finished_at.map(time),
        target_service_revision_arn: Some(scope.service_revision(key, record.target)),
        status: Some(record.status.to_string()),
        status_reason: text(&record.status_reason),
    }
}

pub(crate) fn service_deployment(view: &ServiceDeploymentView, scope: &Scope) -> shapes::ServiceDeployment {
    let key = &view.service.key;
    let record = &view.deployment;
    let is_stopped = record.status == ServiceDeploymentStatus::Stopped;
    let shape = shapes::ServiceDeployment {
        service_deployment_arn: Some(scope.service_deployment(key, record.id)),
        service_arn: Some(scope.service(key)),
        cluster_arn: Some(scope.cluster(&key.cluster)),
        created_at: Some(time(record.created_at)),
        started_at: Some(time(record.created_at)),
        finished_at: record.finished_at.filter(|_| !is_stopped).map(time),
        stopped_at: record.finished_at.filter(|_| is_stopped).map(time),
        updated_at: Some(time(record.updated_at)),
        source_service_revisions: Some(
            record.sources.iter().map(|source| summary(view, scope, *source)).collect(),
        ),
        target_service_revision: Some(summary(view, scope, record.target)),
        status: Some(record.status.to_string()),
        status_reason: text(&record.status_reason),
        deployment_configuration: Some(configuration(&record.configuration)),
        rollback: record.rollback.as_ref().map(|rollback| shapes::Rollback {
            reason: text(&rollback.reason),
            started_at: Some(time(rollback.started_at)),
            service_revision_arn: Some(scope.service_revision(key, rollback.revision)),
        }),
        deployment_circuit_breaker: Some(circuit_breaker(view, record)),
        alarms: Some(alarms(record)),
        lifecycle_stage: record.progress.as_ref().map(|progress| rollout::stage(progress.stage)),
        lifecycle_hook_details: record
            .progress
            .as_ref()
            .map(|progress| progress.pauses.iter().map(rollout::pause).collect()),
    };
    restore(shape, &view.service.verbatim)
}

fn alarms(record: &ServiceDeployment) -> shapes::ServiceDeploymentAlarms {
    let guard = &record.configuration.rollout.alarms;
    let has_triggered = !record.triggered_alarms.is_empty();
    shapes::ServiceDeploymentAlarms {
        status: Some(monitor_status(guard.enable, has_triggered, record).to_owned()),
        alarm_names: Some(guard.names.clone()),
        triggered_alarm_names: Some(record.triggered_alarms.clone()),
    }
}

/// Returns the status of a deployment's alarms or circuit breaker.
fn monitor_status(enable: bool, has_triggered: bool, record: &ServiceDeployment) -> &'static str {
    match (enable, has_triggered, record.is_in_progress()) {
        (false, ..) => "DISABLED",
        (true, true, _) => "TRIGGERED",
        (true, false, true) => "MONITORING",
        (true, false, false) => "MONITORING_COMPLETE",
    }
}

fn circuit_breaker(
    view: &ServiceDeploymentView,
    record: &ServiceDeployment,
) -> shapes::ServiceDeploymentCircuitBreaker {
    let breaker = record.configuration.circuit_breaker;
    let status = monitor_status(breaker.enable, record.tripped, record);
    shapes::ServiceDeploymentCircuitBreaker {
        status: Some(status.to_owned()),
        failure_count: count(record.failed_tasks),
        threshold: count(breaker.threshold.failures(view.service.desired_count)),
    }
}

fn summary(view: &ServiceDeploymentView, scope: &Scope, id: DeploymentId) -> shapes::ServiceRevisionSummary {
    let task_counts = view.counts.get(&id).copied().unwrap_or_default();
    let deployment = view.service.deployments.iter().find(|candidate| candidate.id == id);
    // Traffic weights apply only while two revisions run side by side.
    let weight = |share: Share| if view.deployment.target == id { share } else { share.complement() };
    let progress = view.deployment.progress.as_ref().filter(|progress| progress.base.is_some());
    shapes::ServiceRevisionSummary {
        arn: Some(scope.service_revision(&view.service.key, id)),
        requested_task_count: count(deployment.map_or(0, |candidate| candidate.desired_count)),
        running_task_count: count(task_counts.running),
        pending_task_count: count(task_counts.pending),
        requested_production_traffic_weight: progress
            .map(|progress| rollout::percent(weight(progress.production))),
        requested_test_traffic_weight: progress.map(|progress| rollout::percent(weight(progress.test))),
    }
}

pub(crate) fn revision(view: &ServiceRevisionView, scope: &Scope) -> shapes::ServiceRevision {
    let key: &ServiceKey = &view.key;
    let revision = &view.revision;
    let containers = view.definition.iter().flat_map(|definition| &definition.spec.containers);
    let images = containers.map(|container| shapes::ContainerImage {
        container_name: Some(container.name.clone()),
        image: Some(container.image.clone()),
        image_digest: revision.image_digests.get(&container.name).cloned(),
    });
    let is_fargate = revision.launch_type == LaunchType::Fargate;
    shapes::ServiceRevision {
        service_revision_arn: Some(scope.service_revision(key, revision.id)),
        service_arn: Some(scope.service(key)),
        cluster_arn: Some(scope.cluster(&key.cluster)),
        task_definition: Some(scope.task_definition(&revision.definition)),
        launch_type: revision.capacity_provider_strategy.is_empty().then(|| revision.launch_type.to_string()),
        capacity_provider_strategy: Some(capacity::strategy(&revision.capacity_provider_strategy)),
        platform_version: is_fargate.then(|| fargate::PLATFORM_VERSION.to_owned()),
        platform_family: is_fargate.then(|| fargate::PLATFORM_FAMILY.to_owned()),
        network_configuration: network::configuration(revision.network.as_ref()),
        container_images: Some(images.collect()),
        load_balancers: Some(routing::load_balancers(&revision.routing)),
        resolved_configuration: routing::resolved(&revision.routing),
        service_registries: Some(routing::registries(&revision.routing)),
        volume_configurations: super::volume::configurations(&revision.volumes),
        guard_duty_enabled: Some(false),
        monitoring: view.monitoring.map(monitoring),
        service_connect_configuration: routing::service_connect(&revision.routing).or_else(|| {
            Some(shapes::ServiceConnectConfiguration { enabled: Some(false), ..Default::default() })
        }),
        created_at: Some(time(revision.created_at)),
        ..Default::default()
    }
}

/// Lists the metrics with a high resolution. The others have the default.
fn monitoring(monitoring: Monitoring) -> shapes::MonitoringConfiguration {
    let period_s = Monitoring::HIGH_RESOLUTION_PERIOD_S;
    let metrics = monitoring.periods_s().into_iter().filter(|(_, own)| *own == period_s);
    let names: Vec<String> = metrics.map(|(name, _)| name.to_owned()).collect();
    let configuration = (!names.is_empty()).then(|| shapes::MetricConfiguration {
        metric_names: Some(names),
        resolution_seconds: count(period_s),
    });
    shapes::MonitoringConfiguration { metric_configurations: Some(configuration.into_iter().collect()) }
}
