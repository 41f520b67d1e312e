//! The network namespace that contains a task network's bridge, with one port per task, one for the host and
//! one for the overlay.
//!
//! Security groups are enforced in this namespace. No task can enter it, whatever its privileges in its own
//! namespace, and the host's firewall neither applies to it nor modifies it. As with `ip netns`, a bind mount
//! keeps the namespace alive across agent restarts.

use std::fs::{self, File};
use std::io;
use std::os::fd::{AsRawFd, RawFd};
use std::path::{Path, PathBuf};

use nix::mount::{MntFlags, MsFlags, mount, umount2};
use nix::sched::{CloneFlags, unshare};
use nix::sys::statfs::{FsType, fstatfs};
use rtnetlink::packet_route::link::{InfoBridge, InfoData, InfoKind, InfoVeth};
use rtnetlink::packet_route::neighbour::{NeighbourFlags, NeighbourState};
use rtnetlink::{LinkBridge, LinkMessageBuilder, LinkUnspec, LinkVeth};

use crate::NetworkError;
use crate::netns::existing_index;
use crate::netns::{self, ignore_exists, link_index, netlink, set_link};

/// Name of the bridge inside the namespace.
pub(super) const BRIDGE: &str = "tasks";
/// Name of the host's port inside the namespace.
const HOST_PORT: &str = "machine";
/// `NSFS_MAGIC`, the file system type of namespace files.
const NSFS_MAGIC: FsType = FsType(0x6e73_6673);
/// The network namespace of the calling thread.
const THREAD_NETNS: &str = "/proc/thread-self/ns/net";

/// A handle to a switch namespace, which may not exist yet.
#[derive(Debug, Clone)]
pub(crate) struct Switch {
    mount_path: PathBuf,
}

impl Switch {
    /// Returns the handle for `name`. All processes on this host that use the same directory share the
    /// switch.
    pub(super) fn new(dir: &Path, name: &str) -> Self {
        Self { mount_path: dir.join(format!("{name}.netns")) }
    }

    /// Opens the namespace, if it exists.
    pub(super) fn namespace(&self) -> Option<File> {
        let file = File::open(&self.mount_path).ok()?;
        fstatfs(&file).is_ok_and(|stat| stat.filesystem_type() == NSFS_MAGIC).then_some(file)
    }

    /// Runs `work` in the namespace.
    pub(super) async fn run<T, F>(&self, work: impl FnOnce() -> F + Send + 'static) -> Result<T, NetworkError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, NetworkError>>,
    {
        netns::run_in_netns(self.namespace().ok_or(NetworkError::MissingSwitch)?, work).await
    }

    /// Creates any missing parts of the switch. `uplink` and `mac` are the name and MAC address of the host's
    /// uplink interface.
    pub(super) async fn create(&self, uplink: &str, mac: Vec<u8>) -> Result<(), NetworkError> {
        let failed = NetworkError::write_state(&self.mount_path);
        let dir = self.mount_path.parent().unwrap_or(Path::new("/"));
        let _locked = lock(dir.to_owned()).await.map_err(failed)?;
        let handle = netlink()?;
        let existing_uplink = link_index(&handle, uplink).await?;
        if self.namespace().is_none() {
            self.create_namespace().await?;
            // The existing uplink leads to a previous namespace that can no longer be opened.
            if let Some(stale) = existing_uplink {
                handle
                    .link()
                    .del(stale)
                    .execute()
                    .await
                    .map_err(NetworkError::netlink(format!("remove interface {uplink}")))?;
            }
        } else if existing_uplink.is_some() {
            return Ok(());
        }
        let host_netns = File::open(THREAD_NETNS)
            .map_err(|source| NetworkError::OpenNamespace { pid: std::process::id(), source })?;
        let uplink = uplink.to_owned();
        self.run(move || async move { create_bridge(&uplink, mac, host_netns.as_raw_fd()).await }).await
    }

    /// Creates a namespace and pins it with a bind mount.
    async fn create_namespace(&self) -> Result<(), NetworkError> {
        let mount_path = self.mount_path.clone();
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
}

/// Locks a directory against other agents on this host until the returned file is dropped. Creates the
/// directory if necessary.
async fn lock(dir: PathBuf) -> io::Result<File> {
    // Another agent may hold the lock for a while.
    let locked = tokio::task::spawn_blocking(move || -> io::Result<File> {
        fs::create_dir_all(&dir)?;
        let file = File::options().create(true).truncate(false).write(true).open(dir.join("lock"))?;
        file.lock()?;
        Ok(file)
    });
    locked.await?
}

/// Creates the bridge and the veth pair that connects it to the host, whose namespace is `host_netns`.
async fn create_bridge(uplink: &str, mac: Vec<u8>, host_netns: RawFd) -> Result<(), NetworkError> {
    let handle = netlink()?;
    if let Some(loopback) = link_index(&handle, "lo").await? {
        set_link(&handle, LinkUnspec::new_with_index(loopback).up()).await?;
    }
    // Connection tracking sees only traffic that passes the IP hooks.
    let hooks = InfoData::Bridge(vec![InfoBridge::NfCallIpTables(true)]);
    ignore_exists(handle.link().add(LinkBridge::new(BRIDGE).set_info_data(hooks).build()).execute().await)
        .map_err(NetworkError::netlink("create the bridge of the task network"))?;
    let bridge = existing_index(&handle, BRIDGE).await?;
    let peer = LinkUnspec::new_with_name(uplink).address(mac.clone()).setns_by_fd(host_netns).build();
    let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
        .name(HOST_PORT.to_owned())
        .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)))
        .controller(bridge)
        .up();
    ignore_exists(handle.link().add(pair.build()).execute().await)
        .map_err(NetworkError::netlink("connect the task network to the host"))?;
    let port = existing_index(&handle, HOST_PORT).await?;
    // Every host uses this MAC address. Pin it to the local port so that frames from other hosts cannot move
    // it.
    let fdb_entry = handle.neighbours().add_bridge(port, &mac).state(NeighbourState::Noarp);
    let fdb_entry = fdb_entry.flags(NeighbourFlags::Controller | NeighbourFlags::Sticky).replace();
    fdb_entry
        .execute()
        .await
        .map_err(NetworkError::netlink("add the host's forwarding entry to the task network"))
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
        let path = dir.path().to_owned();
        // Use a separate thread so that the test times out if the lock blocks the runtime.
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async {
                let other = lock(path.clone()).await.unwrap();
                let waiter = lock(path);
                // The other holder runs on the same thread and releases the lock.
                let (locked, ()) = tokio::join!(waiter, async { drop(other) });
                done.send(locked.is_ok()).unwrap();
            });
        });
        assert_eq!(is_done.recv_timeout(Duration::from_secs(30)), Ok(true));
    }
}
