//! Tests runtime faults: a killed Docker daemon, killed shims and a full disk.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, TaskView};
use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::engine::Engine;
use chaos_tests::need::{Need, require};
use chaos_tests::wait::{self, TIMEOUT};
use chaos_tests::{Installation, Options, Runtime, processes, workload};
use nix::mount::{MsFlags, mount};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;

const TASKS: u32 = 3;

/// Registers a task definition that needs no network.
async fn register_idle(installation: &Installation, api: &Api) {
    let mut spec = workload::definition(&installation.image(), "idle", &["count"]);
    spec.network_mode = "none".into();
    spec.containers[0].port_mappings.clear();
    let register = RegisterTaskDefinitionRequest { spec: Some(spec), ..Default::default() };
    api.task_definitions().register_task_definition(register).await.unwrap();
}

fn ids(tasks: &[TaskView]) -> BTreeSet<String> {
    tasks.iter().map(workload::id).collect()
}

/// Kills and restarts the Docker daemon under a service. Without `live-restore`, the new daemon stops the
/// existing containers.
async fn kill_and_restart_daemon(live_restore: bool) {
    require(&[Need::Root, Need::Programs(&["dockerd", "docker"])]);

    let mut engine = Engine::start(live_restore).await;
    let options = Options { masters: 1, agents: 1, ..Options::new(Runtime::Docker) };
    let installation = Installation::start_with_engine(options, engine.host()).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    register_idle(&installation, &api).await;
    workload::create_service(&api, "idle", "idle", TASKS).await;
    let before = ids(&workload::steady(&api, "idle", TASKS).await);
    let containers = installation.containers();
    assert_eq!(containers.len(), TASKS as usize, "{containers:?}");

    engine.kill();
    assert!(
        containers.values().all(|process| process.is_running()),
        "containers keep running without the daemon"
    );
    engine.restart().await;
    if live_restore {
        // The agent reconnects to the new daemon and receives its events.
        workload::scale(&api, "idle", TASKS + 1).await;
        let after = ids(&workload::steady(&api, "idle", TASKS + 1).await);
        assert!(after.is_superset(&before), "no task was replaced: {before:?} {after:?}");
        let (victim, process) = containers.first_key_value().unwrap();
        process.signal(Signal::SIGKILL);
        let stopped = workload::wait_for_status(&api, victim, "STOPPED").await.task.unwrap();
        assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");
    } else {
        for task in &before {
            let stopped = workload::wait_for_status(&api, task, "STOPPED").await.task.unwrap();
            assert_eq!(stopped.stop_code, "EssentialContainerExited", "{stopped:?}");
        }
        let after = ids(&workload::steady(&api, "idle", TASKS).await);
        assert!(after.is_disjoint(&before), "{before:?} {after:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root, dockerd and docker"]
async fn tasks_survive_daemon_restart_with_live_restore() {
    kill_and_restart_daemon(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "ci: needs root, dockerd and docker"]
async fn replaces_tasks_after_daemon_restart_without_live_restore() {
    kill_and_restart_daemon(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "full/runtimes: slow"]
async fn full_disk_does_not_stop_tasks() {
    require(&[Need::Root]);

    let installation =
        Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci) }).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    register_idle(&installation, &api).await;
    let data = installation.data_dir().join("agents/small");
    std::fs::create_dir(&data).unwrap();
    mount(Some("tmpfs"), &data, Some("tmpfs"), MsFlags::empty(), Some("size=64m")).unwrap();
    let agent = Agent::join(&installation, "small");
    let first = wait::until("the instance accepts tasks", TIMEOUT, async || {
        workload::start_on(&api, "idle", "small").await
    })
    .await;
    let second = workload::start_on(&api, "idle", "small").await.unwrap();
    for task in [&first, &second] {
        workload::wait_for_status(&api, task, "RUNNING").await;
    }
    let containers = installation.containers();

    let filler = data.join("filler");
    let mut file = File::create(&filler).unwrap();
    while file.write_all(&[1; 4096]).is_ok() {}
    // An open file keeps its space even after it is removed.
    drop(file);
    wait::until("the instance reports a full disk", TIMEOUT, async || {
        let instances = api.list_instances().await.map_err(|status| status.to_string())?;
        // The attribute prevents further placements.
        if format!("{instances:?}").contains("barque.full-disk") {
            Ok(())
        } else {
            Err(format!("{instances:?}"))
        }
    })
    .await;
    let rejection = workload::start_on(&api, "idle", "small").await.unwrap_err().to_string();
    assert!(rejection.contains("RESOURCE:DISK"), "{rejection}");
    // The containers log a line per second, which cannot be stored.
    let logging_time = std::time::Duration::from_secs(3);
    assert!(!wait::blocking(logging_time, || !(containers[&first].is_running()
        && containers[&second].is_running())));
    // This agent is not supervised, so the report proves that it survived the full disk.
    containers[&second].signal(Signal::SIGKILL);
    let stopped = workload::wait_for_status(&api, &second, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");

    // A restarted agent starts on the full disk and detects the exit that it missed.
    drop(agent);
    containers[&first].signal(Signal::SIGKILL);
    let _agent = Agent::restart(&installation, "small");
    let stopped = workload::wait_for_status(&api, &first, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");

    std::fs::remove_file(&filler).unwrap();
    let third = wait::until("the instance accepts tasks again", TIMEOUT, async || {
        workload::start_on(&api, "idle", "small").await
    })
    .await;
    workload::wait_for_status(&api, &third, "RUNNING").await;
    for shim in processes::mentioning(&data).into_iter().filter(|process| processes::is_shim(process.pid)) {
        shim.signal(Signal::SIGKILL);
    }
    let stopped = workload::wait_for_status(&api, &third, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.stop_code, "EssentialContainerExited", "its shim was killed: {stopped:?}");
}
