//! CreateCluster.

use barque_model::ClusterCapacity;
use barque_operations::cluster::ClusterUpdate;

use super::{operation, principal};
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::capacity::cluster_capacity;
use crate::service::ecs::decode::cluster::{execute_command, insights};
use crate::service::ecs::decode::tag::tags;
use crate::service::ecs::encode::cluster::{Include, cluster};
use crate::service::ecs::shapes::{CreateClusterRequest, CreateClusterResponse};

operation!(
    "CreateCluster",
    [
        "clusterName",
        "tags",
        "settings",
        "configuration.executeCommandConfiguration",
        "capacityProviders",
        "defaultCapacityProviderStrategy",
    ]
);

async fn run(
    ecs: &Ecs,
    input: CreateClusterRequest,
    caller: Caller,
) -> Result<CreateClusterResponse, ApiError> {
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
    };
    let (caller, tags) = (principal(caller), tags(input.tags));
    let view = ecs.operations.create_cluster_with(&caller, name, tags, update).await?;
    Ok(CreateClusterResponse { cluster: Some(cluster(&view, Include::ALL)) })
}
