//! Machines and tasks of tests, played by network namespaces.

use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};

use nix::mount::{MntFlags, umount2};
use rtnetlink::packet_route::link::{InfoData, InfoKind, InfoVeth};
use rtnetlink::{LinkMessageBuilder, LinkUnspec, LinkVeth};

use crate::NetworkError;
use crate::netns::{inside, netlink};

/// Name of an interface that leads from one machine to another, on both.
pub(super) const WIRE: &str = "wire";

/// Converts the error of a test's own setup step, which runs on a network setup thread.
pub(super) fn setup_failed(error: impl std::fmt::Display) -> NetworkError {
    NetworkError::Thread(std::io::Error::other(error.to_string()))
}

/// Whether the test can run: it needs root, and says so where that is demanded.
pub(super) fn is_possible() -> bool {
    has("root", rustix::process::geteuid().is_root())
}

/// Whether there is the program with which most firewalls are made.
pub(super) fn has_iptables() -> bool {
    has("programs", Command::new("iptables").arg("--version").output().is_ok())
}

/// Whether `nft` and `ip` are installed.
pub(super) fn has_nft_and_ip() -> bool {
    has("programs", ["nft", "ip"].iter().all(|program| Command::new(program).arg("-V").output().is_ok()))
}

fn has(need: &str, is_there: bool) -> bool {
    let required = std::env::var("BARQUE_REQUIRE").unwrap_or_default();
    assert!(is_there || !required.split(',').any(|name| name == need), "BARQUE_REQUIRE demands {need}");
    if !is_there {
        println!("skipped: there is no {need}");
    }
    is_there
}

/// A network namespace, for as long as its process runs.
pub(super) struct Place(Child);

impl Place {
    pub(super) fn make() -> Self {
        let child = Command::new("unshare").args(["--net", "sleep", "300"]).spawn().unwrap();
        let namespace = |pid: u32| std::fs::read_link(format!("/proc/{pid}/ns/net")).unwrap();
        let patience = Instant::now() + Duration::from_secs(10);
        // polls: the process says nothing when it has got there.
        while namespace(child.id()) == namespace(std::process::id()) {
            assert!(Instant::now() < patience, "no network namespace");
            std::thread::yield_now();
        }
        Self(child)
    }

    pub(super) fn pid(&self) -> u32 {
        self.0.id()
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Connects the networks of two processes with a wire.
pub(super) async fn lay_wire(from: u32, to: u32) {
    let make = move || async move {
        let peer = LinkUnspec::new_with_name(WIRE).setns_by_pid(to).build();
        let pair = LinkMessageBuilder::<LinkVeth>::new_with_info_kind(InfoKind::Veth)
            .name(WIRE.to_owned())
            .set_info_data(InfoData::Veth(InfoVeth::Peer(peer)));
        netlink()?.link().add(pair.build()).execute().await.map_err(setup_failed)
    };
    inside(from, make).await.unwrap();
}

/// A directory in which switches are held, which lets go of them at the end.
pub(super) struct State(pub(super) tempfile::TempDir);

impl State {
    pub(super) fn make() -> Self {
        Self(tempfile::tempdir().unwrap())
    }

    pub(super) fn path(&self) -> &Path {
        self.0.path()
    }
}

impl Drop for State {
    fn drop(&mut self) {
        for entry in std::fs::read_dir(self.path()).unwrap().filter_map(Result::ok) {
            let _ = umount2(&entry.path(), MntFlags::MNT_DETACH);
        }
    }
}
