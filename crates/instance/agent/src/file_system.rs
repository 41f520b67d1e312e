//! Mounts the directories of EFS file systems on the host, from where any runtime binds them into containers.
//!
//! **Invariants**
//! - A root directory is opened component by component, without following links, and mounted by its descriptor.
//! - The mount points are in a memory file system, so nothing that deletes the agent's data can reach a file system.
//! - Every call that can wait for an NFS server has a thread of its own, so a dead server blocks no other task.

use barque_model::TaskId;
use barque_proto::agent::v1::{NfsDirectory, TaskVolume};
use rustix::fs::{self as rfs, Mode, OFlags};
use rustix::io::Errno;
use rustix::mount::{MountFlags, UnmountFlags};
use std::ffi::CString;
use std::fs::{self, File};
use std::io;
use std::net::{SocketAddr, ToSocketAddrs};
use std::os::fd::{AsRawFd, OwnedFd};
use std::os::unix::fs::DirBuilderExt;
use std::path::{Path, PathBuf};
use tokio::sync::oneshot;

/// The permissions of a new file system's root, as in EFS.
const ROOT_MODE: u32 = 0o755;

/// Where the data of a file system is.
pub(crate) enum Storage {
    /// A directory of this host.
    Local(PathBuf),
    Nfs(NfsDirectory),
}

/// The mount points of all tasks.
#[derive(Clone)]
pub(crate) struct FileSystems {
    root: PathBuf,
}

impl FileSystems {
    /// `private` is a directory in a memory file system that no task may mount.
    pub(crate) fn new(private: &Path) -> Self {
        Self { root: private.join("file-systems") }
    }

    /// Mounts the root directory of a task's volume, unless it is mounted, and returns its path on the host.
    pub(crate) async fn mount(
        &self,
        task: TaskId,
        name: &str,
        storage: Storage,
        volume: TaskVolume,
    ) -> io::Result<PathBuf> {
        let target = self.root.join(task.to_string()).join(name);
        on_own_thread(move || mount(&target, &storage, &volume)).await
    }

    /// Detaches the mounts of a task. It never descends into one.
    pub(crate) fn unmount(&self, task: TaskId) {
        let directory = self.root.join(task.to_string());
        let Ok(entries) = fs::read_dir(&directory) else { return };

        for path in entries.flatten().map(|entry| entry.path()) {
            detach(&path);
            let _ = fs::remove_dir(&path).or_else(|_| fs::remove_file(&path));
        }
        if let Err(error) = fs::remove_dir(directory) {
            tracing::warn!(%error, %task, "failed to remove the mount points of a task");
        }
    }

    /// Removes the directory of a deleted file system from its export.
    pub(crate) async fn delete(&self, directory: NfsDirectory) -> io::Result<()> {
        let staging = self.root.join(format!("{:032x}.export", rand::random::<u128>()));

        on_own_thread(move || {
            with_export(&directory, &staging, |export| {
                match fs::remove_dir_all(export.join(plain(&directory.name)?)) {
                    Err(error) if error.kind() == io::ErrorKind::NotFound => Ok(()),
                    removed => removed,
                }
            })
        })
        .await
    }
}

async fn on_own_thread<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    let (sender, result) = oneshot::channel();
    std::thread::Builder::new().name("file-system".into()).spawn(move || sender.send(work()).ok())?;

    result.await.map_err(io::Error::other)?
}

fn mount(target: &Path, storage: &Storage, volume: &TaskVolume) -> io::Result<PathBuf> {
    // A marker spares a look at the mount itself, which would wait for its server.
    let marker = target.with_extension("mounted");
    if marker.exists() {
        return Ok(target.to_owned());
    }

    match storage {
        Storage::Local(data) => {
            let directory = open_root_directory(File::open(data)?.into(), volume)?;

            // An agent without root cannot mount. Its runtime refuses a path that has become a link since.
            if barque_host::privileges::is_rootless() {
                return fs::read_link(path_of(&directory));
            }
            bind(&directory, target, volume.read_only)?;
        }
        Storage::Nfs(nfs) => with_export(nfs, &target.with_extension("export"), |export| {
            let root =
                open_or_create(&File::open(export)?.into(), plain(&nfs.name)?, Some((None, ROOT_MODE)))?;
            bind(&open_root_directory(root, volume)?, target, volume.read_only)
        })?,
    }

    fs::write(marker, "")?;
    Ok(target.to_owned())
}

/// Mounts an export at `staging` while `work` runs.
fn with_export(
    nfs: &NfsDirectory,
    staging: &Path,
    work: impl FnOnce(&Path) -> io::Result<()>,
) -> io::Result<()> {
    let failed =
        |error: io::Error| io::Error::new(error.kind(), format!("failed to mount {}: {error}", nfs.export));

    // The kernel resolves no names.
    let (host, _) = nfs.export.split_once(":/").ok_or_else(|| failed(io::ErrorKind::InvalidInput.into()))?;
    let addresses = (host.trim_matches(['[', ']']), 0).to_socket_addrs().map_err(failed)?;
    let address =
        addresses.min_by_key(SocketAddr::is_ipv6).ok_or_else(|| failed(io::ErrorKind::NotFound.into()))?;
    let options = CString::new(format!("{},addr={}", nfs.options, address.ip()))?;

    create_mount_point(staging)?;
    let flags = MountFlags::NOSUID | MountFlags::NODEV;
    let mounted = rustix::mount::mount(nfs.export.as_str(), staging, "nfs", flags, options.as_c_str());
    let result = mounted.map_err(|error| failed(error.into())).and_then(|()| work(staging));

    detach(staging);
    let _ = fs::remove_dir(staging);
    result
}

fn open_root_directory(root: OwnedFd, volume: &TaskVolume) -> io::Result<OwnedFd> {
    let creation = volume.creation_owner.map(|owner| (Some((owner.uid, owner.gid)), volume.creation_mode));
    let mut names = volume.root_directory.split('/').filter(|name| !matches!(*name, "" | "."));

    let opened = names.try_fold(root, |parent, name| open_or_create(&parent, plain(name)?, creation));
    opened.map_err(|error| {
        let path = &volume.root_directory;
        io::Error::new(
            error.kind(),
            format!("{path} must be a directory without symbolic links in its path: {error}"),
        )
    })
}

/// Opens a directory. If it is missing, `creation` gives the user, group and permissions of a new one.
fn open_or_create(
    parent: &OwnedFd,
    name: &str,
    creation: Option<(Option<(u32, u32)>, u32)>,
) -> io::Result<OwnedFd> {
    let flags = OFlags::RDONLY | OFlags::DIRECTORY | OFlags::NOFOLLOW | OFlags::CLOEXEC;
    let open = || Ok(rfs::openat(parent, name, flags, Mode::empty())?);

    let Some((owner, mode)) = creation else { return open() };
    match rfs::mkdirat(parent, name, Mode::RWXU) {
        Err(Errno::EXIST) => return open(),
        created => created?,
    }

    let directory = open()?;
    if let Some((user, group)) = owner.filter(|_| rustix::process::geteuid().is_root()) {
        std::os::unix::fs::fchown(&directory, Some(user), Some(group))?;
    }
    rfs::fchmod(&directory, Mode::from_raw_mode(mode))?;
    Ok(directory)
}

fn bind(directory: &OwnedFd, target: &Path, is_read_only: bool) -> io::Result<()> {
    create_mount_point(target)?;
    rustix::mount::mount_bind(path_of(directory), target)?;

    let mut flags = MountFlags::BIND | MountFlags::NOSUID | MountFlags::NODEV;
    flags.set(MountFlags::RDONLY, is_read_only);
    Ok(rustix::mount::mount_remount(target, flags, "")?)
}

/// An interrupted attempt may have left a mount at `path`.
fn create_mount_point(path: &Path) -> io::Result<()> {
    detach(path);
    fs::DirBuilder::new().recursive(true).mode(0o700).create(path)
}

fn detach(path: &Path) {
    while rustix::mount::unmount(path, UnmountFlags::DETACH | UnmountFlags::NOFOLLOW).is_ok() {}
}

fn path_of(directory: &OwnedFd) -> PathBuf {
    format!("/proc/self/fd/{}", directory.as_raw_fd()).into()
}

fn plain(name: &str) -> io::Result<&str> {
    let is_plain = !matches!(name, "" | "." | "..") && !name.contains('/');
    is_plain.then_some(name).ok_or_else(|| io::ErrorKind::InvalidFilename.into())
}

#[cfg(test)]
mod tests {
    use super::*;
    use barque_proto::agent::v1::PosixUser;
    use std::os::unix::fs::PermissionsExt;

    #[test]
    fn root_directories_stay_inside_the_file_system() {
        let host = tempfile::tempdir().unwrap();
        let root = host.path().join("root");
        fs::create_dir_all(root.join("other")).unwrap();
        std::os::unix::fs::symlink("..", root.join("up")).unwrap();
        std::os::unix::fs::symlink("other", root.join("sibling")).unwrap();

        let open = |path: &str, creation_owner: Option<PosixUser>| {
            let volume = TaskVolume {
                root_directory: path.into(),
                creation_owner,
                creation_mode: 0o750,
                ..Default::default()
            };
            open_root_directory(File::open(&root).unwrap().into(), &volume).is_ok()
        };
        let owner = Some(PosixUser::default());

        for path in ["/..", "/other/../../new", "/up", "/up/new", "/sibling"] {
            assert!(!open(path, owner), "{path}");
        }
        assert_eq!(host.path().read_dir().unwrap().count(), 1);

        assert!(!open("/a/b", None));
        assert!(open("/a/b", owner) && open("/a/./b/", None));
        assert_eq!(root.join("a/b").metadata().unwrap().permissions().mode() & 0o777, 0o750);
    }
}
