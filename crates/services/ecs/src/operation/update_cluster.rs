//! UpdateCluster.

use barque_gateway::Caller;
use barque_operations::cluster::ClusterUpdate;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::cluster::{execute_command, insights};
use crate::encode::cluster::{Include, cluster};
use crate::error::ApiError;
use crate::shapes::{UpdateClusterRequest, UpdateClusterResponse};
use crate::verbatim::capture_update;

operation!(
    "UpdateCluster",
    ["cluster", "settings", "configuration.executeCommandConfiguration", "serviceConnectDefaults"]
);

async fn run(
    ecs: &Ecs,
    input: UpdateClusterRequest,
    caller: Caller,
) -> Result<UpdateClusterResponse, ApiError> {
    let verbatim = capture_update(&input);
    let update = ClusterUpdate {
        container_insights: insights(input.settings)?,
        execute_command: execute_command(input.configuration)?,
        capacity: None,
        default_namespace: input.service_connect_defaults.and_then(|defaults| defaults.namespace),
        verbatim,
    };
    let caller = principal(caller);
    let name = input.cluster.as_deref();
    let view = ecs.operations.update_cluster(&caller, name, update).await?;
    Ok(UpdateClusterResponse { cluster: Some(cluster(&view, Include::ALL)) })
}
