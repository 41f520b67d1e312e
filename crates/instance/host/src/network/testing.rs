//! Test helpers that simulate hosts and tasks with network namespaces.

use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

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

/// Returns whether the tests run as root. Panics if they do not and `BARQUE_REQUIRE` requires root.
pub(super) fn has_root() -> bool {
    check_requirement("root", rustix::process::geteuid().is_root())
}

/// Returns whether `iptables` is installed.
pub(super) fn has_iptables() -> bool {
    check_requirement("programs", Command::new("iptables").arg("--version").output().is_ok())
}

/// Returns whether `nft` and `ip` are installed.
pub(super) fn has_nft_and_ip() -> bool {
    check_requirement(
        "programs",
        ["nft", "ip"].iter().all(|program| Command::new(program).arg("-V").output().is_ok()),
    )
}

fn check_requirement(need: &str, is_met: bool) -> bool {
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    assert!(is_met || !required.split(',').any(|name| name == need), "BARQUE_REQUIRE requires {need}");
    if !is_met {
        println!("skipped: requires {need}");
    }
    is_met
}

/// A network namespace, kept alive by a child process.
pub(super) struct Netns(Child);

impl Netns {
    pub(super) fn new() -> Self {
        let child = Command::new("unshare").args(["--net", "sleep", "300"]).spawn().unwrap();
        let namespace = |pid: u32| std::fs::read_link(format!("/proc/{pid}/ns/net")).unwrap();
        let deadline = Instant::now() + Duration::from_secs(10);
        // polls: the process does not signal that it has entered its namespace.
        while namespace(child.id()) == namespace(std::process::id()) {
            assert!(Instant::now() < deadline, "timed out waiting for the network namespace");
            std::thread::yield_now();
        }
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
