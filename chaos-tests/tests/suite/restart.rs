//! `barque dev` is stopped, killed and started again, and several run at once.

use barque_proto::control::v1::{CreateClusterRequest, TaskView};
use chaos_tests::api::Api;
use chaos_tests::in_time::InTime;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{ELSEWHERE, Installation, Options, Runtime, need, processes, workload};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::process::Stdio;

const TASKS: u32 = 3;

/// Waits until nothing of the installation runs: no master, no agent, no container.
async fn everything_ends(installation: &Installation) {
    let dir = installation.data_dir();
    wait::until("nothing is left", PATIENCE, async || {
        let containers = installation.containers();
        let left =
            processes::mentioning(&dir).into_iter().map(|process| processes::command_line(process.pid));
        let left: Vec<Vec<String>> = left.collect();
        if left.is_empty() && containers.is_empty() {
            Ok(())
        } else {
            Err(format!("{left:?} {containers:?}"))
        }
    })
    .await;
}

async fn with_a_service(options: Options) -> Installation {
    let installation = Installation::start(options).await;
    let api = Api::first(&installation);
    let request = CreateClusterRequest { name: "extra".into(), tags: Vec::new() };
    api.clusters().create_cluster(request).await.unwrap();
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
    installation
}

/// Everything that was there is there.
async fn goes_on(installation: &Installation) {
    let request = barque_proto::control::v1::GetClusterRequest { cluster: "extra".into(), stale: false };
    Api::first(installation).clusters().get_cluster(request).await.unwrap();
    works(installation).await;
}

/// The service runs as it should and can be scaled.
async fn works(installation: &Installation) {
    let api = Api::first(installation);
    if installation.runtime().is_real() {
        wait::until("the tasks that it shows are those that run", PATIENCE, async || {
            serves(installation, &workload::steady(&api, "web", TASKS).await)
        })
        .await;
    }
    workload::scale(&api, "web", TASKS + 1).await;
    workload::steady(&api, "web", TASKS + 1).await;
    workload::scale(&api, "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
}

/// Whether these tasks have the containers, and no others, and every one gives its page. Right after a start the state still
/// shows what ran before, until the agents have said what became of it.
fn serves(installation: &Installation, tasks: &[TaskView]) -> Result<(), String> {
    let shown: BTreeSet<String> = tasks.iter().map(workload::id).collect();
    let running: BTreeSet<String> = installation.containers().into_keys().collect();
    if shown != running {
        return Err(format!("it shows {shown:?}, there run {running:?}"));
    }
    for task in tasks {
        let port = workload::host_port(task).ok_or("a task without a port")?;
        let page = workload::page(port).map_err(|error| error.to_string())?;
        assert!(page.starts_with("hello from"), "{page}");
    }
    Ok(())
}

async fn stopped_and_started(runtime: Runtime) {
    let mut installation = with_a_service(Options::new(runtime)).await;
    let key = installation.file().secret_access_key;
    for _ in 0..2 {
        let status = installation.stop(Signal::SIGINT).await;
        assert!(status.success(), "{status}");
        assert!(!installation.file_path().exists(), "dev.json says that nothing runs");
        everything_ends(&installation).await;
        installation.start_again().await;
        assert_eq!(installation.file().secret_access_key, key);
        goes_on(&installation).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stopped_and_started_again_it_goes_on_where_it_was() {
    if need::oci() {
        stopped_and_started(Runtime::Oci).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn with_docker_it_goes_on_where_it_was() {
    if need::docker() {
        stopped_and_started(Runtime::Docker).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn simulated_it_goes_on_where_it_was() {
    stopped_and_started(Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn killed_it_leaves_nothing_and_goes_on_when_started_again() {
    let mut installation = with_a_service(Options::new(need::best_runtime())).await;
    installation.stop(Signal::SIGKILL).await;
    everything_ends(&installation).await;
    installation.start_again().await;
    goes_on(&installation).await;
    // At once, while what the dead one left may still be on its way out.
    installation.stop(Signal::SIGKILL).await;
    installation.start_again().await;
    goes_on(&installation).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_second_one_on_the_same_directory_is_refused_and_changes_nothing() {
    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let config = installation.data_dir().join("masters/master-1.toml");
    let before = fs::read_to_string(&config).unwrap();
    let refused = installation.dev_command_from(33_000).stdin(Stdio::null()).output_in_time().unwrap();
    let said = String::from_utf8_lossy(&refused.stderr);
    assert!(!refused.status.success(), "{said}");
    assert!(said.contains("another `barque dev` runs on") && said.contains("--data-dir"), "{said}");
    assert_eq!(fs::read_to_string(&config).unwrap(), before, "the running one keeps its configuration");
    assert!(installation.file_path().exists());
    Api::first(&installation).status().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn started_again_otherwise_it_says_how_it_was_begun_and_loses_nothing() {
    let mut installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let request = CreateClusterRequest { name: "extra".into(), tags: Vec::new() };
    Api::first(&installation).clusters().create_cluster(request).await.unwrap();
    let first_port = installation.ports().first();
    installation.stop(Signal::SIGINT).await;
    let again = || installation.dev_command();
    let mut others = [installation.dev_command_from(first_port + 50), again(), again()];
    others[1].args(["--region", "eu-west-1"]);
    others[2].arg("--tls");
    for other in &mut others {
        let output = other.stdin(Stdio::null()).output_in_time().unwrap();
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{said}");
        let begun = format!("was begun with --masters 1 --ports-from {first_port} --region us-east-1");
        assert!(said.contains(&begun) && said.contains("--data-dir"), "{said}");
    }
    installation.start_again().await;
    let request = barque_proto::control::v1::GetClusterRequest { cluster: "extra".into(), stale: false };
    Api::first(&installation).clusters().get_cluster(request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_run_side_by_side() {
    let first = with_a_service(Options::new(need::best_runtime())).await;
    let second = Installation::start_beside(&first, Options::new(need::best_runtime()).elsewhere()).await;
    let api = Api::first(&second);
    assert!(api.tasks_of("web", "ALL").await.is_err(), "the second knows nothing of the first one's service");
    workload::load_image(&second);
    workload::register_web(&second, "web", "2").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
    works(&second).await;
    let [region, account] = ELSEWHERE;
    let arn = api.list_instances().await.unwrap().remove(0).arn;
    assert!(arn.starts_with(&format!("arn:aws:ecs:{region}:{account}:container-instance/")), "{arn}");
    assert_eq!(second.file().region, region);
    drop(second);
    goes_on(&first).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_port_that_is_taken_is_named() {
    let mut installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let address = installation.file().masters[0].raft.clone();
    installation.stop(Signal::SIGINT).await;
    let _taken = std::net::TcpListener::bind(address.trim_start_matches("http://")).unwrap();
    let output = installation.dev_command().stdin(Stdio::null()).output_in_time().unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && said.contains(address.trim_start_matches("http://")), "{said}");
    assert!(said.contains("--ports-from"), "{said}");
    assert!(!installation.file_path().exists());
}
