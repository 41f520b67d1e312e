//! The files of an installed host.

use super::report;
use super::service::Service;
use barque_daemon::config;
use barque_daemon::error::Error;
use nix::mount::{MntFlags, umount2};
use std::fs::{self, DirBuilder, Permissions};
use std::io::{self, ErrorKind};
use std::os::unix::fs::{DirBuilderExt, PermissionsExt, fchown};
use std::path::{Path, PathBuf};
use toml::Table;

pub(super) use barque_daemon::paths::{RETAINED_DIR, find, retained};

pub(super) const CONFIG_DIR: &str = "/etc/barque";
pub(super) const STATE_DIR: &str = "/var/lib/barque";
pub(super) const CA_FILE: &str = "/etc/barque/authority.pem";
/// Exists if the uninstalled master is no longer a Raft member.
pub(super) const LEFT_MARKER: &str = "/var/lib/barque/uninstalled/left";
/// Prefix of the subdirectories that hold the earlier contents of a data directory.
pub(crate) const PREVIOUS_PREFIX: &str = "previous-";

/// A configuration from an earlier run or a manual installation.
pub(super) struct Stored {
    pub(super) table: Table,
    /// Whether `barque uninstall` has removed the service.
    pub(super) is_uninstalled: bool,
}

impl Stored {
    pub(super) fn read(service: Service) -> Result<Option<Self>, Error> {
        let file = service.config_file();
        let Some(found) = find(file) else { return Ok(None) };
        Ok(Some(Self { table: config::read(&found)?, is_uninstalled: found != file }))
    }

    /// Returns the configuration of a service that is currently installed.
    pub(super) fn installed(service: Service) -> Result<Option<Table>, Error> {
        Ok(Self::read(service)?.filter(|stored| !stored.is_uninstalled).map(|stored| stored.table))
    }
}

/// Returns a function that adds the operation and the path to an I/O error.
pub(super) fn failed_to<'a>(operation: &'a str, path: &'a Path) -> impl Fn(io::Error) -> Error + Copy + 'a {
    move |error| format!("failed to {operation} {}: {error}", path.display()).into()
}

/// Creates a directory with exactly `mode`, whatever the umask. An existing one is left unchanged.
pub(super) fn create_dir(dir: &Path, mode: u32) -> Result<(), Error> {
    if dir.is_dir() {
        return Ok(());
    }
    let created = DirBuilder::new().recursive(true).mode(mode).create(dir);
    created
        .and_then(|()| fs::set_permissions(dir, Permissions::from_mode(mode)))
        .map_err(failed_to("create", dir))
}

/// Atomically replaces a file. `owner` is a user ID and a group ID.
pub(super) fn write(file: &Path, bytes: &[u8], mode: u32, (user, group): (u32, u32)) -> Result<(), Error> {
    let written = barque_files::durable::write_with(file, bytes, |new| {
        fchown(new, Some(user), Some(group))?;
        new.set_permissions(Permissions::from_mode(mode))
    });
    written.map_err(failed_to("write", file))
}

/// Writes a service's configuration, readable by root and `group`. A file with the same settings is left
/// unchanged, so that it keeps its comments. Returns whether the file was written.
pub(super) fn write_config(service: Service, table: &Table, group: u32) -> Result<bool, Error> {
    let file = service.config_file();
    let has_settings = |text: &String| text.parse::<Table>().is_ok_and(|current| current == *table);
    let text = find(file).and_then(|found| fs::read_to_string(found).ok()).filter(has_settings);
    let is_changed = text.is_none() || !file.exists();
    if is_changed {
        let text = text.unwrap_or_else(|| {
            format!("# Run `systemctl restart {}` after changing this file.\n{table}", service.unit())
        });
        write(file, text.as_bytes(), 0o640, (0, group))?;
    }
    remove_file(&retained(file))?;
    Ok(is_changed)
}

/// Moves a file, if it exists, possibly to another file system. Only root can read the result.
pub(super) fn move_file(from: &Path, to: &Path) -> Result<(), Error> {
    match fs::read(from) {
        Ok(bytes) => write(to, &bytes, 0o600, (0, 0)).and_then(|()| remove_file(from)),
        Err(error) if error.kind() == ErrorKind::NotFound => Ok(()),
        Err(error) => Err(failed_to("read", from)(error)),
    }
}

/// Removes a file, if it exists.
pub(super) fn remove_file(file: &Path) -> Result<(), Error> {
    match fs::remove_file(file) {
        Err(error) if error.kind() != ErrorKind::NotFound => Err(failed_to("remove", file)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Returns the entries of a directory, except the one that belongs to its file system.
fn entries(dir: &Path) -> Result<Vec<fs::DirEntry>, Error> {
    let mut entries: Vec<_> = match fs::read_dir(dir) {
        Err(error) if error.kind() == ErrorKind::NotFound => Vec::new(),
        listed => listed.and_then(Iterator::collect).map_err(failed_to("read", dir))?,
    };
    entries.retain(|entry| entry.file_name() != "lost+found");
    Ok(entries)
}

/// Moves the contents of a data directory to a new subdirectory, which it returns. The directory itself
/// stays, because it may be a mount point.
pub(super) fn set_aside(data_dir: &Path) -> Result<PathBuf, Error> {
    let time = jiff::Timestamp::now().strftime("%Y%m%dT%H%M%S%.3fZ");
    let target = data_dir.join(format!("{PREVIOUS_PREFIX}{time}"));
    let entries = entries(data_dir)?;
    create_dir(&target, 0o700)?;
    for entry in
        entries.iter().filter(|entry| !entry.file_name().to_string_lossy().starts_with(PREVIOUS_PREFIX))
    {
        fs::rename(entry.path(), target.join(entry.file_name())).map_err(failed_to("move", &entry.path()))?;
    }
    report(&format!("Moved data that is no longer in use to {}.", target.display()));
    Ok(target)
}

/// Deletes a directory. Mounts below it are detached first, because they may expose other parts of the host.
pub(super) fn remove_dir(dir: &Path) -> Result<(), Error> {
    let Ok(dir) = dir.canonicalize() else { return Ok(()) };
    let mounts = procfs::process::Process::myself()?.mountinfo()?;
    for mount in mounts.iter().rev().map(|mount| &mount.mount_point) {
        // A mount may have vanished with another one that propagates to it.
        if mount.starts_with(&dir) && *mount != dir {
            let _ = umount2(mount, MntFlags::MNT_DETACH);
        }
    }
    let mounts = procfs::process::Process::myself()?.mountinfo()?;
    if let Some(mount) =
        mounts.iter().find(|mount| mount.mount_point.starts_with(&dir) && mount.mount_point != dir)
    {
        return Err(
            format!("failed to unmount {}: unmount it and try again", mount.mount_point.display()).into()
        );
    }
    for entry in entries(&dir)? {
        let path = entry.path();
        let is_dir = entry.file_type().is_ok_and(|kind| kind.is_dir());
        let removed = if is_dir { fs::remove_dir_all(&path) } else { fs::remove_file(&path) };
        removed.map_err(failed_to("remove", &path))?;
    }
    // A mount point stays.
    let _ = fs::remove_dir(&dir);
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn setting_aside_keeps_all_earlier_data() {
        let dir = tempfile::tempdir().unwrap();
        fs::create_dir(dir.path().join("previous-1")).unwrap();
        fs::write(dir.path().join("log"), "entries").unwrap();
        let target = set_aside(dir.path()).unwrap();
        assert_eq!(fs::read_to_string(target.join("log")).unwrap(), "entries");
        assert!(dir.path().join("previous-1").exists() && !dir.path().join("log").exists());
    }
}
