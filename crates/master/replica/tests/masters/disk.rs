//! Disk exhaustion, using a small tmpfs as the data directory.

use barque_replica::{ProposeError, Replica};
use barque_state::command::{DeleteCluster, RegisterInstance};
use barque_state::store::{Key, Write as RowWrite};
use barque_state::{Command, RequestId};
use barque_test_support::master::{
    accept, commit, create_cluster, has_cluster, linearizable, put_row, register_instance, start_single,
};
use barque_test_support::need::{Need, require};
use barque_test_support::wait;
use std::fs::File;
use std::io::Write;
use std::path::Path;
use std::process::Command as ProcessCommand;
use std::time::Duration;
use tempfile::TempDir;

const SIZE_MIB: usize = 64;
const AGENT: &str = "barque:agent/1";

/// A small file system.
struct SmallDisk(TempDir);

impl SmallDisk {
    fn mount() -> Self {
        let dir = TempDir::new().expect("a temporary directory");
        let size = format!("size={SIZE_MIB}m");
        let mount =
            ProcessCommand::new("mount").args(["-t", "tmpfs", "-o", &size, "tmpfs"]).arg(dir.path()).output();
        assert!(mount.as_ref().is_ok_and(|output| output.status.success()), "{mount:?}");
        Self(dir)
    }

    /// Fills the disk until `left_mib` MiB remain.
    fn fill(&self, left_mib: usize) {
        let mut junk = File::create(self.0.path().join("junk")).expect("a file");
        let chunk = vec![1; 1 << 18];
        while free_bytes(self.0.path()) > left_mib << 20 {
            if junk.write_all(&chunk).is_err() {
                return;
            }
        }
    }

    fn clear(&self) {
        std::fs::remove_file(self.0.path().join("junk")).expect("the file is removed");
    }
}

impl Drop for SmallDisk {
    fn drop(&mut self) {
        // The master may still write to it for a moment.
        let _ = ProcessCommand::new("umount").arg("-l").arg(self.0.path()).output();
    }
}

fn free_bytes(dir: &Path) -> usize {
    let space = barque_storage::Reserve::for_data_dir(dir).space().expect("statvfs succeeds");
    usize::try_from(space.free_bytes).expect("a small disk")
}

/// Registers an instance with a payload of `bytes`, as an agent.
async fn register_large(replica: &Replica, number: u128, bytes: usize) -> Result<(), ProposeError> {
    let Command::RegisterInstance(instance) = register_instance(number, 1000, 1000) else { unreachable!() };
    let command = RegisterInstance { runtime_version: "x".repeat(bytes), ..instance };
    let request = RequestId(number);
    let timeout = Duration::from_secs(2);
    let applied =
        replica.propose_with_id(request, AGENT, Command::RegisterInstance(command), timeout).await?;
    applied.outcome.expect("the command is accepted");
    Ok(())
}

#[tokio::test]
#[ignore = "ci: needs root"]
async fn full_disk_rejects_new_work_without_halting() {
    require(&[Need::Root]);

    let disk = SmallDisk::mount();
    let replica = start_single(disk.0.path(), |_| {}).await;
    for cluster in ["default", "old"] {
        accept(&replica, create_cluster(cluster)).await;
    }
    accept(&replica, put_row("old")).await;
    wait::until_some("the reserve is allocated", || {
        disk.0.path().join("raft/RESERVE").exists().then_some(())
    })
    .await;

    disk.fill(4);
    wait::until_some("the alarm is raised", || replica.disks().local_shortage()).await;
    let error =
        replica.propose("test", create_cluster("new")).await.expect_err("new work should be rejected");
    let text = error.to_string();
    assert!(matches!(error, ProposeError::DiskFull(_)) && text.contains("master-1"), "{text}");
    linearizable(&replica).await;
    let delete = DeleteCluster { name: barque_test_support::master::name("old") };
    accept(&replica, Command::DeleteCluster(delete)).await;
    assert!(matches!(replica.propose("test", put_row("new")).await, Err(ProposeError::DiskFull(_))));
    accept(&replica, commit(RowWrite::Delete(Key::new("test:row", "old")))).await;
    register_large(&replica, 1, 10).await.expect("agent commands are still accepted");

    // Fill the rest of the disk. Once the log has used up the reserve, the master stalls.
    disk.fill(0);
    let mut number = 2;
    while register_large(&replica, number, 400_000).await.is_ok() {
        number += 1;
        assert!(number < 100, "the disk should have filled up");
    }
    assert!(!disk.0.path().join("raft/RESERVE").exists(), "the reserve should have been released");

    disk.clear();
    wait::until_some("the alarm clears", || replica.disks().local_shortage().is_none().then_some(())).await;
    accept(&replica, create_cluster("new")).await;
    assert!(has_cluster(&replica, "new"));
    wait::until_some("the reserve is allocated again", || {
        disk.0.path().join("raft/RESERVE").exists().then_some(())
    })
    .await;
    replica.shutdown().await;
}
