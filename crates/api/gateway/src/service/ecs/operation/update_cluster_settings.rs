//! UpdateClusterSettings.

use barque_operations::cluster::ClusterUpdate;

use super::{operation, principal};
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::cluster::insights;
use crate::service::ecs::encode::cluster::{Include, cluster};
use crate::service::ecs::shapes::{UpdateClusterSettingsRequest, UpdateClusterSettingsResponse};

operation!("UpdateClusterSettings", ["cluster", "settings"]);

async fn run(
    ecs: &Ecs,
    input: UpdateClusterSettingsRequest,
    caller: Caller,
) -> Result<UpdateClusterSettingsResponse, ApiError> {
    let update = ClusterUpdate { container_insights: insights(input.settings)?, ..ClusterUpdate::default() };
    let caller = principal(caller);
    let name = input.cluster.as_deref();
    let view = ecs.operations.update_cluster(&caller, name, update).await?;
    Ok(UpdateClusterSettingsResponse { cluster: Some(cluster(&view, Include::ALL)) })
}
