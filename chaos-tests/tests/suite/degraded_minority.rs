//! Tests that one master with a full disk, a frozen disk or a wrong clock does no more harm than a dead one.

use crate::health::until_output;
use barque_identity::{CertificateAuthority, JoinToken, Proxy, enrol};
use chaos_tests::api;
use chaos_tests::command_line::{DEGRADED, json, text};
use chaos_tests::fault::Machine;
use chaos_tests::installation::DevFile;
use chaos_tests::need::{Need, require};
use chaos_tests::{Installation, Options, Runtime, binary, python};
use std::time::Duration;

const DISK_MIB: u32 = 512;
const SKEW_S: i64 = 50 * 60;

/// Returns the masters once they are healthy, the leader first.
async fn take_over(installation: &Installation, disk_mib: Option<u32>) -> Vec<Machine<'_>> {
    let mut machines = Machine::take_over(installation, disk_mib);
    until_output(installation, &["status"], 0, &["tolerates 1"]).await;

    let leader = api::leader(installation).await;
    machines.sort_by_key(|machine| machine.name != leader);
    machines
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn full_disk_of_a_minority_blocks_no_work() {
    require(&[Need::Root, Need::Programs(&["mkfs.ext4"])]);

    let installation = &Installation::start(Options::without_agents().no_restart()).await;
    let mut machines = take_over(installation, Some(DISK_MIB)).await;
    machines[1].disk().fill(20 << 20);

    let alarm = format!("the disk of {} is nearly full", machines[1].name);
    for master in installation.file().masters {
        let status = ["status", "--endpoint", &master.grpc];
        let status = until_output(installation, &status, DEGRADED, &[&alarm]).await;

        text(installation, &["cluster", "create", &master.name, "--endpoint", &master.grpc]);
        assert!(status.contains("tolerates 0"), "{status}");
    }

    // Every quorum now includes the full disk.
    machines[2].kill();
    let survivor = installation.master(&machines[0].name);
    until_output(installation, &["cluster", "create", "new", "--endpoint", &survivor.grpc], 1, &[&alarm])
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn frozen_disk_raises_an_alarm_and_holds_up_no_agent() {
    require(&[Need::Root, Need::Programs(&["mkfs.ext4", "fsfreeze"])]);

    let installation = &Installation::start(Options::new(Runtime::Sim).no_restart()).await;
    let machines = take_over(installation, Some(DISK_MIB)).await;

    // Each master takes a turn, because the agents choose theirs at random.
    for (frozen, witness) in [(0, 1), (1, 2), (2, 0)] {
        let endpoint = installation.master(&machines[witness].name).grpc;
        let status = ["status", "--endpoint", &endpoint];
        let guard = machines[frozen].disk().freeze();

        // A write deposes a frozen leader, which must then report to a leader whose term it cannot record.
        let write = ["cluster", "create", &machines[frozen].name, "--endpoint", &endpoint];
        until_output(installation, &write, 0, &[]).await;

        let alarm = format!("the disk of {} does not respond", machines[frozen].name);
        until_output(installation, &status, DEGRADED, &[&alarm, "tolerates 0"]).await;

        let run = ["run", "--image", "x", "--count", "3", "--wait", "--endpoint", &endpoint, "--", "x"];
        text(installation, &run);

        drop(guard);
        until_output(installation, &status, 0, &["tolerates 1"]).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn master_that_starts_with_a_wrong_clock_follows_the_majority() {
    let options = Options { agents: 1, ..Options::new(Runtime::Sim).no_restart() };
    let installation = &Installation::start(options).await;
    let mut machines = take_over(installation, None).await;
    let skewed = &mut machines[1];
    let endpoint = installation.master(&skewed.name).grpc;

    for (ahead_s, direction) in [(SKEW_S, "ahead of"), (-SKEW_S, "behind")] {
        skewed.kill();
        skewed.faults.shift_clock(ahead_s);
        skewed.start();
        until_output(installation, &["cluster", "create", "early", "--endpoint", &endpoint], 0, &[]).await;
        until_output(installation, &["master", "lead", &skewed.name], 0, &[]).await;

        let run = json(installation, &["run", "--image", "x", "--endpoint", &endpoint, "--", "x"]);
        let created_at_ms = run["tasks"][0]["task"]["created_at_ms"].to_string();
        let created_at_ms: i64 = created_at_ms.trim_matches('"').parse().unwrap();
        let error_s = created_at_ms / 1000 - jiff::Timestamp::now().as_second();
        assert!(error_s.abs() < SKEW_S / 2, "the installation's time is off by {error_s} s");

        let alarm = format!("the clock of {} is", skewed.name);
        until_output(installation, &["status"], DEGRADED, &[&alarm, direction]).await;

        skewed.faults.shift_clock(0);
        until_output(installation, &["status"], 0, &[]).await;
    }
}

/// Returns an installation's masters. The clock of the second, a follower, is 50 minutes ahead.
async fn skew_follower(installation: &Installation) -> Vec<Machine<'_>> {
    let machines = take_over(installation, None).await;
    machines[1].faults.shift_clock(SKEW_S);

    let endpoint = installation.master(&machines[1].name).grpc;
    until_output(installation, &["status", "--endpoint", &endpoint], DEGRADED, &["ahead of"]).await;
    machines
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: needs boto3"]
async fn master_with_a_wrong_clock_answers_with_the_time_of_the_majority() {
    require(&[Need::AwsClients]);

    let options = Options { agents: 1, ..Options::new(Runtime::Sim).with_tls().no_restart() };
    let installation = &Installation::start(options).await;
    let machines = skew_follower(installation).await;

    let aws = installation.master(&machines[1].name).aws;
    let dev_file = installation.file_path();
    let arguments = [binary::path().to_str().unwrap(), dev_file.to_str().unwrap()];
    python::script(&DevFile { aws, ..installation.file() }, "wrong_clock.py", &arguments);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn master_with_a_wrong_clock_leaves_join_tokens_to_the_others() {
    let installation = &Installation::start(Options::without_agents().with_tls().no_restart()).await;
    let machines = skew_follower(installation).await;

    let ca = std::fs::read_to_string(installation.data_dir().join("authority.pem")).unwrap();
    let ca = CertificateAuthority::from_pem(&ca).unwrap();
    let token = JoinToken::new(&ca, Duration::from_mins(20));
    let enrol_at = async |machine: &Machine<'_>| {
        let address = installation.master(&machine.name).grpc.replace("https://", "");
        enrol(&[address], &token, &Proxy::default()).await
    };

    let refusal = enrol_at(&machines[1]).await.unwrap_err().to_string();
    assert!(refusal.contains("use another master"), "{refusal}");
    enrol_at(&machines[0]).await.unwrap();
}
