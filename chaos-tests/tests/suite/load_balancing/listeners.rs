//! Every kind of listener with real clients, and load balancers on the other runtimes.

use super::site::{self, Site};
use chaos_tests::command_line::{json, text};
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, python, workload};
use nix::sys::signal::Signal;
use std::fs;
use std::path::PathBuf;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn every_listener_protocol_serves_real_clients() {
    require(&[Need::Root, site::CLIENTS, Need::AwsClients, Need::Python("cryptography, grpc_health")]);

    // The script uses `cryptography`, which moto depends on.
    let installation =
        Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci) }).await;
    let scratch = installation.scratch_dir().display();
    let first_port = installation.ports().extra(0);
    python::script(&installation.file(), "listeners.py", &[&scratch.to_string(), &first_port.to_string()]);
    let logs = installation.agent("agent-1").data_dir.join("proxy/access-logs");
    let log = fs::read_dir(logs).unwrap().next().unwrap().unwrap().path();
    assert!(wait::blocking(TIMEOUT, || fs::read_to_string(&log).unwrap().contains("https ")));
}

/// Prints a table of what each client observes through each proxy.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root, nginx, HAProxy and h2load"]
async fn awkward_clients_and_targets_fare_as_through_nginx_and_haproxy() {
    require(&[
        Need::Root,
        Need::Programs(&["nginx", "haproxy", "h2load"]),
        Need::AwsClients,
        Need::Python("cryptography"),
    ]);

    let installation =
        Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci) }).await;
    let scratch = installation.scratch_dir().display().to_string();
    python::script(
        &installation.file(),
        "proxy_differential.py",
        &[&scratch, &installation.ports().extra(0).to_string()],
    );

    let log = fs::read_to_string(installation.agent("agent-1").data_dir.join("proxy/proxy.log")).unwrap();
    assert_eq!(log, "", "no client may cause a line in the log");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/load: slow"]
async fn confined_proxy_serves_docker_tasks_under_masters_with_tls() {
    require(&[Need::Root, site::CLIENTS, Need::Docker]);

    let options = Options { agents: 2, ..Options::new(Runtime::Docker) }.with_tls();
    let mut site = Site::start(options, "awsvpc", &["--count", "2"]).await;
    let load = site.load().await;
    site.deploy("2", &[]).await;
    site.wait_for_versions(&load, &["2"]).await;
    load.finish().await.assert_no_failures("a rolling deployment on Docker");

    let proxy = PathBuf::from(format!("/proc/{}", site.proxies("agent-1").first().unwrap().pid));
    for thread in fs::read_dir(proxy.join("task")).unwrap() {
        let status = fs::read_to_string(thread.unwrap().path().join("status")).unwrap();
        for line in ["Uid:\t0\t65534\t0\t65534", "CapPrm:\t0000000000000404", "NoNewPrivs:\t1", "Seccomp:\t2"]
        {
            assert!(status.contains(line), "{status}");
        }
    }
    let files = fs::read_dir(proxy.join("fd")).unwrap().filter_map(|fd| fs::read_link(fd.ok()?.path()).ok());
    let namespaces: Vec<_> = files.filter(|path| path.to_string_lossy().contains("-eni-")).collect();
    assert!(!namespaces.is_empty() && namespaces.iter().all(|path| path.exists()), "{namespaces:?}");
    site.installation.stop(Signal::SIGINT).await;
    assert!(!namespaces.iter().any(|path| path.exists()), "`barque dev` left {namespaces:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn simulated_tasks_are_healthy_targets() {
    let installation =
        Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Sim) }).await;
    workload::register_web(&installation, "web", "1").await;
    let ports = format!("{}:{}", installation.ports().extra(0), workload::PORT);
    text(&installation, &["service", "create", "web", "--taskdef", "web", "--publish", &ports]);
    wait::until("the target is healthy", TIMEOUT, async || {
        let targets = json(&installation, &["lb", "show", "web"])["targets"].take();
        if targets[0]["state"] == "healthy" { Ok(()) } else { Err(targets) }
    })
    .await;
}
