//! The leader's loop, which applies lifecycle policies and frees space.
//!
//! A pass selects candidates on a snapshot, and checks each of them again in the transaction that deletes it. It is
//! therefore correct beside pushes, and beside the pass of a former leader.

mod expire;
mod garbage;
mod sweep;

use barque_operations::{Caller, Operations};
use barque_service_kit::Resource;
use futures::StreamExt;
use std::collections::BTreeSet;
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::{Instant, sleep};

use crate::error::EcrError;
use crate::object::{self, WRITE_TIMEOUT};
use crate::stored::{Blob, Repository, Upload};

/// The time between two passes.
const PASS_INTERVAL: Duration = Duration::from_secs(5 * 60);

/// The steps of a pass, which the service's worker runs on the leader.
pub struct Maintenance<'a> {
    operations: &'a Operations,
    caller: Caller,
    /// The objects that no row named during the previous sweep.
    unnamed: BTreeSet<String>,
}

impl<'a> Maintenance<'a> {
    /// Creates the state of the loop.
    #[must_use]
    pub fn new(operations: &'a Operations) -> Self {
        Self { operations, caller: Caller { principal: "barque:ecr".to_owned() }, unnamed: BTreeSet::new() }
    }

    /// Waits until the registry has rows, or objects that deleted rows have left behind.
    async fn wait_until_used(&self) {
        let Ok(blobs) = self.operations.blobs() else { return };
        if blobs.list(Some(&object::DIRECTORY.into())).next().await.is_none() {
            // Image and link rows are not listed, because they cannot exist without the blob row that they reference.
            self.operations.replica().wait_for_rows(&[Repository::KIND, Blob::KIND, Upload::KIND]).await;
        }
    }

    async fn run(mut self) -> Infallible {
        self.wait_until_used().await;
        let mut sweep_due_at = Instant::now();
        loop {
            sleep(PASS_INTERVAL).await;
            log("apply lifecycle policies", self.expire_images().await);
            log("collect garbage", self.collect_garbage().await);
            if sweep_due_at <= Instant::now() {
                log("delete unused objects", self.sweep_objects().await);
                sweep_due_at = Instant::now() + WRITE_TIMEOUT;
            }
        }
    }
}

fn log(step: &str, outcome: Result<(), EcrError>) {
    if let Err(error) = outcome {
        tracing::warn!(step, %error, "failed to maintain the image registry; retrying in a later pass");
    }
}

/// Runs the loop whenever this master is the leader.
pub(crate) async fn run(operations: Operations) -> Infallible {
    let mut leadership = operations.replica().consensus().watch_leader();
    while leadership.wait_for(|leader| leader.is_local).await.is_ok() {
        tokio::select! {
            never = Maintenance::new(&operations).run() => return never,
            _ = leadership.wait_for(|leader| !leader.is_local) => {}
        }
    }
    std::future::pending().await
}
