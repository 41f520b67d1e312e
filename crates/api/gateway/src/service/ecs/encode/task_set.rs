//! Task sets.

use barque_model::{LaunchType, Scope, Share, fargate};
use barque_operations::task_set::TaskSetView;

use super::rollout::percent;
use super::scalar::{count, tags, text, time};
use super::{capacity, network};
use crate::service::ecs::shapes;

pub(in crate::service::ecs) fn task_set(
    view: &TaskSetView,
    scope: &Scope,
    include_tags: bool,
) -> shapes::TaskSet {
    let known = &view.deployment;
    let told = known.task_set.clone();
    let strategy = told.as_ref().map(|told| capacity::strategy(&told.capacity_provider_strategy));
    let is_fargate = told.as_ref().is_some_and(|told| told.launch_type == LaunchType::Fargate);
    let has_strategy = strategy.as_ref().is_some_and(|items| !items.is_empty());
    shapes::TaskSet {
        id: Some(known.id.to_string()),
        task_set_arn: Some(view.arn.clone()),
        service_arn: Some(scope.service(&view.key)),
        cluster_arn: Some(scope.cluster(&view.key.cluster)),
        external_id: told.as_ref().and_then(|told| text(&told.external_id)),
        status: Some(known.status.to_string()),
        task_definition: Some(scope.task_definition(&known.definition)),
        computed_desired_count: count(known.desired_count),
        pending_count: count(view.tally.pending),
        running_count: count(view.tally.running),
        created_at: Some(time(known.created_at)),
        updated_at: Some(time(known.updated_at)),
        launch_type: told.as_ref().filter(|_| !has_strategy).map(|told| told.launch_type.to_string()),
        capacity_provider_strategy: strategy,
        platform_version: is_fargate.then(|| fargate::PLATFORM_VERSION.to_owned()),
        platform_family: is_fargate.then(|| fargate::PLATFORM_FAMILY.to_owned()),
        network_configuration: network::configuration(told.as_ref().and_then(|told| told.network.as_ref())),
        load_balancers: Some(Vec::new()),
        service_registries: Some(Vec::new()),
        scale: told.as_ref().map(|told| scale(told.scale)),
        stability_status: Some(view.stability.to_string()),
        stability_status_at: Some(time(view.read_at)),
        tags: told.and_then(|told| tags(&told.tags, include_tags)),
        ..Default::default()
    }
}

fn scale(share: Share) -> shapes::Scale {
    shapes::Scale { value: Some(percent(share)), unit: Some("PERCENT".to_owned()) }
}
