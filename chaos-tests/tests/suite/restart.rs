//! Tests stopping, killing and restarting `barque dev`, and running several at once.

use barque_proto::control::v1::{CreateClusterRequest, RegisterTaskDefinitionRequest, TaskView};
use barque_proto::types::v1::{ContainerDefinition, ContainerDependency};
use chaos_tests::api::Api;
use chaos_tests::command_timeout::CommandTimeout;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{CUSTOM_SCOPE, Installation, Options, Runtime, processes, workload};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::fs;
use std::process::Stdio;

const TASKS: u32 = 3;

/// Waits until no master, agent or container of the installation is running.
async fn wait_until_all_exited(installation: &Installation) {
    let dir = installation.data_dir();
    wait::until("all processes have exited", TIMEOUT, async || {
        let containers = installation.containers();
        let remaining =
            processes::mentioning(&dir).into_iter().map(|process| processes::command_line(process.pid));
        let remaining: Vec<Vec<String>> = remaining.collect();
        if remaining.is_empty() && containers.is_empty() {
            Ok(())
        } else {
            Err(format!("{remaining:?} {containers:?}"))
        }
    })
    .await;
}

async fn start_with_service(options: Options) -> Installation {
    let installation = Installation::start(options).await;
    let api = Api::first(&installation);
    let request = CreateClusterRequest { name: "extra".into(), tags: Vec::new(), ..Default::default() };
    api.clusters().create_cluster(request).await.unwrap();
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
    installation
}

/// Asserts that the state survived the restart and that the service works.
async fn assert_resumed(installation: &Installation) {
    let request = barque_proto::control::v1::GetClusterRequest { cluster: "extra".into(), stale: false };
    Api::first(installation).clusters().get_cluster(request).await.unwrap();
    assert_service_works(installation).await;
}

/// Asserts that the service is healthy and can be scaled.
async fn assert_service_works(installation: &Installation) {
    let api = Api::first(installation);
    if installation.runtime().is_real() {
        wait::until("the reported tasks match the running containers", TIMEOUT, async || {
            check_serving(installation, &workload::steady(&api, "web", TASKS).await)
        })
        .await;
    }
    workload::scale(&api, "web", TASKS + 1).await;
    workload::steady(&api, "web", TASKS + 1).await;
    workload::scale(&api, "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
}

/// Checks that exactly these tasks have containers and that each serves its page. Right after a restart, the
/// state is stale until the agents report.
fn check_serving(installation: &Installation, tasks: &[TaskView]) -> Result<(), String> {
    let reported: BTreeSet<String> = tasks.iter().map(workload::id).collect();
    let running: BTreeSet<String> = installation.containers().into_keys().collect();
    if reported != running {
        return Err(format!("reported: {reported:?}, running: {running:?}"));
    }
    for task in tasks {
        let port = workload::host_port(task).ok_or("a task without a port")?;
        let page = workload::page(port).map_err(|error| error.to_string())?;
        assert!(page.starts_with("hello from"), "{page}");
    }
    Ok(())
}

async fn assert_resumes_after_stop(runtime: Runtime) {
    let mut installation = start_with_service(Options::new(runtime)).await;
    let key = installation.file().secret_access_key;
    for _ in 0..2 {
        let status = installation.stop(Signal::SIGINT).await;
        assert!(status.success(), "{status}");
        assert!(!installation.file_path().exists(), "dev.json is removed on shutdown");
        wait_until_all_exited(&installation).await;
        installation.restart().await;
        assert_eq!(installation.file().secret_access_key, key);
        assert_resumed(&installation).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn resumes_after_stop_on_oci() {
    require(&[Need::Oci]);

    assert_resumes_after_stop(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn resumes_after_stop_on_docker() {
    require(&[Need::Docker]);

    assert_resumes_after_stop(Runtime::Docker).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn resumes_after_stop_on_sim() {
    assert_resumes_after_stop(Runtime::Sim).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn cleans_up_and_resumes_after_kill() {
    require(&[Need::Oci]);

    let mut installation = start_with_service(Options::new(Runtime::Oci)).await;
    installation.stop(Signal::SIGKILL).await;
    wait_until_all_exited(&installation).await;
    installation.restart().await;
    assert_resumed(&installation).await;
    // Restart immediately, while orphaned processes may still be shutting down.
    installation.stop(Signal::SIGKILL).await;
    installation.restart().await;
    assert_resumed(&installation).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_second_run_in_same_directory() {
    let installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let config = installation.data_dir().join("masters/master-1.toml");
    let before = fs::read_to_string(&config).unwrap();
    let rejected = installation.dev_command_from(33_000).stdin(Stdio::null()).output_with_timeout().unwrap();
    let stderr = String::from_utf8_lossy(&rejected.stderr);
    assert!(!rejected.status.success(), "{stderr}");
    assert!(
        stderr.contains("another `barque dev` is running in") && stderr.contains("--data-dir"),
        "{stderr}"
    );
    assert_eq!(
        fs::read_to_string(&config).unwrap(),
        before,
        "the running installation keeps its configuration"
    );
    assert!(installation.file_path().exists());
    Api::first(&installation).status().await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rejects_restart_with_different_options() {
    let mut installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let request = CreateClusterRequest { name: "extra".into(), tags: Vec::new(), ..Default::default() };
    Api::first(&installation).clusters().create_cluster(request).await.unwrap();
    let first_port = installation.ports().first();
    installation.stop(Signal::SIGINT).await;
    let same_options = || installation.dev_command();
    let mut others = [installation.dev_command_from(first_port + 50), same_options(), same_options()];
    others[1].args(["--region", "eu-west-1"]);
    others[2].arg("--tls");
    for other in &mut others {
        let output = other.stdin(Stdio::null()).output_with_timeout().unwrap();
        let stderr = String::from_utf8_lossy(&output.stderr);
        assert!(!output.status.success(), "{stderr}");
        let expected = format!("was created with --masters 1 --ports-from {first_port} --region us-east-1");
        assert!(stderr.contains(&expected) && stderr.contains("--data-dir"), "{stderr}");
    }
    installation.restart().await;
    let request = barque_proto::control::v1::GetClusterRequest { cluster: "extra".into(), stale: false };
    Api::first(&installation).clusters().get_cluster(request).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn two_installations_run_concurrently() {
    require(&[Need::Oci]);

    let first = start_with_service(Options::new(Runtime::Oci)).await;
    let second = Installation::start_beside(&first, Options::new(Runtime::Oci).custom_scope()).await;
    let api = Api::first(&second);
    assert!(api.tasks_of("web", "ALL").await.is_err(), "the installations share no state");
    workload::load_image(&second);
    workload::register_web(&second, "web", "2").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    workload::steady(&api, "web", TASKS).await;
    assert_service_works(&second).await;
    let [region, account] = CUSTOM_SCOPE;
    let arn = api.list_instances().await.unwrap().remove(0).arn;
    assert!(arn.starts_with(&format!("arn:aws:ecs:{region}:{account}:container-instance/")), "{arn}");
    assert_eq!(second.file().region, region);
    drop(second);
    assert_resumed(&first).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reports_port_in_use() {
    let mut installation = Installation::start(Options { masters: 1, ..Options::without_agents() }).await;
    let address = installation.file().masters[0].raft.clone();
    installation.stop(Signal::SIGINT).await;
    let _taken = std::net::TcpListener::bind(address.trim_start_matches("http://")).unwrap();
    let output = installation.dev_command().stdin(Stdio::null()).output_with_timeout().unwrap();
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success() && stderr.contains(address.trim_start_matches("http://")), "{stderr}");
    assert!(stderr.contains("--ports-from"), "{stderr}");
    assert!(!installation.file_path().exists());
}

/// Starts a task whose container runs `executable`. With `dependency`, the container waits for the success of
/// another one that runs that command.
async fn start_task(
    installation: &Installation,
    executable: Option<&str>,
    dependency: Option<&[&str]>,
) -> String {
    let mut spec = workload::definition(&installation.image(), "job", &["exit", "0"]);
    spec.containers[0].port_mappings.clear();
    spec.containers[0].entry_point.extend(executable.map(str::to_owned));
    if let Some(command) = dependency {
        let command = command.iter().map(|&word| word.to_owned()).collect();
        let main = spec.containers[0].clone();
        spec.containers.push(ContainerDefinition {
            name: "setup".into(),
            essential: Some(false),
            command,
            ..main
        });
        let success = ContainerDependency { container_name: "setup".into(), condition: "SUCCESS".into() };
        spec.containers[0].depends_on.push(success);
    }
    let api = Api::first(installation);
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();
    workload::start_on(&api, "job", "agent-1").await.unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn no_process_outlives_its_task() {
    require(&[Need::Oci]);

    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci) };
    let mut installation = Installation::start(options).await;
    workload::load_image(&installation);
    for (executable, dependency) in [(None, None), (Some("/no/such"), None), (None, Some(&["exit", "1"][..]))]
    {
        let task = start_task(&installation, executable, dependency).await;
        workload::wait_for_status(&Api::first(&installation), &task, "STOPPED").await;
    }
    wait::until("the shims of stopped tasks have exited", TIMEOUT, async || {
        let mut shims = processes::mentioning(&installation.data_dir());
        shims.retain(|process| processes::is_shim(process.pid));
        if shims.is_empty() { Ok(()) } else { Err(format!("{shims:?}")) }
    })
    .await;

    // This task is still waiting for its dependency at shutdown.
    let task = start_task(&installation, None, Some(&["count"])).await;
    wait::until("the dependency is running", TIMEOUT, async || {
        installation.containers().get(&task).map(drop).ok_or_else(|| "no container".to_owned())
    })
    .await;
    assert!(installation.stop(Signal::SIGINT).await.success());
    wait_until_all_exited(&installation).await;
}
