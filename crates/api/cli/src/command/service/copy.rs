//! `barque service create --file`.

use super::deployment::as_request;
use super::{Rollout, ServiceArgs, finish};
use crate::document;
use crate::error::Error;
use barque_proto::control::v1::CreateServiceRequest;
use barque_proto::control::v1::service_service_client::ServiceServiceClient;
use barque_proto::types::v1::Service;
use std::path::Path;

/// Creates a service with the settings of the one in `file`. The options of `rollout` take precedence.
pub(super) async fn create(one: &ServiceArgs, file: &Path, rollout: &Rollout) -> Result<(), Error> {
    let shown: Service = document::read(file, "/service/service")?;
    let is_external = shown.controller == "EXTERNAL";
    let has_launch_type = !is_external && shown.capacity_provider_strategy.is_empty();

    let mut tags = rollout.tags();
    let (_, kept) = crate::command::tag::changes(&tags, &shown.tags);
    tags.extend(shown.tags.iter().filter(|tag| kept.contains(&tag.key)).cloned());

    let request = CreateServiceRequest {
        cluster: one.scope.cluster.clone(),
        name: one.service.clone(),
        task_definition: if is_external { String::new() } else { super::update::task_definition(&shown) },
        desired_count: if shown.scheduling_strategy == "DAEMON" { 0 } else { shown.desired_count },
        deployment_configuration: rollout.configuration().or(shown.deployment_configuration.map(as_request)),
        placement_constraints: shown.placement_constraints,
        placement_strategy: shown.placement_strategy,
        tags,
        capacity_provider_strategy: shown.capacity_provider_strategy,
        scheduling_strategy: shown.scheduling_strategy,
        settings: rollout.settings().or(shown.settings),
        deployment_controller: shown.controller,
        network_configuration: shown.network,
        launch_type: if has_launch_type { shown.launch_type } else { String::new() },
        routing: shown.routing,
        volumes: shown.volumes,
        ..CreateServiceRequest::default()
    };

    let channel = one.scope.target.connect().await?;
    let created = ServiceServiceClient::new(channel.clone()).create_service(request).await?.into_inner();
    finish(&channel, one, created.service, &rollout.waiting).await
}
