//! What runs containers fails: an Engine is killed and comes back, shims die, a disk has no room left.

use barque_proto::control::v1::{RegisterTaskDefinitionRequest, TaskView};
use chaos_tests::agent::Agent;
use chaos_tests::api::Api;
use chaos_tests::engine::Engine;
use chaos_tests::wait::{self, PATIENCE};
use chaos_tests::{Installation, Options, Runtime, need, processes, workload};
use nix::mount::{MsFlags, mount};
use nix::sys::signal::Signal;
use std::collections::BTreeSet;
use std::fs::File;
use std::io::Write;

const TASKS: u32 = 3;

/// Registers a task that needs no network.
async fn register_idle(installation: &Installation, api: &Api) {
    let mut spec = workload::definition(&installation.image(), "idle", &["count"]);
    spec.network_mode = "none".into();
    spec.containers[0].port_mappings.clear();
    let register = RegisterTaskDefinitionRequest { spec: Some(spec) };
    api.task_definitions().register_task_definition(register).await.unwrap();
}

fn ids(tasks: &[TaskView]) -> BTreeSet<String> {
    tasks.iter().map(workload::id).collect()
}

/// A service whose Engine is killed and started again. Without `live-restore` an Engine ends what it finds of its life before.
async fn an_engine_dies(keeps_containers: bool) {
    if !(need::root() && need::programs(&["dockerd", "docker"])) {
        return;
    }
    let mut engine = Engine::start(keeps_containers).await;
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
    assert!(containers.values().all(|process| process.lives()), "containers need no Engine to run");
    engine.start_again().await;
    if keeps_containers {
        // The agent talks to the new one, and hears from it.
        workload::scale(&api, "idle", TASKS + 1).await;
        let after = ids(&workload::steady(&api, "idle", TASKS + 1).await);
        assert!(after.is_superset(&before), "nothing was replaced: {before:?} {after:?}");
        let (victim, process) = containers.first_key_value().unwrap();
        process.signal(Signal::SIGKILL);
        let stopped = workload::task_is(&api, victim, "STOPPED").await.task.unwrap();
        assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");
    } else {
        for task in &before {
            let stopped = workload::task_is(&api, task, "STOPPED").await.task.unwrap();
            assert_eq!(stopped.stop_code, "EssentialContainerExited", "{stopped:?}");
        }
        let after = ids(&workload::steady(&api, "idle", TASKS).await);
        assert!(after.is_disjoint(&before), "{before:?} {after:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_run_on_while_their_engine_is_killed_and_comes_back() {
    an_engine_dies(true).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tasks_that_end_with_their_engine_are_replaced_when_it_is_back() {
    an_engine_dies(false).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "slow: run by `cargo xtask verify --full`"]
async fn a_disk_without_any_room_costs_no_task() {
    if !(need::oci() && need::root()) {
        return;
    }
    let installation =
        Installation::start(Options { masters: 1, agents: 1, ..Options::new(Runtime::Oci) }).await;
    let api = Api::first(&installation);
    workload::load_image(&installation);
    register_idle(&installation, &api).await;
    let data = installation.data_dir().join("agents/small");
    std::fs::create_dir(&data).unwrap();
    mount(Some("tmpfs"), &data, Some("tmpfs"), MsFlags::empty(), Some("size=64m")).unwrap();
    let agent = Agent::join(&installation, "small");
    let first = wait::until("the machine takes tasks", PATIENCE, async || {
        workload::start_on(&api, "idle", "small").await
    })
    .await;
    let second = workload::start_on(&api, "idle", "small").await.unwrap();
    for task in [&first, &second] {
        workload::task_is(&api, task, "RUNNING").await;
    }
    let containers = installation.containers();

    let filler = data.join("filler");
    let mut file = File::create(&filler).unwrap();
    while file.write_all(&[1; 4096]).is_ok() {}
    // As long as it is open it keeps its room, removed or not.
    drop(file);
    wait::until("the machine says that its disk is full", PATIENCE, async || {
        let instances = api.list_instances().await.map_err(|status| status.to_string())?;
        // It is an attribute of the machine, which keeps tasks away.
        if format!("{instances:?}").contains("barque.full-disk") {
            Ok(())
        } else {
            Err(format!("{instances:?}"))
        }
    })
    .await;
    let refused = workload::start_on(&api, "idle", "small").await.unwrap_err().to_string();
    assert!(refused.contains("RESOURCE:DISK"), "{refused}");
    // They write a line each second, and nobody can keep it.
    let lines = std::time::Duration::from_secs(3);
    assert!(!wait::blocking(lines, || !(containers[&first].lives() && containers[&second].lives())));
    // Nobody looks after this agent: it is still the same one that hears of an end, and tells it.
    containers[&second].signal(Signal::SIGKILL);
    let stopped = workload::task_is(&api, &second, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");

    // The next one starts without room, and finds what has ended meanwhile.
    drop(agent);
    containers[&first].signal(Signal::SIGKILL);
    let _agent = Agent::again(&installation, "small");
    let stopped = workload::task_is(&api, &first, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.containers[0].exit_code, Some(137), "{stopped:?}");

    std::fs::remove_file(&filler).unwrap();
    let third = wait::until("there is room again", PATIENCE, async || {
        workload::start_on(&api, "idle", "small").await
    })
    .await;
    workload::task_is(&api, &third, "RUNNING").await;
    for shim in processes::mentioning(&data).into_iter().filter(|process| processes::is_shim(process.pid)) {
        shim.signal(Signal::SIGKILL);
    }
    let stopped = workload::task_is(&api, &third, "STOPPED").await.task.unwrap();
    assert_eq!(stopped.stop_code, "EssentialContainerExited", "its shim has died: {stopped:?}");
}
