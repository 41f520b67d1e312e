//! Replaces the running binary. Shared by agents and masters.
//!
//! The new binary is started with `exec`, so the PID does not change and the service manager sees no restart.

pub(crate) mod trial;

use std::ffi::OsString;
use std::fs::{self, File, Permissions};
use std::io;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::os::unix::process::CommandExt;
use std::path::{Path, PathBuf};
use std::process::Command;
use std::time::Duration;
use tempfile::TempPath;

/// An uploaded file is not a Barque binary that runs on this host.
#[derive(Debug, thiserror::Error)]
pub(crate) enum InvalidBinary {
    #[error("the file is not a usable barque binary: failed to run it: {0}")]
    Run(#[from] io::Error),
    #[error("the file is not a usable barque binary: `--version` timed out")]
    Timeout,
    #[error("the file is not a usable barque binary: `--version` printed {0:?}")]
    UnexpectedOutput(String),
}

/// Path of the running binary, valid even after another one has been installed.
pub(crate) const CURRENT_EXE: &str = "/proc/self/exe";
/// Environment variable with the path of the binary that a restarted master must test. See the `server`
/// module.
pub(crate) const TRIAL_BINARY_VARIABLE: &str = "BARQUE_PROGRAM_TO_TRY";
/// Timeout for `--version`.
const VERSION_TIMEOUT: Duration = Duration::from_secs(20);
/// Retry backoff after `ETXTBSY`, which occurs when a freshly forked child briefly holds the file's write
/// descriptor.
const BUSY_RETRY_BACKOFF: Duration = Duration::from_millis(50);
const BUSY_ATTEMPTS_MAX: u32 = 40;

/// A binary that is to replace the running one.
#[derive(Debug)]
pub(crate) struct Update {
    pub(crate) file: TempPath,
    /// Update ID.
    pub(crate) id: String,
}

/// Role-specific parameters of the trial run that a new binary must pass.
#[derive(Debug, Clone, Copy)]
pub(crate) struct TrialRole {
    /// Environment variable that passes the outcome of an update to the binary that is executed next.
    pub(crate) outcome_variable: &'static str,
    /// Peer that the new binary must reach, as used in messages.
    pub(crate) peer: &'static str,
    /// Timeout for reaching the peer.
    pub(crate) timeout: Duration,
}

impl TrialRole {
    /// Returns the outcome of the update that started this binary, or `None` if there was none.
    pub(crate) fn last_update(self) -> Option<String> {
        std::env::var(self.outcome_variable).ok()
    }

    /// Installs the new binary at `path` and executes it, falling back to the old binary on failure. Returns
    /// only if neither can be executed.
    pub(crate) fn install_and_exec(self, path: &Path, update: &Update) -> io::Error {
        let run = |outcome_variable: String| {
            let mut command = Command::new(path);
            command
                .args(std::env::args_os().skip(1))
                .env(self.outcome_variable, outcome_variable)
                .env_remove(TRIAL_BINARY_VARIABLE)
                .exec()
        };
        let error = match install(path, &update.file) {
            Err(error) => error,
            Ok(()) => {
                let error = run(format!("UPDATED {}", update.id));
                // If the old binary no longer exists, the new one stays installed.
                let _ = barque_files::durable::rename(&previous_path(path), path);
                error
            }
        };
        // `exec` runs no destructors, and the next binary does not know about this file.
        let _ = fs::remove_file(&update.file);
        run(format!("FAILED {} {error}", update.id))
    }
}

/// Makes `file` executable and returns the version that it prints.
///
/// # Errors
///
/// Returns an error if the file cannot be executed, times out or does not print a Barque version.
pub(crate) async fn version_of(file: &Path) -> Result<String, InvalidBinary> {
    fs::set_permissions(file, Permissions::from_mode(0o755))?;
    let output = tokio::time::timeout(VERSION_TIMEOUT, version(file)).await;
    let output = output.map_err(|_| InvalidBinary::Timeout)??;
    let version = output.trim().strip_prefix("barque ").map(str::to_owned);
    version.ok_or(InvalidBinary::UnexpectedOutput(output))
}

/// Returns whether `file` has the same contents as the running binary.
pub(crate) async fn matches_running_binary(file: &Path) -> bool {
    let other = file.to_owned();
    let is_same = tokio::task::spawn_blocking(move || are_equal(Path::new(CURRENT_EXE), &other)).await;
    matches!(is_same, Ok(Ok(true)))
}

/// Creates a symlink to the running binary in `dir`. Processes that share a binary are started through such
/// links, so that an update replaces only one process's link.
///
/// # Errors
///
/// Returns an error if the directory or the link cannot be created.
pub fn link_into(dir: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(dir)?;
    let link = dir.join("barque");
    remove(&link)?;
    std::os::unix::fs::symlink(std::env::current_exe()?, &link)?;
    Ok(link)
}

/// Returns the installed path of this binary. Prefers the path that it was invoked by, which may be a
/// symlink.
///
/// # Errors
///
/// Returns an error if the path of the current executable cannot be determined.
pub(crate) fn installed_path() -> io::Result<PathBuf> {
    let invoked_as =
        std::env::args_os().next().filter(|argument: &OsString| argument.as_encoded_bytes().contains(&b'/'));
    let invoked_as = invoked_as.and_then(|argument| std::path::absolute(argument).ok());
    invoked_as.filter(|path| is_running_binary(path)).map_or_else(std::env::current_exe, Ok)
}

/// Returns whether `path`, following symlinks, is the running binary.
fn is_running_binary(path: &Path) -> bool {
    let file = |path: &Path| fs::metadata(path).map(|file| (file.dev(), file.ino())).ok();
    file(path).is_some() && file(path) == file(Path::new(CURRENT_EXE))
}

/// Atomically replaces the binary at `path`, and keeps the running binary as `*.previous`.
fn install(path: &Path, new: &Path) -> io::Result<()> {
    File::open(new)?.sync_all()?;
    // Another binary may have been installed in the meantime.
    if is_running_binary(path) {
        let previous = previous_path(path);
        remove(&previous)?;
        fs::hard_link(path, &previous).or_else(|_| fs::copy(path, &previous).map(drop))?;
    }
    barque_files::durable::rename(new, path)
}

fn remove(path: &Path) -> io::Result<()> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(error),
        Ok(()) | Err(_) => Ok(()),
    }
}

fn previous_path(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".previous");
    path.with_file_name(name)
}

async fn version(file: &Path) -> io::Result<String> {
    for _ in 0..BUSY_ATTEMPTS_MAX {
        let run = tokio::process::Command::new(file).arg("--version").kill_on_drop(true).output().await;
        match run {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                tokio::time::sleep(BUSY_RETRY_BACKOFF).await;
            }
            run => return run.map(|run| String::from_utf8_lossy(&run.stdout).into_owned()),
        }
    }
    Err(io::ErrorKind::ExecutableFileBusy.into())
}

fn are_equal(left: &Path, right: &Path) -> io::Result<bool> {
    if fs::metadata(left)?.len() != fs::metadata(right)?.len() {
        return Ok(false);
    }
    Ok(fs::read(left)? == fs::read(right)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn install_replaces_link_not_target() {
        let dir = tempfile::tempdir().unwrap();
        let link = link_into(&dir.path().join("agent-1")).unwrap();
        assert_eq!(link_into(&dir.path().join("agent-1")).unwrap(), link, "an existing link is replaced");
        assert!(is_running_binary(&link));
        let new = dir.path().join("new");
        fs::write(&new, "new").unwrap();
        install(&link, &new).unwrap();
        assert_eq!(fs::read_to_string(&link).unwrap(), "new");
        let previous = dir.path().join("agent-1/barque.previous");
        assert!(is_running_binary(&previous));
        // The installed file is no longer the running binary, so `*.previous` is not overwritten.
        fs::write(&new, "newer").unwrap();
        install(&link, &new).unwrap();
        assert!(is_running_binary(&previous) && fs::read_to_string(&link).unwrap() == "newer");
    }
}
