//! Which volumes a container has, and where on this machine they are: decided before its shim hears of it.

use std::fs;
use std::path::PathBuf;

use barque_runtime::{
    ContainerId, ContainerSpec, MountSource, Volume, VolumeScope, VolumesFrom, is_plain_name,
};

use super::error::CreateError;
use super::layout::{self, Mounted, TaskDir};
use super::machine::Machine;

/// The only driver that there is without Docker.
const LOCAL: &str = "local";

impl Machine {
    /// The volumes of a container: its own, those it takes from others, and those that its image declares at `declared`
    /// paths, unless something is mounted there.
    ///
    /// # Errors
    /// In words: which volume cannot be had, and why.
    pub(super) fn volumes(
        &self,
        spec: &ContainerSpec,
        declared: impl Iterator<Item = String>,
    ) -> Result<Vec<Mounted>, CreateError> {
        let task = self.task_dir(&spec.id.task);
        let mut volumes: Vec<Mounted> = Vec::new();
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
                if !volumes.iter().any(|own| own.destination == volume.destination) {
                    volumes.push(Mounted { read_only, ..volume });
                }
            }
        }
        let in_memory =
            |path: &str| spec.tmpfs.iter().any(|tmpfs| destination(&tmpfs.container_path) == path);
        for (number, path) in declared.enumerate() {
            let path = destination(&path);
            if volumes.iter().any(|own| own.destination == path) || in_memory(&path) {
                continue;
            }
            // No name of a task definition has such a letter.
            let place = task.volume(&format!("~{}~{number}", spec.id.name));
            fs::create_dir_all(&place)
                .map_err(|source| CreateError::CreateVolume { name: path.clone(), source })?;
            add(&mut volumes, place, &path, false, false);
        }
        for (number, volume) in volumes.iter_mut().enumerate() {
            volume.staging = task.staging(&spec.id.name, number);
        }
        Ok(volumes)
    }

    fn volumes_of(&self, spec: &ContainerSpec, from: &VolumesFrom) -> Result<Vec<Mounted>, CreateError> {
        let other = ContainerId { task: spec.id.task.clone(), name: from.container.clone() };
        let record = self.container_record(&other);
        record
            .map(|record| record.volumes)
            .ok_or_else(|| CreateError::MissingSourceContainer(from.container.clone()))
    }

    /// Where a volume is, made if that is asked for.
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
            let place = task.volume(name);
            fs::create_dir_all(&place).map_err(failed)?;
            return Ok(place);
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

/// A path inside a container without a slash at its end.
fn destination(path: &str) -> String {
    match path.trim_end_matches('/') {
        "" => "/".to_owned(),
        path => path.to_owned(),
    }
}

fn add(volumes: &mut Vec<Mounted>, path: PathBuf, place: &str, read_only: bool, is_host: bool) {
    // Our own directory may lie behind a link; what a task names does not any more.
    let path = if is_host { path } else { path.canonicalize().unwrap_or(path) };
    volumes.push(Mounted {
        path,
        destination: destination(place),
        staging: PathBuf::new(),
        read_only,
        make: is_host,
        fill: !is_host,
    });
}
