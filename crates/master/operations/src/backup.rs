//! Operations that create and list backups of the replicated state.

use crate::Consistency;
use crate::Operations;
use crate::error::{ErrorKind, OperationError};
use barque_backup::{Backups, StoredBackup};
use barque_context::access::Permission;

impl Operations {
    /// Creates a backup immediately.
    ///
    /// # Errors
    ///
    /// Returns an error if backups are not configured on this master or the backup fails.
    pub async fn create_backup(&self) -> Result<StoredBackup, OperationError> {
        self.authorize(Permission::new("barque:CreateBackup")).await?;

        Ok(self.backups()?.create().await?)
    }

    /// Returns the backup location and the retained backups, newest first.
    ///
    /// # Errors
    ///
    /// Returns an error if backups are not configured on this master or the store is unreachable.
    pub async fn list_backups(&self) -> Result<(String, Vec<StoredBackup>), OperationError> {
        // An operator needs the list most when the masters have no quorum.
        self.authorize_read(Consistency::Stale, Permission::new("barque:ListBackups")).await?;

        let backups = self.backups()?;
        Ok((backups.location().to_owned(), backups.list().await?))
    }

    fn backups(&self) -> Result<Backups, OperationError> {
        self.settings().backups.clone().ok_or_else(|| {
            OperationError::new(
                ErrorKind::UnsupportedFeature,
                "Backups are not configured on this master. Set backup.to and backup.key_file with `barque config set`.",
            )
        })
    }
}
