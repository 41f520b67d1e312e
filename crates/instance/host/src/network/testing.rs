//! Test helpers that simulate hosts and tasks with network namespaces.

use std::path::Path;
use std::process::{Child, Command};

use barque_test_support::wait;
use nix::mount::{MntFlags, umount2};
use rtnetlink::packet_route::link::{InfoData, InfoKind, InfoVeth};
use rtnetlink::{LinkMessageBuilder, LinkUnspec, LinkVeth};

use crate::NetworkError;
use crate::netns::{netlink, run_in_netns_of};

/// Name of the link between two hosts, on both ends.
pub(super) const LINK: &str = "wire";

/// Converts the error of a test's own setup step, which runs on a network setup thread.
pub(super) fn setup_failed(error: impl std::fmt::Display) -> NetworkError {
    NetworkError::Thread(std::io::Error::other(error.to_string()))
}

/// A network namespace, kept alive by a child process.
pub(super) struct Netns(Child);

impl Netns {
    pub(super) fn new() -> Self {
        let child = Command::new("unshare").args(["--net", "sleep", "300"]).spawn().unwrap();
        let namespace = |pid: u32| std::fs::read_link(format!("/proc/{pid}/ns/net")).unwrap();
        let has_entered = || namespace(child.id()) != namespace(std::process::id());
        assert!(wait::blocking(wait::TIMEOUT, has_entered), "timed out waiting for the network namespace");
        Self(child)
    }

    pub(super) fn pid(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Netns {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Connects the network namespaces of two processes with a veth pair.
pub(super) async fn create_link(from: u32, to: u32) {
    let create = move || async move {
        let peer = LinkUnspec::new_with_name(LINK).setns_by_pid(to).build();
        let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
            .name(LINK.to_owned())
            .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)));
        netlink()?.link().add(pair.build()).execute().await.map_err(setup_failed)
    };
    run_in_netns_of(from, create).await.unwrap();
}

/// A temporary state directory that unmounts its switch namespaces when dropped.
pub(super) struct StateDir(pub(super) tempfile::TempDir);

impl StateDir {
    pub(super) fn new() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for StateDir {
    fn drop(&mut self) {
        for entry in std::fs::read_dir(self.path()).unwrap().filter_map(Result::ok) {
            let _ = umount2(&entry.path(), MntFlags::MNT_DETACH);
        }
    }
}
