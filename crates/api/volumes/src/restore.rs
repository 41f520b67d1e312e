//! Restores a backup as a new copy of its volume, or as a new volume.

use crate::hold::{Held, check_target};
use crate::{Volume, check_copyable};
use barque_backup::BackupError;
use barque_backup::volume::VolumeBackup;
use barque_context::OperationError;
use barque_model::{ContainerInstance, VolumeKey, persistent_volume};
use barque_proto::backup::v1::VolumeBackupHeader;
use barque_proto::control::v1::VolumeRelocation;
use barque_state::command::VolumeChange;
use futures::{StreamExt, TryStreamExt};
use std::sync::Arc;

/// What to restore, and where.
#[derive(Debug, Clone)]
pub struct Restore {
    /// ID of the backup; empty for the newest.
    pub backup: String,
    /// The instance that receives the data.
    pub target: Arc<ContainerInstance>,
    /// A volume to create instead of replacing the data of the backup's own.
    pub new_key: Option<VolumeKey>,
}

impl Volume {
    /// Restores a backup, and creates the volume if it does not exist. Its tasks are stopped only once the whole backup
    /// has been verified and unpacked.
    ///
    /// # Errors
    ///
    /// Returns an error if no master has an intact copy of the backup, or the target fails. The volume is then unchanged.
    pub async fn restore(
        &self,
        request: Restore,
    ) -> Result<(VolumeBackup, VolumeRelocation), OperationError> {
        let Restore { backup, target, new_key } = request;
        check_target(new_key.as_ref().unwrap_or(&self.key), &target)?;
        let backup = self.select(self.list_backups().await?, &backup)?;

        let destination = Self { key: new_key.clone().unwrap_or_else(|| self.key.clone()), ..self.clone() };
        let relocation = match destination.find().await? {
            None => self.restore_as_new(&backup, &target, &destination).await?,
            // Only EFS creates a file system, so the destination has to exist.
            Some(record) if new_key.is_none() || record.key.cluster().is_none() => {
                check_copyable(&record)?;
                self.restore_in_place(&backup, &target, &destination).await?
            }
            Some(record) => {
                let message =
                    format!("The volume {} already exists. Choose another name.", record.key.name());
                return Err(OperationError::invalid(message));
            }
        };
        Ok((backup, relocation))
    }

    async fn restore_in_place(
        &self,
        backup: &VolumeBackup,
        target: &ContainerInstance,
        destination: &Self,
    ) -> Result<VolumeRelocation, OperationError> {
        let held = Held::take(destination).await?;
        held.during(self.unpack(backup, target, held.new_copy())).await?;

        let reason = format!("The volume {} is being restored from a backup", destination.key.name());
        match held.during(held.stop_tasks(&reason)).await {
            Ok(others) => held.relocate(target, true, &others).await,
            Err(error) => {
                self.delete_copy(target.id, held.new_copy()).await;
                Err(error)
            }
        }
    }

    async fn restore_as_new(
        &self,
        backup: &VolumeBackup,
        target: &ContainerInstance,
        destination: &Self,
    ) -> Result<VolumeRelocation, OperationError> {
        let name = destination.key.name();
        if destination.key.cluster().is_some() {
            persistent_volume::validate(name, &Default::default())?;
        } else if !self.master.replica().with_state(|state| state.has_local_storage(name)) {
            let message =
                format!("There is no local file system {name}. Create one, and pass its ID with --as.");
            return Err(OperationError::invalid(message));
        }

        // Without a record, no task is bound to the copy while it is incomplete.
        let header = self.unpack(backup, target, destination.key.copy_name(0)).await?;
        destination.change(VolumeChange::Create { home: target.id, labels: header.labels }).await?;
        Ok(VolumeRelocation { home: target.name.clone(), ..VolumeRelocation::default() })
    }

    /// Creates the shared volume `copy` on `target` from the first intact copy of `backup`.
    async fn unpack(
        &self,
        backup: &VolumeBackup,
        target: &ContainerInstance,
        copy: String,
    ) -> Result<VolumeBackupHeader, OperationError> {
        let backups = self.backups()?;
        let mut failure = BackupError::Damaged("no master has it".to_owned());

        for master in &backup.masters {
            self.progress.begin("restoring");

            let progress = self.progress.clone();
            let total_bytes = backup.size_bytes;
            let mut done_bytes = 0;
            let unpack = async {
                let (header, archive) = backups.open(&self.key.to_string(), &backup.id, master).await?;
                let archive = archive.inspect_ok(move |chunk| {
                    done_bytes += chunk.len() as u64;
                    progress.advance(done_bytes, total_bytes);
                });
                self.import(target, copy.clone(), archive.boxed()).await.map(|()| header)
            };

            match unpack.await {
                Ok(header) => return Ok(header),
                // Another copy does not help if the target fails.
                Err(error @ BackupError::Source(_)) => return Err(error.into()),
                Err(error) => {
                    tracing::warn!(volume = %self.key, backup.id, master, %error, "failed to read the backup of a volume");
                    failure = error;
                }
            }
        }

        let message = format!(
            "Failed to restore {}: {failure}. The volume is unchanged. Restore another backup with --backup.",
            backup.id
        );
        Err(OperationError::client(message))
    }
}
