//! Tests of CloudWatch alarms and of the export of metrics, which wait for real periods.

use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::installation::DevFile;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, api, command_line, python};
use std::process::Command;

use crate::metrics::curl;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn alarm_rolls_back_deployment() {
    require(&[Need::AwsClients]);

    let installation =
        Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim) }).await;
    python::script(&installation.file(), "alarm_rollback.py", &[]);
    let listed = command_line::text(&installation, &["alarm", "ls"]);
    assert!(listed.contains("Maximum(Errors) > 5 for 1 of 1 periods of 10 s"), "{listed}");
    let shown = command_line::text(&installation, &["alarm", "show", "errors"]);
    assert!(shown.contains("Alarm updated from OK to ALARM"), "{shown}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn leader_kill_causes_no_transition() {
    require(&[Need::AwsClients]);

    let installation = Installation::start(Options::without_agents()).await;
    let file = installation.file();
    let leader = installation.master(&api::leader(&installation).await);
    let aws = file.masters.iter().find(|master| master.name != leader.name).unwrap().aws.clone();
    python::script(&DevFile { aws, ..file }, "alarm_failover.py", &[&leader.pid.to_string()]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/services: slow"]
async fn export_needs_access_key_and_passes_promtool() {
    require(&[Need::AwsClients, Need::Programs(&["curl", "promtool"])]);

    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let file = installation.file();
    let url = format!("{}/metrics/cloudwatch?namespace=Shop", file.aws.trim_end_matches('/'));
    let scrape = |secret: &str| {
        curl(&[
            "--insecure",
            "--write-out",
            "# %{http_code}\n",
            "--user",
            &format!("{}:{secret}", file.access_key_id),
            &url,
        ])
    };
    assert!(scrape("wrong").ends_with("# 401\n"));

    // A point in each minute around the present is exported whenever the scrape happens.
    let now_s = std::time::UNIX_EPOCH.elapsed().unwrap().as_secs();
    let datum = |minute: u64| {
        let dimensions = "Dimensions=[{Name=QueueName,Value=a},{Name=queue.name,Value=b}]";
        format!("MetricName=Depth,Value=3,Timestamp={},{dimensions}", now_s - 120 + minute * 60)
    };
    let data = Vec::from_iter((0..8).map(datum));
    let put = ["cloudwatch", "put-metric-data", "--namespace", "Shop", "--metric-data"];
    let output = python::aws_raw(
        &file,
        &file.aws,
        &Vec::from_iter(put.into_iter().chain(data.iter().map(String::as_str))),
    );
    assert!(output.status.success(), "{output:?}");
    let text = wait::until("the point is exported", TIMEOUT, async || {
        let text = scrape(&file.secret_access_key);
        if text.contains("statistic=\"Sum\"} 3.0") { Ok(text) } else { Err(text) }
    })
    .await;
    let path = installation.scratch_dir().join("cloudwatch.txt");
    std::fs::write(&path, text).unwrap();
    let mut promtool = Command::new("sh");
    let output =
        promtool.args(["-c", "promtool check metrics < \"$0\""]).arg(path).output_with_timeout().unwrap();
    assert!(output.status.success(), "{output:?}");
}
