//! DeleteCluster.

use super::{operation, principal};
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::encode::cluster::{Include, cluster};
use crate::service::ecs::shapes::{DeleteClusterRequest, DeleteClusterResponse};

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
