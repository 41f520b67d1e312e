//! Connects the persistent and EFS volumes of a task to their data, which a master locates.
//!
//! **Invariants**
//! - No container mounts such a volume before a master has confirmed that this host has the current copy.
//! - A copy that has existed is never created again, so lost data stops the task. So does a newer copy.
//! - A task waits for the tasks that it replaces, including those that the masters have given up as lost.

use super::{Shared, TaskView};
use crate::checkpoint::TaskState;
use crate::file_system::Storage;
use crate::task_client::InitializationError;
use barque_model::managed::{NAME_PREFIX, is_node_disk};
use barque_model::persistent_volume::parse_copy_name;
use barque_model::volume::VolumeSource;
use barque_model::{ContainerDefinition, TaskId, TaskStatus};
use barque_proto::agent::v1::task_volume::Storage as Location;
use barque_proto::agent::v1::{GetTaskVolumesResponse, PosixUser, TaskVolume, VolumeCopy};
use barque_runtime::{ContainerSpec, Mount, MountSource, VolumeScope};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::path::PathBuf;
use std::sync::Arc;

/// A task's volumes by name, each with its path on the host if it is a file system.
type Prepared = BTreeMap<String, (TaskVolume, Option<PathBuf>)>;

/// The volumes of the tasks that this process has prepared.
#[derive(Default)]
pub(crate) struct TaskVolumes(Mutex<BTreeMap<TaskId, Arc<Prepared>>>);

impl TaskVolumes {
    /// Returns whether a task may have mounted the runtime's shared volume `copy`.
    pub(crate) fn uses(&self, task: &TaskView, copy: &str) -> bool {
        let spec = &task.state.definition.spec;
        let Some(prepared) = self.0.lock().get(&task.id).cloned() else {
            let (name, _) = parse_copy_name(copy);
            let file_systems = spec.efs_volumes().map(|(_, efs)| efs.file_system_id.as_str());
            return spec.shared_volumes().chain(file_systems).any(|own| own == name);
        };

        let mut plain = spec.shared_volumes().filter(|name| !prepared.contains_key(*name));
        let mut copies = prepared.values().filter_map(|(volume, _)| copy_of(volume));
        plain.any(|name| name == copy) || copies.any(|own| own.name == copy)
    }

    pub(super) fn remove_task(&self, task: TaskId) {
        self.0.lock().remove(&task);
    }
}

fn copy_of(volume: &TaskVolume) -> Option<&VolumeCopy> {
    if let Some(Location::Copy(copy)) = &volume.storage { Some(copy) } else { None }
}

fn failure(volume: &str, cause: impl std::fmt::Display) -> InitializationError {
    InitializationError::Refused(format!(
        "ResourceInitializationError: failed to mount the volume {volume}: {cause}"
    ))
}

/// Locates and mounts the volumes of a task, unless this process has done so.
pub(super) async fn prepare(
    shared: &Shared,
    state: &TaskState,
) -> Result<Arc<Prepared>, InitializationError> {
    let task = state.task.id;
    let spec = &state.definition.spec;
    let has_shared = spec.shared_volumes().any(|name| !name.starts_with(NAME_PREFIX) || is_node_disk(name));
    if !has_shared && spec.efs_volumes().next().is_none() {
        return Ok(Arc::default());
    }
    if let Some(prepared) = shared.task_volumes.0.lock().get(&task) {
        return Ok(Arc::clone(prepared));
    }

    // The response cannot list a task that is placed after it, so only earlier tasks are compared with it.
    let earlier = shared.views.all();
    let response = shared.secrets.masters.volumes(task).await?;
    if !response.failure_reason.is_empty() {
        return Err(InitializationError::Refused(response.failure_reason));
    }
    wait_for_predecessors(shared, task, &earlier, &response).await;

    let mut prepared = Prepared::new();
    for (name, volume) in response.volumes {
        let path = prepare_volume(shared, state, &name, &volume).await?;
        prepared.insert(name, (volume, path));
    }

    let prepared = Arc::new(prepared);
    shared.task_volumes.0.lock().insert(task, Arc::clone(&prepared));
    Ok(prepared)
}

async fn wait_for_predecessors(
    shared: &Shared,
    task: TaskId,
    earlier: &[Arc<TaskView>],
    response: &GetTaskVolumesResponse,
) {
    let is_predecessor = |other: &&Arc<TaskView>| {
        let mut names = other.state.definition.spec.shared_volumes();
        other.id != task
            && names.any(|name| response.volumes.contains_key(name))
            && !response.peers.contains(&other.id.to_string())
    };

    let mut changes = shared.views.subscribe();
    for predecessor in earlier.iter().filter(is_predecessor) {
        while shared.views.get(predecessor.id).is_some_and(|view| view.last_status != TaskStatus::Stopped) {
            // The sender is part of `shared`, so the channel stays open.
            let _ = changes.changed().await;
        }
    }
}

async fn prepare_volume(
    shared: &Shared,
    state: &TaskState,
    name: &str,
    volume: &TaskVolume,
) -> Result<Option<PathBuf>, InitializationError> {
    let declared = state.definition.spec.volumes.iter().find(|declared| declared.name == name);
    let source = &declared.ok_or_else(|| failure(name, "the task does not declare it"))?.source;

    let storage = match (&volume.storage, source) {
        // The runtime creates the volume of a driver with its options, and the data is not on this host's disk.
        (Some(Location::Copy(_)), VolumeSource::Docker(docker))
            if !matches!(docker.driver.as_str(), "" | "local") || !docker.driver_options.is_empty() =>
        {
            return Ok(None);
        }
        (Some(Location::Copy(copy)), VolumeSource::Docker(_)) => {
            return provide_copy(shared, name, copy).await.map(|()| None);
        }
        (Some(Location::Copy(copy)), VolumeSource::Efs(_)) => {
            provide_copy(shared, name, copy).await?;
            let directory = shared.runtime.shared_volume_directory(&copy.name).await;
            Storage::Local(directory.map_err(|error| failure(name, error))?)
        }
        (Some(Location::Nfs(directory)), VolumeSource::Efs(_)) => Storage::Nfs(directory.clone()),
        _ => return Err(failure(name, "this agent does not support its storage")),
    };

    let file_systems =
        shared.file_systems.as_ref().ok_or_else(|| failure(name, "this host has no writable tmpfs"))?;
    let mounted = file_systems.mount(state.task.id, name, storage, volume.clone()).await;
    mounted.map(Some).map_err(|error| failure(name, error))
}

async fn provide_copy(shared: &Shared, name: &str, copy: &VolumeCopy) -> Result<(), InitializationError> {
    let volumes = shared.runtime.shared_volumes().await.map_err(|error| failure(name, error))?;

    // The masters' state has been restored from before a move or a restore of the volume.
    let (volume, generation) = parse_copy_name(&copy.name);
    let is_newer = |(other, later): (&str, u64)| other == volume && later > generation;
    if let Some(newer) = volumes.iter().find(|found| is_newer(parse_copy_name(&found.name))) {
        let cause = format!(
            "this host has the newer copy {0}. Use it with `barque volume restore {volume} --from-copy {0}`, or \
             delete it",
            newer.name
        );
        return Err(failure(name, cause));
    }

    if copy.may_create {
        return shared.runtime.create_shared_volume(&copy.name).await.map_err(|error| failure(name, error));
    }
    if volumes.iter().any(|volume| volume.name == copy.name) {
        return Ok(());
    }
    Err(failure(
        name,
        format_args!(
            "its data, {}, is missing from this host. Run `barque volume restore`, or delete the volume to start empty",
            copy.name
        ),
    ))
}

/// Points a container's mounts at the data, and applies the restrictions of its file systems.
pub(super) async fn attach(
    shared: &Shared,
    state: &TaskState,
    definition: &ContainerDefinition,
    container: &mut ContainerSpec,
) -> Result<(), InitializationError> {
    let prepared = prepare(shared, state).await?;

    for mount in &mut container.mounts {
        if let MountSource::Volume(volume) = &mut mount.source
            && let Some(copy) = prepared.get(&volume.name).and_then(|(located, _)| copy_of(located))
        {
            volume.name.clone_from(&copy.name);
            volume.scope = VolumeScope::Shared { autoprovision: true };
        }
    }

    for point in &definition.mount_points {
        if let Some((volume, Some(path))) = prepared.get(&point.source_volume) {
            container.mounts.push(Mount {
                source: MountSource::Host(path.clone()),
                container_path: point.container_path.clone(),
                read_only: volume.read_only || point.read_only == Some(true),
            });
        }
    }

    let reachable = reachable_volumes(state, definition);
    let mut restricting: Vec<_> =
        prepared.iter().filter(|(name, _)| reachable.contains(name.as_str())).collect();
    restricting.sort_by_key(|(_, (volume, _))| volume.user.is_none());
    restricting.into_iter().try_for_each(|(name, (volume, _))| restrict_user(container, name, volume))
}

/// Returns the names of the volumes that a container mounts itself or inherits.
fn reachable_volumes<'a>(state: &'a TaskState, container: &'a ContainerDefinition) -> BTreeSet<&'a str> {
    let mut sources = vec![container];
    let mut visited = BTreeSet::new();
    let mut names = BTreeSet::new();

    while let Some(source) = sources.pop() {
        if visited.insert(&source.name) {
            let inherited = source.volumes_from.iter().map(|from| &from.source_container);
            sources.extend(inherited.filter_map(|name| state.definition.spec.container(name)));
            names.extend(source.mount_points.iter().map(|point| point.source_volume.as_str()));
        }
    }
    names
}

/// EFS replaces the identity of a client in its server. Without that server, only the process can have the identity.
fn restrict_user(
    container: &mut ContainerSpec,
    name: &str,
    volume: &TaskVolume,
) -> Result<(), InitializationError> {
    if let Some(PosixUser { uid, gid }) = volume.user {
        let required = format!("{uid}:{gid}");
        if !["", &uid.to_string(), &required].contains(&container.user.as_str()) {
            let cause =
                format!("its access point requires the user {required}. Remove the container's `user`");
            return Err(failure(name, cause));
        }
        container.user = required;
    } else if volume.denies_root {
        let uid = container.user.split(':').next().and_then(|uid| uid.parse::<u32>().ok());
        if uid.is_none_or(|uid| uid == 0) {
            let cause = "elasticfilesystem:ClientRootAccess is denied. Set the container's `user` to an ID other than 0";
            return Err(failure(name, cause));
        }
    } else {
        return Ok(());
    }

    let options = &mut container.linux.security_options;
    options.retain(|option| !option.starts_with("no-new-privileges"));
    options.push("no-new-privileges".into());
    Ok(())
}
