//! The backup schedule of a volume.

use crate::{BackupSchedule, Volume, check_copyable};
use barque_context::precondition::require_version;
use barque_context::{Consistency, OperationError};
use barque_model::VolumeKey;
use barque_service_kit::{Resource, read, transact};
use std::ops::RangeInclusive;

const INTERVAL_S_MIN: u32 = 5;
const KEEP: RangeInclusive<u32> = 1..=1000;

impl Resource for BackupSchedule {
    const KIND: &'static str = "barque:volume-backup-schedule";
    const QUOTA: u32 = 10_000;

    /// Returns the displayed form of the [`VolumeKey`].
    fn id(&self) -> String {
        self.volume.clone()
    }
}

impl BackupSchedule {
    /// Returns the schedule with one backup a day, kept for a week.
    #[must_use]
    pub fn daily(volume: &VolumeKey) -> Self {
        Self { volume: volume.to_string(), interval_s: 24 * 60 * 60, keep: 7 }
    }
}

impl Volume {
    /// Returns the backup schedule, if there is one.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no quorum.
    pub async fn schedule(&self) -> Result<Option<BackupSchedule>, OperationError> {
        let id = self.key.to_string();
        let found =
            read(&self.master, Consistency::Linearizable, |view| view.get::<BackupSchedule>(&id)).await?;
        Ok(found.map(|stored| stored.value))
    }

    /// Sets the backup schedule.
    ///
    /// # Errors
    ///
    /// Returns an error if a value is out of range, or if the volume cannot be backed up.
    pub async fn set_schedule(&self, interval_s: u32, keep: u32) -> Result<(), OperationError> {
        if interval_s < INTERVAL_S_MIN || !KEEP.contains(&keep) {
            let message = format!(
                "A schedule needs an interval of at least {INTERVAL_S_MIN} s, and keeps 1 to {} backups.",
                KEEP.end()
            );
            return Err(OperationError::invalid(message));
        }
        self.backups()?;
        check_copyable(&*self.record().await?)?;

        let schedule = BackupSchedule { volume: self.key.to_string(), interval_s, keep };
        transact(&self.master, &self.caller, |tx| {
            require_version(tx.version::<BackupSchedule>(&schedule.volume))?;
            Ok(tx.put(&schedule)?)
        })
        .await
    }

    /// Removes the backup schedule, if there is one. The backups are kept.
    ///
    /// # Errors
    ///
    /// Returns an error if there is no quorum.
    pub async fn remove_schedule(&self) -> Result<(), OperationError> {
        let id = self.key.to_string();
        transact(&self.master, &self.caller, |tx| {
            require_version(tx.version::<BackupSchedule>(&id))?;
            Ok(tx.delete::<BackupSchedule>(&id).map(drop)?)
        })
        .await
    }

    /// Returns the version of the schedule in the local state.
    #[must_use]
    pub fn schedule_version(&self) -> u64 {
        let key = BackupSchedule::key(&self.key.to_string());
        self.master.replica().with_state(|state| barque_state::version::of_row(state, &key))
    }
}
