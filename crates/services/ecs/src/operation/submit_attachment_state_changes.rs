//! SubmitAttachmentStateChanges. Barque never asks agents to manage attachments through this API, so any
//! attachment that an agent reports is rejected as unknown.

use barque_gateway::Caller;
use barque_model::Invalid;
use barque_operations::access::{Permission, ResourceType};

use super::operation;
use crate::Ecs;
use crate::decode::foreign_agent::ACKNOWLEDGEMENT;
use crate::error::ApiError;
use crate::shapes::{SubmitAttachmentStateChangesRequest, SubmitAttachmentStateChangesResponse};

operation!("SubmitAttachmentStateChanges", ["cluster", "attachments"]);

async fn run(
    ecs: &Ecs,
    input: SubmitAttachmentStateChangesRequest,
    _caller: Caller,
) -> Result<SubmitAttachmentStateChangesResponse, ApiError> {
    let attachments = input.attachments.unwrap_or_default();
    let arns = attachments.iter().filter_map(|attachment| attachment.attachment_arn.as_ref());
    let permission = Permission::new("ecs:SubmitAttachmentStateChanges").on_cluster(input.cluster.as_deref());
    ecs.operations.authorize(permission.affects(ResourceType::Named, arns)).await?;

    match attachments.first() {
        Some(attachment) => {
            let arn = attachment.attachment_arn.as_deref().unwrap_or_default();
            Err(Invalid::parameter(format!("The attachment {arn} does not exist.")).into())
        }
        None => Ok(SubmitAttachmentStateChangesResponse { acknowledgment: Some(ACKNOWLEDGEMENT.to_owned()) }),
    }
}
