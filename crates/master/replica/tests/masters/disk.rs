//! A disk that fills up: a small file system in memory is the data directory.

use crate::fixture::{accept, create_cluster, has_cluster, linearizable, register_instance, until};
use barque_consensus::{ConsensusConfig, Node};
use barque_replica::{ProposeError, Replica, ReplicaConfig};
use barque_state::command::{DeleteCluster, RegisterInstance};
use barque_state::{Command, RequestId};
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::Command as Program;
use std::time::Duration;
use tempfile::TempDir;

const SIZE_MIB: usize = 64;
const AGENT: &str = "barque:agent/1";

/// A small file system. `None`, said aloud, where this process may not mount one.
struct SmallDisk(TempDir);

impl SmallDisk {
    fn mount() -> Option<Self> {
        let dir = TempDir::new().expect("a temporary folder");
        let size = format!("size={SIZE_MIB}m");
        let mount =
            Program::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(dir.path()).output();
        if mount.is_ok_and(|output| output.status.success()) {
            return Some(Self(dir));
        }
        eprintln!("skipped: no file system can be mounted here (that needs root)");
        assert!(!std::env::var("BARQUE_REQUIRE").unwrap_or_default().contains("root"), "root is required");
        None
    }

    /// Writes a file until so many MiB are left.
    fn fill(&self, left_mib: usize) {
        let mut junk = File::create(self.0.path().join("junk")).expect("a file");
        let piece = vec![1; 1 << 18];
        while free_bytes(self.0.path()) > left_mib << 20 {
            if junk.write_all(&piece).is_err() {
                return;
            }
        }
    }

    fn clear(&self) {
        std::fs::remove_file(self.0.path().join("junk")).expect("it is there");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // The master may still write to it for a moment.
        let _ = Program::new("umount").arg("-l").arg(self.0.path()).output();
    }
}

fn free_bytes(dir: &Path) -> usize {
    let space = barque_storage::Reserve::of(dir).space().expect("the disk answers");
    usize::try_from(space.free_bytes).expect("a small disk")
}

async fn master(dir: &Path) -> Replica {
    let node = Node { name: "master-1".to_owned(), ..Node::default() };
    let consensus = ConsensusConfig::new(1, node.clone(), dir.to_owned(), "test".to_owned());
    let replica = Replica::start(ReplicaConfig::new(consensus)).await.expect("the master starts");
    replica.consensus().initialize([(1, node)].into()).await.expect("it is founded");
    until("it leads", || replica.consensus().leader_token()).await;
    replica
}

/// An agent describes a machine at length.
async fn describe(replica: &Replica, number: u128, bytes: usize) -> Result<(), ProposeError> {
    let Command::RegisterInstance(instance) = register_instance(number, 1000, 1000) else { unreachable!() };
    let command = RegisterInstance { runtime_version: "x".repeat(bytes), ..instance };
    let (request, patience) = (RequestId(number), Duration::from_secs(2));
    let applied = replica.propose_as(request, AGENT, Command::RegisterInstance(command), patience).await?;
    applied.outcome.expect("it is accepted");
    Ok(())
}

#[tokio::test]
async fn a_full_disk_stops_what_is_new_and_kills_no_master() {
    let Some(disk) = SmallDisk::mount() else { return };
    let replica = master(disk.0.path()).await;
    for cluster in ["default", "old"] {
        accept(&replica, create_cluster(cluster)).await;
    }
    until("the reserve is taken", || disk.0.path().join("raft/RESERVE").exists().then_some(())).await;

    disk.fill(4);
    until("the alarm is raised", || replica.disks().own()).await;
    let refused = replica.propose("test", create_cluster("new")).await.expect_err("nothing new is taken");
    let text = refused.to_string();
    assert!(matches!(refused, ProposeError::DiskFull(_)) && text.contains("master-1"), "{text}");
    linearizable(&replica).await;
    let delete = DeleteCluster { name: crate::fixture::name("old") };
    accept(&replica, Command::DeleteCluster(delete)).await;
    describe(&replica, 1, 10).await.expect("agents are heard");

    // Now somebody takes the rest, and the log needs more than the reserve: the master stands still.
    disk.fill(0);
    let mut number = 2;
    while describe(&replica, number, 400_000).await.is_ok() {
        number += 1;
        assert!(number < 100, "the disk is not full at all");
    }
    assert!(!disk.0.path().join("raft/RESERVE").exists(), "the reserve was let go");

    disk.clear();
    until("the alarm ends", || replica.disks().own().is_none().then_some(())).await;
    accept(&replica, create_cluster("new")).await;
    assert!(has_cluster(&replica, "new"));
    until("the reserve is taken again", || disk.0.path().join("raft/RESERVE").exists().then_some(())).await;
    replica.shutdown().await;
}
