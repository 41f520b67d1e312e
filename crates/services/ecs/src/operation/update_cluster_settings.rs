//! UpdateClusterSettings.

use barque_gateway::Caller;

use super::{operation, principal};
use crate::Ecs;
use crate::decode::cluster::insights;
use crate::encode::cluster::{Include, cluster};
use crate::error::ApiError;
use crate::shapes::{UpdateClusterSettingsRequest, UpdateClusterSettingsResponse};

operation!("UpdateClusterSettings", ["cluster", "settings"]);

async fn run(
    ecs: &Ecs,
    input: UpdateClusterSettingsRequest,
    caller: Caller,
) -> Result<UpdateClusterSettingsResponse, ApiError> {
    let insights = insights(input.settings)?;
    let caller = principal(caller);
    let name = input.cluster.as_deref();
    let view = ecs.operations.update_cluster_settings(&caller, name, insights).await?;
    Ok(UpdateClusterSettingsResponse { cluster: Some(cluster(&view, Include::ALL)) })
}
