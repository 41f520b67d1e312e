//! The tags of a task and its instance, which can change after the task was assigned.

use super::caller::Caller;
use barque_model_codec::ToProto;
use barque_proto::agent::v1::task_service_client::TaskServiceClient;
use barque_proto::agent::v1::{GetTaskTagsRequest, GetTaskTagsResponse};
use std::time::Duration;

/// Timeout for the call to a master.
const CALL_TIMEOUT: Duration = Duration::from_secs(2);

/// Returns the current tags. If no master provides them, returns the tags of the task's assignment and of the
/// agent's configuration.
pub(super) async fn fetch(caller: &Caller) -> GetTaskTagsResponse {
    from_master(caller).await.unwrap_or_else(|| GetTaskTagsResponse {
        task_tags: caller.view.state.task.tags.to_proto(),
        instance_tags: caller.listener.endpoint.tags.to_proto(),
    })
}

async fn from_master(caller: &Caller) -> Option<GetTaskTagsResponse> {
    let master = caller.listener.endpoint.master.borrow().clone()?;
    let request = GetTaskTagsRequest { instance: caller.instance(), task: caller.view.id.to_string() };
    let mut client = TaskServiceClient::new(master.session);
    let result = tokio::time::timeout(CALL_TIMEOUT, client.get_task_tags(request)).await.ok()?;
    let response = result.inspect_err(|error| tracing::debug!(%error, "failed to fetch a task's tags"));
    Some(response.ok()?.into_inner())
}
