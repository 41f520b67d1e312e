//! Creates, lists and deletes the backups of a volume.

use crate::{Volume, check_copyable};
use barque_backup::volume::{Listing, VolumeBackup};
use barque_context::{ErrorKind, OperationError};
use barque_proto::agent::v1::VolumeArchiveProgress;
use barque_proto::agent::v1::volume_archive_request::Action;
use barque_proto::backup::v1::VolumeBackupHeader;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};

/// The result of a backup.
#[derive(Debug, Clone)]
pub struct CreatedBackup {
    /// The backup.
    pub backup: VolumeBackup,
    /// How long the volume's writers were paused.
    pub paused_ms: u64,
    /// Names of the masters that have no copy yet.
    pub lacking_masters: Vec<String>,
}

impl Volume {
    /// Creates a backup, gives the other masters a copy, and applies the schedule's retention.
    ///
    /// # Errors
    ///
    /// Returns an error if the volume does not exist or is not copyable, or if its home or this master's store fails.
    pub async fn back_up(&self, is_scheduled: bool) -> Result<CreatedBackup, OperationError> {
        let backups = self.backups()?;
        let record = self.record().await?;
        check_copyable(&record)?;

        let paused_ms = Arc::new(AtomicU64::new(0));
        let progress = self.progress.clone();
        let observed_ms = Arc::clone(&paused_ms);
        let observe = move |reported: VolumeArchiveProgress| {
            progress.advance(reported.done_bytes, reported.total_bytes);
            observed_ms.store(reported.paused_ms, Ordering::Relaxed);
        };

        self.progress.begin("backing up");
        let volume = self.key.to_string();
        let header = VolumeBackupHeader { labels: record.labels.clone() };
        let archive = self.export(&record, Action::BackUp, observe).await?;
        let id = backups.create(&volume, is_scheduled, &header, archive).await?;

        Ok(CreatedBackup { paused_ms: paused_ms.load(Ordering::Relaxed), ..self.distribute(&id).await? })
    }

    /// Gives the other masters a copy of the backup `id`, and applies the schedule's retention.
    ///
    /// # Errors
    ///
    /// Returns an error if no master that responds has the backup.
    pub async fn distribute(&self, id: &str) -> Result<CreatedBackup, OperationError> {
        let backups = self.backups()?;

        self.progress.begin("copying to the other masters");
        let keep = self.schedule().await?.map(|schedule| schedule.keep as usize);
        let backup = self.select(backups.synchronize(&self.key.to_string(), keep).await, id)?;

        let mut lacking_masters = backups.masters();
        lacking_masters.retain(|master| !backup.masters.contains(master));
        Ok(CreatedBackup { backup, paused_ms: 0, lacking_masters })
    }

    /// Lists the backups on all masters that respond.
    ///
    /// # Errors
    ///
    /// Returns an error if backups are not configured.
    pub async fn list_backups(&self) -> Result<Listing, OperationError> {
        Ok(self.backups()?.list(&self.key.to_string()).await)
    }

    /// Deletes all copies of a backup.
    ///
    /// # Errors
    ///
    /// Returns an error if the backup does not exist, or a master does not respond, which would later spread its copy.
    pub async fn delete_backup(&self, id: &str) -> Result<(), OperationError> {
        let listing = self.list_backups().await?;
        if id.is_empty() {
            return Err(OperationError::invalid("The ID of the backup is required."));
        }
        if let Some((_, error)) = listing.unreachable.first() {
            let message = format!("A backup can be deleted only while all masters respond: {error}.");
            return Err(OperationError::new(ErrorKind::Unavailable, message));
        }

        Ok(self.backups()?.delete(&self.key.to_string(), &self.select(listing, id)?).await?)
    }

    /// Returns the backup `id`, or the newest one if `id` is empty.
    pub(crate) fn select(&self, listing: Listing, id: &str) -> Result<VolumeBackup, OperationError> {
        listing.backups.into_iter().find(|backup| id.is_empty() || backup.id == id).ok_or_else(|| {
            let name = self.key.name();
            let backup = format!("backup {id}");
            let causes =
                listing.unreachable.iter().map(|(_, error)| format!(" A store was not listed: {error}."));

            let message = format!(
                "The volume {name} has no {}. List its backups with `barque volume backups {name}`.{}",
                backup.trim_end(),
                causes.collect::<String>()
            );
            OperationError::new(ErrorKind::ResourceNotFound, message)
        })
    }
}
