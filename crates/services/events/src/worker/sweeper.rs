//! Deletes the payloads in the blob store that no delivery refers to, because their transactions failed.

use std::convert::Infallible;
use std::time::Duration;

use barque_operations::{Consistency, ErrorKind, OperationError, Operations};
use barque_outbox::stored::Delivery;
use barque_outbox::{BLOB_DIRECTORY, BLOB_INDEX};
use barque_service_kit::{StoreError, read};
use futures::StreamExt;
use object_store::ObjectStoreExt as _;
use tokio::sync::Notify;

/// The interval between sweeps, and the age below which a blob's transaction may still commit.
const INTERVAL: Duration = Duration::from_secs(300);

/// Sweeps from the time that `has_blobs` is notified until no blob is left.
pub(super) async fn run(operations: &Operations, has_blobs: &Notify) -> Infallible {
    loop {
        has_blobs.notified().await;
        tokio::time::sleep(INTERVAL).await;
        let result = sweep(operations).await;
        if let Err(error) = &result {
            tracing::warn!(%error, "failed to delete unused payloads; retrying");
        }
        if result != Ok(0) {
            has_blobs.notify_one();
        }
    }
}

/// Returns the number of blobs found.
async fn sweep(operations: &Operations) -> Result<usize, StoreError> {
    let mut objects = operations.blobs()?.list(Some(&BLOB_DIRECTORY.into()));
    let mut count = 0;
    let old_before_ms = u128::from(operations.replica().now().0).saturating_sub(INTERVAL.as_millis());
    while let Some(object) = objects.next().await {
        let object = object.map_err(unavailable)?;
        if u128::try_from(object.last_modified.timestamp_millis()).is_ok_and(|at_ms| at_ms < old_before_ms) {
            delete_if_unused(operations, object.location.as_ref()).await?;
        }
        count += 1;
    }
    Ok(count)
}

pub(super) async fn delete_if_unused(operations: &Operations, blob: &str) -> Result<(), StoreError> {
    let users = read(operations, Consistency::Linearizable, |view| {
        Ok::<_, StoreError>(view.count::<Delivery>(BLOB_INDEX, blob, 1))
    });
    if users.await? == 0 {
        operations.blobs()?.delete(&blob.into()).await.map_err(unavailable)?;
    }
    Ok(())
}

fn unavailable(error: object_store::Error) -> OperationError {
    OperationError::new(ErrorKind::Unavailable, error.to_string())
}
