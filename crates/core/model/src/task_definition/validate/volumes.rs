//! Validation of volumes and the mount points that refer to them.

use crate::container_definition::ContainerDefinition;
use crate::error::Invalid;
use crate::task_definition::TaskDefinitionSpec;
use crate::volume::{DockerVolume, EfsVolume, Volume, VolumeScope, VolumeSource};
use crate::{id, persistent_volume};
use alloc::collections::BTreeSet;
use alloc::format;
use alloc::string::String;

pub(super) fn check(spec: &TaskDefinitionSpec) -> Result<(), Invalid> {
    let mut names = BTreeSet::new();
    for volume in &spec.volumes {
        if !id::is_name(&volume.name) {
            return Err(Invalid::client(format!(
                "Invalid volume name '{}': up to 255 letters, digits, hyphens and underscores.",
                volume.name
            )));
        }
        if !names.insert(volume.name.as_str()) {
            return Err(Invalid::client(format!("Duplicate volume name: '{}'.", volume.name)));
        }
        source(volume)?;
    }
    for container in &spec.containers {
        mounts(&names, container)?;
        check_volumes_from(spec, container)?;
    }
    let is_mounted = |volume: &&Volume| {
        let mut mounts = spec.containers.iter().flat_map(|container| &container.mount_points);
        mounts.any(|mount| mount.source_volume == volume.name)
    };
    let at_launch = spec.volumes.iter().filter(|volume| volume.source == VolumeSource::AtLaunch);
    match at_launch.filter(|volume| !is_mounted(volume)).map(|volume| volume.name.as_str()).next() {
        Some(name) => {
            Err(Invalid::client(format!("Volumes [{name}] are not referenced by any of the containers.")))
        }
        None => Ok(()),
    }
}

fn mounts(volumes: &BTreeSet<&str>, container: &ContainerDefinition) -> Result<(), Invalid> {
    let mut paths = BTreeSet::new();
    for mount in &container.mount_points {
        if !volumes.contains(mount.source_volume.as_str()) {
            return Err(Invalid::client(format!("Unknown volume '{}'.", mount.source_volume)));
        }
        // Windows paths start with a drive letter.
        let path = mount.container_path.trim_end_matches('/');
        let is_absolute = mount.container_path.starts_with('/') || path.get(1..2) == Some(":");
        if path.is_empty() || !is_absolute || path.split('/').any(|part| part == "..") {
            return Err(Invalid::client(format!(
                "Invalid 'mountPoints' setting for container '{}': '{}' is not an absolute path below \
                 the root directory.",
                container.name, mount.container_path
            )));
        }
        if !paths.insert(path) {
            return Err(Invalid::client(format!(
                "Invalid 'mountPoints' setting for container '{}': '{path}' is used twice.",
                container.name
            )));
        }
    }
    Ok(())
}

/// Checks that each source container exists and that the `volumesFrom` references form no cycle.
fn check_volumes_from(spec: &TaskDefinitionSpec, container: &ContainerDefinition) -> Result<(), Invalid> {
    for from in &container.volumes_from {
        let source = &from.source_container;
        if *source == container.name || spec.container(source).is_none() {
            return Err(Invalid::client(format!(
                "Invalid 'volumesFrom' setting. Unknown container: '{source}'."
            )));
        }
        // One step per container is enough to reach every transitive source.
        let mut reached: BTreeSet<&str> = BTreeSet::from([source.as_str()]);
        for _ in &spec.containers {
            let next = spec.containers.iter().filter(|other| reached.contains(other.name.as_str()));
            let next: BTreeSet<&str> = next
                .flat_map(|other| &other.volumes_from)
                .map(|from| from.source_container.as_str())
                .collect();
            reached.extend(next);
        }
        if reached.contains(container.name.as_str()) {
            return Err(Invalid::client("Invalid 'volumesFrom' setting. Containers must not form a cycle."));
        }
    }
    Ok(())
}

fn source(volume: &Volume) -> Result<(), Invalid> {
    match &volume.source {
        VolumeSource::Host(path) => check_host_path(&volume.name, path),
        VolumeSource::Docker(docker) => check_docker_volume(&volume.name, docker),
        VolumeSource::Efs(efs) => check_efs_volume(efs),
        VolumeSource::Scratch
        | VolumeSource::FsxWindows(_)
        | VolumeSource::S3Files(_)
        | VolumeSource::AtLaunch => Ok(()),
    }
}

fn check_host_path(name: &str, path: &str) -> Result<(), Invalid> {
    let is_absolute = path.starts_with('/') || path.get(1..2) == Some(":");
    if !is_absolute || path.split(['/', '\\']).any(|part| part == "..") {
        return Err(Invalid::client(format!(
            "Invalid 'sourcePath' of volume '{name}': '{path}' must be an absolute path without '..'."
        )));
    }
    Ok(())
}

fn check_docker_volume(name: &str, docker: &DockerVolume) -> Result<(), Invalid> {
    if docker.autoprovision.is_some() && docker.scope != Some(VolumeScope::Shared) {
        return Err(Invalid::client(format!(
            "Invalid 'dockerVolumeConfiguration' of volume '{name}': autoprovision is only for the scope 'shared'."
        )));
    }
    if docker.is_persistent() {
        return persistent_volume::validate(name, &docker.recorded_labels());
    }
    if docker.labels.contains_key(persistent_volume::LABEL) {
        return Err(Invalid::client(format!(
            "Invalid 'dockerVolumeConfiguration' of volume '{name}': the label barque.persistent requires the scope \
             'shared'."
        )));
    }
    Ok(())
}

fn check_efs_volume(efs: &EfsVolume) -> Result<(), Invalid> {
    let is_encrypted = efs.transit_encryption == Some(true);
    let reject = |message: &str| Err(Invalid::client(String::from(message)));
    if !efs.access_point_id.is_empty() && !matches!(efs.root_directory.as_str(), "" | "/") {
        return reject(
            "When using an EFS access point, the root directory must either be set to \"/\" or be omitted.",
        );
    }
    if efs.iam == Some(true) && !is_encrypted {
        return reject("EFS IAM authorization requires TransitEncryption to be enabled.");
    }
    if efs.transit_encryption_port.is_some() && !is_encrypted {
        return reject("TransitEncryptionPort requires that TransitEncryption is enabled.");
    }
    Ok(())
}
