//! Persistent volumes. A change is announced as an update of the home, whose agent and services it concerns.

use super::change::Change;
use crate::command::{ChangeVolume, VolumeChange};
use crate::entry::Output;
use crate::event::Event;
use crate::rejection::Rejection;
use crate::state::State;
use crate::volume::docker_of;
use alloc::collections::BTreeMap;
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use alloc::vec::Vec;
use barque_model::persistent_volume::{self, PER_CLUSTER_MAX};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::volume::DockerVolume;
use barque_model::{
    ClusterName, InstanceId, InstanceStatus, Invalid, PersistentVolume, Task, VolumeHold, VolumeKey,
};

pub(super) fn change(change: &mut Change<'_>, command: &ChangeVolume) -> Result<Output, Rejection> {
    let state = &*change.state;
    let key = &command.key;
    let find = || state.volume(key).map(|found| PersistentVolume::clone(found));
    let find = || find().ok_or_else(|| refuse(key, "does not exist"));

    let volume = match &command.change {
        VolumeChange::Create { home, labels } => Some(create(state, key, *home, labels)?),
        VolumeChange::Hold(hold) => Some(take_hold(state, find()?, *hold)?),
        VolumeChange::Release { id } => {
            let volume = find()?;
            Some(PersistentVolume { hold: volume.hold.filter(|hold| hold.id != *id), ..volume })
        }
        VolumeChange::Relocate { id, home, is_new_copy } => {
            Some(relocate(state, find()?, *id, *home, *is_new_copy)?)
        }
        VolumeChange::Delete => {
            check_unused(state, &find()?)?;
            None
        }
    };

    replace(change, key, volume);
    Ok(Output::Done)
}

fn create(
    state: &State,
    key: &VolumeKey,
    home: InstanceId,
    labels: &BTreeMap<String, String>,
) -> Result<PersistentVolume, Rejection> {
    if let Some(existing) = state.bound_volume(key) {
        return Err(refuse(key, &format!("already exists on {}", existing.home_name)));
    }
    if let Some(cluster) = key.cluster() {
        persistent_volume::validate(key.name(), labels)?;

        if state.volumes_of(cluster).count() >= PER_CLUSTER_MAX {
            return Err(refuse(key, &format!("would exceed the cluster's {PER_CLUSTER_MAX} volumes")));
        }
    }

    Ok(PersistentVolume {
        key: key.clone(),
        home,
        home_name: host_name(state, key, home)?,
        generation: 0,
        is_provisioned: true,
        labels: labels.clone(),
        hold: None,
    })
}

fn take_hold(
    state: &State,
    volume: PersistentVolume,
    hold: VolumeHold,
) -> Result<PersistentVolume, Rejection> {
    // Tasks may have written since a hold expired, so its holder cannot continue.
    let is_granted = match volume.hold_at(state.now()) {
        Some(current) => current.id == hold.id,
        None => hold.id > volume.generation && volume.hold.is_none_or(|expired| hold.id > expired.id),
    };
    if !is_granted {
        return Err(refuse(&volume.key, "is being changed by another operation. Try again"));
    }

    Ok(PersistentVolume { hold: Some(hold), ..volume })
}

fn relocate(
    state: &State,
    volume: PersistentVolume,
    id: u64,
    home: InstanceId,
    is_new_copy: bool,
) -> Result<PersistentVolume, Rejection> {
    if volume.hold_at(state.now()).is_none_or(|hold| hold.id != id) {
        return Err(refuse(
            &volume.key,
            "stays where it is, because the operation's hold expired. Try again",
        ));
    }
    check_unused(state, &volume)?;

    // Scale-in drains an instance before it terminates it, and may have chosen this one during the copy.
    if state.instance(home).is_some_and(|target| target.status != InstanceStatus::Active) {
        return Err(refuse(&volume.key, "stays where it is, because the target is not ACTIVE"));
    }

    Ok(PersistentVolume {
        home,
        home_name: host_name(state, &volume.key, home)?,
        generation: if is_new_copy { id } else { volume.generation },
        is_provisioned: true,
        hold: None,
        ..volume
    })
}

fn check_unused(state: &State, volume: &PersistentVolume) -> Result<(), Rejection> {
    match state.active_user(volume) {
        Some(task) => Err(refuse(&volume.key, &format!("is used by the task {}. Stop it first", task.id))),
        None => Ok(()),
    }
}

/// Returns the name of an instance that can be the home of a volume.
fn host_name(state: &State, key: &VolumeKey, home: InstanceId) -> Result<String, Rejection> {
    let instance =
        state.instance(home).filter(|it| key.cluster().is_none_or(|cluster| *cluster == it.cluster));
    let instance = instance.ok_or(Rejection::InstanceNotFound(home))?;

    if instance.is_fargate() {
        return Err(refuse(key, "cannot be on a machine that is deleted with its task"));
    }
    Ok(instance.name.clone())
}

fn refuse(key: &VolumeKey, fault: &str) -> Rejection {
    Invalid::client(format!("The volume {} {fault}.", key.name())).into()
}

fn replace(change: &mut Change<'_>, key: &VolumeKey, volume: Option<PersistentVolume>) {
    let old_home = change.state.volume(key).map(|old| old.home);
    let new_home = volume.as_ref().map(|new| new.home).filter(|home| Some(*home) != old_home);

    let volumes = Arc::make_mut(&mut change.state.volumes);
    match volume {
        Some(volume) => volumes.put(Arc::new(volume)),
        None => volumes.remove(key),
    }

    for home in old_home.into_iter().chain(new_home) {
        if change.state.instance(home).is_some() {
            change.emit(Event::InstanceUpdated(home));
        }
    }
}

/// Checks that the persistent volumes of a task allow it to start on `instance`.
pub(super) fn check_placement(
    state: &State,
    cluster: &ClusterName,
    spec: &TaskDefinitionSpec,
    instance: InstanceId,
) -> Result<(), Rejection> {
    match state.volume_constraint(cluster, spec).and_then(|constraint| constraint.failure(instance)) {
        Some(cause) => Err(Invalid::client(format!("The task cannot start, because {cause}.")).into()),
        None => Ok(()),
    }
}

/// Makes the instance of a newly placed task the home of those of its volumes that have none.
pub(super) fn record_homes(change: &mut Change<'_>, task: &Task) {
    let state = &*change.state;
    let Some((definition, home)) = state.task_definition(&task.definition).zip(state.instance_of(task))
    else {
        return;
    };

    let volumes = state.persistent_volumes(&task.cluster, &definition.spec);
    let homeless = volumes.filter(|(key, _)| state.volume(key).is_none_or(|volume| volume.home != home.id));
    let records = homeless.map(|(key, declared)| PersistentVolume {
        home: home.id,
        home_name: home.name.clone(),
        generation: 0,
        is_provisioned: state.previous_host(&key).is_some(),
        labels: docker_of(declared).map(DockerVolume::recorded_labels).unwrap_or_default(),
        hold: None,
        key,
    });

    for record in records.collect::<Vec<_>>() {
        replace(change, &record.key.clone(), Some(record));
    }
}

/// Records that the volumes of a task exist, because one of its containers has run.
pub(super) fn mark_provisioned(change: &mut Change<'_>, task: &Task) {
    let state = &*change.state;
    let Some(definition) = state.task_definition(&task.definition) else { return };

    let volumes =
        state.persistent_volumes(&task.cluster, &definition.spec).filter_map(|(key, _)| state.volume(&key));
    let new = volumes.filter(|volume| !volume.is_provisioned && task.instance == Some(volume.home));
    let records =
        new.map(|volume| PersistentVolume { is_provisioned: true, ..PersistentVolume::clone(volume) });

    for record in records.collect::<Vec<_>>() {
        replace(change, &record.key.clone(), Some(record));
    }
}

/// Checks that an instance is the home of no volume.
pub(super) fn check_no_volumes(state: &State, instance: InstanceId) -> Result<(), Rejection> {
    const NAMES_MAX: usize = 10;

    let volumes = state.volumes_on(instance).filter(|volume| volume.is_provisioned);
    let names: Vec<&str> = volumes.map(|volume| volume.key.name()).take(NAMES_MAX).collect();
    if names.is_empty() {
        return Ok(());
    }

    Err(Invalid::parameter(format!(
        "The container instance has the only copy of these volumes: {}. Move them with `barque volume move`, or \
         deregister the instance with force.",
        names.join(", ")
    ))
    .into())
}
