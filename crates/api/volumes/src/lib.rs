//! Backs up, restores and moves persistent volumes, on request and on a schedule.
//!
//! ```text
//! back up:  home --archive--> this master --> backup stores
//! restore:  hold, backup store --> new copy on the target, stop tasks, relocate
//! move:     hold, stop tasks, home --> new copy on the target, relocate, delete the old copy
//! ```
//! It is in the group `api` because both the native API and EFS use it.
//!
//! **Invariants**
//! - No operation writes to a volume's current copy. A new copy becomes current only after its instance has verified
//!   and synced it, so every operation can be cancelled at any point.
//! - A copy is deleted only if the committed state says that it is not, and cannot become, the current one.
//! - The hold of an operation that was cancelled expires by itself.
//!
//! **Not here**: authorization (`barque-operations`), the records of volumes (`barque-state`), backup files
//! (`barque-backup`), and archives (`barque-agent`).
#![warn(missing_docs)]

mod agent;
mod backup;
mod expiry;
mod hold;
mod progress;
mod relocation;
mod restore;
mod schedule;
mod scheduler;

#[allow(clippy::all, clippy::pedantic, reason = "prost generates this code")]
mod stored {
    include!(concat!(env!("OUT_DIR"), "/barque.volumes.v1.rs"));
}

pub use backup::CreatedBackup;
pub use progress::Progress;
pub use restore::Restore;
pub use stored::BackupSchedule;

use barque_backup::volume::VolumeBackups;
use barque_context::{Caller, Consistency, ErrorKind, MasterContext, OperationError};
use barque_model::{PersistentVolume, VolumeKey};
use barque_service_kit::{Kind, Service};
use std::sync::Arc;

const DESCRIPTORS: &[u8] = include_bytes!(concat!(env!("OUT_DIR"), "/descriptors.bin"));

/// Adds the backup schedules, and the leader's loops for them and for holds, to a service.
#[must_use]
pub fn register(service: Service) -> Service {
    service
        .kind(Kind::of::<BackupSchedule>(DESCRIPTORS))
        .reconciler(scheduler::Scheduler::new)
        .reconciler(expiry::Expiry)
}

/// The operations on one volume, for a caller that has been authorized.
#[derive(Debug, Clone)]
pub struct Volume {
    /// The master that does the work.
    pub master: MasterContext,
    /// On whose behalf it does.
    pub caller: Caller,
    /// The volume, which need not exist.
    pub key: VolumeKey,
    /// Receives the progress of the current operation.
    pub progress: Progress,
}

impl Volume {
    /// Returns the committed record, if the volume exists.
    async fn find(&self) -> Result<Option<Arc<PersistentVolume>>, OperationError> {
        self.master.read(Consistency::Linearizable, |state| Ok(state.volume(&self.key).cloned())).await
    }

    async fn record(&self) -> Result<Arc<PersistentVolume>, OperationError> {
        self.find().await?.ok_or_else(|| {
            let message = format!(
                "The persistent volume {} does not exist. List them with `barque volume ls`.",
                self.key.name()
            );
            OperationError::new(ErrorKind::ResourceNotFound, message)
        })
    }

    fn backups(&self) -> Result<VolumeBackups, OperationError> {
        self.master.settings().volume_backups.clone().ok_or_else(|| {
            let message = "Backups are not configured on this master. Set backup.to and backup.key_file with `barque config set`.";
            OperationError::new(ErrorKind::UnsupportedFeature, message)
        })
    }
}

/// Checks that Barque owns the data of a volume.
fn check_copyable(record: &PersistentVolume) -> Result<(), OperationError> {
    if record.is_copyable() {
        return Ok(());
    }

    Err(OperationError::invalid(format!(
        "The data of the volume {} is in a host directory or with a volume driver, so Barque does not copy it. To \
         change its home, copy the data yourself and run `barque volume move --no-copy`.",
        record.key.name()
    )))
}
