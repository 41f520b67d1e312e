//! Copies a master's files to the remaining masters before it is removed.

use crate::catalog::{self, Catalog};
use crate::master::majority;
use crate::{Blobs, read};
use barque_replica::StateCopy;
use futures::StreamExt;
use futures::future::join_all;
use std::io;
use std::path::Path;
use std::time::Duration;
use tokio::time::{Instant, sleep};

const POLL_INTERVAL: Duration = Duration::from_millis(500);
/// Maximum number of objects that an error names.
const NAMES_MAX: usize = 5;

/// The reason that a master cannot be removed yet.
#[derive(Debug, thiserror::Error)]
pub enum RemovalError {
    /// The remaining masters have too few copies of some objects.
    #[error(
        "The remaining masters do not have enough copies of {0} of this master's blobs yet. Copying continues in \
         the background, so try again later; `barque status` shows any failure. If no other master remains, add \
         one first."
    )]
    TooFewCopies(usize),
    /// The master is unreachable, and no reachable one has the objects with these names.
    #[error(
        "The master is unreachable, and may hold the last copy of {count} blobs, including {names}. Start it, or \
         give them up with `barque master rm --force`.",
        count = .0.len(),
        names = .0.iter().take(NAMES_MAX).cloned().collect::<Vec<_>>().join(", ")
    )]
    LastCopy(Vec<String>),
    /// The catalog cannot be read.
    #[error("Failed to check the copies of this master's blobs: {0}")]
    Unavailable(#[from] io::Error),
}

/// Returns the names of the objects of `state` that have no file in a stopped master's blob `directory`.
///
/// # Errors
///
/// Returns an error if the catalog cannot be decoded or the directory cannot be read.
pub fn missing_objects(state: &StateCopy, directory: &Path) -> io::Result<Vec<String>> {
    let mut names = Vec::new();
    for row in state.rows(catalog::KIND) {
        if !directory.join(catalog::decode(row)?.id).try_exists()? {
            names.push(row.key.id.clone());
        }
    }
    Ok(names)
}

impl Blobs {
    /// Waits until a majority of the remaining voters has each object that the master `node_id` has.
    ///
    /// It first verifies one remaining copy of each object, for up to half of `timeout`.
    ///
    /// If that master is unreachable, one copy of each object suffices. A remaining master that is unreachable does
    /// not count, because it must not block the replacement of another.
    ///
    /// # Errors
    ///
    /// Returns an error if that is not the case after `timeout`, or there is no quorum.
    pub async fn prepare_removal(&self, node_id: u64, timeout: Duration) -> Result<(), RemovalError> {
        if Catalog::stale(&self.replica).count() == 0 {
            return Ok(());
        }
        let deadline = Instant::now() + timeout;

        // A large store cannot be read in time, and its remainder relies on the periodic verification.
        let _ = tokio::time::timeout(timeout / 2, self.verify_remaining(node_id)).await;

        loop {
            match self.count_dependent(node_id).await? {
                0 => return Ok(()),
                count if Instant::now() >= deadline => return Err(RemovalError::TooFewCopies(count)),
                _ => sleep(POLL_INTERVAL).await,
            }
        }
    }

    /// Reads each object from the masters that would remain. A master that finds its copy damaged stops listing it.
    async fn verify_remaining(&self, node_id: u64) {
        let mut remaining = self.masters();
        remaining.retain(|master| master.id != node_id && master.responds);

        for file in Catalog::stale(&self.replica).files().await.unwrap_or_default() {
            let Ok(mut content) = read::open(remaining.clone(), &file, 0..file.size_bytes).await else {
                continue;
            };
            while let Some(Ok(_)) = content.next().await {}
        }
    }

    /// Returns the number of objects that depend on the master's copy, and starts a repair on the others.
    async fn count_dependent(&self, node_id: u64) -> Result<usize, RemovalError> {
        let mut objects = Catalog::current(&self.replica).await?.list(String::new()).await?;
        let (leaving, mut remaining): (Vec<_>, Vec<_>) =
            self.masters().into_iter().partition(|master| master.id == node_id);
        let Some(leaving) = leaving.first() else { return Ok(0) };
        let held = leaving.list(false).await;

        let voters = remaining.iter().filter(|master| master.is_voter).count();
        // The only voter can be replaced by a learner.
        remaining.retain(|master| if voters > 0 { master.is_voter } else { master.keeps_copies });
        let inventories = join_all(remaining.iter().map(|master| master.list(true))).await;
        let inventories: Vec<_> = inventories.into_iter().flatten().collect();
        let required = majority(voters).min(inventories.len()).max(1);
        let copies = |id: &String| inventories.iter().filter(|ids| ids.contains(id)).count();

        if let Ok(held) = held {
            let dependent =
                objects.iter().filter(|(_, file)| held.contains(&file.id) && copies(&file.id) < required);
            return Ok(dependent.count());
        }

        // An object that was deleted in the meantime has no copy either.
        let catalog = Catalog::current(&self.replica).await?;
        objects.retain(|(name, file)| copies(&file.id) == 0 && !matches!(catalog.get(name), Ok(None)));
        if objects.is_empty() {
            return Ok(0);
        }
        Err(RemovalError::LastCopy(objects.into_iter().map(|(name, _)| name).collect()))
    }
}
