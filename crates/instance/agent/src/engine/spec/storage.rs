//! Converts a container's volumes and tmpfs mounts to the runtime's types.

use barque_model::container_definition::{ContainerDefinition, LinuxParameters};
use barque_model::volume::{DockerVolume, VolumeScope as Scope, VolumeSource};
use barque_model::{TaskDefinition, volume};
use barque_runtime::{
    Mount, MountSource, RuntimeError, RuntimeErrorKind, Tmpfs, Volume, VolumeScope, VolumesFrom,
};

/// Builds a container's mounts, except those of EFS volumes, which the agent provides. Fails for volume types that no
/// runtime supports, which placement never assigns here.
pub(super) fn mounts(
    definition: &TaskDefinition,
    container: &ContainerDefinition,
) -> Result<Vec<Mount>, RuntimeError> {
    let mount = |mount: &barque_model::container_definition::MountPoint| {
        let volume = definition.spec.volumes.iter().find(|volume| volume.name == mount.source_volume);
        let source = volume.and_then(source).ok_or_else(|| {
            let message =
                format!("the type of volume \"{}\" is not supported on this host", mount.source_volume);
            RuntimeError::new(RuntimeErrorKind::CannotCreateContainer, message)
        })?;
        Ok(Mount {
            source,
            container_path: mount.container_path.clone(),
            read_only: mount.read_only == Some(true),
        })
    };

    let is_efs = |name: &str| definition.spec.efs_volumes().any(|(own, _)| own == name);
    container.mount_points.iter().filter(|point| !is_efs(&point.source_volume)).map(mount).collect()
}

fn source(volume: &volume::Volume) -> Option<MountSource> {
    match &volume.source {
        // The sandbox has the size of a volume that is configured at launch.
        VolumeSource::Scratch | VolumeSource::AtLaunch => {
            Some(MountSource::Volume(Volume { name: volume.name.clone(), ..Volume::default() }))
        }
        VolumeSource::Host(path) => Some(MountSource::Host(path.into())),
        VolumeSource::Docker(docker) => Some(MountSource::Volume(docker_volume(&volume.name, docker))),
        VolumeSource::Efs(_) | VolumeSource::FsxWindows(_) | VolumeSource::S3Files(_) => None,
    }
}

fn docker_volume(name: &str, docker: &DockerVolume) -> Volume {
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

/// Returns the containers whose mounts this container inherits.
pub(super) fn volumes_from(container: &ContainerDefinition) -> Vec<VolumesFrom> {
    let from = |from: &barque_model::container_definition::VolumeFrom| VolumesFrom {
        container: from.source_container.clone(),
        read_only: from.read_only == Some(true),
    };
    container.volumes_from.iter().map(from).collect()
}

/// Returns the container's tmpfs mounts.
pub(super) fn tmpfs(linux: &LinuxParameters) -> Vec<Tmpfs> {
    let tmpfs = |tmpfs: &barque_model::container_definition::Tmpfs| Tmpfs {
        container_path: tmpfs.container_path.clone(),
        size_mib: tmpfs.size_mib,
        options: tmpfs.mount_options.clone(),
    };
    linux.tmpfs.iter().map(tmpfs).collect()
}
