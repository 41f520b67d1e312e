//! PutClusterCapacityProviders.

use barque_gateway::Caller;
use barque_operations::cluster::ClusterUpdate;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::capacity::cluster_capacity;
use crate::encode::cluster::{Include, cluster};
use crate::error::ApiError;
use crate::shapes::{PutClusterCapacityProvidersRequest, PutClusterCapacityProvidersResponse};

operation!(
    "PutClusterCapacityProviders",
    ["cluster", "capacityProviders", "defaultCapacityProviderStrategy"]
);

async fn run(
    ecs: &Ecs,
    input: PutClusterCapacityProvidersRequest,
    caller: Caller,
) -> Result<PutClusterCapacityProvidersResponse, ApiError> {
    let capacity = cluster_capacity(
        &ecs.operations,
        input.capacity_providers,
        input.default_capacity_provider_strategy,
    )?;
    let update = ClusterUpdate { capacity: Some(capacity), ..ClusterUpdate::default() };
    let caller = principal(caller);
    let name = input.cluster.as_deref();
    let view = ecs.operations.update_cluster(&caller, name, update).await?;
    Ok(PutClusterCapacityProvidersResponse { cluster: Some(cluster(&view, Include::ALL)) })
}
