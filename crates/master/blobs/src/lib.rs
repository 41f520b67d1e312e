//! The embedded blob store: an [`object_store::ObjectStore`] on the masters' disks, for data that is too large for
//! the Raft log.
//!
//! ```text
//! put --streams--> a new file on every voter --majority has synced--> commit NAME -> FILE to the catalog
//! get --catalog--> FILE --> this master's copy, or else another master's
//! ```
//! The catalog is part of the replicated state and alone decides which objects exist. Each master compares its
//! disk with it, copies what it lacks and deletes the rest.
//!
//! **Invariants**
//! - An object becomes visible only after a majority of the voters has synced its file. A failed or interrupted
//!   write leaves no partial object.
//! - Reads, lists and deletes are linearizable, so a master that missed a delete cannot bring the object back.
//! - A master counts towards the failure tolerance only after it has compared its disk with the catalog, and has
//!   every file that any master has.
//! - An object in an S3 bucket is not deleted while a retained backup may refer to it.
//! - A file never changes, and its ID is never reused.
//! - Every block is encrypted on disk and verified before it is returned.
//! - The memory of a transfer does not depend on the size of the object.
//! - Writes and repairs stop before the disk counts as nearly full, so they cannot take the Raft log's space.
//!
//! **Not here**: the meaning of objects and their garbage collection (the services), and the choice between this
//! store and an S3 bucket (`barque`).
#![warn(missing_docs)]

mod backup;
mod bucket;
mod catalog;
mod disk;
mod format;
mod master;
mod pool;
mod read;
mod removal;
mod repair;
mod service;
mod store;
mod write;

#[cfg(test)]
mod tests;

pub use backup::{Restored, restore};
pub use catalog::OBJECTS_MAX;
pub use disk::DiskConfig;
pub use removal::{RemovalError, missing_objects};

use barque_identity::Security;
use barque_replica::Replica;
use bucket::Bucket;
use bytes::Bytes;
use catalog::Catalog;
use disk::Disk;
use futures::stream::BoxStream;
use object_store::ObjectStore;
use parking_lot::Mutex;
use pool::Pool;
use std::io;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use tokio::sync::Notify;

/// The content of a file, or a range of it.
type Content = BoxStream<'static, io::Result<Bytes>>;

/// A master's handle to the embedded blob store. Cheap to clone.
///
/// The master must serve [`Blobs::service`] at its gRPC address and poll [`Blobs::run`].
#[derive(Debug, Clone)]
pub struct Blobs {
    replica: Replica,
    security: Security,
    pool: Arc<Pool>,
    disk: Arc<Disk>,
    repair_requested: Arc<Notify>,
    missing: Arc<AtomicU64>,
    /// The bucket that the installation uses instead of this store.
    bucket: Arc<Mutex<Option<Bucket>>>,
}

/// The state of the blob store on one master.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Usage {
    /// Number of objects in the catalog.
    pub objects: u64,
    /// Number of objects that this master should have but lacked at its last repair.
    pub missing_objects: u64,
    /// Size of this master's files.
    pub used_bytes: u64,
    /// How much more the quota and the disk allow this master to store.
    pub available_bytes: u64,
}

impl Blobs {
    /// Opens this master's directory and deletes what interrupted writes have left there. The replica's lock on
    /// the data directory must cover it.
    ///
    /// # Errors
    ///
    /// Returns an error if the directory cannot be created or read, or the sealer has no key.
    pub async fn open(replica: Replica, security: Security, disk: DiskConfig) -> io::Result<Self> {
        let disk = Disk::open(disk).await?;
        replica.consensus().set_has_blobs(false);

        let (pool, repair_requested, missing, bucket) = Default::default();
        Ok(Self { replica, security, pool, disk, repair_requested, missing, bucket })
    }

    /// Returns the store that services use: `bucket` if there is one, and otherwise this store. From now on,
    /// backups keep the bucket's objects from being deleted.
    #[must_use]
    pub fn select(&self, bucket: Option<Arc<dyn ObjectStore>>) -> Arc<dyn ObjectStore> {
        let bucket = bucket.map(|objects| Bucket { objects, replica: self.replica.clone() });
        self.bucket.lock().clone_from(&bucket);

        match bucket {
            Some(bucket) => Arc::new(bucket),
            None => Arc::new(self.clone()),
        }
    }

    /// Returns the state of the store, without contacting other masters.
    #[must_use]
    pub fn usage(&self) -> Usage {
        Usage {
            objects: Catalog::stale(&self.replica).count(),
            missing_objects: self.missing.load(Ordering::Relaxed),
            used_bytes: self.disk.used_bytes(),
            available_bytes: self.disk.available_bytes().unwrap_or_default(),
        }
    }
}
