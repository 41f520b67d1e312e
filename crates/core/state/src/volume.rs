//! The records of [persistent volumes](barque_model::persistent_volume), and what they require of placement.

use crate::state::State;
use alloc::collections::{BTreeMap, BTreeSet};
use alloc::format;
use alloc::string::String;
use alloc::sync::Arc;
use barque_model::persistent_volume::{EXCLUSIVE, LABEL, PER_CLUSTER_MAX};
use barque_model::task_definition::TaskDefinitionSpec;
use barque_model::volume::{DockerVolume, Volume, VolumeScope, VolumeSource};
use barque_model::{
    ClusterName, ContainerInstance, DesiredStatus, InstanceId, InstanceStatus, PersistentVolume, Task,
    VolumeConstraint, VolumeKey,
};
use barque_store::Key;

/// The kind of the rows of EFS file systems, whose IDs are those of the file systems.
pub const FILE_SYSTEM_KIND: &str = "elasticfilesystem:file-system";
/// The index in which a file system has an entry if its storage is a persistent volume.
pub const LOCAL_STORAGE_INDEX: &str = "local-storage";

/// The records, with an index by home.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub(crate) struct Volumes {
    by_key: BTreeMap<VolumeKey, Arc<PersistentVolume>>,
    by_home: BTreeMap<InstanceId, BTreeSet<VolumeKey>>,
}

impl Volumes {
    pub(crate) fn put(&mut self, volume: Arc<PersistentVolume>) {
        self.remove(&volume.key);
        self.by_home.entry(volume.home).or_default().insert(volume.key.clone());
        self.by_key.insert(volume.key.clone(), volume);
    }

    pub(crate) fn remove(&mut self, key: &VolumeKey) {
        let Some(volume) = self.by_key.remove(key) else { return };

        let keys = self.by_home.entry(volume.home).or_default();
        keys.remove(key);
        if keys.is_empty() {
            self.by_home.remove(&volume.home);
        }
    }
}

/// Returns the key that a volume of a task definition has in `cluster`, if its type can be persistent.
#[must_use]
pub fn key_of(cluster: &ClusterName, volume: &Volume) -> Option<VolumeKey> {
    if let VolumeSource::Efs(efs) = &volume.source {
        return Some(VolumeKey::FileSystem(efs.file_system_id.clone()));
    }

    let is_shared = docker_of(volume)?.scope == Some(VolumeScope::Shared);
    is_shared.then(|| VolumeKey::Shared { cluster: cluster.clone(), name: volume.name.clone() })
}

pub(crate) fn docker_of(volume: &Volume) -> Option<&DockerVolume> {
    if let VolumeSource::Docker(docker) = &volume.source { Some(docker) } else { None }
}

fn has_exclusive_label(labels: &BTreeMap<String, String>) -> bool {
    labels.get(LABEL).is_some_and(|value| value == EXCLUSIVE)
}

impl State {
    /// Returns the record of a volume.
    #[must_use]
    pub fn volume(&self, key: &VolumeKey) -> Option<&Arc<PersistentVolume>> {
        self.volumes.by_key.get(key)
    }

    /// Returns all records, sorted by key.
    pub fn volumes(&self) -> impl Iterator<Item = &Arc<PersistentVolume>> {
        self.volumes.by_key.values()
    }

    /// Returns the shared volumes of a cluster, sorted by name.
    pub fn volumes_of<'a>(
        &'a self,
        cluster: &'a ClusterName,
    ) -> impl Iterator<Item = &'a Arc<PersistentVolume>> {
        let first = VolumeKey::Shared { cluster: cluster.clone(), name: String::new() };
        let following = self.volumes.by_key.range(first..).map(|(_, volume)| volume);
        following.take_while(move |volume| volume.key.cluster() == Some(cluster))
    }

    /// Returns the volumes whose home is `instance`, sorted by key.
    pub fn volumes_on(&self, instance: InstanceId) -> impl Iterator<Item = &Arc<PersistentVolume>> {
        self.volumes.by_home.get(&instance).into_iter().flatten().filter_map(|key| self.volume(key))
    }

    /// Returns whether an instance is the home of a volume that has been used.
    #[must_use]
    pub fn has_volumes(&self, instance: InstanceId) -> bool {
        self.volumes_on(instance).any(|volume| volume.is_provisioned)
    }

    /// Returns the tasks at a volume's home that declare it and are not STOPPED.
    pub fn tasks_using<'a>(&'a self, volume: &'a PersistentVolume) -> impl Iterator<Item = &'a Arc<Task>> {
        let declares = |task: &Task| self.declaration(task, &volume.key).is_some();
        self.tasks_on(volume.home).filter(move |task| !task.is_stopped() && declares(task))
    }

    /// Returns a task that uses a volume and has not been asked to stop.
    #[must_use]
    pub fn active_user<'a>(&'a self, volume: &'a PersistentVolume) -> Option<&'a Arc<Task>> {
        self.tasks_using(volume).find(|task| task.desired_status == DesiredStatus::Running)
    }

    /// Returns the volumes of a task definition that have a home in `cluster`, or get one with their first task.
    pub fn persistent_volumes<'a>(
        &'a self,
        cluster: &'a ClusterName,
        spec: &'a TaskDefinitionSpec,
    ) -> impl Iterator<Item = (VolumeKey, &'a Volume)> {
        let keyed = spec.volumes.iter().filter_map(|volume| Some((key_of(cluster, volume)?, volume)));
        keyed.filter(|(key, volume)| match key {
            VolumeKey::FileSystem(id) => self.has_local_storage(id),
            VolumeKey::Shared { .. } => {
                docker_of(volume).is_some_and(DockerVolume::is_persistent) || self.volume(key).is_some()
            }
        })
    }

    /// Returns what the persistent volumes of a task definition require of a new task, if it has any.
    #[must_use]
    pub fn volume_constraint(
        &self,
        cluster: &ClusterName,
        spec: &TaskDefinitionSpec,
    ) -> Option<VolumeConstraint> {
        self.volume_constraint_without(cluster, spec, &[])
    }

    /// Returns the [constraint](Self::volume_constraint) that applies once the tasks `leaving` have been asked to stop.
    #[must_use]
    pub fn volume_constraint_without(
        &self,
        cluster: &ClusterName,
        spec: &TaskDefinitionSpec,
        leaving: &[&Task],
    ) -> Option<VolumeConstraint> {
        let volumes = self.persistent_volumes(cluster, spec);
        volumes.map(|(key, volume)| self.constraint_of(&key, volume, leaving)).reduce(combine)
    }

    fn constraint_of(&self, key: &VolumeKey, declared: &Volume, leaving: &[&Task]) -> VolumeConstraint {
        let docker = docker_of(declared);
        let record = self.bound_volume(key);

        let mut labels = docker.map(|docker| &docker.labels).into_iter().chain(record.map(|it| &it.labels));
        let is_exclusive = labels.any(has_exclusive_label);

        let (home, obstacle) = match (record, self.previous_host(key)) {
            (Some(record), _) => (Some((record.home, record.home_name.clone())), self.obstacle(record)),
            (None, Some(instance)) => (Some((instance.id, instance.name.clone())), None),
            (None, None) => (None, self.creation_obstacle(key, docker)),
        };

        // A task that has asked for exclusive use also keeps out those that would share the volume.
        let is_competitor = |task: &Task| {
            let conflicts =
                |theirs| is_exclusive || docker_of(theirs).is_some_and(|it| has_exclusive_label(&it.labels));
            self.declaration(task, key).is_some_and(conflicts)
                && leaving.iter().all(|other| other.id != task.id)
        };
        let obstacle = obstacle.or_else(|| self.exclusive_use(key, home.as_ref()?, is_competitor));
        VolumeConstraint { volume: key.name().into(), home, is_exclusive, obstacle }
    }

    /// Returns a volume's record, unless all tasks that were to create the volume have failed to start.
    pub(crate) fn bound_volume(&self, key: &VolumeKey) -> Option<&Arc<PersistentVolume>> {
        self.volume(key).filter(|volume| {
            volume.is_provisioned || volume.hold.is_some() || self.tasks_using(volume).next().is_some()
        })
    }

    /// Returns the instance on which a volume without a record was last used, before it got the label.
    pub(crate) fn previous_host(&self, key: &VolumeKey) -> Option<&Arc<ContainerInstance>> {
        let cluster = key.cluster().filter(|_| self.bound_volume(key).is_none())?;
        let lacked_label = |task: &Task| {
            self.declaration(task, key).and_then(docker_of).is_some_and(|docker| !docker.is_persistent())
        };

        let users =
            self.tasks_of(cluster).filter(|task| task.times.started_at.is_some() && lacked_label(task));
        self.instance_of(users.max_by_key(|task| task.times.started_at)?)
    }

    fn obstacle(&self, volume: &PersistentVolume) -> Option<String> {
        let name = volume.key.name();
        let host = &volume.home_name;

        if volume.hold_at(self.now()).is_some() {
            return Some(format!("the volume {name} is being moved, restored or deleted"));
        }

        let cause = match self.instance(volume.home) {
            None => "which has been deregistered. Restore a backup with `barque volume restore`".into(),
            Some(home) if !home.connected => {
                "whose agent is not connected. Bring it back, or restore a backup with `barque volume restore`".into()
            }
            Some(home) if home.effective_status() != InstanceStatus::Active => {
                format!("which is {}. Activate it, or run `barque volume move`", home.effective_status())
            }
            Some(_) => return None,
        };
        Some(format!("the volume {name} is on {host}, {cause}"))
    }

    /// Describes an active task on `home` that keeps a new one from a volume.
    fn exclusive_use(
        &self,
        key: &VolumeKey,
        home: &(InstanceId, String),
        is_competitor: impl Fn(&Task) -> bool,
    ) -> Option<String> {
        let (instance, host) = home;
        let name = key.name();

        let is_active = |task: &Task| !task.is_stopped() && task.desired_status == DesiredStatus::Running;
        let task = self.tasks_on(*instance).find(|task| is_active(task) && is_competitor(task))?.id;

        Some(format!(
            "the volume {name} is on {host}, where the task {task} uses it, and exclusive use admits only one task. \
             A service needs a desired count of 1 and a minimumHealthyPercent of 0"
        ))
    }

    fn creation_obstacle(&self, key: &VolumeKey, docker: Option<&DockerVolume>) -> Option<String> {
        let name = key.name();

        if docker.is_some_and(|docker| docker.autoprovision != Some(true)) {
            return Some(format!(
                "the volume {name} does not exist. Set autoprovision, or run `barque volume create --persistent`"
            ));
        }

        let is_full = self.volumes_of(key.cluster()?).nth(PER_CLUSTER_MAX - 1).is_some();
        is_full.then(|| format!("the volume {name} would exceed the cluster's {PER_CLUSTER_MAX} volumes"))
    }

    fn declaration(&self, task: &Task, key: &VolumeKey) -> Option<&Volume> {
        let volumes = &self.task_definition(&task.definition)?.spec.volumes;
        volumes.iter().find(|volume| key_of(&task.cluster, volume).as_ref() == Some(key))
    }

    /// Returns whether an EFS file system exists whose storage is a persistent volume.
    #[must_use]
    pub fn has_local_storage(&self, file_system: &str) -> bool {
        let stored = self.store().get(&Key::new(FILE_SYSTEM_KIND, file_system));
        stored.is_some_and(|stored| stored.row.indexes.iter().any(|entry| entry.name == LOCAL_STORAGE_INDEX))
    }
}

/// Returns the constraint of a task that has both.
fn combine(first: VolumeConstraint, second: VolumeConstraint) -> VolumeConstraint {
    let (first, second) = if first.home.is_some() { (first, second) } else { (second, first) };

    let homes = first.home.as_ref().zip(second.home.as_ref());
    let conflict = homes.filter(|(one, other)| one.0 != other.0).map(|((_, one), (_, other))| {
        format!(
            "the volume {} is on {one}, but {} is on {other}. Move one with `barque volume move`",
            first.volume, second.volume
        )
    });

    VolumeConstraint {
        is_exclusive: first.is_exclusive || second.is_exclusive,
        obstacle: first.obstacle.or(second.obstacle).or(conflict),
        ..first
    }
}
