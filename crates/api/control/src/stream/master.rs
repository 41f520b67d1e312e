//! Another program for the master that answers.

use std::time::Duration;

use barque_operations::upgrade::MasterUpdate;
use barque_operations::{ErrorKind, OperationError};
use barque_proto::control::v1::{UpdateMasterRequest, UpdateMasterResponse};
use futures::TryStreamExt;
use tonic::{Status, Streaming};

use super::{first, pieces};
use crate::call::Api;
use crate::error::status;

/// How long some hundred megabytes over a slow line may take, and a look at them.
const UPDATE_TIME_MAX: Duration = Duration::from_secs(30 * 60);

pub(crate) async fn update(
    api: &Api,
    who: &str,
    mut chunks: Streaming<UpdateMasterRequest>,
) -> Result<UpdateMasterResponse, Status> {
    let _permit = api.admit_stream()?;
    let UpdateMasterRequest { sha256, chunk } = first(&mut chunks).await?;
    // Only the caller himself can learn of it, and he knows.
    let failed = |status: Status| OperationError::new(ErrorKind::InvalidParameter, status.message());
    let program = pieces(chunk, chunks, |message| message.chunk).map_err(failed);
    let updated =
        tokio::time::timeout(UPDATE_TIME_MAX, api.operations.update_master(who, &sha256, program)).await;
    let late = |_| Status::deadline_exceeded("the program did not come in time");
    let MasterUpdate { version, id } = updated.map_err(late)?.map_err(status)?;
    Ok(UpdateMasterResponse { version, update: id })
}
