//! Tests that log events survive the loss of a master, are restored from backups, and are exported by OTLP.

use chaos_tests::command_line::text;
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::installation::DevFile;
use chaos_tests::master::Master;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, binary, python};
use serde_json::{Value, json};
use std::fs;
use std::process::Command;

use crate::blobs::{destroy, single_master, wait_for_quorum};

/// Runs `log_events.py` against the master whose AWS port is at `address`.
pub(crate) fn script(installation: &Installation, address: &str, arguments: &[&str]) {
    let aws = format!("http://{}", address.rsplit('/').next().unwrap());
    python::script(&DevFile { aws, ..installation.file() }, "log_events.py", arguments);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn events_reach_other_masters_and_survive_a_lost_disk() {
    require(&[Need::AwsClients]);

    let installation = &Installation::start(Options::without_agents().no_restart()).await;
    let [first, second, third] = ["master-1", "master-2", "master-3"].map(|name| installation.master(name));
    script(installation, &first.aws, &["write", &second.aws]);
    destroy(installation, "master-1");
    wait_for_quorum(installation).await;
    script(installation, &third.aws, &["read"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn restore_brings_back_events_or_forgets_them() {
    require(&[Need::AwsClients]);

    let (installation, mut master) = single_master(|installation| {
        let to = installation.scratch_dir().join("backups");
        let key = installation.scratch_dir().join("key");
        fs::write(&key, "a key that is long enough to skip stretching").unwrap();
        format!("\n[backup]\nto = {to:?}\nkey_file = {key:?}\nevery_s = 0\n")
    })
    .await;
    script(&installation, &master.aws, &["write"]);
    text(&installation, &["backup", "create"]);
    for (option, check) in [(None, "read"), (Some("--without-blobs"), "lost")] {
        master.kill();
        fs::remove_dir_all(installation.master("master-1").data_dir).unwrap();
        let mut restore = Command::new(binary::path());
        restore.args(["restore", "--config"]).arg(Master::config_of(&installation, "master-1")).args(option);
        let output = restore.output_with_timeout().unwrap();
        assert!(output.status.success(), "{output:?}");
        master = Master::restart(&installation, "master-1");
        wait_for_quorum(&installation).await;
        script(&installation, &master.aws, &[check]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn exports_events_by_otlp() {
    require(&[Need::AwsClients, Need::Programs(&["curl"]), Need::Python("opentelemetry.proto")]);

    let receiver = python::Server::start("otlp_receiver.py");
    let url = format!("http://{}/v1/logs", receiver.address);
    let (installation, master) = single_master(|installation| {
        let headers = installation.scratch_dir().join("headers");
        fs::write(&headers, "Authorization: Bearer token\n").unwrap();
        format!("\n[logs]\notlp_endpoint = '{url}'\notlp_headers_file = {headers:?}\n")
    })
    .await;
    script(&installation, &master.aws, &["write"]);
    let records = wait::until("all events are exported", TIMEOUT, async || {
        let output = Command::new("curl").args(["--silent", &url]).output_with_timeout().unwrap();
        let records: Vec<Value> = serde_json::from_slice(&output.stdout).unwrap();
        if records.len() >= 1000 { Ok(records) } else { Err(format!("{} records", records.len())) }
    });
    let record = |number| json!({"body": format!("line {number} é"), "group": "/ecs/web", "stream": "web/1", "authorization": "Bearer token"});
    assert_eq!(records.await, (0..1000).map(record).collect::<Vec<_>>());
}
