//! Deletes the payloads in the blob store that no delivery refers to, because their transactions failed.

use barque_context::{Consistency, ErrorKind, MasterContext, OperationError};
use barque_outbox::stored::Delivery;
use barque_outbox::{BLOB_DIRECTORY, BLOB_INDEX};
use barque_service_kit::control::{self, Event, Leader, Periodic, ProviderError, State};
use barque_service_kit::{Resource, StoreError, read};
use futures::StreamExt;
use object_store::ObjectStoreExt as _;

pub(super) struct Sweeper(pub(super) MasterContext);

impl Periodic for Sweeper {
    type Memory = ();

    /// This is also the age below which a blob's transaction may still commit.
    const INTERVAL_MS: u64 = 300_000;

    fn name(&self) -> &'static str {
        "event-payloads"
    }

    async fn is_needed(&self, _: &Leader) -> bool {
        let Ok(blobs) = self.0.blobs() else { return false };
        blobs.list(Some(&BLOB_DIRECTORY.into())).next().await.is_some()
    }

    fn concerns(&self, state: &State, event: &Event) -> bool {
        control::changed(&[event], &[Delivery::KIND])
            .any(|key| control::index_values(state, key, BLOB_INDEX).count() > 0)
    }

    async fn run(&self, leader: &Leader, (): &mut ()) -> Result<(), ProviderError> {
        let mut objects = self.0.blobs()?.list(Some(&BLOB_DIRECTORY.into()));
        let old_before_ms = leader.now().0.saturating_sub(Self::INTERVAL_MS);

        while let Some(object) = objects.next().await.transpose()? {
            if u64::try_from(object.last_modified.timestamp_millis()).is_ok_and(|at_ms| at_ms < old_before_ms)
            {
                delete_if_unused(&self.0, object.location.as_ref()).await?;
            }
        }
        Ok(())
    }
}

pub(super) async fn delete_if_unused(master: &MasterContext, blob: &str) -> Result<(), StoreError> {
    let users = read(master, Consistency::Linearizable, |view| {
        Ok::<_, StoreError>(view.count::<Delivery>(BLOB_INDEX, blob, 1))
    });
    if users.await? == 0 {
        master.blobs()?.delete(&blob.into()).await.map_err(unavailable)?;
    }
    Ok(())
}

fn unavailable(error: object_store::Error) -> OperationError {
    OperationError::new(ErrorKind::Unavailable, error.to_string())
}
