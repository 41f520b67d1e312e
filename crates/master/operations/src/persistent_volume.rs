//! Operations on [persistent volumes](barque_model::persistent_volume), and the mounts of tasks.

use crate::authorization::Readable;
use crate::{Caller, Consistency, ErrorKind, OperationError, Operations, managed, resolve};
use barque_context::access::{Permission, ResourceType};
use barque_model::persistent_volume::{self, LABEL};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::volume::Volume;
use barque_model::{ClusterName, DesiredStatus, PersistentVolume, Scope, Task, TaskId, VolumeKey};
use barque_proto::agent::v1::task_volume::Storage;
use barque_proto::agent::v1::{GetTaskVolumesResponse, TaskVolume, VolumeCopy};
use barque_state::command::{ChangeVolume, VolumeChange};
use barque_state::{Command, State};
use std::collections::BTreeMap;
use std::sync::Arc;

/// A volume and its current use.
#[derive(Debug, Clone)]
pub struct VolumeView {
    /// The record.
    pub volume: Arc<PersistentVolume>,
    /// The cluster in which it was listed.
    pub cluster: ClusterName,
    /// `ACTIVE`, `DRAINING`, `DISCONNECTED` or `DEREGISTERED`.
    pub home_status: &'static str,
    /// The tasks of that cluster that declare the volume and have not stopped.
    pub tasks: Vec<TaskId>,
}

impl VolumeView {
    fn new(state: &State, cluster: &ClusterName, volume: &Arc<PersistentVolume>) -> Self {
        let home_status = match state.instance(volume.home) {
            None => "DEREGISTERED",
            Some(home) if !home.connected => "DISCONNECTED",
            Some(home) => home.effective_status().as_str(),
        };

        let tasks =
            state.tasks_using(volume).filter(|task| task.cluster == *cluster).map(|task| task.id).collect();
        Self { volume: Arc::clone(volume), cluster: cluster.clone(), home_status, tasks }
    }
}

impl Readable for VolumeView {
    fn read_permissions(&self, _: &Scope) -> Vec<Permission> {
        vec![on_volume("barque:ListVolumes", Some(self.cluster.as_str()), self.volume.key.name())]
    }
}

fn on_volume(action: &'static str, cluster: Option<&str>, name: &str) -> Permission {
    Permission::new(action).in_cluster(cluster).on(ResourceType::Volume, [name])
}

impl Operations {
    /// Lists the volumes of a cluster, the file systems on its instances, and those whose home is deregistered.
    ///
    /// # Errors
    ///
    /// Returns `AccessDeniedException` or `ClusterNotFoundException`.
    pub async fn list_persistent_volumes(
        &self,
        cluster: Option<&str>,
    ) -> Result<Vec<VolumeView>, OperationError> {
        self.authorize(on_volume("barque:ListVolumes", cluster, "")).await?;

        let views = self.read(Consistency::Linearizable, |state| {
            let cluster = &resolve::cluster(state, self.scope(), cluster)?.name;
            let is_listed = |volume: &&Arc<PersistentVolume>| {
                state.instance(volume.home).is_none_or(|home| home.cluster == *cluster)
            };

            let file_systems =
                state.volumes().take_while(|volume| volume.key.cluster().is_none()).filter(is_listed);
            let volumes = state.volumes_of(cluster).chain(file_systems);
            Ok(volumes.map(|volume| VolumeView::new(state, cluster, volume)).collect::<Vec<_>>())
        });

        let mut views = self.only_readable(views.await?).await?;
        views.sort_by(|one, other| one.volume.key.name().cmp(other.volume.key.name()));
        Ok(views)
    }

    /// Makes `instance` the home of a volume. A shared volume of that name on the instance keeps its data.
    ///
    /// # Errors
    ///
    /// Returns `ClientException` if the volume has another home, or an error of [`Operations::create_volume`].
    pub async fn create_persistent_volume(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        name: &str,
        instance: &str,
        mut labels: BTreeMap<String, String>,
    ) -> Result<(), OperationError> {
        let authorized = self.authorize(on_volume("barque:CreateVolume", cluster, name)).await?;
        labels.entry(LABEL.to_owned()).or_insert_with(|| "true".to_owned());
        persistent_volume::validate(name, &labels)?;
        managed::unreserved("shared volume name", name)?;

        let home = authorized.get_instance(cluster, instance, Consistency::Linearizable).await?.instance;
        let key = VolumeKey::Shared { cluster: home.cluster.clone(), name: name.to_owned() };
        let existing =
            self.replica().with_state(|state| state.volume(&key).filter(|it| it.is_provisioned).cloned());

        match existing {
            Some(existing) if existing.home == home.id => return Ok(()),
            // The state machine refuses the command.
            Some(_) => {}
            // A driver creates its volume with the options of the first task.
            None if labels.contains_key(persistent_volume::DRIVER_LABEL) => {}
            None => self.create_volume(caller, home.id, name).await?,
        }

        let change = VolumeChange::Create { home: home.id, labels };
        self.propose(caller, Command::ChangeVolume(ChangeVolume { key, change })).await.map(drop)
    }

    /// Deletes a volume and its data. Succeeds if the volume does not exist. Returns its key.
    ///
    /// # Errors
    ///
    /// Returns `ResourceInUseException` while a task uses the volume, or `TargetNotConnectedException` if its home is
    /// registered but unreachable.
    pub async fn delete_persistent_volume(
        &self,
        caller: &Caller,
        cluster: Option<&str>,
        name: &str,
    ) -> Result<VolumeKey, OperationError> {
        self.authorize(on_volume("barque:DeleteVolume", cluster, name)).await?;
        if name.starts_with("fs-") {
            return Err(OperationError::invalid("Delete a file system with `aws efs delete-file-system`."));
        }

        let key = VolumeKey::Shared { cluster: self.scope().parse_cluster(cluster)?, name: name.to_owned() };
        self.erase_volume(caller, &key).await.map(|()| key)
    }

    /// Authorizes the mounts of a live task, and locates the data of its volumes in the local state.
    ///
    /// # Errors
    ///
    /// Returns an error after which the agent should repeat its request. A refusal is part of the response.
    pub async fn task_volumes(
        &self,
        task: &Task,
        spec: &TaskDefinitionSpec,
    ) -> Result<GetTaskVolumesResponse, OperationError> {
        let refused = |name: &str, cause: &str| {
            let failure_reason =
                format!("ResourceInitializationError: failed to mount the volume {name}: {cause}");
            Ok(GetTaskVolumesResponse { failure_reason, ..Default::default() })
        };

        let mut response = GetTaskVolumesResponse::default();
        for (name, efs) in spec.efs_volumes() {
            let Some(authorizer) = self.mount_authorizer() else {
                return refused(name, "this master has no EFS");
            };

            match authorizer.authorize(self, task, efs).await {
                Ok(volume) => drop(response.volumes.insert(name.to_owned(), volume)),
                Err(error) if matches!(error.kind, ErrorKind::Client | ErrorKind::AccessDenied) => {
                    return refused(name, &error.message);
                }
                Err(error) => return Err(error),
            }
        }

        self.replica().with_state(|state| match locate_copies(state, task, spec, &mut response) {
            Ok(()) => Ok(response),
            Err(volume) => refused(&volume.name, "its current copy is not on this host"),
        })
    }
}

/// Adds the copies and the other users of a task's persistent volumes. Fails with one that it may not use.
fn locate_copies<'a>(
    state: &'a State,
    task: &'a Task,
    spec: &'a TaskDefinitionSpec,
    response: &mut GetTaskVolumesResponse,
) -> Result<(), &'a Volume> {
    let is_active = |task: &Task| task.desired_status == DesiredStatus::Running;

    for (key, declared) in state.persistent_volumes(&task.cluster, spec) {
        // A restore stops the tasks, which must then not start with the new copy on the same host.
        let is_current = |volume: &&Arc<PersistentVolume>| {
            task.instance == Some(volume.home) && state.task(task.id).is_some_and(|task| is_active(task))
        };
        let volume = state.volume(&key).filter(is_current).ok_or(declared)?;

        let may_create = !volume.is_provisioned || !volume.is_copyable();
        let mount: &mut TaskVolume = response.volumes.entry(declared.name.clone()).or_default();
        mount.storage = Some(Storage::Copy(VolumeCopy { name: volume.copy_name(), may_create }));

        let peers = state.tasks_using(volume).filter(|peer| key.cluster().is_some() && is_active(peer));
        response.peers.extend(peers.map(|peer| peer.id.to_string()));
    }
    Ok(())
}
