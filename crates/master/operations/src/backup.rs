//! Backups of everything that the masters know, for operators who ask for one or look what there is.

use crate::Operations;
use crate::error::{ErrorKind, OperationError};
use barque_backup::{BackupError, Backups, Stored};

impl Operations {
    /// The same with who makes backups. Without it nobody does.
    #[must_use]
    pub fn with_backups(self, backups: Option<Backups>) -> Self {
        Self { backups, ..self }
    }

    /// Makes a backup now.
    ///
    /// # Errors
    /// If none can be made here, or it was not.
    pub async fn create_backup(&self) -> Result<Stored, OperationError> {
        Ok(self.backups()?.make().await?)
    }

    /// Where backups are, and those that are kept, the newest first.
    ///
    /// # Errors
    /// If there is no such place, or it does not answer.
    pub async fn list_backups(&self) -> Result<(String, Vec<Stored>), OperationError> {
        let backups = self.backups()?;
        Ok((backups.location().to_owned(), backups.list().await?))
    }

    fn backups(&self) -> Result<&Backups, OperationError> {
        self.backups.as_ref().ok_or_else(|| {
            OperationError::new(
                ErrorKind::UnsupportedFeature,
                "This master has nowhere to put backups: [backup] in its configuration says where.",
            )
        })
    }
}

impl From<BackupError> for OperationError {
    fn from(error: BackupError) -> Self {
        let kind = match &error {
            BackupError::Store { .. } | BackupError::NotReady(_) => ErrorKind::Unavailable,
            BackupError::WrongSecret | BackupError::Damaged(_) => ErrorKind::Server,
        };
        Self::new(kind, error.to_string())
    }
}
