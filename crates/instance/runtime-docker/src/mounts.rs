//! Paths of the machine for containers of an Engine, under names that no container can change.
//!
//! An Engine goes by a path each time it starts a container, and follows links that other containers may have put there since the path
//! was looked at. So what was looked at is mounted at a place of ours until its task is gone, and the Engine hears of that place. A
//! container's label says what it is: places do not outlive the machine's next start.

use std::fs;
use std::io;
use std::path::{Path, PathBuf};

use barque_host::staging;
use barque_runtime::{
    ContainerId, ContainerSpec, MountSource, RuntimeError, RuntimeErrorKind, TaskKey, Volume, VolumeScope,
    is_plain_name,
};
use bollard::models::ContainerInspectResponse;

use super::engine::{Engine, Whose};
use super::error::MountError;
use super::{naming, observe, volumes};

/// A directory with one for each task, and in it one for each container; and one for volumes that outlive tasks.
pub(super) struct Mounts {
    /// `None` where the Engine does not see what we mount. There it gets the paths themselves.
    directory: Option<PathBuf>,
}

impl Mounts {
    /// Finds out whether the Engine sees our mounts, and mounts again what the containers that it has are to have.
    pub(super) async fn open(engine: &Engine) -> Result<Self, RuntimeError> {
        let directory = engine.config.mount_dir.clone();
        let found = if engine.sees_our_mounts().await {
            blocking(move || try_out(&directory)).await
        } else {
            Err(MountError::OtherNamespace)
        };
        let directory = found
            .inspect_err(|why| tracing::info!(%why, "a Docker Engine follows links in paths of the machine"))
            .ok();
        let mounts = Self { directory };
        if let Some(directory) = &mounts.directory {
            mounts.renew(engine, directory).await?;
        }
        Ok(mounts)
    }

    /// Mounts again what containers and volumes are to have, after the machine has started.
    async fn renew(&self, engine: &Engine, directory: &Path) -> Result<(), RuntimeError> {
        for container in engine.inspect_all(Whose::All).await? {
            let Some(id) = observe::observed(&container).map(|container| container.id) else { continue };
            if let Err(why) = self.mount(&id, paths_of(&container)).await {
                tracing::warn!(container = %id, %why, "a path of the machine is not what it was");
            }
        }
        let mut bound = volumes::bound(engine).await?;
        // Agents with another directory see to theirs.
        bound.retain(|(_, place)| place.starts_with(directory));
        for (path, place) in bound {
            if let Err(why) = blocking(move || mount_once(&path, &place)).await {
                tracing::warn!(%why, "the path of a volume is not what it was");
            }
        }
        Ok(())
    }

    /// Mounts what a container is to have of the machine, and names the places instead. Answers with the paths, which are without
    /// links, in the order of their places.
    pub(super) async fn stage(
        &self,
        engine: &Engine,
        container: &mut ContainerSpec,
    ) -> Result<Vec<PathBuf>, RuntimeError> {
        for mount in &mut container.mounts {
            if let MountSource::Volume(volume) = &mut mount.source {
                // Ours to say.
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
                // The operator has made it.
                MountSource::Volume(volume) if volume.scope != VolumeScope::Task => None,
                MountSource::Volume(volume) => volume.bound_path().map(Path::to_owned),
            };
            // What holds all places would hold itself, twice as often each time.
            let Some(path) = path.filter(|path| !directory.starts_with(path)) else { continue };
            let place = place(directory, &container.id, paths.len());
            match source {
                MountSource::Host(path) => *path = place,
                MountSource::Volume(volume) => volume.bind(&place),
            }
            paths.push(path);
        }
        let (own, id, known) = (directory.clone(), container.id.clone(), paths.clone());
        let mounted = blocking(move || {
            let mut there = places(&own, &id, &known).filter(|(path, _)| path.exists());
            there.try_for_each(|(path, place)| mount_once(path, &place))
        });
        mounted
            .await
            .map_err(|why| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, why.to_string()))?;
        Ok(paths)
    }

    /// A volume that outlives the task gets a place that does so too, when the Engine makes it.
    async fn stage_shared(&self, engine: &Engine, volume: &mut Volume) -> Result<(), RuntimeError> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let Some(path) = volume.bound_path().filter(|path| !directory.starts_with(path)) else {
            return Ok(());
        };
        let path = path.to_owned();
        // Another name the Engine refuses.
        if !is_plain_name(&volume.name) || volumes::is_there(engine, &volume.name).await? {
            return Ok(());
        }
        let place = place_of_volume(directory, &volume.name);
        volume.labels.insert(naming::LABEL_PATHS.to_owned(), path.display().to_string());
        volume.bind(&place);
        // One of this name may have been removed.
        let mounted = blocking(move || mount_anew(&path, &place));
        mounted
            .await
            .map_err(|why| RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, why.to_string()))
    }

    async fn mount(&self, id: &ContainerId, paths: Vec<PathBuf>) -> Result<(), MountError> {
        let Some(directory) = self.directory.clone().filter(|_| !paths.is_empty()) else { return Ok(()) };
        let id = id.clone();
        blocking(move || {
            places(&directory, &id, &paths).try_for_each(|(path, place)| mount_once(path, &place))
        })
        .await
    }

    /// Sees to it that a container starts with what stands at its paths now: who writes a file anew often puts another one in its place, and
    /// what was not there when the container was made is made now. Where there is a link now, it has what was there.
    pub(super) async fn refresh(
        &self,
        engine: &Engine,
        id: &ContainerId,
        container: &ContainerInspectResponse,
    ) -> Result<(), RuntimeError> {
        let Some(directory) = &self.directory else { return Ok(()) };
        let failed =
            |why: MountError| RuntimeError::new(RuntimeErrorKind::CannotStartContainer, why.to_string());
        let (own, of) = (directory.clone(), id.clone());
        let paths = paths_of(container);
        let renewed = blocking(move || {
            let mut replaced =
                places(&own, &of, &paths).filter(|(path, place)| staging::is_replaced(path, place));
            replaced.try_for_each(|(path, place)| mount_anew(path, &place))
        });
        renewed.await.map_err(failed)?;
        let sources = container.mounts.iter().flatten().filter_map(|mount| mount.source.as_deref());
        let mut ours = sources.map(Path::new).filter(|source| source.starts_with(directory));
        if ours.all(staging::is_mounted) {
            return Ok(());
        }
        // It may have them from others. The Engine would make empty directories.
        for other in engine.inspect_all(Whose::Task(&id.task)).await? {
            if let Some(observed) = observe::observed(&other) {
                self.mount(&observed.id, paths_of(&other)).await.map_err(failed)?;
            }
        }
        Ok(())
    }

    /// Removes all that was mounted for a task, whose containers are gone. No file behind it goes.
    pub(super) async fn remove(&self, task: &TaskKey) -> Result<(), RuntimeError> {
        let Some(directory) = self.directory.as_ref().map(|directory| directory.join(&task.0)) else {
            return Ok(());
        };
        let removed = blocking(move || {
            let each = |container: PathBuf| {
                entries(&container)?.try_for_each(|place| staging::unstage(&place))?;
                fs::remove_dir(container)
            };
            let removed = entries(&directory).and_then(|mut all| all.try_for_each(each));
            match removed.and_then(|()| fs::remove_dir(&directory)) {
                Err(error) if error.kind() != io::ErrorKind::NotFound => {
                    Err(MountError::Unmount { path: directory, source: error })
                }
                Ok(()) | Err(_) => Ok(()),
            }
        });
        removed.await.map_err(|why| RuntimeError::new(RuntimeErrorKind::Unavailable, why.to_string()))
    }
}

/// What a container mounts of the machine.
fn paths_of(container: &ContainerInspectResponse) -> Vec<PathBuf> {
    let labels = container.config.as_ref().and_then(|config| config.labels.as_ref());
    labels.and_then(naming::told_paths).unwrap_or_default()
}

fn place(directory: &Path, container: &ContainerId, number: usize) -> PathBuf {
    directory.join(&container.task.0).join(&container.name).join(number.to_string())
}

/// Each path with its place.
fn places<'a>(
    directory: &'a Path,
    container: &'a ContainerId,
    paths: &'a [PathBuf],
) -> impl Iterator<Item = (&'a PathBuf, PathBuf)> {
    paths.iter().enumerate().map(|(number, path)| (path, place(directory, container, number)))
}

fn place_of_volume(directory: &Path, name: &str) -> PathBuf {
    directory.join("volumes").join(name)
}

fn mount_once(path: &Path, place: &Path) -> Result<(), MountError> {
    if staging::is_mounted(place) { Ok(()) } else { Ok(staging::stage(path, place, true)?) }
}

fn mount_anew(path: &Path, place: &Path) -> Result<(), MountError> {
    staging::unstage(place).map_err(|source| MountError::Unmount { path: place.to_owned(), source })?;
    Ok(staging::stage(path, place, true)?)
}

/// Whether we may mount at all. Answers with the directory as it really is.
fn try_out(directory: &Path) -> Result<PathBuf, MountError> {
    let failed = |source: io::Error| MountError::Directory { path: directory.to_owned(), source };
    fs::create_dir_all(directory).map_err(failed)?;
    let directory = directory.canonicalize().map_err(failed)?;
    // Several agents may begin at once.
    let ours = rand::random::<u64>();
    let (path, place) = (directory.join(format!(".from-{ours}")), directory.join(format!(".to-{ours}")));
    staging::stage(&path, &place, true)?;
    staging::unstage(&place).and_then(|()| fs::remove_dir(path)).map_err(failed)?;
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
