//! Named volumes, created before the containers that mount them and removed with the task that owns them.

use std::collections::HashMap;
use std::path::PathBuf;

use barque_runtime::{
    ContainerSpec, Mount, MountSource, RuntimeError, RuntimeErrorKind, SandboxSpec, TaskKey, Volume,
    VolumeScope,
};
use bollard::models::VolumeCreateRequest;
use bollard::query_parameters::{ListVolumesOptionsBuilder, RemoveVolumeOptions};

use super::engine::Engine;
use super::failure::{failure, status, with_timeout};
use super::naming;

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotCreateContainer;

/// Creates the volumes that a container mounts, unless they exist.
pub(super) async fn create(
    engine: &Engine,
    sandbox: &SandboxSpec,
    spec: &ContainerSpec,
) -> Result<(), RuntimeError> {
    let timeout = engine.config.timeouts.create;
    for mount in &spec.mounts {
        let MountSource::Volume(volume) = &mount.source else { continue };
        let name = name(sandbox, volume);
        if volume.scope == (VolumeScope::Shared { autoprovision: false }) {
            if exists(engine, &name).await? {
                continue;
            }
            let message = format!("the volume {name} does not exist on this host, and autoprovision is off");
            return Err(RuntimeError::new(KIND, message));
        }
        let mut labels: HashMap<String, String> = volume.labels.clone().into_iter().collect();
        if volume.scope == VolumeScope::Task {
            labels.insert(naming::LABEL_OWNER.to_owned(), engine.config.owner.clone());
            labels.insert(naming::LABEL_TASK.to_owned(), sandbox.task.0.clone());
        }
        let request = VolumeCreateRequest {
            name: Some(name),
            driver: Some(volume.driver.clone()).filter(|driver| !driver.is_empty()),
            driver_opts: Some(volume.options.clone().into_iter().collect()),
            labels: Some(labels),
            ..VolumeCreateRequest::default()
        };
        with_timeout(timeout, "created", engine.client.create_volume(request))
            .await?
            .map_err(|error| failure(KIND, &error))?;
    }
    Ok(())
}

/// Returns whether the Docker Engine has a volume with this name.
pub(super) async fn exists(engine: &Engine, name: &str) -> Result<bool, RuntimeError> {
    match with_timeout(engine.config.timeouts.create, "inspected", engine.client.inspect_volume(name)).await?
    {
        Ok(_) => Ok(true),
        Err(error) if status(&error) == Some(404) => Ok(false),
        Err(error) => Err(failure(KIND, &error)),
    }
}

/// Removes the volumes of a task whose containers have been removed.
pub(super) async fn remove(engine: &Engine, task: &TaskKey) -> Result<(), RuntimeError> {
    let timeout = engine.config.timeouts.remove;
    let failed = |error: &bollard::errors::Error| failure(RuntimeErrorKind::Unavailable, error);
    let labels = [(naming::LABEL_OWNER, engine.config.owner.as_str()), (naming::LABEL_TASK, task.0.as_str())];
    let labels = labels.map(|(key, value)| format!("{key}={value}")).to_vec();
    let options = ListVolumesOptionsBuilder::new().filters(&HashMap::from([("label", labels)])).build();
    let listed = with_timeout(timeout, "listed", engine.client.list_volumes(Some(options))).await?;
    for volume in listed.map_err(|error| failed(&error))?.volumes.unwrap_or_default() {
        let call = engine.client.remove_volume(&volume.name, None::<RemoveVolumeOptions>);
        match with_timeout(timeout, "removed", call).await? {
            Ok(()) => {}
            Err(error) if status(&error) == Some(404) => {}
            Err(error) => return Err(failed(&error)),
        }
    }
    Ok(())
}

/// Lists the Docker Engine's named volumes that belong to no task.
pub(super) async fn shared(engine: &Engine) -> Result<Vec<Volume>, RuntimeError> {
    let call = engine.client.list_volumes(Some(ListVolumesOptionsBuilder::new().build()));
    let listed = with_timeout(engine.config.timeouts.inspect, "listed", call).await?;
    let listed = listed.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))?;
    let is_anonymous = |name: &str| name.len() == 64 && name.bytes().all(|byte| byte.is_ascii_hexdigit());
    let named = listed.volumes.unwrap_or_default().into_iter();
    let named =
        named.filter(|volume| !is_anonymous(&volume.name) && !volume.labels.contains_key(naming::LABEL_TASK));
    let convert = |volume: bollard::models::Volume| Volume {
        name: volume.name,
        scope: VolumeScope::Shared { autoprovision: false },
        driver: volume.driver,
        labels: volume.labels.into_iter().collect(),
        ..Volume::default()
    };
    Ok(named.map(convert).collect())
}

/// Creates an empty volume, unless it exists.
pub(super) async fn create_shared(engine: &Engine, name: &str) -> Result<(), RuntimeError> {
    let request = VolumeCreateRequest { name: Some(name.to_owned()), ..VolumeCreateRequest::default() };
    let created =
        with_timeout(engine.config.timeouts.create, "created", engine.client.create_volume(request));
    created.await?.map(drop).map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))
}

/// Returns the directory in which the Docker Engine keeps or mounts a volume.
pub(super) async fn directory(engine: &Engine, name: &str) -> Result<PathBuf, RuntimeError> {
    let call = engine.client.inspect_volume(name);
    let inspected = with_timeout(engine.config.timeouts.inspect, "inspected", call).await?;
    Ok(inspected.map_err(|error| failure(KIND, &error))?.mountpoint.into())
}

/// Removes one of the [`shared`] volumes, if it exists. Returns `false` if a container uses it.
pub(super) async fn remove_shared(engine: &Engine, name: &str) -> Result<bool, RuntimeError> {
    if !shared(engine).await?.iter().any(|volume| volume.name == name) {
        return Ok(true);
    }
    let call = engine.client.remove_volume(name, None::<RemoveVolumeOptions>);
    match with_timeout(engine.config.timeouts.remove, "removed", call).await? {
        Ok(()) => Ok(true),
        Err(error) if status(&error) == Some(404) => Ok(true),
        Err(error) if status(&error) == Some(409) => Ok(false),
        Err(error) => Err(failure(RuntimeErrorKind::Unavailable, &error)),
    }
}

/// Returns the (host path, staging path) pairs of volumes that outlive tasks and bind a staged host path.
pub(super) async fn staged_paths(engine: &Engine) -> Result<Vec<(PathBuf, PathBuf)>, RuntimeError> {
    let filters = HashMap::from([("label", vec![naming::LABEL_PATHS.to_owned()])]);
    let options = ListVolumesOptionsBuilder::new().filters(&filters).build();
    let listed =
        with_timeout(engine.config.timeouts.inspect, "listed", engine.client.list_volumes(Some(options)));
    let listed = listed.await?.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))?;
    let bound = |volume: bollard::models::Volume| {
        let path = volume.labels.get(naming::LABEL_PATHS)?;
        let parsed = Volume { options: volume.options.into_iter().collect(), ..Volume::default() };
        Some((path.into(), parsed.bound_path()?.into()))
    };
    Ok(listed.volumes.unwrap_or_default().into_iter().filter_map(bound).collect())
}

/// Formats a mount in Docker's `source:path[:ro]` syntax.
pub(super) fn bind(sandbox: &SandboxSpec, mount: &Mount) -> Result<String, RuntimeError> {
    let source = match &mount.source {
        MountSource::Host(path) => path.display().to_string(),
        MountSource::Volume(volume) => name(sandbox, volume),
    };
    if let Some(path) = [&source, &mount.container_path].into_iter().find(|path| path.contains(':')) {
        let message = format!("Docker cannot mount {path}: the path contains a colon");
        return Err(RuntimeError::new(KIND, message));
    }
    let access = if mount.read_only { ":ro" } else { "" };
    Ok(format!("{source}:{}{access}", mount.container_path))
}

/// Returns the Docker name of a volume. Task-scoped volumes are namespaced to avoid collisions between tasks.
fn name(sandbox: &SandboxSpec, volume: &Volume) -> String {
    match volume.scope {
        VolumeScope::Task => naming::volume_name(sandbox, &volume.name),
        VolumeScope::Shared { .. } => volume.name.clone(),
    }
}
