//! Tests an unprivileged installation, in which each task runs in its own user namespace.

use chaos_tests::api::Api;
use chaos_tests::command_line::{json, run, text};
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, image, processes, report, workload};
use nix::sys::signal::Signal;
use std::os::unix::fs::MetadataExt;
use std::time::Instant;

const TASKS: u32 = 3;

fn owner(pid: i32) -> u32 {
    std::fs::metadata(format!("/proc/{pid}")).unwrap().uid()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs user namespaces"]
async fn unprivileged_installation_runs_and_recovers_tasks() {
    require(&[Need::UserNamespaces]);

    let mut installation = Installation::start(Options::new(Runtime::Oci).as_unprivileged_user()).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    workload::register_web(&installation, "web", "1").await;
    workload::create_service(&api, "web", "web", TASKS).await;
    let tasks = workload::steady(&api, "web", TASKS).await;
    let containers = installation.containers();
    assert_eq!(containers.len(), TASKS as usize, "{containers:?}");
    let all = processes::mentioning(&installation.data_dir());
    for process in all.iter().chain(containers.values()) {
        assert_ne!(owner(process.pid), 0, "{:?} runs as root", processes::command_line(process.pid));
    }
    for task in &tasks {
        let page = workload::page(workload::host_port(task).unwrap()).unwrap();
        assert!(page.contains("version 1"), "{page}");
    }

    let task = workload::id(&tasks[0]);
    assert_eq!(
        run(&installation, &["exec", &task, "--", image::PROGRAM, "exit", "7"]).status.code(),
        Some(7)
    );
    assert!(text(&installation, &["logs", &task]).contains("serving on 80"));

    // Containers outlive the killed agent, which adopts them after its restart.
    let killed = installation.agent(&tasks[0].instance_name);
    processes::kill_now(killed.pid);
    wait::until("the agent has restarted", TIMEOUT, async || {
        let agent = installation.agent(&killed.name);
        if agent.pid != 0 && agent.pid != killed.pid { Ok(()) } else { Err(format!("{agent:?}")) }
    })
    .await;
    assert_eq!(installation.containers(), containers);
    let started = Instant::now();
    containers[&task].signal(Signal::SIGKILL);
    let stopped = workload::wait_for_status(&api, &task, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");
    workload::steady(&api, "web", TASKS).await;
    report::figure("rootless container killed to its replacement RUNNING", started.elapsed());

    assert!(installation.stop(Signal::SIGINT).await.success());
    wait::until("all processes have exited", TIMEOUT, async || {
        let remaining = processes::mentioning(&installation.data_dir());
        if remaining.is_empty() { Ok(()) } else { Err(format!("{remaining:?}")) }
    })
    .await;
    installation.restart().await;
    workload::steady(&Api::first(&installation), "web", TASKS).await;
    let status = json(&installation, &["status"]);
    assert_eq!(status["running_task_count"], TASKS, "{status}");
}
