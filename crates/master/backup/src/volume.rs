//! Backups of persistent volumes.
//!
//! ```text
//! agent's archive --encrypt--> this master's store --read back--> complete --copy--> the other masters' stores
//! ```
//! The stores alone say which backups exist, so a backup outlives its volume and any restore of the state. Masters that
//! share a store find that none lacks a backup, and copy nothing.
//!
//! **Invariants**
//! - A store lists a backup only after it has been read back and authenticated. A failed write changes no other backup.
//! - A backup is bound to its volume and ID, and reading a modified or truncated one fails before its end.
//! - Retention deletes only scheduled backups, and only those with enough newer ones.

mod copies;
mod format;
mod local;
mod remote;

pub use remote::service;

use crate::error::BackupError;
use crate::store::Store;
use barque_identity::Security;
use barque_model::Timestamp;
use barque_proto::backup::v1::{CopyName, VolumeBackupHeader};
use barque_replica::Replica;
use bytes::Bytes;
use futures::stream::BoxStream;
use local::Local;

const ID_TIME: &str = "%Y%m%dT%H%M%S%.3fZ";
const SCHEDULED: &str = "scheduled";
const MANUAL: &str = "manual";

/// The bytes of an archive or of a backup file. It is complete only if it ends without an error.
pub type Content = BoxStream<'static, Result<Bytes, BackupError>>;

/// A complete backup of a volume.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct VolumeBackup {
    /// `TIME-scheduled` or `TIME-manual`.
    pub id: String,
    /// When the backup began.
    pub created_at: Timestamp,
    /// Whether a schedule created it.
    pub is_scheduled: bool,
    /// Size of the file in bytes.
    pub size_bytes: u64,
    /// Names of the masters that can read it.
    pub masters: Vec<String>,
}

impl VolumeBackup {
    fn parse(id: &str, size_bytes: u64) -> Option<Self> {
        let (time, origin) = id.split_once('-').filter(|(_, origin)| [SCHEDULED, MANUAL].contains(origin))?;
        let time = jiff::civil::DateTime::strptime(ID_TIME, time).ok()?;
        let at_ms = jiff::tz::Offset::UTC.to_timestamp(time).ok()?.as_millisecond();

        Some(Self {
            id: id.to_owned(),
            created_at: Timestamp(u64::try_from(at_ms).ok()?),
            is_scheduled: origin == SCHEDULED,
            size_bytes,
            masters: Vec::new(),
        })
    }
}

/// The backups of one volume on all masters.
#[derive(Debug, Clone, Default)]
pub struct Listing {
    /// The backups, newest first.
    pub backups: Vec<VolumeBackup>,
    /// The name of each master that did not list its store, with the reason.
    pub unreachable: Vec<(String, BackupError)>,
}

/// A master's handle to the backups of volumes. Cheap to clone.
///
/// A `volume` is given as `CLUSTER/NAME`, or as the ID of a file system.
#[derive(Debug, Clone)]
pub struct VolumeBackups {
    local: Local,
    replica: Replica,
    security: Security,
}

impl VolumeBackups {
    /// Creates the handle for the backups in `store`, which are encrypted under `secret`. The master must serve
    /// [`service`] at its gRPC address.
    #[must_use]
    pub fn new(
        replica: Replica,
        security: Security,
        store: Store,
        secret: Vec<u8>,
        cluster_id: String,
    ) -> Self {
        Self { local: Local::new(store, secret, replica.clone(), cluster_id), replica, security }
    }

    /// Encrypts `archive` into this master's store, reads it back, and returns the new backup's ID.
    ///
    /// # Errors
    ///
    /// Returns the error of `archive`, or an error if the store fails or is nearly full.
    pub async fn create(
        &self,
        volume: &str,
        is_scheduled: bool,
        header: &VolumeBackupHeader,
        archive: Content,
    ) -> Result<String, BackupError> {
        let now_ms = i64::try_from(self.replica.wall_clock().0).unwrap_or_default();
        let time = jiff::Timestamp::from_millisecond(now_ms).unwrap_or_default();
        let id = format!("{}-{}", time.strftime(ID_TIME), if is_scheduled { SCHEDULED } else { MANUAL });
        let name = CopyName { volume: volume.to_owned(), id };

        let file = format::seal(&name, self.local.secret(), header, archive).await?;
        self.local.write(&name, file).await?;
        Ok(name.id)
    }

    /// Opens the copy of a backup that `master` has, and returns its header and its archive.
    ///
    /// # Errors
    ///
    /// Returns an error if the master does not provide the copy, the secret is wrong, or the header is damaged. The
    /// archive ends with an error at any later damage.
    pub async fn open(
        &self,
        volume: &str,
        id: &str,
        master: &str,
    ) -> Result<(VolumeBackupHeader, Content), BackupError> {
        let name = CopyName { volume: volume.to_owned(), id: id.to_owned() };
        let file = self.holder(master)?.read(&name).await?;
        format::open(&name, self.local.secret(), file).await
    }
}
