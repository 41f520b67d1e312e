//! Planned changes under load, none of which may fail a request.

use super::site::{self, Site, elb};
use chaos_tests::load::{self, Load};
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, api, binary, processes, report, workload};
use serde_json::json;
use std::time::Duration;

const DEPLOYMENTS: u32 = 20;

/// The application exits at SIGTERM without finishing its requests.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn rolling_deployments_fail_no_request() {
    require(&[Need::Root, site::CLIENTS]);

    let site = Site::start(Options::new(Runtime::Oci), "awsvpc", &["--count", "3"]).await;
    let load = site.load().await;
    for version in (2..2 + DEPLOYMENTS).map(|version| version.to_string()) {
        site.deploy(&version, &[]).await;
        site.wait_for_versions(&load, &[&version]).await;
    }
    site.steady().await;
    load.finish().await.assert_no_failures(&format!("{DEPLOYMENTS} rolling deployments"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn shifting_and_rolling_back_fails_no_request() {
    require(&[Need::Root, site::CLIENTS]);

    let arguments = ["--count", "2", "--rollout", "blue-green", "--bake", "0"];
    let site = Site::start(Options::new(Runtime::Oci), "awsvpc", &arguments).await;
    let load = site.load().await;
    site.deploy("2", &[]).await;
    site.wait_for_versions(&load, &["2"]).await;
    site.steady().await;
    let serving = weights(&site).await;
    assert!(serving.contains(&0) && serving.len() == 2, "{serving:?}");

    for (version, strategy) in [("3", "canary"), ("4", "linear")] {
        site.deploy(version, &["--rollout", strategy]).await;
        site.wait_for_versions(&load, &["2", version]).await;
        let shifted = weights(&site).await;
        assert!(!shifted.contains(&0), "{shifted:?}");
        site.run(&["service", "rollback", "web"]);
        site.steady().await;
        assert_eq!(weights(&site).await, serving);
        assert!(load.flows().await.iter().all(|response| response.body.ends_with("version 2")));
    }
    load.finish().await.assert_no_failures("blue/green, and a canary and a linear deployment with rollback");
}

/// Returns the weights of the production rule, in the order of the groups' names.
async fn weights(site: &Site) -> Vec<u64> {
    let balancers = workload::invoke(&site.api, &elb("DescribeLoadBalancers"), json!({})).await;
    let input = json!({"LoadBalancerArn": balancers["LoadBalancers"][0]["LoadBalancerArn"]});
    let listeners = workload::invoke(&site.api, &elb("DescribeListeners"), input).await;
    let groups = &listeners["Listeners"][0]["DefaultActions"][0]["ForwardConfig"]["TargetGroups"];
    let mut groups = groups.as_array().unwrap().clone();
    groups.sort_by_key(|group| group["TargetGroupArn"].to_string());
    groups.iter().map(|group| group["Weight"].as_u64().unwrap()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn maintenance_fails_no_request() {
    require(&[Need::Root, site::CLIENTS]);

    let dir = tempfile::tempdir().unwrap();
    let old = binary::relabeled(dir.path(), "0.0.9", *barque_codec::FEATURE_LEVEL.end());
    let installation = Installation::start_with_binary(old, Options::new(Runtime::Oci)).await;
    let site = Site::start_on(installation, "awsvpc", &["--count", "6"]).await;

    let load = site.load().await;
    workload::scale(&site.api, "web", 3).await;
    let tasks = site.steady().await;
    measure_deregistration(&site, &load, &workload::id(&tasks[0])).await;
    load.finish().await.assert_no_failures("a scale-in and a StopTask");

    // The clients are connected to this instance's node.
    let load = site.load().await;
    site.run(&["instance", "drain", "agent-1"]);
    wait::until("the instance has no tasks", TIMEOUT, async || {
        let is_empty = site.steady().await.iter().all(|task| task.instance_name != "agent-1");
        is_empty.then_some(()).ok_or("a task remains")
    })
    .await;
    site.run(&["instance", "activate", "agent-1"]);
    load.finish().await.assert_no_failures("an instance drain");

    let load = site.load().await;
    let before = site.proxies("agent-1");
    assert_eq!(before.len(), 1);
    site.run(&["instance", "update-agent", "--binary", &binary::path().display().to_string()]);
    wait::until("a new proxy has replaced the old one", TIMEOUT, async || {
        let now = site.proxies("agent-1");
        if now.len() == 1 && now != before { Ok(()) } else { Err(format!("{now:?}")) }
    })
    .await;
    load.finish().await.assert_no_failures("an upgrade of all agents");

    let load = site.load().await;
    let leader = api::leader(&site.installation).await;
    site.deploy("2", &[]).await;
    processes::kill_now(site.installation.master(&leader).pid);
    site.wait_for_versions(&load, &["2"]).await;
    load.finish().await.assert_no_failures("a leader kill during a deployment");
}

/// Reports the time from the response to `StopTask` to the task's last response.
async fn measure_deregistration(site: &Site, load: &Load, task: &str) {
    let host = site.run(&["exec", task, "--", chaos_tests::image::PROGRAM, "ask", "http://127.0.0.1/"]);
    let request = barque_proto::control::v1::StopTaskRequest { task: task.to_owned(), ..Default::default() };
    site.api.tasks().stop_task(request).await.unwrap();
    let committed_at_ms = load::now_ms();
    site.steady().await;
    let last = load.responses().into_iter().rfind(|response| response.body == host.trim()).unwrap();
    let elapsed = Duration::from_millis(last.at_ms.saturating_sub(committed_at_ms));
    report::figure("StopTask committed to the task's last response", elapsed);
}
