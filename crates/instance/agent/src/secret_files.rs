//! Delivers secrets as files. Each is kept in a memory file system of the host and mounted read-only.
//!
//! **Invariants**
//! - No value is written to a disk.
//! - The files are readable by every user of a container. On the host, their parent admits only the agent's user.
//! - The files of a task outlive the agent, so its containers can restart without a master. They are removed when
//!   the task stops, and read again if a reboot has removed them.

use crate::checkpoint::TaskState;
use crate::file_system::FileSystems;
use crate::task_client::InitializationError;
use crate::task_secrets::TaskSecrets;
use barque_model::container_definition::Secret;
use barque_model::{ContainerDefinition, TaskId};
use barque_runtime::{Mount, MountSource, TaskKey};
use rustix::fs::{Access, StatVfsMountFlags};
use std::fs::{self, Permissions};
use std::io::{self, Write};
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::{Path, PathBuf};

/// Scripts, such as an entry point, must be executable.
const FILE_MODE: u32 = 0o555;

/// The files of all tasks. Its file system is in memory, so no operation blocks.
pub(crate) struct SecretFiles {
    /// `None` if the host has no memory file system that the agent can write to.
    root: Option<PathBuf>,
}

impl SecretFiles {
    /// Selects the directory, which is created on first use. Task IDs are unique, so the agents of one user share it.
    pub(crate) fn detect() -> Self {
        let user = barque_host::privileges::host_user();
        let session = std::env::var_os("XDG_RUNTIME_DIR").map(PathBuf::from);
        let usable = |path: PathBuf| {
            let path = path.canonicalize().ok()?;
            let kind = nix::sys::statfs::statfs(&path).ok()?.filesystem_type();
            let is_writable = rustix::fs::access(&path, Access::WRITE_OK).is_ok();
            (kind == nix::sys::statfs::TMPFS_MAGIC && is_writable).then_some(path)
        };
        // Many distributions mount `/run` with `noexec`, which a bind mount inherits.
        let is_noexec = |path: &PathBuf| {
            rustix::fs::statvfs(path).is_ok_and(|it| it.f_flag.contains(StatVfsMountFlags::NOEXEC))
        };
        let private = ["/run".into(), "/dev".into()].into_iter().chain(session).filter_map(usable);
        // `/dev/shm` is the last resort, because tasks with `ipcMode` `host` mount it.
        let parent = private.min_by_key(is_noexec).or_else(|| usable("/dev/shm".into()));
        Self { root: parent.map(|parent| parent.join(format!(".barque-secrets-{user}"))) }
    }

    /// Returns the directory that holds the files, if this host can deliver any.
    pub(crate) fn root(&self) -> Option<&Path> {
        self.root.as_deref()
    }

    /// Writes those files of a task that do not exist. That includes all containers, because one can inherit the
    /// mounts of another.
    pub(crate) async fn write_missing(
        &self,
        secrets: &TaskSecrets,
        state: &TaskState,
    ) -> Result<(), InitializationError> {
        let task = state.task.id;
        for container in &state.definition.spec.containers {
            for (secret, path) in self.files(task, container)? {
                let failed = |error| {
                    InitializationError::Unusable(format!("failed to store {}: {error}", secret.name))
                };
                self.create_root().map_err(failed)?;
                if !path.is_file() {
                    write(&path, &secrets.bytes(&state.task, &secret.value_from).await?).map_err(failed)?;
                }
            }
        }
        Ok(())
    }

    /// Returns the mounts of a container's files.
    pub(crate) fn mounts(
        &self,
        task: TaskId,
        container: &ContainerDefinition,
    ) -> Result<Vec<Mount>, InitializationError> {
        let mount = |(secret, path): (&Secret, PathBuf)| Mount {
            source: MountSource::Host(path),
            container_path: secret.name.clone(),
            read_only: true,
        };
        Ok(self.files(task, container)?.into_iter().map(mount).collect())
    }

    /// Removes the files of a task that starts no more containers, and the mount points that it has beside them.
    pub(crate) fn remove(&self, task: TaskId) {
        let Some(root) = &self.root else { return };
        FileSystems::new(root).unmount(task);

        if let Err(error) = fs::remove_dir_all(root.join(task.to_string()))
            && error.kind() != io::ErrorKind::NotFound
        {
            tracing::warn!(%error, %task, "failed to remove the secret files of a task");
        }
    }

    /// Pairs a container's secrets that are files with their paths on the host.
    fn files<'a>(
        &self,
        task: TaskId,
        container: &'a ContainerDefinition,
    ) -> Result<Vec<(&'a Secret, PathBuf)>, InitializationError> {
        let locate = |(index, secret): (usize, &'a Secret)| {
            let root = self.root.as_ref().ok_or_else(|| {
                InitializationError::Unusable("this host has no writable tmpfs for secret files".to_owned())
            })?;
            Ok((secret, root.join(task.to_string()).join(&container.name).join(index.to_string())))
        };
        container.secrets.iter().filter(|secret| secret.is_file()).enumerate().map(locate).collect()
    }

    /// Any user can create the directory in `/dev/shm` first, and a runtime may have created it with another mode.
    fn create_root(&self) -> io::Result<()> {
        let Some(root) = &self.root else { return Ok(()) };
        fs::create_dir_all(root)?;
        let metadata = fs::symlink_metadata(root)?;
        if !metadata.is_dir() || metadata.uid() != rustix::process::geteuid().as_raw() {
            return Err(io::Error::other(format!(
                "{} is not a directory of the agent's user",
                root.display()
            )));
        }
        fs::set_permissions(root, Permissions::from_mode(0o700))
    }
}

/// Removes the secret files of a task whose containers were stopped while no agent was running.
pub fn remove_secret_files(task: &TaskKey) {
    if let Ok(task) = task.0.parse() {
        SecretFiles::detect().remove(task);
    }
}

/// Creates a file atomically. Containers of one task start concurrently, so it may have appeared in the meantime.
fn write(path: &Path, value: &[u8]) -> io::Result<()> {
    let directory = path.parent().ok_or(io::ErrorKind::InvalidInput)?;
    fs::create_dir_all(directory)?;
    // After a reboot, a runtime that restores its mounts creates a directory in place of a missing file.
    let _ = fs::remove_dir(path);
    let mut file = tempfile::NamedTempFile::new_in(directory)?;
    file.write_all(value)?;
    file.as_file().set_permissions(Permissions::from_mode(FILE_MODE))?;
    match file.persist_noclobber(path) {
        Err(failure) if failure.error.kind() != io::ErrorKind::AlreadyExists => Err(failure.error),
        Ok(_) | Err(_) => Ok(()),
    }
}
