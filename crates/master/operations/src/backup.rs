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

        let backup = self.backups()?.create().await?;
        crate::precondition::name_created(&backup.name);
        Ok(backup)
    }

    /// Returns a retained backup, without authorization.
    ///
    /// # Errors
    ///
    /// Returns an error if this master's store does not have it or is unreachable.
    pub async fn find_backup(&self, name: &str) -> Result<StoredBackup, OperationError> {
        let found = self.backups()?.list().await?.into_iter().find(|backup| backup.name == name);
        found.ok_or_else(|| crate::user_store::not_found("backup", name))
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
