//! Operations that create and list backups of the replicated state.

use crate::Consistency;
use crate::Operations;
use crate::error::{ErrorKind, OperationError};
use barque_backup::{Backups, StoredBackup};
use barque_context::Caller;
use barque_context::access::Permission;
use barque_state::command::ClientToken;

impl Operations {
    /// Creates a backup immediately. A call that repeats a `token` returns the oldest backup since the first call, if
    /// there is one.
    ///
    /// # Errors
    ///
    /// Returns an error if backups are not configured on this master or the backup fails.
    pub async fn create_backup(
        &self,
        caller: &Caller,
        token: Option<ClientToken>,
    ) -> Result<StoredBackup, OperationError> {
        self.authorize(Permission::new("barque:CreateBackup")).await?;
        let backups = self.backups()?;

        let applied = *self.replica().applied().borrow();
        if let Some(index) = self.earlier_position(caller, token, applied).await? {
            let is_result = |backup: &StoredBackup| backup.index > index && backup.is_complete();
            let results = backups.list().await?.into_iter().filter(is_result);

            if let Some(oldest) = results.min_by_key(|backup| backup.index) {
                return Ok(oldest);
            }
        }
        Ok(backups.create().await?)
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
