//! What a container writes to, in the runtime's words: volumes, memory.

use barque_model::container_definition::{ContainerDefinition, LinuxParameters};
use barque_model::volume::{DockerVolume, VolumeScope as Scope, VolumeSource};
use barque_model::{TaskDefinition, volume};
use barque_runtime::{
    Mount, MountSource, RuntimeError, RuntimeErrorKind, Tmpfs, Volume, VolumeScope, VolumesFrom,
};

/// What a container mounts. An error for what no runtime does; placement sends nothing like it here.
pub(super) fn mounts(
    definition: &TaskDefinition,
    container: &ContainerDefinition,
) -> Result<Vec<Mount>, RuntimeError> {
    let mount = |mount: &barque_model::container_definition::MountPoint| {
        let volume = definition.spec.volumes.iter().find(|volume| volume.name == mount.source_volume);
        let source = volume.and_then(source).ok_or_else(|| {
            let message = format!("this machine has no volumes like \"{}\"", mount.source_volume);
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        })?;
        Ok(Mount {
            source,
            container_path: mount.container_path.clone(),
            read_only: mount.read_only == Some(true),
        })
    };
    container.mount_points.iter().map(mount).collect()
}

fn source(volume: &volume::Volume) -> Option<MountSource> {
    match &volume.source {
        VolumeSource::Scratch => {
            Some(MountSource::Volume(Volume { name: volume.name.clone(), ..Volume::default() }))
        }
        VolumeSource::Host(path) => Some(MountSource::Host(path.into())),
        VolumeSource::Docker(docker) => Some(MountSource::Volume(named(&volume.name, docker))),
        VolumeSource::Efs(_)
        | VolumeSource::FsxWindows(_)
        | VolumeSource::S3Files(_)
        | VolumeSource::AtLaunch => None,
    }
}

fn named(name: &str, docker: &DockerVolume) -> Volume {
    Volume {
        name: name.to_owned(),
        scope: match docker.scope.unwrap_or(Scope::Task) {
            Scope::Task => VolumeScope::Task,
            Scope::Shared => VolumeScope::Shared { autoprovision: docker.autoprovision == Some(true) },
        },
        driver: docker.driver.clone(),
        options: docker.driver_options.clone(),
        labels: docker.labels.clone(),
    }
}

/// Containers whose mounts it has, too.
pub(super) fn volumes_from(container: &ContainerDefinition) -> Vec<VolumesFrom> {
    let from = |from: &barque_model::container_definition::VolumeFrom| VolumesFrom {
        container: from.source_container.clone(),
        read_only: from.read_only == Some(true),
    };
    container.volumes_from.iter().map(from).collect()
}

/// File systems in memory.
pub(super) fn tmpfs(linux: &LinuxParameters) -> Vec<Tmpfs> {
    let tmpfs = |tmpfs: &barque_model::container_definition::Tmpfs| Tmpfs {
        container_path: tmpfs.container_path.clone(),
        size_mib: tmpfs.size_mib,
        options: tmpfs.mount_options.clone(),
    };
    linux.tmpfs.iter().map(tmpfs).collect()
}
