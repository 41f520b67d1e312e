//! Self-update of the master's binary.
//!
//! 1. The master validates the new binary, which is staged next to the installed one.
//! 2. The master stops, re-executes itself and starts the new binary for a trial run.
//! 3. If the trial run reaches the other masters, this process installs and executes the new binary, and
//!    keeps the old one as `*.previous`. Otherwise it removes the new binary and resumes as the master.
//!
//! A process that has run a master holds its files and ports until it exits. Re-executing the current binary
//! releases them for the trial.

use super::config::ServerConfig;
use crate::self_update::{CURRENT_EXE, TRIAL_BINARY_VARIABLE, TrialRole, Update, installed_path, version_of};
use barque_operations::OperationError;
use barque_operations::upgrade::MasterBinary;
use std::ffi::CString;
use std::io;
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempPath;
use tokio::sync::mpsc;

/// Trial parameters for a master, which passes by catching up with the other masters. It may have to replay a
/// long log first.
pub(super) const TRIAL_ROLE: TrialRole = TrialRole {
    outcome_variable: "BARQUE_MASTER_UPDATE",
    peer: "the other masters",
    timeout: Duration::from_secs(120),
};

/// The installed binary of this process.
#[derive(Debug)]
pub(super) struct InstalledBinary {
    path: PathBuf,
    /// Reason why remote updates are not possible, if any.
    blocked_reason: Option<&'static str>,
    updates: mpsc::Sender<Update>,
}

impl InstalledBinary {
    /// Returns the installed binary and a receiver for its updates.
    pub(super) fn new(config: &ServerConfig) -> io::Result<(Self, mpsc::Receiver<Update>)> {
        let (updates, receiver) = mpsc::channel(1);
        let blocked_reason = if !config.operators.updates {
            Some(
                "operators may not update this master: set `updates = true` under `[operators]` in \
                 its configuration and restart it, or replace its binary manually (`barque upgrade \
                 --by-hand`)",
            )
        } else if config.encryption.needs_manual_unlock() {
            Some(
                "this master needs its passphrase after each restart: replace its binary manually \
                 (`barque upgrade --by-hand`)",
            )
        } else {
            None
        };
        Ok((Self { path: installed_path()?, blocked_reason, updates }, receiver))
    }

    pub(super) fn path(&self) -> &Path {
        &self.path
    }
}

#[async_trait::async_trait]
impl MasterBinary for InstalledBinary {
    fn directory(&self) -> Result<&Path, OperationError> {
        match self.blocked_reason {
            None => Ok(self.path.parent().unwrap_or(Path::new("/"))),
            Some(reason) => Err(OperationError::client(reason)),
        }
    }

    async fn verify(&self, file: &Path) -> Result<(), OperationError> {
        let version = version_of(file).await;
        version.map(drop).map_err(|error| OperationError::client(error.to_string()))
    }

    fn replace(&self, file: TempPath, update: String) {
        // Only one update is pending at a time, and receiving it stops the master.
        let _ = self.updates.try_send(Update { file, id: update });
    }
}

/// Returns the update that this process was re-executed to test, if any.
pub(super) fn pending_trial() -> Option<Update> {
    let value = std::env::var(TRIAL_BINARY_VARIABLE).ok()?;
    let (id, file) = value.split_once(' ')?;
    // The file is removed after its trial.
    let file = Path::new(file).exists().then(|| TempPath::try_from_path(file))?.ok()?;
    Some(Update { file, id: id.to_owned() })
}

/// Re-executes the current binary to run the trial of `update`. Returns only on failure.
pub(super) fn reexec_for_trial(update: Update) -> io::Error {
    let file = match update.file.keep() {
        Ok(file) => file,
        Err(error) => return error.error,
    };
    own_command().env(TRIAL_BINARY_VARIABLE, format!("{} {}", update.id, file.display())).exec()
}

/// Re-executes the current binary, even if a package has replaced the installed one. Returns only on failure.
pub(super) fn reexec() -> io::Error {
    own_command().exec()
}

/// Names the process after `argv[0]`, because the kernel calls a re-executed one `exe`.
pub(super) fn restore_process_name() {
    let path = PathBuf::from(std::env::args_os().next().unwrap_or_default());
    if let Some(Ok(name)) = path.file_name().map(|name| CString::new(name.as_encoded_bytes())) {
        // The name only helps operators to find the process.
        let _ = nix::sys::prctl::set_name(&name);
    }
}

fn own_command() -> Command {
    let mut arguments = std::env::args_os();
    let mut command = Command::new(CURRENT_EXE);
    // `argv[0]` is preserved because the binary derives its installed path from it.
    command.arg0(arguments.next().unwrap_or_default()).args(arguments);
    command
}
