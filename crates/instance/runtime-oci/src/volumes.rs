//! Resolves a container's volumes to host paths before the create request is sent to its shim.

use std::fs;
use std::path::{Path, PathBuf};

use barque_runtime::{
    ContainerId, ContainerSpec, MountSource, Volume, VolumeScope, VolumesFrom, is_plain_name,
};
use nix::mount::MsFlags;

use super::error::CreateError;
use super::host::Host;
use super::layout::{self, TaskDir, VolumeMount};
use super::local_driver::FileSystem;
use super::shared_volumes::{DATA, OPTIONS, SharedVolumes};

/// The only volume driver available without Docker.
const LOCAL: &str = "local";

/// The flags of a bind mount that restrict access, each with its recursive option in the OCI specification.
const RESTRICTIONS: [(MsFlags, &str); 3] =
    [(MsFlags::MS_NOEXEC, "rnoexec"), (MsFlags::MS_NOSUID, "rnosuid"), (MsFlags::MS_NODEV, "rnodev")];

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
            let mut volume = match &mount.source {
                // The agent's policy has resolved the path.
                MountSource::Host(path) => VolumeMount {
                    create_if_missing: true,
                    populate: false,
                    ..directory(path.clone(), &mount.container_path)
                },
                MountSource::Volume(volume) => self.volume(&task, volume, &mount.container_path)?,
            };
            volume.read_only |= mount.read_only;
            volumes.push(volume);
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
            volumes.push(directory(canonical(&host_path), &path));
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

    /// Returns the mount of a named volume, creating the volume if allowed.
    fn volume(
        &self,
        task: &TaskDir,
        volume: &Volume,
        container_path: &str,
    ) -> Result<VolumeMount, CreateError> {
        let name = &volume.name;
        if !is_plain_name(name) {
            return Err(CreateError::InvalidVolumeName(name.clone()));
        }
        if !matches!(volume.driver.as_str(), "" | LOCAL) {
            return Err(CreateError::UnsupportedVolumeDriver(name.clone()));
        }
        let failed = |source| CreateError::CreateVolume { name: name.clone(), source };
        let VolumeScope::Shared { autoprovision } = volume.scope else {
            let host_path = task.volume(name);
            fs::create_dir_all(&host_path).map_err(failed)?;
            return with_options(volume, directory(canonical(&host_path), container_path), None);
        };
        let shared = SharedVolumes::new(&self.config.root);
        let volume_dir = shared.directory(name);
        let data = volume_dir.join(DATA);
        let options = volume_dir.join(OPTIONS);
        if !data.is_dir() {
            if !autoprovision {
                return Err(CreateError::MissingVolume(name.clone()));
            }
            FileSystem::parse(name, &volume.options)?;
            shared.create(volume).map_err(failed)?;
        }
        // As in Docker, a shared volume keeps the options with which it was created.
        let stored = Volume { options: layout::read_json(&options).unwrap_or_default(), ..volume.clone() };
        // The agent's policy has admitted only the requested options, and may have changed since the volume was
        // created. Stored options must therefore not reach a host path or a server that the request omits.
        let is_tmpfs = stored.options.get("type").is_some_and(|kind| kind == "tmpfs");
        let is_self_contained = stored.options.is_empty() || is_tmpfs && stored.bound_path().is_none();
        if !is_self_contained && stored.options != volume.options {
            return Err(CreateError::VolumeOptionsDiffer(name.clone()));
        }
        with_options(&stored, directory(canonical(&data), container_path), Some(volume_dir.join("users")))
    }
}

/// Applies the driver options of a volume to its mount. See [`FileSystem::users`] for `users`.
fn with_options(
    volume: &Volume,
    mut mount: VolumeMount,
    users: Option<PathBuf>,
) -> Result<VolumeMount, CreateError> {
    let Some(file_system) = FileSystem::parse(&volume.name, &volume.options)? else { return Ok(mount) };
    mount.read_only = file_system.flags().contains(MsFlags::MS_RDONLY);
    // Docker populates a tmpfs too, but unmounts it before the container starts.
    mount.populate = !mount.read_only && (file_system.kind != "tmpfs" || volume.bound_path().is_some());
    match volume.bound_path() {
        Some(path) => {
            path.clone_into(&mut mount.path);
            let requested = RESTRICTIONS.iter().filter(|(flag, _)| file_system.flags().contains(*flag));
            mount.restrictions = requested.map(|(_, option)| (*option).to_owned()).collect();
        }
        None => mount.file_system = Some(FileSystem { users, ..file_system }),
    }
    Ok(mount)
}

/// Removes trailing slashes from a container path.
fn destination(path: &str) -> String {
    match path.trim_end_matches('/') {
        "" => "/".to_owned(),
        path => path.to_owned(),
    }
}

/// Resolves symbolic links, because the runtime's own directory may be behind one.
fn canonical(path: &Path) -> PathBuf {
    path.canonicalize().unwrap_or_else(|_| path.to_owned())
}

/// Returns a writable mount of a directory that is populated from the image.
fn directory(path: PathBuf, container_path: &str) -> VolumeMount {
    VolumeMount {
        path,
        destination: destination(container_path),
        staging: PathBuf::new(),
        read_only: false,
        create_if_missing: false,
        populate: true,
        restrictions: Vec::new(),
        file_system: None,
    }
}
