//! SubmitAttachmentStateChanges. Nothing is ever attached to a task or an instance here, so there is no attachment to speak
//! of; an agent that names one is told so.

use barque_model::Invalid;

use super::operation;
use crate::credentials::Caller;
use crate::error::ApiError;
use crate::service::ecs::Ecs;
use crate::service::ecs::decode::foreign_agent::ACKNOWLEDGEMENT;
use crate::service::ecs::shapes::{
    SubmitAttachmentStateChangesRequest, SubmitAttachmentStateChangesResponse,
};

operation!("SubmitAttachmentStateChanges", ["cluster", "attachments"]);

async fn run(
    _ecs: &Ecs,
    input: SubmitAttachmentStateChangesRequest,
    _caller: Caller,
) -> Result<SubmitAttachmentStateChangesResponse, ApiError> {
    match input.attachments.unwrap_or_default().first() {
        Some(attachment) => {
            let arn = attachment.attachment_arn.as_deref().unwrap_or_default();
            Err(Invalid::parameter(format!("There is no attachment {arn}.")).into())
        }
        None => Ok(SubmitAttachmentStateChangesResponse { acknowledgment: Some(ACKNOWLEDGEMENT.to_owned()) }),
    }
}
