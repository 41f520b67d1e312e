//! Stages host paths for Docker containers at locations that no container can modify.
//!
//! The Docker Engine resolves a bind source every time it starts a container, and follows symlinks that other
//! containers may have created since the path was validated. To prevent this, the validated path is
//! bind-mounted at a staging path until the task is removed, and Docker receives the staging path. A
//! container label records the original paths, because staging mounts do not survive a reboot.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use barque_host::staging;
use barque_runtime::{
    ContainerId, ContainerSpec, MountSource, RuntimeError, RuntimeErrorKind, TaskKey, Volume, VolumeScope,
    is_plain_name,
};
use bollard::models::ContainerInspectResponse;

use super::engine::{ContainerFilter, Engine};
use super::error::MountError;
use super::{naming, observe, volumes};

/// The staging directory. It has a subdirectory per task, with one per container inside, and a subdirectory
/// for volumes that outlive tasks.
pub(super) struct Mounts {
    /// `None` if the Docker Engine cannot see this process's mounts. It then receives the host paths
    /// directly.
    directory: Option<PathBuf>,
}

impl Mounts {
    /// Detects whether the Docker Engine sees this process's mounts, and restores the staging mounts of
    /// existing containers.
    pub(super) async fn open(engine: &Engine) -> Result<Self, RuntimeError> {
        let directory = engine.config.mount_dir.clone();
        let probed = if engine.shares_mount_namespace().await {
            blocking(move || probe(&directory)).await
        } else {
            Err(MountError::OtherNamespace)
        };
        let directory = probed
            .inspect_err(|reason| tracing::info!(%reason, "host paths cannot be staged; the Docker Engine will follow symlinks in them"))
            .ok();
        let mounts = Self { directory };
        if let Some(directory) = &mounts.directory {
            mounts.restore(engine, directory).await?;
        }
        Ok(mounts)
    }

    /// Restores the staging mounts of containers and volumes after a reboot.
    async fn restore(&self, engine: &Engine, directory: &Path) -> Result<(), RuntimeError> {
        for container in engine.inspect_all(ContainerFilter::All).await? {
            let Some(id) = observe::observed(&container).map(|container| container.id) else { continue };
            if let Err(reason) = self.mount(&id, host_paths_of(&container)).await {
                tracing::warn!(container = %id, %reason, "failed to restore the staging mount of a host path");
            }
        }
        let mut bound = volumes::staged_paths(engine).await?;
        // Agents with a different staging directory restore their own mounts.
        bound.retain(|(_, target)| target.starts_with(directory));
        for (path, target) in bound {
            if let Err(reason) = blocking(move || mount_once(&path, &target)).await {
                tracing::warn!(%reason, "failed to restore the staging mount of a volume");
            }
        }
        Ok(())
    }

    /// Stages a container's host paths and rewrites its mounts to the staging paths. Returns the original,
    /// symlink-free paths in staging order.
    pub(super) async fn stage(
        &self,
        engine: &Engine,
        container: &mut ContainerSpec,
    ) -> Result<Vec<PathBuf>, RuntimeError> {
        for mount in &mut container.mounts {
            if let MountSource::Volume(volume) = &mut mount.source {
                // This label is reserved; users must not set it.
                volume.labels.remove(naming::LABEL_PATHS);
            }
        }
        let Some(directory) = &self.directory else { return Ok(Vec::new()) };
        let mut paths = Vec::new();
        for source in container.mounts.iter_mut().map(|mount| &mut mount.source) {
            let path = match source {
                MountSource::Host(path) => Some(path.clone()),
                MountSource::Volume(volume)
                    if volume.scope == (VolumeScope::Shared { autoprovision: true }) =>
                {
                    self.stage_shared(engine, volume).await?;
                    None
                }
                // The operator created this volume.
                MountSource::Volume(volume) if volume.scope != VolumeScope::Task => None,
                MountSource::Volume(volume) => volume.bound_path().map(Path::to_owned),
            };
            // An ancestor of the staging directory would be mounted inside itself, doubling the mounts each
            // time.
            let Some(path) = path.filter(|path| !directory.starts_with(path)) else { continue };
            let target = staging_path(directory, &container.id, paths.len());
            match source {
                MountSource::Host(path) => *path = target,
                MountSource::Volume(volume) => volume.bind(&target),
            }
            paths.push(path);
        }
        let staging_dir = directory.clone();
        let id = container.id.clone();
        let host_paths = paths.clone();
        let mounted = blocking(move || {
            let mut existing =
                staging_paths(&staging_dir, &id, &host_paths).filter(|(path, _)| path.exists());
            existing.try_for_each(|(path, target)| mount_once(path, &target))
        });
        mounted.await.map_err(|reason| {
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, reason.to_string())
        })?;
        Ok(paths)
    }

    /// Stages a volume that outlives the task, if the Docker Engine has yet to create it. Its staging mount
    /// also outlives the task.
    async fn stage_shared(&self, engine: &Engine, volume: &mut Volume) -> Result<(), RuntimeError> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let Some(path) = volume.bound_path().filter(|path| !directory.starts_with(path)) else {
            return Ok(());
        };
        let path = path.to_owned();
        // The Docker Engine rejects names that are not plain.
        if !is_plain_name(&volume.name) || volumes::exists(engine, &volume.name).await? {
            return Ok(());
        }
        let target = volume_staging_path(directory, &volume.name);
        volume.labels.insert(naming::LABEL_PATHS.to_owned(), path.display().to_string());
        volume.bind(&target);
        // A removed volume of the same name may have left a stale mount.
        let mounted = blocking(move || remount(&path, &target));
        mounted
            .await
            .map_err(|reason| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, reason.to_string()))
    }

    async fn mount(&self, id: &ContainerId, paths: Vec<PathBuf>) -> Result<(), MountError> {
        let Some(directory) = self.directory.clone().filter(|_| !paths.is_empty()) else { return Ok(()) };
        let id = id.clone();
        blocking(move || {
            staging_paths(&directory, &id, &paths).try_for_each(|(path, target)| mount_once(path, &target))
        })
        .await
    }

    /// Restages a container's host paths so that it starts with their current contents. Files are often
    /// replaced by renaming, and paths that were missing at creation are created now. A path that has become
    /// a symlink keeps its previous mount.
    pub(super) async fn refresh(
        &self,
        engine: &Engine,
        id: &ContainerId,
        container: &ContainerInspectResponse,
    ) -> Result<(), RuntimeError> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let failed = |reason: MountError| {
            RuntimeError::new(RuntimeErrorKind::CannotStartContainer, reason.to_string())
        };
        let staging_dir = directory.clone();
        let container_id = id.clone();
        let paths = host_paths_of(container);
        let restaged = blocking(move || {
            let mut replaced = staging_paths(&staging_dir, &container_id, &paths)
                .filter(|(path, target)| staging::is_replaced(path, target));
            replaced.try_for_each(|(path, target)| remount(path, &target))
        });
        restaged.await.map_err(failed)?;
        let sources = container.mounts.iter().flatten().filter_map(|mount| mount.source.as_deref());
        let mut staged = sources.map(Path::new).filter(|source| source.starts_with(directory));
        if staged.all(staging::is_mounted) {
            return Ok(());
        }
        // The mounts may come from other containers of the task. The Docker Engine would create empty
        // directories in their place.
        for other in engine.inspect_all(ContainerFilter::Task(&id.task)).await? {
            if let Some(observed) = observe::observed(&other) {
                self.mount(&observed.id, host_paths_of(&other)).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Removes the staging mount of a shared volume that has been removed, if it has one.
    pub(super) async fn remove_volume(&self, name: &str) -> Result<(), RuntimeError> {
        let Some(directory) = self.directory.as_ref().filter(|_| is_plain_name(name)) else { return Ok(()) };
        let path = volume_staging_path(directory, name);
        let removed =
            blocking(move || staging::unstage(&path).map_err(|source| MountError::Unmount { path, source }));
        removed.await.map_err(|reason| RuntimeError::new(RuntimeErrorKind::Unavailable, reason.to_string()))
    }

    /// Removes the staging mounts of a task whose containers have been removed. The mounted files are not
    /// deleted.
    pub(super) async fn remove(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        let Some(directory) = self.directory.as_ref().map(|directory| directory.join(&task.0)) else {
            return Ok(());
        };
        let removed = blocking(move || {
            let remove_container_dir = |container: PathBuf| {
                entries(&container)?.try_for_each(|target| staging::unstage(&target))?;
                fs::remove_dir(container)
            };
            let removed =
                entries(&directory).and_then(|mut containers| containers.try_for_each(remove_container_dir));
            match removed.and_then(|()| fs::remove_dir(&directory)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    Err(MountError::Unmount { path: directory, source: error })
                }
                Ok(()) | Err(_) => Ok(()),
            }
        });
        removed.await.map_err(|reason| RuntimeError::new(RuntimeErrorKind::Unavailable, reason.to_string()))
    }
}

/// Returns the host paths that a container mounts.
fn host_paths_of(container: &ContainerInspectResponse) -> Vec<PathBuf> {
    let labels = container.config.as_ref().and_then(|config| config.labels.as_ref());
    labels.and_then(naming::parse_host_paths).unwrap_or_default()
}

fn staging_path(directory: &Path, container: &ContainerId, index: usize) -> PathBuf {
    directory.join(&container.task.0).join(&container.name).join(index.to_string())
}

/// Pairs each host path with its staging path.
fn staging_paths<'a>(
    directory: &'a Path,
    container: &'a ContainerId,
    paths: &'a [PathBuf],
) -> impl Iterator<Item = (&'a PathBuf, PathBuf)> {
    paths.iter().enumerate().map(|(index, path)| (path, staging_path(directory, container, index)))
}

fn volume_staging_path(directory: &Path, name: &str) -> PathBuf {
    directory.join("volumes").join(name)
}

fn mount_once(path: &Path, target: &Path) -> Result<(), MountError> {
    if staging::is_mounted(target) { Ok(()) } else { Ok(staging::stage(path, target, true)?) }
}

fn remount(path: &Path, target: &Path) -> Result<(), MountError> {
    staging::unstage(target).map_err(|source| MountError::Unmount { path: target.to_owned(), source })?;
    Ok(staging::stage(path, target, true)?)
}

/// Checks that this process may create mounts, and returns the canonical directory.
fn probe(directory: &Path) -> Result<PathBuf, MountError> {
    let failed = |source: io::Error| MountError::Directory { path: directory.to_owned(), source };
    fs::create_dir_all(directory).map_err(failed)?;
    let directory = directory.canonicalize().map_err(failed)?;
    // Several agents may probe concurrently.
    let suffix = rand::random::<u64>();
    let path = directory.join(format!(".from-{suffix}"));
    let target = directory.join(format!(".to-{suffix}"));
    staging::stage(&path, &target, true)?;
    staging::unstage(&target).and_then(|()| fs::remove_dir(path)).map_err(failed)?;
    Ok(directory)
}

fn entries(directory: &Path) -> io::Result<impl Iterator<Item = PathBuf> + use<>> {
    Ok(fs::read_dir(directory)?.flatten().map(|entry| entry.path()))
}

async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> Result<T, MountError> + Send + 'static,
) -> Result<T, MountError> {
    tokio::task::spawn_blocking(work).await?
}
