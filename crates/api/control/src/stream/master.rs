//! Updates the binary of the serving master.

use std::time::Duration;

use barque_operations::upgrade::MasterUpdate;
use barque_operations::{ErrorKind, OperationError};
use barque_proto::control::v1::{UpdateMasterRequest, UpdateMasterResponse};
use futures::TryStreamExt;
use tonic::{Status, Streaming};

use super::{first_message, upload_chunks};
use crate::call::Api;
use crate::error::status;

/// Timeout for transferring a few hundred megabytes over a slow link and verifying the binary.
const UPDATE_TIMEOUT: Duration = Duration::from_secs(30 * 60);

pub(crate) async fn update(
    api: &Api,
    caller: &str,
    mut chunks: Streaming<UpdateMasterRequest>,
) -> Result<UpdateMasterResponse, Status> {
    let _permit = api.admit_stream()?;
    let UpdateMasterRequest { sha256, chunk } = first_message(&mut chunks).await?;
    // The upload failed on the caller's side, so the exact status is not important.
    let upload_error = |status: Status| OperationError::new(ErrorKind::InvalidParameter, status.message());
    let binary = upload_chunks(chunk, chunks, |message| message.chunk).map_err(upload_error);
    let updated =
        tokio::time::timeout(UPDATE_TIMEOUT, api.operations.update_master(caller, &sha256, binary)).await;
    let timed_out = |_| Status::deadline_exceeded("timed out receiving the binary");
    let MasterUpdate { version, id } = updated.map_err(timed_out)?.map_err(status)?;
    Ok(UpdateMasterResponse { version, update: id })
}
