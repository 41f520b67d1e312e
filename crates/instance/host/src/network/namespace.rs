//! Network namespaces that outlive the agent. As with `ip netns`, a bind mount keeps each alive.

use std::fs::{self, File};
use std::io;
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::statfs::{FsType, fstatfs};

use crate::NetworkError;
use crate::netns;

/// `NSFS_MAGIC`, the file system type of namespace files.
const NSFS_MAGIC: FsType = FsType(0x6e73_6673);
/// The network namespace of the calling thread.
pub(super) const THREAD_NETNS: &str = "/proc/thread-self/ns/net";
/// Suffix of the files that namespaces are mounted on.
const SUFFIX: &str = ".netns";

/// A handle to a namespace, which may not exist yet.
#[derive(Debug, Clone)]
pub(super) struct Namespace {
    pub(super) path: PathBuf,
}

impl Namespace {
    /// Returns the handle for `name`. All processes on this host that use the same directory share the
    /// namespace.
    pub(super) fn new(dir: &Path, name: &str) -> Self {
        Self { path: dir.join(format!("{name}{SUFFIX}")) }
    }

    /// Returns the names of the namespaces in a directory.
    pub(super) fn list(dir: &Path) -> Vec<String> {
        let entries = fs::read_dir(dir).into_iter().flatten().flatten();
        entries
            .filter_map(|entry| Some(entry.file_name().to_str()?.strip_suffix(SUFFIX)?.to_owned()))
            .collect()
    }

    /// Opens the namespace, if it exists.
    pub(super) fn open(&self) -> Option<File> {
        let file = File::open(&self.path).ok()?;
        fstatfs(&file).is_ok_and(|stat| stat.filesystem_type() == NSFS_MAGIC).then_some(file)
    }

    /// Runs `work` in the namespace.
    pub(super) async fn run<T, F>(&self, work: impl FnOnce() -> F + Send + 'static) -> Result<T, NetworkError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, NetworkError>>,
    {
        netns::run_in_netns(self.open().ok_or(NetworkError::MissingSwitch)?, work).await
    }

    /// Locks the namespace's directory against other agents on this host.
    pub(super) async fn lock(&self) -> Result<File, NetworkError> {
        lock(self.path.with_file_name("lock"), File::lock)
            .await
            .map_err(NetworkError::write_state(&self.path))
    }

    /// Opens the namespace, and creates it first if it does not exist.
    pub(super) async fn open_or_create(&self) -> Result<File, NetworkError> {
        let _locked = self.lock().await?;
        if self.open().is_none() {
            self.create().await?;
        }
        self.open().ok_or(NetworkError::MissingSwitch)
    }

    /// Creates the namespace. The caller holds the [lock](Self::lock).
    pub(super) async fn create(&self) -> Result<(), NetworkError> {
        let mount_path = self.path.clone();
        let make = move || -> io::Result<()> {
            // Remove any stale mount.
            let _ = umount2(&mount_path, MntFlags::MNT_DETACH);
            File::create(&mount_path)?;
            unshare(CloneFlags::CLONE_NEWNET)?;
            Ok(mount(Some(THREAD_NETNS), &mount_path, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
        };
        let created = tokio::task::spawn_blocking(|| {
            // Use a dedicated thread, because it never leaves the new namespace.
            std::thread::spawn(make)
                .join()
                .unwrap_or_else(|_| Err(io::Error::other("the network namespace thread panicked")))
        });
        created.await?.map_err(NetworkError::CreateNamespace)
    }

    /// Removes `interface` from the namespace and unpins the namespace. The kernel destroys a namespace later,
    /// and until then its interfaces would still occupy their names and VXLAN IDs elsewhere.
    pub(super) async fn remove(&self, interface: &'static str) -> Result<(), NetworkError> {
        if self.open().is_some() {
            self.run(move || async move { netns::remove_link(&netns::netlink()?, interface).await }).await?;
        }
        // The file may not be a mount point. If it still is one, removing it fails.
        let _ = umount2(&self.path, MntFlags::MNT_DETACH);
        remove_file(&self.path)
    }
}

/// Removes a file of the state directory, if it exists.
pub(super) fn remove_file(path: &Path) -> Result<(), NetworkError> {
    match fs::remove_file(path) {
        Err(error) if error.kind() != io::ErrorKind::NotFound => Err(NetworkError::write_state(path)(error)),
        Ok(()) | Err(_) => Ok(()),
    }
}

/// Locks a file with `acquire` until the returned file is dropped. Creates the file and its directory if
/// necessary.
pub(super) async fn lock(path: PathBuf, acquire: fn(&File) -> io::Result<()>) -> io::Result<File> {
    // Another agent may hold the lock for a while.
    let locked = tokio::task::spawn_blocking(move || -> io::Result<File> {
        fs::create_dir_all(path.parent().unwrap_or(Path::new("/")))?;
        let file = File::options().create(true).truncate(false).write(true).open(path)?;
        acquire(&file)?;
        Ok(file)
    });
    locked.await?
}

/// Creates a namespace that ends when the returned file is closed.
pub(super) fn temporary() -> Result<File, NetworkError> {
    netns::run_in_new_netns(|| File::open(THREAD_NETNS)).map_err(NetworkError::CreateNamespace)
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::mpsc;
    use std::time::Duration;

    #[test]
    fn waiting_for_lock_does_not_block_runtime() {
        let dir = tempfile::tempdir().unwrap();
        let (done, is_done) = mpsc::channel();
        let path = dir.path().join("lock");
        // Use a separate thread so that the test times out if the lock blocks the runtime.
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async {
                let other = lock(path.clone(), File::lock).await.unwrap();
                let waiter = lock(path, File::lock);
                // The other holder runs on the same thread and releases the lock.
                let (locked, ()) = tokio::join!(waiter, async { drop(other) });
                done.send(locked.is_ok()).unwrap();
            });
        });
        assert_eq!(is_done.recv_timeout(Duration::from_secs(30)), Ok(true));
    }
}
