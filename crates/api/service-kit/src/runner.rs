//! Runs reads and transactions against the replicated state.

use crate::store_error::StoreError;
use crate::transaction::Transaction;
use crate::view::View;
use barque_context::{Caller, Consistency, MasterContext, OperationError};
use barque_state::Rejection;
use barque_store::StoreRejection;
use std::time::Duration;

/// Maximum number of times that a transaction runs. Each rejection means that another writer succeeded, so
/// this many concurrent writers of one resource always complete.
const ATTEMPTS_MAX: u32 = 16;

/// Upper bound of the random delay before a retry. The bound doubles from 2 ms up to this value.
const BACKOFF_MS_MAX: u64 = 200;

/// Runs `query` on a snapshot that satisfies `consistency`.
///
/// # Errors
///
/// Returns the error of `query`, or [`StoreError::Operation`] if no leader confirms the read.
pub async fn read<T, E: From<StoreError>>(
    master: &MasterContext,
    consistency: Consistency,
    query: impl FnOnce(&View<'_>) -> Result<T, E>,
) -> Result<T, E> {
    read_barrier(master, consistency).await?;
    query(&snapshot(master))
}

/// Runs `mutation` in a transaction after a read barrier, and commits its writes together with the audit
/// record of the current call. If a concurrent write invalidates the transaction, it runs again.
///
/// # Errors
///
/// Returns the error of `mutation`, [`StoreRejection::Conflict`] if every attempt was invalidated, or
/// [`StoreError::Operation`] if the commit failed. Only a timeout leaves the outcome unknown.
pub async fn transact<T, E: From<StoreError>>(
    master: &MasterContext,
    caller: &Caller,
    mut mutation: impl FnMut(&mut Transaction<'_>) -> Result<T, E>,
) -> Result<T, E> {
    read_barrier(master, Consistency::Linearizable).await?;
    let owner = master.current_owner();
    // A retry needs no barrier: this master has applied the rejected commit and everything before it.
    for attempt in 0..ATTEMPTS_MAX {
        if attempt > 0 {
            let delay_ms = rand::random_range(0..BACKOFF_MS_MAX.min(1 << attempt));
            tokio::time::sleep(Duration::from_millis(delay_ms)).await;
        }
        let mut transaction = Transaction::new(snapshot(master), rand::random()).charged_to(owner.clone());
        let output = mutation(&mut transaction)?;
        let Some(command) = transaction.into_command() else { return Ok(output) };
        let Err(error) = master.commit_transaction(caller, command).await else { return Ok(output) };
        match error.rejection {
            // A constraint that held in the snapshot fails only after a concurrent write. The next attempt
            // reports it to the service, at the write that violates it.
            Some(
                Rejection::Store(
                    StoreRejection::Conflict
                    | StoreRejection::Duplicate { .. }
                    | StoreRejection::MissingReference(_)
                    | StoreRejection::InUse { .. }
                    | StoreRejection::QuotaExceeded { .. },
                )
                | Rejection::Network(_),
            ) => {}
            Some(Rejection::Store(rejection)) => return Err(StoreError::Rejected(rejection).into()),
            Some(_) | None => return Err(StoreError::Operation(error).into()),
        }
    }
    Err(StoreError::Rejected(StoreRejection::Conflict).into())
}

async fn read_barrier(master: &MasterContext, consistency: Consistency) -> Result<(), StoreError> {
    master.ready(consistency).await.map_err(OperationError::from)?;
    Ok(())
}

pub(crate) fn snapshot(master: &MasterContext) -> View<'_> {
    let now = master.replica().now();
    let sealer = master.sealer().ok();
    let mut view = master.replica().with_state(|state| View::new(state, now, master.scope(), sealer));
    view.master = Some(master);
    view
}
