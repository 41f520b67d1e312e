//! The network namespace in which the bridge of a task network is, with one port for each task, one for the machine and one for
//! the other machines.
//!
//! What tasks may do is said there: no task gets in, whatever it may do in its own network, and no firewall of the machine is
//! asked or changes it. A file holds the namespace, as those of `ip netns` do, so that it outlives every agent.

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
use crate::netns::{self, exists_is_fine, index, netlink, set};

/// Name of the bridge, inside.
pub(super) const BRIDGE: &str = "tasks";
/// Name of the machine's port, inside.
const MACHINE: &str = "machine";
/// What files that hold namespaces lie on: `NSFS_MAGIC` of Linux.
const NAMESPACES: FsType = FsType(0x6e73_6673);
/// The network namespace of the thread that looks.
const OWN: &str = "/proc/thread-self/ns/net";

/// Where a switch is, if there is one.
#[derive(Debug, Clone)]
pub(crate) struct Switch {
    holder: PathBuf,
}

impl Switch {
    /// The switch of this name, for everybody on this machine who knows the directory.
    pub(super) fn new(dir: &Path, name: &str) -> Self {
        Self { holder: dir.join(format!("{name}.netns")) }
    }

    /// Its namespace, if it is there.
    pub(super) fn namespace(&self) -> Option<File> {
        let file = File::open(&self.holder).ok()?;
        fstatfs(&file).is_ok_and(|found| found.filesystem_type() == NAMESPACES).then_some(file)
    }

    /// Runs `work` inside.
    pub(super) async fn inside<T, F>(
        &self,
        work: impl FnOnce() -> F + Send + 'static,
    ) -> Result<T, NetworkError>
    where
        T: Send + 'static,
        F: Future<Output = Result<T, NetworkError>>,
    {
        netns::within(self.namespace().ok_or(NetworkError::MissingSwitch)?, work).await
    }

    /// Makes what is missing of it. The machine's interface `outer` leads to it, with this hardware address.
    pub(super) async fn make(&self, outer: &str, hardware: Vec<u8>) -> Result<(), NetworkError> {
        let failed = NetworkError::write_state(&self.holder);
        let dir = self.holder.parent().unwrap_or(Path::new("/"));
        let _locked = lock(dir.to_owned()).await.map_err(failed)?;
        let handle = netlink()?;
        let leads_in = index(&handle, outer).await?;
        if self.namespace().is_none() {
            self.hold_new().await?;
            // It led to another one, which nobody finds any more.
            if let Some(lost) = leads_in {
                handle
                    .link()
                    .del(lost)
                    .execute()
                    .await
                    .map_err(NetworkError::netlink(format!("remove interface {outer}")))?;
            }
        } else if leads_in.is_some() {
            return Ok(());
        }
        let machine = File::open(OWN)
            .map_err(|source| NetworkError::OpenNamespace { pid: std::process::id(), source })?;
        let outer = outer.to_owned();
        self.inside(move || async move { wire(&outer, hardware, machine.as_raw_fd()).await }).await
    }

    /// Makes a namespace that lives as long as the file does.
    async fn hold_new(&self) -> Result<(), NetworkError> {
        let holder = self.holder.clone();
        let make = move || -> io::Result<()> {
            // One that holds nothing, or something else than it says.
            let _ = umount2(&holder, MntFlags::MNT_DETACH);
            File::create(&holder)?;
            unshare(CloneFlags::CLONE_NEWNET)?;
            Ok(mount(Some(OWN), &holder, None::<&str>, MsFlags::MS_BIND, None::<&str>)?)
        };
        let made = tokio::task::spawn_blocking(|| {
            // The thread ends with the namespace still its own.
            std::thread::spawn(make).join().unwrap_or_else(|_| Err(io::Error::other("a thread panicked")))
        });
        made.await?.map_err(NetworkError::CreateNamespace)
    }
}

/// Keeps other agents of this machine from a directory for as long as the file is open. Makes it if it is missing.
async fn lock(dir: PathBuf) -> io::Result<File> {
    // One of them may have it for a while.
    let locked = tokio::task::spawn_blocking(move || -> io::Result<File> {
        fs::create_dir_all(&dir)?;
        let file = File::options().create(true).truncate(false).write(true).open(dir.join("lock"))?;
        file.lock()?;
        Ok(file)
    });
    locked.await?
}

/// Makes the bridge, and the pair that connects it with the machine, whose namespace is open as `machine`.
async fn wire(outer: &str, hardware: Vec<u8>, machine: RawFd) -> Result<(), NetworkError> {
    let handle = netlink()?;
    if let Some(loopback) = index(&handle, "lo").await? {
        set(&handle, LinkUnspec::new_with_index(loopback).up()).await?;
    }
    // Only what passes the hooks of the Internet protocol belongs to a connection.
    let hooks = InfoData::Bridge(vec![InfoBridge::NfCallIpTables(true)]);
    exists_is_fine(handle.link().add(LinkBridge::new(BRIDGE).set_info_data(hooks).build()).execute().await)
        .map_err(NetworkError::netlink("create the bridge of the task network"))?;
    let bridge = existing_index(&handle, BRIDGE).await?;
    let peer = LinkUnspec::new_with_name(outer).address(hardware.clone()).setns_by_fd(machine).build();
    let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
        .name(MACHINE.to_owned())
        .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)))
        .controller(bridge)
        .up();
    exists_is_fine(handle.link().add(pair.build()).execute().await)
        .map_err(NetworkError::netlink("connect the task network to the host"))?;
    let port = existing_index(&handle, MACHINE).await?;
    // Every machine has this address: what comes from another one must not lead there.
    let known = handle.neighbours().add_bridge(port, &hardware).state(NeighbourState::Noarp);
    let known = known.flags(NeighbourFlags::Controller | NeighbourFlags::Sticky).replace();
    known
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
    fn who_waits_for_another_agent_keeps_nobody_else_waiting() {
        let dir = tempfile::tempdir().unwrap();
        let (done, is_done) = mpsc::channel();
        let place = dir.path().to_owned();
        // In a thread of its own, which a lock that blocks would never let go.
        std::thread::spawn(move || {
            let runtime = tokio::runtime::Builder::new_current_thread().build().unwrap();
            runtime.block_on(async {
                let other = lock(place.clone()).await.unwrap();
                let ours = lock(place);
                // The other one goes on in the same thread, and lets go of it.
                let (locked, ()) = tokio::join!(ours, async { drop(other) });
                done.send(locked.is_ok()).unwrap();
            });
        });
        assert_eq!(is_done.recv_timeout(Duration::from_secs(30)), Ok(true));
    }
}
