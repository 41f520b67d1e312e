//! The program that this master is, and another one in its place.
//!
//! ```text
//! update comes in -> examined beside the installed file -> this master ends, and its process begins anew to try the other one out
//!     it reaches the other masters: it is installed, the old file kept as *.previous, and this process becomes it
//!     it does not:                  it is removed, and this process is the master again, as it was
//! ```
//! A process that has been a master holds files and ports until it ends. So it begins anew, the same program in the same process,
//! before anybody else can have them.

use super::config::ServerConfig;
use crate::program::{OWN, Part, TO_TRY, Update, installed_path, version_of};
use barque_operations::OperationError;
use barque_operations::upgrade::Program;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempPath;
use tokio::sync::mpsc;

/// A master reaches the others and has what they have. It may have to read a long log first.
pub(super) const PART: Part =
    Part { outcome: "BARQUE_MASTER_UPDATE", whom: "the other masters", time_max: Duration::from_secs(120) };

/// The installed program of this process.
#[derive(Debug)]
pub(super) struct Installed {
    path: PathBuf,
    /// Why it is not replaced from afar, if it is not.
    obstacle: Option<&'static str>,
    updates: mpsc::Sender<Update>,
}

impl Installed {
    /// That of this process, with the updates that it gets.
    pub(super) fn new(config: &ServerConfig) -> io::Result<(Self, mpsc::Receiver<Update>)> {
        let (updates, receiver) = mpsc::channel(1);
        let obstacle = if !config.operators.updates {
            Some(
                "operators may not update this master: set `updates = true` below `[operators]` in its configuration and start it again, or \
                  replace its program by hand (`barque upgrade --by-hand`)",
            )
        } else if config.encryption.waits_for_somebody() {
            Some(
                "after each start somebody has to type the passphrase of this master: replace its program by hand (`barque upgrade --by-hand`)",
            )
        } else {
            None
        };
        Ok((Self { path: installed_path()?, obstacle, updates }, receiver))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

#[async_trait::async_trait]
impl Program for Installed {
    fn directory(&self) -> Result<&Path, OperationError> {
        match self.obstacle {
            None => Ok(self.path.parent().unwrap_or(Path::new("/"))),
            Some(why) => Err(OperationError::client(why)),
        }
    }

    async fn examine(&self, file: &Path) -> Result<(), OperationError> {
        let version = version_of(file).await;
        version.map(drop).map_err(|error| OperationError::client(error.to_string()))
    }

    fn replace(&self, file: TempPath, update: String) {
        // There is one at a time, and who receives it ends the master.
        let _ = self.updates.try_send(Update { file, id: update });
    }
}

/// The program that this process was begun anew for.
pub(super) fn to_try() -> Option<Update> {
    let told = std::env::var(TO_TRY).ok()?;
    let (id, file) = told.split_once(' ')?;
    // One that was tried is gone.
    let file = Path::new(file).exists().then(|| TempPath::try_from_path(file))?.ok()?;
    Some(Update { file, id: id.to_owned() })
}

/// Begins this process anew, to try the program out. Comes back only if that cannot be.
pub(super) fn begin_to_try(update: Update) -> io::Error {
    let file = match update.file.keep() {
        Ok(file) => file,
        Err(error) => return error.error,
    };
    let mut arguments = std::env::args_os();
    let mut command = Command::new(OWN);
    // By this name it finds where it is installed.
    command.arg0(arguments.next().unwrap_or_default()).args(arguments);
    command.env(TO_TRY, format!("{} {}", update.id, file.display())).exec()
}
