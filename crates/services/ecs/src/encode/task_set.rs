//! Encodes task sets.

use barque_model::{LaunchType, Scope, Share, fargate};
use barque_operations::task_set::TaskSetView;

use super::rollout::percent;
use super::scalar::{count, tags, text, time};
use super::{capacity, network, routing};
use crate::shapes;
use crate::verbatim::restore;

pub(crate) fn task_set(view: &TaskSetView, scope: &Scope, include_tags: bool) -> shapes::TaskSet {
    let deployment = &view.deployment;
    let spec = deployment.task_set.clone();
    let strategy = spec.as_ref().map(|spec| capacity::strategy(&spec.capacity_provider_strategy));
    let is_fargate = spec.as_ref().is_some_and(|spec| spec.launch_type == LaunchType::Fargate);
    let has_strategy = strategy.as_ref().is_some_and(|items| !items.is_empty());
    let shape = shapes::TaskSet {
        id: Some(deployment.id.to_string()),
        task_set_arn: Some(view.arn.clone()),
        service_arn: Some(scope.service(&view.key)),
        cluster_arn: Some(scope.cluster(&view.key.cluster)),
        external_id: spec.as_ref().and_then(|spec| text(&spec.external_id)),
        status: Some(deployment.status.to_string()),
        task_definition: Some(scope.task_definition(&deployment.definition)),
        computed_desired_count: count(deployment.desired_count),
        pending_count: count(view.task_counts.pending),
        running_count: count(view.task_counts.running),
        created_at: Some(time(deployment.created_at)),
        updated_at: Some(time(deployment.updated_at)),
        launch_type: spec.as_ref().filter(|_| !has_strategy).map(|spec| spec.launch_type.to_string()),
        capacity_provider_strategy: strategy,
        platform_version: is_fargate.then(|| fargate::PLATFORM_VERSION.to_owned()),
        platform_family: is_fargate.then(|| fargate::PLATFORM_FAMILY.to_owned()),
        network_configuration: network::configuration(spec.as_ref().and_then(|spec| spec.network.as_ref())),
        load_balancers: spec.as_ref().map(|spec| routing::load_balancers(&spec.routing)),
        service_registries: spec.as_ref().map(|spec| routing::registries(&spec.routing)),
        scale: spec.as_ref().map(|spec| scale(spec.scale)),
        stability_status: Some(view.stability.to_string()),
        stability_status_at: Some(time(view.read_at)),
        tags: Some(spec.and_then(|spec| tags(&spec.tags, include_tags)).unwrap_or_default()),
        ..Default::default()
    };
    match &deployment.task_set {
        Some(spec) => restore(shape, &spec.verbatim),
        None => shape,
    }
}

fn scale(share: Share) -> shapes::Scale {
    shapes::Scale { value: Some(percent(share)), unit: Some("PERCENT".to_owned()) }
}
