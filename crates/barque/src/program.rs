//! The program that this process is, and another one in its place: what agents and masters have in common there.
//!
//! The process stays the same one throughout, so a service manager notices nothing.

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

/// The program that runs, also when another one is installed by now.
pub(crate) const OWN: &str = "/proc/self/exe";
/// Names the program that a master was begun for to try it out: see `server/program.rs`.
pub(crate) const TO_TRY: &str = "BARQUE_PROGRAM_TO_TRY";
/// How long a program may take to say its version.
const VERSION_TIME_MAX: Duration = Duration::from_secs(20);
/// Pause before a program is run again that the kernel still takes for one that is being written: a child of this process, just
/// forked, holds its descriptor for a moment.
const BUSY_PAUSE: Duration = Duration::from_millis(50);
const BUSY_TRIES: u32 = 40;

/// Another program that is to be what this process is.
#[derive(Debug)]
pub(crate) struct Update {
    pub(crate) file: TempPath,
    /// Its id.
    pub(crate) id: String,
}

/// What a process is, and a program has to show that it can be.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Part {
    /// Tells the program that begins how the update went which brought it.
    pub(crate) outcome: &'static str,
    /// Whom it has to reach.
    pub(crate) whom: &'static str,
    /// How long that may take.
    pub(crate) time_max: Duration,
}

impl Part {
    /// How the update went that brought the program which runs; `None` if there was none.
    pub(crate) fn last_update(self) -> Option<String> {
        std::env::var(self.outcome).ok()
    }

    /// Puts the new program where this one is installed, and becomes it; if that fails, begins again as the old one. Comes back only
    /// if neither can be run.
    pub(crate) fn become_new(self, path: &Path, update: &Update) -> io::Error {
        let run = |outcome: String| {
            let mut command = Command::new(path);
            command.args(std::env::args_os().skip(1)).env(self.outcome, outcome).env_remove(TO_TRY).exec()
        };
        let error = match install(path, &update.file) {
            Err(error) => error,
            Ok(()) => {
                let error = run(format!("UPDATED {}", update.id));
                // If there is no old one any more, the new one has to do.
                let _ = barque_files::durable::rename(&previous(path), path);
                error
            }
        };
        // Nobody else would: what is run next knows nothing of it.
        let _ = fs::remove_file(&update.file);
        run(format!("FAILED {} {error}", update.id))
    }
}

/// Makes a file a program and asks it for its version.
///
/// # Errors
/// Why it does not say one.
pub(crate) async fn version_of(file: &Path) -> Result<String, InvalidBinary> {
    fs::set_permissions(file, Permissions::from_mode(0o755))?;
    let said = tokio::time::timeout(VERSION_TIME_MAX, version(file)).await;
    let said = said.map_err(|_| InvalidBinary::Timeout)??;
    let version = said.trim().strip_prefix("barque ").map(str::to_owned);
    version.ok_or(InvalidBinary::UnexpectedOutput(said))
}

/// Whether a file holds the program that runs.
pub(crate) async fn is_own_program(file: &Path) -> bool {
    let other = file.to_owned();
    let is_same = tokio::task::spawn_blocking(move || are_equal(Path::new(OWN), &other)).await;
    matches!(is_same, Ok(Ok(true)))
}

/// Makes a link to this very program in a directory, by which a process is started that others of this machine share it with: an
/// update replaces the link, and not the program of all.
pub(crate) fn link_into(dir: &Path) -> io::Result<PathBuf> {
    fs::create_dir_all(dir)?;
    let link = dir.join("barque");
    remove(&link)?;
    std::os::unix::fs::symlink(std::env::current_exe()?, &link)?;
    Ok(link)
}

/// Where this program is installed: by the path that it was started by, for that may be a link.
pub(crate) fn installed_path() -> io::Result<PathBuf> {
    let started_by =
        std::env::args_os().next().filter(|word: &OsString| word.as_encoded_bytes().contains(&b'/'));
    let started_by = started_by.and_then(|word| std::path::absolute(word).ok());
    started_by.filter(|path| is_own(path)).map_or_else(std::env::current_exe, Ok)
}

/// Whether the file at this path, or the one that it links to, is the program that runs.
fn is_own(path: &Path) -> bool {
    let file = |path: &Path| fs::metadata(path).map(|file| (file.dev(), file.ino())).ok();
    file(path).is_some() && file(path) == file(Path::new(OWN))
}

/// Puts a new program in the place of the one at `path`, where there is one at every moment. The program that runs is kept beside it.
fn install(path: &Path, new: &Path) -> io::Result<()> {
    File::open(new)?.sync_all()?;
    // Somebody else may have installed another one meanwhile.
    if is_own(path) {
        let previous = previous(path);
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

fn previous(path: &Path) -> PathBuf {
    let mut name = path.file_name().unwrap_or_default().to_owned();
    name.push(".previous");
    path.with_file_name(name)
}

async fn version(file: &Path) -> io::Result<String> {
    for _ in 0..BUSY_TRIES {
        let run = tokio::process::Command::new(file).arg("--version").kill_on_drop(true).output().await;
        match run {
            Err(error) if error.kind() == io::ErrorKind::ExecutableFileBusy => {
                tokio::time::sleep(BUSY_PAUSE).await;
            }
            run => return run.map(|run| String::from_utf8_lossy(&run.stdout).into_owned()),
        }
    }
    Err(io::ErrorKind::ExecutableFileBusy.into())
}

fn are_equal(one: &Path, other: &Path) -> io::Result<bool> {
    if fs::metadata(one)?.len() != fs::metadata(other)?.len() {
        return Ok(false);
    }
    Ok(fs::read(one)? == fs::read(other)?)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_link_is_replaced_and_not_what_it_leads_to() {
        let dir = tempfile::tempdir().unwrap();
        let link = link_into(&dir.path().join("agent-1")).unwrap();
        assert_eq!(link_into(&dir.path().join("agent-1")).unwrap(), link, "also when it is there");
        assert!(is_own(&link));
        let new = dir.path().join("new");
        fs::write(&new, "new").unwrap();
        install(&link, &new).unwrap();
        assert_eq!(fs::read_to_string(&link).unwrap(), "new");
        let previous = dir.path().join("agent-1/barque.previous");
        assert!(is_own(&previous));
        // What has been installed by somebody else is not what runs: the program that runs stays.
        fs::write(&new, "newer").unwrap();
        install(&link, &new).unwrap();
        assert!(is_own(&previous) && fs::read_to_string(&link).unwrap() == "newer");
    }
}
