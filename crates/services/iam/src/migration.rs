//! Migrates the users, access keys and policies of feature level 5 from the state machine's tables to the store.
//!
//! Level 6 freezes the tables. A series of transactions copies them, and a last one writes the marker, which
//! switches all readers to the rows and empties the tables; see [`barque_state::iam`].
//!
//! **Invariants**
//! - Before the marker, only the migration writes IAM's rows, and nothing else reads them.
//! - A step whose row exists is skipped, so any master can repeat or continue the migration.
//! - Every transaction reads the marker, so a delayed one cannot restore a row that was deleted afterwards.

mod plan;

use std::convert::Infallible;
use std::time::Duration;

use barque_operations::{Caller, Consistency, ErrorKind, OperationError, Operations};
use barque_service_kit::{IAM_LEVEL, Kind, Resource, Service, StoreError, transact};
use barque_state::State;
use barque_state::iam::{MIGRATED_ID, MIGRATION_KIND, is_migrated};

use crate::DESCRIPTORS;
use crate::stored::Migration;
use plan::Step;

/// Steps per transaction. A step writes at most about 36 KiB, and a log entry holds 1 MiB.
const BATCH_STEPS: usize = 20;

const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub(crate) fn register(service: Service) -> Service {
    service.kind(Kind::of::<Migration>(DESCRIPTORS)).prepare(complete).worker(worker)
}

impl Resource for Migration {
    const KIND: &'static str = MIGRATION_KIND;

    fn id(&self) -> String {
        MIGRATED_ID.to_owned()
    }

    fn feature_level(&self) -> u32 {
        IAM_LEVEL
    }
}

/// Runs the migration on the leader once the feature level allows it.
async fn worker(operations: Operations) -> Infallible {
    let replica = operations.replica();
    while !replica.with_state(is_migrated) {
        let is_leader = replica.consensus().watch_leader().borrow().is_local;
        if is_leader
            && replica.with_state(State::feature_level) >= IAM_LEVEL
            && let Err(error) = complete(operations.clone()).await
        {
            tracing::warn!(%error, "failed to migrate users and policies to IAM; retrying");
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
    std::future::pending().await
}

/// Returns when this master has applied the marker. Runs the remaining steps if necessary.
pub(crate) async fn complete(operations: Operations) -> Result<(), StoreError> {
    if operations.replica().with_state(is_migrated) {
        return Ok(());
    }
    // A call of its own keeps the audit record of the triggering call out of the migration's commits.
    operations.begin(&[]).execute(run(&operations)).await
}

async fn run(operations: &Operations) -> Result<(), StoreError> {
    operations.ready(Consistency::Linearizable).await.map_err(OperationError::from)?;
    let level = operations.replica().with_state(State::feature_level);
    if level < IAM_LEVEL {
        let message = format!(
            "IAM requires feature level {IAM_LEVEL}, but the installation is at level {level}. Upgrade all \
             masters, then run `barque upgrade --finalize`."
        );
        return Err(OperationError::new(ErrorKind::UnsupportedFeature, message).into());
    }
    // The prefix `barque:` admits the commits even while a disk is nearly full.
    let caller = Caller { principal: "barque:iam".to_owned() };
    // Task definitions are not frozen, so the roles are determined as late as possible.
    for plan in [plan::users_and_policies, plan::roles] {
        let steps: Vec<Step> = operations.replica().with_state(|state| plan(state, operations.scope()));
        for batch in steps.chunks(BATCH_STEPS) {
            let is_complete = transact(operations, &caller, |tx| {
                let is_complete = tx.get::<Migration>(MIGRATED_ID)?.is_some();
                batch.iter().filter(|_| !is_complete).try_for_each(|step| step.run(tx))?;
                Ok::<_, StoreError>(is_complete)
            });
            if is_complete.await? {
                return Ok(());
            }
        }
    }
    transact(operations, &caller, |tx| match tx.get::<Migration>(MIGRATED_ID)? {
        Some(_) => Ok(()),
        None => tx.put(&Migration { completed_at_ms: tx.now().0 }),
    })
    .await
}
