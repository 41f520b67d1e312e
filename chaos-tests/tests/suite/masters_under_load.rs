//! Tests membership changes under client load and network faults.

use crate::linearizable::assert_linearizable;
use crate::partitions::assert_no_election;
use chaos_tests::api::{self, Api};
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::history::Clients;
use chaos_tests::master::Master;
use chaos_tests::{Installation, Options, command_line, report};
use std::collections::BTreeSet;
use std::time::Instant;

/// Runs `barque ARGUMENTS` against the given masters.
fn run_cli(installation: &Installation, masters: &[String], arguments: &[&str]) {
    let mut command = command_line::command(installation);
    let output =
        command.env("BARQUE_ENDPOINT", masters.join(",")).args(arguments).output_with_timeout().unwrap();
    assert!(output.status.success(), "{arguments:?}: {}", String::from_utf8_lossy(&output.stderr));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn membership_grows_and_shrinks_under_load() {
    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let first = Api::first(&installation);
    let status = first.status().await.unwrap();
    let mut clients = Clients::start(std::slice::from_ref(&first));
    let mut urls = installation.file().grpc;
    let mut masters = Vec::new();
    let mut times = Vec::new();
    for number in 0..4 {
        let name = format!("master-{}", number + 2);
        let master = Master::start(&installation, &status.cluster_id, &name, number);
        let started = Instant::now();
        run_cli(&installation, &urls, &[&["master", "add"][..], &master.arguments()].concat());
        run_cli(&installation, &urls, &["master", "promote", &name]);
        times.push(started.elapsed());
        urls.push(format!("http://{}", master.grpc));
        clients.add_master(&Api::new(&master.grpc));
        clients.wait_for_progress(60).await;
        masters.push(master);
    }
    report::distribution("master added and promoted", &times);
    // `master-1` bootstrapped the cluster and is usually the leader.
    for removed in ["master-1", "master-2"] {
        run_cli(&installation, &urls[2..], &["master", "rm", removed]);
        clients.wait_for_progress(60).await;
    }
    let remaining: Vec<Api> = masters[1..].iter().map(|master| Api::new(&master.grpc)).collect();
    let members = remaining[0].status().await.unwrap().masters;
    let members: BTreeSet<&str> = members.iter().map(|member| member.name.as_str()).collect();
    assert_eq!(members, BTreeSet::from(["master-3", "master-4", "master-5"]));
    assert_linearizable(clients, &remaining, status.applied_index).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/faults: slow"]
async fn master_replaced_while_partitioned_causes_no_disruption() {
    let installation = Installation::start(Options::without_agents().with_switch()).await;
    let leader = api::leader(&installation).await;
    let status = Api::first(&installation).status().await.unwrap();
    let mut clients = Clients::start(&Api::all(&installation));
    let mut masters = installation.file().masters;
    let position = masters.iter().position(|master| master.name != leader).unwrap();
    let old = masters.remove(position);
    let urls: Vec<String> = masters.iter().map(|master| master.grpc.clone()).collect();

    let switch = installation.switch();
    let members = [masters[0].name.as_str(), &masters[1].name, "master-4"];
    switch.partition(&[&old.name], &members);
    let new = Master::start(&installation, &status.cluster_id, "master-4", 0);
    let replace = [&["master", "replace", "--old", &old.name][..], &new.arguments()].concat();
    run_cli(&installation, &urls, &replace);
    clients.add_master(&Api::new(&new.grpc));
    clients.wait_for_progress(60).await;
    let remaining: Vec<Api> = urls.iter().chain([&new.grpc]).map(|url| Api::new(url)).collect();

    // The old master still believes that it is a member. Its clients keep calling it and must not get stale
    // reads.
    switch.heal();
    assert_no_election(&remaining[0]).await;
    clients.wait_for_progress(60).await;
    let members = remaining[0].status().await.unwrap().masters;
    assert!(members.iter().all(|member| member.name != old.name), "{members:?}");
    assert_linearizable(clients, &remaining, status.applied_index).await;
}
