//! Encodes clusters.

use barque_model::cluster::ExecuteCommandConfiguration;
use barque_model::{ClusterSettings, ContainerInsights};
use barque_operations::cluster::ClusterView;

use super::capacity::strategy;
use super::cluster_attachment;
use super::scalar::{count, pair, tags, text};
use crate::shapes;
use crate::verbatim::restore;

/// The optional members that the caller requested with `include`.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct Include {
    pub(crate) tags: bool,
    pub(crate) statistics: bool,
    pub(crate) settings: bool,
    pub(crate) configurations: bool,
    pub(crate) attachments: bool,
}

impl Include {
    /// The members included in the response to a mutation.
    pub(crate) const ALL: Self =
        Self { tags: true, statistics: false, settings: true, configurations: true, attachments: true };
}

pub(crate) fn cluster(view: &ClusterView, include: Include) -> shapes::Cluster {
    let status = if view.cluster.active { "ACTIVE" } else { "INACTIVE" };
    let config = &view.cluster.settings;
    let shape = shapes::Cluster {
        cluster_arn: Some(view.arn.clone()),
        cluster_name: Some(view.cluster.name.to_string()),
        status: Some(status.to_owned()),
        registered_container_instances_count: count(view.instance_count - view.fargate.instances),
        running_tasks_count: count(view.running_task_count),
        pending_tasks_count: count(view.pending_task_count),
        active_services_count: count(view.active_service_count),
        statistics: Some(if include.statistics { statistics(view) } else { Vec::new() }),
        tags: Some(tags(&view.cluster.tags, include.tags).unwrap_or_default()),
        settings: Some(if include.settings { settings(config) } else { Vec::new() }),
        configuration: config.execute_command.as_ref().filter(|_| include.configurations).map(configuration),
        service_connect_defaults: text(&config.default_namespace_arn)
            .map(|arn| shapes::ClusterServiceConnectDefaults { namespace: Some(arn) }),
        capacity_providers: Some(config.capacity.providers.iter().map(ToString::to_string).collect()),
        default_capacity_provider_strategy: Some(strategy(&config.capacity.default_strategy)),
        attachments: include.attachments.then(|| cluster_attachment::attachments(view)),
        attachments_status: cluster_attachment::status(view).filter(|_| include.attachments),
    };
    if include.configurations { restore(shape, &config.verbatim) } else { shape }
}

/// Encodes the statistics. Tasks and services of launch type `EXTERNAL` are counted as EC2.
fn statistics(view: &ClusterView) -> Vec<shapes::KeyValuePair> {
    let fargate = view.fargate;
    let pairs = [
        ("runningEC2TasksCount", view.running_task_count - fargate.running_tasks),
        ("runningFargateTasksCount", fargate.running_tasks),
        ("pendingEC2TasksCount", view.pending_task_count - fargate.pending_tasks),
        ("pendingFargateTasksCount", fargate.pending_tasks),
        ("activeEC2ServiceCount", view.active_service_count - fargate.active_services),
        ("activeFargateServiceCount", fargate.active_services),
        ("drainingEC2ServiceCount", view.draining_service_count - fargate.draining_services),
        ("drainingFargateServiceCount", fargate.draining_services),
    ];
    pairs.into_iter().map(|(name, value)| pair(name, value.to_string())).collect()
}

fn settings(settings: &ClusterSettings) -> Vec<shapes::ClusterSetting> {
    let insights = settings.container_insights.unwrap_or(ContainerInsights::Disabled);
    let name = Some("containerInsights".to_owned());
    let value = Some(insights.to_string());
    vec![shapes::ClusterSetting { name, value }]
}

fn configuration(config: &ExecuteCommandConfiguration) -> shapes::ClusterConfiguration {
    let log = config.log.as_ref().map(|log| shapes::ExecuteCommandLogConfiguration {
        cloud_watch_log_group_name: text(&log.log_group),
        cloud_watch_encryption_enabled: Some(log.log_group_encrypted),
        s3_bucket_name: text(&log.bucket),
        s3_encryption_enabled: Some(log.bucket_encrypted),
        s3_key_prefix: text(&log.key_prefix),
    });
    shapes::ClusterConfiguration {
        execute_command_configuration: Some(shapes::ExecuteCommandConfiguration {
            kms_key_id: text(&config.kms_key_id),
            logging: Some(config.logging.to_string()),
            log_configuration: log,
        }),
        ..Default::default()
    }
}
