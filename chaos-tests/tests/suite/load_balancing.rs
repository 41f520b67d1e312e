//! Tests load balancers end to end, with real containers and `wrk` as the client.

mod deployments;
mod faults;
mod listeners;
mod site;
mod stops;

use chaos_tests::command_line::{failure, text};
use chaos_tests::need::{Need, require};
use chaos_tests::{Options, Runtime, workload};
use serde_json::json;
use site::Site;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root, wrk and curl"]
async fn published_service_serves_through_a_deployment_and_is_cleaned_up() {
    require(&[Need::Root, site::CLIENTS]);

    let options = Options { masters: 1, agents: 2, ..Options::new(Runtime::Oci) };
    let site = Site::start(options, "awsvpc", &["--count", "2"]).await;
    let load = site.load().await;
    site.deploy("2", &[]).await;
    site.wait_for_versions(&load, &["2"]).await;
    load.finish().await.assert_no_failures("a rolling deployment");

    assert!(failure(&site.installation, &["lb", "delete", "web"]).contains("has healthy targets"));
    site.run(&["service", "rm", "web", "--force"]);
    assert_eq!(text(&site.installation, &["lb", "ls"]).lines().count(), 1);
    let groups = workload::invoke(&site.api, &site::elb("DescribeTargetGroups"), json!({})).await;
    assert_eq!(groups["TargetGroups"], json!([]));
    assert!(!site.run(&["security-group", "ls"]).contains("barque-lb"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn serves_without_root() {
    require(&[Need::UserNamespaces, Need::Programs(&["wrk", "curl"])]);

    let options = Options { masters: 1, ..Options::new(Runtime::Oci) }.as_unprivileged_user();
    let site = Site::start(options, "bridge", &["--count", "2"]).await;
    let load = site.load().await;
    site.deploy("2", &[]).await;
    site.wait_for_versions(&load, &["2"]).await;
    load.finish().await.assert_no_failures("a rolling deployment without root");
}
