//! Tests disk faults on masters under write load: failed and slow syncs, torn writes, full disks, corruption
//! and power loss.

use crate::power_loss::{Acknowledged, assert_all_have_writes, assert_has_writes, start_writers};
use barque_proto::control::v1::{CreateClusterRequest, GetClusterRequest};
use chaos_tests::agent::Agent;
use chaos_tests::api::{self, Api};
use chaos_tests::command_line::{json, text};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::fault::{Disk, Machine, cut_power, flip_bit, kill_and_wait, lose_power};
use chaos_tests::master::Master;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, binary, report};
use std::process::Command;
use std::time::Duration;
use tonic::{Code, Status};

/// Number of writes between faults.
const WRITES: usize = 120;
/// Disk size, large enough for the tests' writes.
const DISK_MIB: u32 = 512;

async fn start_masters() -> Installation {
    Installation::start(Options::without_agents().no_restart()).await
}

fn machine_named<'a, 'b>(machines: &'a mut [Machine<'b>], name: &str) -> &'a mut Machine<'b> {
    machines.iter_mut().find(|machine| machine.name == name).unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leader_halts_on_failed_sync_without_losing_writes() {
    let installation = start_masters().await;
    let mut machines = Machine::take_over(&installation, None);
    let acknowledged = Acknowledged::default();
    let leader = api::leader(&installation).await;
    let writers = start_writers(&installation, 0, &acknowledged);
    writers.wait_for_writes(WRITES).await;
    let failing = machine_named(&mut machines, &leader);
    failing.faults.fail_next_sync();
    let log = failing.wait_for_exit().await;
    assert!(log.contains("the master halted: failed to write the log in"), "{log}");
    assert!(log.contains("a disk sync failed"), "{log}");
    writers.wait_for_writes(WRITES).await;
    failing.start();
    writers.stop().await;
    assert_all_have_writes(&installation, &acknowledged).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root and mkfs.ext4"]
async fn acknowledged_writes_survive_power_cuts() {
    const ROUNDS: usize = 5;

    require(&[Need::Root, Need::Programs(&["mkfs.ext4"])]);

    let installation = start_masters().await;
    let mut machines = Machine::take_over(&installation, Some(DISK_MIB));
    let acknowledged = Acknowledged::default();
    let mut unknown = 0;
    for round in 0..ROUNDS {
        api::leader(&installation).await;
        let writers = start_writers(&installation, round, &acknowledged);
        writers.wait_for_writes(WRITES).await;
        lose_power(&mut machines);
        unknown += writers.stop().await;
        machines.iter_mut().for_each(Machine::start);
        assert_all_have_writes(&installation, &acknowledged).await;
    }
    let acknowledged = acknowledged.lock().unwrap().len();
    report::print(&format!(
        "figure: {acknowledged} acknowledged writes over {ROUNDS} power cuts of all masters, none \
         lost; {unknown} calls without a response"
    ));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn acknowledged_writes_survive_torn_record() {
    let installation = start_masters().await;
    let mut machines = Machine::take_over(&installation, None);
    let acknowledged = Acknowledged::default();
    let mut torn = 0;
    for round in 0..5 {
        api::leader(&installation).await;
        let writers = start_writers(&installation, round, &acknowledged);
        writers.wait_for_writes(WRITES).await;
        machines.iter().for_each(|machine| machine.faults.tear_next_write());
        wait::until("a majority dies in the middle of a write", TIMEOUT, async || {
            let dead = machines.iter().filter(|machine| !machine.is_running()).count();
            if dead > 1 { Ok(()) } else { Err(format!("{dead}")) }
        })
        .await;
        writers.stop().await;
        machines.iter_mut().for_each(Machine::kill);
        for machine in &mut machines {
            machine.faults.cancel_torn_write();
            machine.start();
        }
        assert_all_have_writes(&installation, &acknowledged).await;
        torn +=
            machines.iter().filter(|machine| machine.log_tail().contains("truncating a torn record")).count();
    }
    assert!(torn > 0, "no record was torn");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn leader_with_slow_disk_steps_down() {
    let installation = start_masters().await;
    let machines = Machine::take_over(&installation, None);
    let leader = api::leader(&installation).await;
    let acknowledged = Acknowledged::default();
    let writers = start_writers(&installation, 0, &acknowledged);
    writers.wait_for_writes(WRITES).await;
    let slow = machines.iter().find(|machine| machine.name == leader).unwrap();
    slow.faults.delay_syncs(Duration::from_millis(700));
    wait::until("another master becomes leader", TIMEOUT, async || {
        let current = api::leader(&installation).await;
        if current == leader { Err(slow.log_tail()) } else { Ok(()) }
    })
    .await;
    writers.wait_for_writes(WRITES).await;
    writers.stop().await;
    assert_all_have_writes(&installation, &acknowledged).await;
    assert!(machines.iter().all(Machine::is_running));
}

/// Creates a cluster through each master and returns the results.
async fn create_clusters(installation: &Installation, name: &str) -> Vec<Result<(), Status>> {
    let mut results = Vec::new();
    for (number, api) in Api::all(installation).iter().enumerate() {
        let request =
            CreateClusterRequest { name: format!("{name}-{number}"), tags: Vec::new(), ..Default::default() };
        results.push(api.clusters().create_cluster(request).await.map(drop));
    }
    results
}

/// Fills the disks of `machines`, first almost and then completely, and frees the space after each step.
async fn assert_full_disk_handling(installation: &Installation, machines: &[Machine<'_>]) {
    for left_bytes in [20 << 20, 0] {
        let run = json(installation, &["run", "--image", "x", "--wait", "--", "x"]);
        let task = run["tasks"][0]["task"]["id"].as_str().unwrap();
        text(installation, &["cluster", "create", "old"]);
        machines.iter().for_each(|machine| machine.disk().fill(left_bytes));
        wait::until("all masters reject new data and name the full disks", TIMEOUT, async || {
            for result in create_clusters(installation, "new").await {
                let status = result.err().ok_or("the cluster was created")?;
                let is_named = |machine: &Machine<'_>| {
                    status.message().contains(&format!("the disk of {}", machine.name))
                };
                if status.code() != Code::ResourceExhausted || !machines.iter().all(is_named) {
                    return Err(status.to_string());
                }
            }
            Ok(())
        })
        .await;
        for api in Api::all(installation) {
            let request = GetClusterRequest { cluster: "old".into(), stale: false };
            api.clusters().get_cluster(request).await.expect("reads should be served");
        }
        text(installation, &["task", "stop", task]);
        text(installation, &["cluster", "rm", "old"]);

        machines.iter().for_each(|machine| machine.disk().clear());
        wait::until("writes are accepted after space is freed", TIMEOUT, async || {
            let name = format!("again-{left_bytes}");
            create_clusters(installation, &name)
                .await
                .into_iter()
                .collect::<Result<(), _>>()
                .map_err(|status| status.to_string())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn full_disks_reject_only_new_data_and_recover() {
    require(&[Need::Root, Need::Programs(&["mkfs.ext4"])]);

    let options = Options { agents: 1, ..Options::new(Runtime::Sim).no_restart() };
    let installation = Installation::start(options).await;
    let machines = Machine::take_over(&installation, Some(DISK_MIB));
    api::leader(&installation).await;
    assert_full_disk_handling(&installation, &machines[..2]).await;
    assert_full_disk_handling(&installation, &machines).await;
    assert!(machines.iter().all(Machine::is_running), "no master needed a restart");
}

/// Replaces master `old` with a new master and returns it.
fn replace(installation: &Installation, old: &str, name: &str, number: u16) -> Master {
    let cluster_id = json(installation, &["status"])["cluster_id"].as_str().unwrap().to_owned();
    let new = Master::start(installation, &cluster_id, name, number);
    text(installation, &[&["master", "replace", "--old", old][..], &new.arguments()].concat());
    new
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn master_with_corrupt_log_halts_and_is_replaced() {
    let installation = start_masters().await;
    let mut machines = Machine::take_over(&installation, None);
    let acknowledged = Acknowledged::default();
    let leader = api::leader(&installation).await;
    let writers = start_writers(&installation, 0, &acknowledged);
    writers.wait_for_writes(WRITES).await;
    writers.stop().await;
    let corrupted = machine_named(&mut machines, &leader);
    corrupted.kill();
    let dir = installation.master(&leader).data_dir.join("raft/log");
    let file = flip_bit(&dir, "raftlog");
    corrupted.start();
    let log = corrupted.wait_for_exit().await;
    assert!(log.contains(&format!("{} is damaged at byte", file.display())), "{log}");
    assert!(log.contains("barque master replace"), "{log}");

    let new = replace(&installation, &leader, "master-4", 0);
    assert_has_writes(&Api::new(&new.grpc), &acknowledged).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn master_with_corrupt_snapshot_halts_and_is_replaced() {
    // A recovered cluster starts from a snapshot, which later members also receive.
    let installation = start_masters().await;
    text(&installation, &["cluster", "create", "kept"]);
    let first = installation.master("master-1");
    installation.file().masters.iter().for_each(|master| kill_and_wait(master.pid));
    let mut recover = Command::new(binary::path());
    recover
        .arg("recover")
        .arg(&first.data_dir)
        .arg("--config")
        .arg(Master::config_of(&installation, "master-1"));
    let recovered = recover.output_with_timeout().unwrap();
    assert!(recovered.status.success(), "{recovered:?}");
    let _first = Master::restart(&installation, "master-1");
    let api = Api::first(&installation);
    let serves = wait::until("the recovered master serves requests", TIMEOUT, async || {
        api.status().await.map_err(|status| status.to_string())
    });
    let cluster_id = serves.await.cluster_id;
    let mut others: Vec<Master> = Vec::new();
    for (name, number) in [("master-4", 0), ("master-5", 1)] {
        let other = Master::start(&installation, &cluster_id, name, number);
        text(&installation, &[&["master", "add"][..], &other.arguments()].concat());
        text(&installation, &["master", "promote", name]);
        others.push(other);
    }

    let corrupted = &mut others[1];
    let file = flip_bit(&installation.scratch_dir().join("master-5/data/raft/snapshot"), "snapshot");
    corrupted.kill_and_restart();
    wait::until("the master exits", TIMEOUT, async || {
        if corrupted.is_running() { Err(corrupted.log_tail()) } else { Ok(()) }
    })
    .await;
    let log = corrupted.log_tail();
    assert!(log.contains(&format!("damaged: {}", file.display())), "{log}");
    assert!(log.contains("barque master replace"), "{log}");
    let new = replace(&installation, "master-5", "master-6", 2);
    let request = GetClusterRequest { cluster: "kept".into(), stale: false };
    Api::new(&new.grpc)
        .clusters()
        .get_cluster(request)
        .await
        .expect("the new master should have the complete state");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn agent_keeps_identity_across_power_cuts() {
    require(&[Need::Root, Need::Programs(&["mkfs.ext4"])]);

    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim).no_restart() };
    let installation = Installation::start(options).await;
    let instance_ids = || {
        let instances = json(&installation, &["instance", "ls"])["instances"].as_array().unwrap().clone();
        instances.iter().map(|view| view["instance"]["id"].to_string()).collect::<Vec<_>>()
    };
    let before = instance_ids();
    let entry = installation.agent("agent-1");
    kill_and_wait(entry.pid);
    let disk = Disk::mount_over(&entry.data_dir, &installation.scratch_dir().join("agent.ext4"), DISK_MIB);
    // The directory has moved to another file system, which the agent would otherwise reject as a copy.
    std::fs::remove_file(entry.data_dir.join("origin")).unwrap();
    for _ in 0..8 {
        let agent = Agent::restart(&installation, "agent-1");
        // Two tasks give the agent state to checkpoint. Each command waits until its task is running.
        for _ in 0..2 {
            text(&installation, &["run", "-d", "--image", "x", "--wait", "--", "x"]);
        }
        cut_power([&disk]);
        drop(agent);
        disk.restore_power();
    }
    assert_eq!(instance_ids(), before);
}
