//! DeleteCluster.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::encode::cluster::{Include, cluster};
use crate::error::ApiError;
use crate::shapes::{DeleteClusterRequest, DeleteClusterResponse};

operation!("DeleteCluster", ["cluster"]);

async fn run(
    ecs: &Ecs,
    input: DeleteClusterRequest,
    caller: Caller,
) -> Result<DeleteClusterResponse, ApiError> {
    let name = input.cluster.unwrap_or_default();
    let view = ecs.operations.delete_cluster(&principal(caller), &name).await?;
    Ok(DeleteClusterResponse { cluster: Some(cluster(&view, Include::ALL)) })
}
