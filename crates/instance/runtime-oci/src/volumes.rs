//! Resolves a container's volumes to host paths before the create request is sent to its shim.

use std::fs;
use std::path::PathBuf;

use barque_runtime::{
    ContainerId, ContainerSpec, MountSource, Volume, VolumeScope, VolumesFrom, is_plain_name,
};

use super::error::CreateError;
use super::host::Host;
use super::layout::{self, TaskDir, VolumeMount};

/// The only volume driver available without Docker.
const LOCAL: &str = "local";

impl Host {
    /// Returns the volumes of a container: its own, those from other containers, and anonymous volumes for
    /// the paths that its image declares, unless something else is mounted there.
    ///
    /// # Errors
    ///
    /// Returns an error if a volume is unsupported, missing or cannot be created.
    pub(super) fn volumes(
        &self,
        spec: &ContainerSpec,
        declared: impl Iterator<Item = String>,
    ) -> Result<Vec<VolumeMount>, CreateError> {
        let task = self.task_dir(&spec.id.task);
        let mut volumes: Vec<VolumeMount> = Vec::new();
        for mount in &spec.mounts {
            let (path, is_host) = match &mount.source {
                MountSource::Host(path) => (path.clone(), true),
                MountSource::Volume(volume) => (self.volume(&task, volume)?, false),
            };
            add(&mut volumes, path, &mount.container_path, mount.read_only, is_host);
        }
        for from in &spec.volumes_from {
            for volume in self.volumes_of(spec, from)? {
                let read_only = volume.read_only || from.read_only;
                if !volumes.iter().any(|existing| existing.destination == volume.destination) {
                    volumes.push(VolumeMount { read_only, ..volume });
                }
            }
        }
        let is_tmpfs = |path: &str| spec.tmpfs.iter().any(|tmpfs| destination(&tmpfs.container_path) == path);
        for (number, path) in declared.enumerate() {
            let path = destination(&path);
            if volumes.iter().any(|existing| existing.destination == path) || is_tmpfs(&path) {
                continue;
            }
            // Volume names in task definitions cannot contain `~`, so this cannot collide.
            let host_path = task.volume(&format!("~{}~{number}", spec.id.name));
            fs::create_dir_all(&host_path)
                .map_err(|source| CreateError::CreateVolume { name: path.clone(), source })?;
            add(&mut volumes, host_path, &path, false, false);
        }
        for (number, volume) in volumes.iter_mut().enumerate() {
            volume.staging = task.staging(&spec.id.name, number);
        }
        Ok(volumes)
    }

    fn volumes_of(&self, spec: &ContainerSpec, from: &VolumesFrom) -> Result<Vec<VolumeMount>, CreateError> {
        let other = ContainerId { task: spec.id.task.clone(), name: from.container.clone() };
        let record = self.container_record(&other);
        record
            .map(|record| record.volumes)
            .ok_or_else(|| CreateError::MissingSourceContainer(from.container.clone()))
    }

    /// Returns the host path of a volume, creating it if allowed.
    fn volume(&self, task: &TaskDir, volume: &Volume) -> Result<PathBuf, CreateError> {
        let name = &volume.name;
        if !is_plain_name(name) {
            return Err(CreateError::InvalidVolumeName(name.clone()));
        }
        if !matches!(volume.driver.as_str(), "" | LOCAL) || !volume.options.is_empty() {
            return Err(CreateError::UnsupportedVolumeDriver(name.clone()));
        }
        let failed = |source| CreateError::CreateVolume { name: name.clone(), source };
        let VolumeScope::Shared { autoprovision } = volume.scope else {
            let host_path = task.volume(name);
            fs::create_dir_all(&host_path).map_err(failed)?;
            return Ok(host_path);
        };
        let volume_dir = self.config.root.join("volumes").join(name);
        let data = volume_dir.join("data");
        if !data.is_dir() {
            if !autoprovision {
                return Err(CreateError::MissingVolume(name.clone()));
            }
            fs::create_dir_all(&data).map_err(failed)?;
            layout::write_json(&volume_dir.join("labels.json"), &volume.labels).map_err(failed)?;
        }
        Ok(data)
    }
}

/// Removes trailing slashes from a container path.
fn destination(path: &str) -> String {
    match path.trim_end_matches('/') {
        "" => "/".to_owned(),
        path => path.to_owned(),
    }
}

fn add(volumes: &mut Vec<VolumeMount>, path: PathBuf, container_path: &str, read_only: bool, is_host: bool) {
    // The runtime's own directory may be behind a symlink. Host paths from tasks are already resolved.
    let path = if is_host { path } else { path.canonicalize().unwrap_or(path) };
    volumes.push(VolumeMount {
        path,
        destination: destination(container_path),
        staging: PathBuf::new(),
        read_only,
        create_if_missing: is_host,
        populate: !is_host,
    });
}
