//! Deletes objects that no row names, such as those of a master that crashed between a write and its commit.

use barque_context::Consistency;
use barque_service_kit::control::skip_undecodable;
use barque_service_kit::{StoreError, View, read};
use futures::TryStreamExt;
use object_store::path::Path;
use std::collections::{BTreeSet, HashSet};

use super::Maintenance;
use crate::error::EcrError;
use crate::object;
use crate::stored::{Blob, Chunk, Upload};

/// Maximum number of objects that one sweep marks. Later sweeps find the others.
const MARKED_MAX: usize = 100_000;

impl Maintenance<'_> {
    /// Deletes the objects that no row named during both this sweep and the previous one.
    ///
    /// The time between two sweeps must exceed that between writing an object and committing its row. Unlike an
    /// object's age, this does not depend on the clocks of the masters and the blob store.
    ///
    /// A bucket can hold images that this state has never known: those pushed after the backup that it was restored
    /// from, or all of them if a master was started with an empty data directory. Such objects are kept.
    ///
    /// # Errors
    ///
    /// Returns an error if the rows cannot be read or the objects cannot be listed. Nothing is deleted then.
    pub async fn sweep_objects(&mut self) -> Result<(), EcrError> {
        let named = read(self.master, Consistency::Linearizable, named_objects).await;

        // A row that cannot be decoded may name any object.
        let Some(named) = skip_undecodable(named)? else { return Ok(()) };

        let mut objects = self.master.blobs()?.list(Some(&Path::from(object::DIRECTORY)));
        let mut unnamed = BTreeSet::new();
        let mut orphans = Vec::new();
        let own_prefix = object::name_prefix(self.master);
        while let Some(listed) = objects.try_next().await? {
            let Some(name) = listed.location.filename().filter(|name| !named.contains(*name)) else {
                continue;
            };
            let chunk = [Chunk { object: name.to_owned(), size_bytes: listed.size }];
            let is_own = !named.is_empty() && name.starts_with(&own_prefix);
            // The embedded store also lists objects whose content is lost, and raises an alarm until they are deleted.
            if !is_own && object::exist(self.master, &chunk).await.unwrap_or(true) {
                continue;
            }
            if self.unnamed.contains(name) {
                orphans.extend(chunk);
            } else if unnamed.len() < MARKED_MAX {
                unnamed.insert(name.to_owned());
            }
        }
        self.unnamed = unnamed;
        if !orphans.is_empty() {
            let count = orphans.len();
            let size_bytes = object::size_bytes(&orphans);
            tracing::info!(count, size_bytes, "deleting unused objects of the image registry");
            object::discard(self.master, &orphans).await;
        }
        Ok(())
    }
}

/// Returns the objects of all blobs and uploads. One snapshot covers both, because objects move between them.
fn named_objects(view: &View<'_>) -> Result<HashSet<String>, StoreError> {
    let blobs = view.list::<Blob>("", None).map(|blob| blob.map(|blob| blob.value.chunks));
    let uploads = view.list::<Upload>("", None).map(|upload| upload.map(|upload| upload.value.chunks));
    let mut named = HashSet::new();
    for chunks in blobs.chain(uploads) {
        named.extend(chunks?.into_iter().map(|chunk| chunk.object));
    }
    Ok(named)
}
