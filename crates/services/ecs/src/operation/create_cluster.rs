//! CreateCluster.

use barque_gateway::Caller;
use barque_model::{Cluster, ClusterCapacity, ContainerInsights, Invalid, Tag};
use barque_operations::cluster::ClusterUpdate;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::capacity::cluster_capacity;
use crate::decode::cluster::{execute_command, insights};
use crate::decode::tag::tags;
use crate::encode::cluster::{Include, cluster};
use crate::error::ApiError;
use crate::shapes::{CreateClusterRequest, CreateClusterResponse};
use crate::verbatim::capture;

operation!(
    "CreateCluster",
    [
        "clusterName",
        "tags",
        "settings",
        "configuration.executeCommandConfiguration",
        "capacityProviders",
        "defaultCapacityProviderStrategy",
        "serviceConnectDefaults",
    ]
);

async fn run(
    ecs: &Ecs,
    input: CreateClusterRequest,
    caller: Caller,
) -> Result<CreateClusterResponse, ApiError> {
    let verbatim = capture(&input);
    let name = input.cluster_name.as_deref().filter(|name| !name.is_empty());
    let capacity = cluster_capacity(
        &ecs.operations,
        input.capacity_providers,
        input.default_capacity_provider_strategy,
    )?;
    let update = ClusterUpdate {
        container_insights: insights(input.settings)?,
        execute_command: execute_command(input.configuration)?,
        capacity: Some(capacity).filter(|capacity| *capacity != ClusterCapacity::default()),
        default_namespace: input.service_connect_defaults.and_then(|defaults| defaults.namespace),
        verbatim,
    };
    let caller = principal(caller);
    let tags = tags(input.tags);
    let view = ecs.operations.create_cluster_with(&caller, name, tags.clone(), update.clone()).await?;
    if let Some(member) = differing_member(&view.cluster, &tags, &update) {
        return Err(Invalid::parameter(format!(
            "A cluster with the clusterName '{}' already exists, and its {member} differ from this request. \
             Update the cluster instead.",
            view.cluster.name
        ))
        .into());
    }
    Ok(CreateClusterResponse { cluster: Some(cluster(&view, Include::ALL)) })
}

/// Returns a member of the request that the cluster does not have. Creating an existing cluster changes
/// nothing, so the member would be lost.
fn differing_member(cluster: &Cluster, tags: &[Tag], request: &ClusterUpdate) -> Option<&'static str> {
    let settings = &cluster.settings;
    let insights = settings.container_insights.unwrap_or(ContainerInsights::Disabled);
    let members = [
        ("tags", tags.iter().any(|tag| !cluster.tags.contains(tag))),
        (
            "serviceConnectDefaults",
            request
                .default_namespace
                .as_ref()
                .is_some_and(|given| given.is_empty() != settings.default_namespace_arn.is_empty()),
        ),
        ("settings", request.container_insights.is_some_and(|given| given != insights)),
        (
            "executeCommandConfiguration settings",
            request.execute_command.is_some() && request.execute_command != settings.execute_command,
        ),
        (
            "capacityProviders or defaultCapacityProviderStrategy",
            request.capacity.as_ref().is_some_and(|given| *given != settings.capacity),
        ),
    ];
    members.into_iter().find_map(|(member, differs)| differs.then_some(member))
}
