//! The leader's loop, which applies lifecycle policies and frees space.
//!
//! A pass selects candidates on a snapshot, and checks each of them again in the transaction that deletes it. It is
//! therefore correct beside pushes, and beside the pass of a former leader.

mod expire;
mod garbage;
mod sweep;

use barque_context::{Caller, MasterContext};
use barque_service_kit::Resource;
use barque_service_kit::control::{Leader, Periodic, ProviderError};
use futures::StreamExt;
use std::collections::BTreeSet;
use tokio::time::Instant;

use crate::object::{self, WRITE_TIMEOUT};
use crate::stored::{Blob, Repository, Upload};

/// The steps of a pass, which the leader runs.
pub struct Maintenance<'a> {
    master: &'a MasterContext,
    caller: Caller,
    /// The objects that no row named during the previous sweep.
    unnamed: BTreeSet<String>,
}

impl<'a> Maintenance<'a> {
    /// Creates the state of the loop.
    #[must_use]
    pub fn new(master: &'a MasterContext) -> Self {
        Self { master, caller: Caller { principal: "barque:ecr".to_owned() }, unnamed: BTreeSet::new() }
    }
}

pub(crate) struct Maintainer(pub(crate) MasterContext);

impl Periodic for Maintainer {
    /// The time of the previous sweep, and the objects that no row named then.
    type Memory = (Option<Instant>, BTreeSet<String>);

    const INTERVAL_MS: u64 = 5 * 60_000;
    /// Image and link rows cannot exist without the blob row that they reference.
    const KINDS: &'static [&'static str] = &[Repository::KIND, Blob::KIND, Upload::KIND];

    fn name(&self) -> &'static str {
        "image-registry"
    }

    async fn is_needed(&self, leader: &Leader) -> bool {
        let has_rows =
            leader.replica.with_state(|state| Self::KINDS.iter().any(|kind| state.store().count(kind) > 0));

        // Deleted rows leave their objects behind.
        let Ok(blobs) = self.0.blobs() else { return has_rows };
        has_rows || blobs.list(Some(&object::DIRECTORY.into())).next().await.is_some()
    }

    async fn run(&self, _: &Leader, (swept_at, unnamed): &mut Self::Memory) -> Result<(), ProviderError> {
        let mut steps = Maintenance { unnamed: std::mem::take(unnamed), ..Maintenance::new(&self.0) };
        let mut outcome = steps.expire_images().await;
        outcome = outcome.and(steps.collect_garbage().await);

        if swept_at.is_none_or(|at| at.elapsed() >= WRITE_TIMEOUT) {
            outcome = outcome.and(steps.sweep_objects().await);
            *swept_at = Some(Instant::now());
        }

        *unnamed = steps.unnamed;
        Ok(outcome?)
    }
}
