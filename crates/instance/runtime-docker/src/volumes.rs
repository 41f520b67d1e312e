//! Volumes with names: made before the containers that mount them, removed with the task that they belong to.

use std::collections::HashMap;
use std::path::PathBuf;

use barque_runtime::{
    ContainerSpec, Mount, MountSource, RuntimeError, RuntimeErrorKind, SandboxSpec, TaskKey, Volume,
    VolumeScope,
};
use bollard::models::VolumeCreateRequest;
use bollard::query_parameters::{ListVolumesOptionsBuilder, RemoveVolumeOptions};

use super::engine::Engine;
use super::failure::{failure, status, within};
use super::naming;

const KIND: RuntimeErrorKind = RuntimeErrorKind::CannotCreateContainer;

/// Makes the volumes that a container mounts, unless they are there.
pub(super) async fn make(
    engine: &Engine,
    sandbox: &SandboxSpec,
    spec: &ContainerSpec,
) -> Result<(), RuntimeError> {
    let deadline = engine.config.deadlines.create;
    for mount in &spec.mounts {
        let MountSource::Volume(volume) = &mount.source else { continue };
        let name = name(sandbox, volume);
        if volume.scope == (VolumeScope::Shared { autoprovision: false }) {
            if is_there(engine, &name).await? {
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
        within(deadline, "created", engine.client.create_volume(request))
            .await?
            .map_err(|error| failure(KIND, &error))?;
    }
    Ok(())
}

/// Whether the Engine has a volume of this name.
pub(super) async fn is_there(engine: &Engine, name: &str) -> Result<bool, RuntimeError> {
    match within(engine.config.deadlines.create, "inspected", engine.client.inspect_volume(name)).await? {
        Ok(_) => Ok(true),
        Err(error) if status(&error) == Some(404) => Ok(false),
        Err(error) => Err(failure(KIND, &error)),
    }
}

/// Removes the volumes of a task. Its containers are gone.
pub(super) async fn remove(engine: &Engine, task: &TaskKey) -> Result<(), RuntimeError> {
    let deadline = engine.config.deadlines.remove;
    let failed = |error: &bollard::errors::Error| failure(RuntimeErrorKind::Unavailable, error);
    let labels = [(naming::LABEL_OWNER, engine.config.owner.as_str()), (naming::LABEL_TASK, task.0.as_str())];
    let labels = labels.map(|(key, value)| format!("{key}={value}")).to_vec();
    let options = ListVolumesOptionsBuilder::new().filters(&HashMap::from([("label", labels)])).build();
    let listed = within(deadline, "listed", engine.client.list_volumes(Some(options))).await?;
    for volume in listed.map_err(|error| failed(&error))?.volumes.unwrap_or_default() {
        let call = engine.client.remove_volume(&volume.name, None::<RemoveVolumeOptions>);
        match within(deadline, "removed", call).await? {
            Ok(()) => {}
            Err(error) if status(&error) == Some(404) => {}
            Err(error) => return Err(failed(&error)),
        }
    }
    Ok(())
}

/// Volumes that outlive tasks and bind a path of the machine by a place of ours: the paths and the places.
pub(super) async fn bound(engine: &Engine) -> Result<Vec<(PathBuf, PathBuf)>, RuntimeError> {
    let filters = HashMap::from([("label", vec![naming::LABEL_PATHS.to_owned()])]);
    let options = ListVolumesOptionsBuilder::new().filters(&filters).build();
    let listed = within(engine.config.deadlines.inspect, "listed", engine.client.list_volumes(Some(options)));
    let listed = listed.await?.map_err(|error| failure(RuntimeErrorKind::Unavailable, &error))?;
    let bound = |volume: bollard::models::Volume| {
        let path = volume.labels.get(naming::LABEL_PATHS)?;
        let known = Volume { options: volume.options.into_iter().collect(), ..Volume::default() };
        Some((path.into(), known.bound_path()?.into()))
    };
    Ok(listed.volumes.unwrap_or_default().into_iter().filter_map(bound).collect())
}

/// A mount as the Engine reads it: `source:path[:ro]`.
pub(super) fn bind(sandbox: &SandboxSpec, mount: &Mount) -> Result<String, RuntimeError> {
    let source = match &mount.source {
        MountSource::Host(path) => path.display().to_string(),
        MountSource::Volume(volume) => name(sandbox, volume),
    };
    if let Some(path) = [&source, &mount.container_path].into_iter().find(|path| path.contains(':')) {
        let message = format!("Docker cannot mount {path}: there is a colon in it");
        return Err(RuntimeError::new(KIND, message));
    }
    let access = if mount.read_only { ":ro" } else { "" };
    Ok(format!("{source}:{}{access}", mount.container_path))
}

/// What the Engine knows a volume as: one of a task must not meet another's.
fn name(sandbox: &SandboxSpec, volume: &Volume) -> String {
    match volume.scope {
        VolumeScope::Task => naming::volume_name(sandbox, &volume.name),
        VolumeScope::Shared { .. } => volume.name.clone(),
    }
}
