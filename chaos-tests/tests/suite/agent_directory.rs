//! Tests copying or deleting an agent's data directory while its tasks are running.

use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, command_line, processes, workload};
use std::path::Path;
use std::process::Command;

/// Starts one master and two agents with one task each. Returns the tasks of `agent-1` and `agent-2`.
async fn start(runtime: Runtime) -> (Installation, [String; 2]) {
    let installation =
        Installation::start(Options { masters: 1, agents: 2, ..Options::new(runtime).no_restart() }).await;
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    let tasks = [run_on(&installation, "agent-1").await, run_on(&installation, "agent-2").await];
    (installation, tasks)
}

async fn run_on(installation: &Installation, agent: &str) -> String {
    let api = Api::first(installation);
    let task = workload::start_on(&api, "web", agent).await.unwrap();
    workload::wait_for_status(&api, &task, "RUNNING").await;
    task
}

/// Copies the directory of a running agent, lets `disguise` edit the copy, and starts an agent on it.
async fn assert_copy_is_rejected(disguise: fn(&Path, &str)) {
    let (installation, [task, _]) = start(Runtime::Oci).await;
    let before = installation.containers();
    let original = installation.agent("agent-1").data_dir;
    let copy = original.with_file_name("copy");
    // The exit status is ignored, because the running agent may delete files during the copy.
    Command::new("cp").arg("-a").args([&original, &copy]).status().unwrap();
    disguise(&copy, &task);

    assert!(!Agent::join(&installation, "copy").exit_status().await.success());
    let status = command_line::run(&installation, &["status"]);
    let status = String::from_utf8_lossy(&status.stdout);
    assert!(status.contains("ALARM: duplicate agent for instance"), "{status}");

    let new = run_on(&installation, "agent-1").await;
    let mut after = installation.containers();
    assert!(after.remove(&new).is_some());
    assert_eq!(after, before, "the other containers are the same processes");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn rejects_copy_of_running_agent_and_raises_alarm() {
    require(&[Need::Oci]);

    assert_copy_is_rejected(|_, _| {}).await;
}

/// A cloned disk passes the agent's own check, and its process records are from another boot.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn master_rejects_copy_that_resembles_reboot() {
    require(&[Need::Oci]);

    fn disguise(copy: &Path, task: &str) {
        std::fs::remove_file(copy.join("origin")).unwrap();
        let boot_id = std::fs::read_to_string("/proc/sys/kernel/random/boot_id").unwrap();
        for record in ["shim.json", "containers/main/init.json"] {
            let path = copy.join("oci/tasks").join(task).join(record);
            let text = std::fs::read_to_string(&path).unwrap();
            std::fs::write(path, text.replace(boot_id.trim(), "another")).unwrap();
        }
    }
    assert_copy_is_rejected(disguise).await;
}

async fn assert_orphans_are_killed(runtime: Runtime) {
    let (installation, [orphan, neighbor]) = start(runtime).await;
    let containers = installation.containers();
    let agent = installation.agent("agent-1");
    processes::kill_now(agent.pid);
    std::fs::remove_dir_all(&agent.data_dir).unwrap();
    assert!(containers[&orphan].is_running());

    let _agent = Agent::restart(&installation, "agent-1");
    let is_gone =
        async || if containers[&orphan].is_running() { Err("still running".to_owned()) } else { Ok(()) };
    wait::until("the orphaned container is killed", TIMEOUT, is_gone).await;
    wait::until("the agent has joined as a new instance", TIMEOUT, async || {
        let count = Api::first(&installation).list_instances().await.unwrap().len();
        if count == 3 { Ok(()) } else { Err(format!("{count} instances")) }
    })
    .await;
    assert!(containers[&neighbor].is_running(), "the other agent's container is unaffected");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root or user namespaces"]
async fn kills_orphans_after_directory_loss() {
    require(&[Need::Oci]);

    assert_orphans_are_killed(Runtime::Oci).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs Docker"]
async fn kills_docker_orphans_after_directory_loss() {
    require(&[Need::Docker]);

    assert_orphans_are_killed(Runtime::Docker).await;
}
