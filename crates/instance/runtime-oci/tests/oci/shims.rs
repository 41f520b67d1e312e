//! Tests for how shims are started and what they clean up.

use std::fs::read_to_string;

use barque_runtime::{ContainerState, NetworkMode, ResourceLimits, Runtime, RuntimeErrorKind};
use barque_test_support::wait;

use crate::world::*;

fn parent_of(pid: u32) -> u32 {
    let status = read_to_string(format!("/proc/{pid}/status")).unwrap();
    status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap().trim().parse().unwrap()
}

fn command_line(pid: u32) -> String {
    read_to_string(format!("/proc/{pid}/cmdline")).unwrap().replace('\0', " ")
}

pub(crate) async fn shims_fork_from_zygote_and_outlive_it() {
    let mut world = World::new().await;
    let kept = world.start(&["trap"]).await;
    let removed = world.start(&["trap"]).await;
    let shim = world.shim_pid(&kept.task);
    let zygote = parent_of(shim);
    assert!(command_line(zygote).contains("--zygote"));
    assert_eq!(parent_of(world.shim_pid(&removed.task)), zygote);
    let tasks = world.path().join("tasks");
    assert_eq!(command_line(shim), format!("/proc/self/exe oci-shim --zygote {} ", tasks.display()));
    let name: String = format!("shim-{}", kept.task.0).chars().take(15).collect();
    assert_eq!(read_to_string(format!("/proc/{shim}/comm")).unwrap().trim_end(), name);
    world.runtime.remove_sandbox(&removed.task).await.unwrap();
    wait::until_true("no zombie is left", async || children_of(zygote) == [shim]).await;

    kill(zygote);
    wait::until_true("the zygote is dead", async || !is_running(zygote)).await;
    world.start(&["trap"]).await;
    let later = world.start(&["trap"]).await;
    let next = parent_of(world.shim_pid(&later.task));
    assert!(command_line(next).contains("--zygote"));
    world.restart().await;
    wait::until_true("the zygote exits with its agent", async || !is_running(next)).await;
    for id in [kept, later] {
        world.wait_for_line(&id, "ready").await;
        world.runtime.signal_container(&id, 15).await.unwrap();
        assert_eq!(world.wait_for_exit(&id).await, (55, false));
    }
}

pub(crate) async fn new_shim_recreates_task_cgroup() {
    let mut world = World::new().await;
    let limits = ResourceLimits { pids_max: 77, ..ResourceLimits::default() };
    let task = world.task_with(NetworkMode::None, limits).await;
    let read = |controller: &str, file: &str| {
        let read_in =
            |hierarchy| read_to_string(format!("/sys/fs/cgroup/{hierarchy}/barque/{}/{file}", task.0));
        read_in(controller).or_else(|_| read_in("")).ok()
    };
    let read_limits = || [read("pids", "pids.max"), read("cpu", "cpu.shares").or(read("cpu", "cpu.weight"))];
    let mut first = container(&task, "first", &["sleep", "1000"]);
    first.limits.cpu_units = 768;
    world.start_spec(&first).await;
    let before = read_limits();
    assert_eq!(before[0].as_deref(), Some("77\n"));
    world.runtime.signal_container(&first.id, 9).await.unwrap();
    world.wait_for_exit(&first.id).await;
    let shim = world.shim_pid(&task);
    // Replace the runtime with an unrelated one to simulate an absent agent.
    world.runtime = World::new().await.runtime.clone();
    wait::until_true("the shim has exited", async || !is_running(shim)).await;
    assert_eq!(read_limits(), [None, None]);

    world.restart().await;
    world.runtime.restart_container(&first.id).await.unwrap();
    assert_eq!(read_limits(), before);
}

pub(crate) async fn secrets_stay_in_memory_across_restarts() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let mut spec = container(&task, "main", &["trap"]);
    spec.environment.insert("KEY".into(), "m4rker".into());
    spec.secret_names.push("KEY".into());
    let secrets = spec.environment.clone();
    let check_and_kill = async |world: &mut World| {
        let session = world.runtime.exec(&spec.id, command(&["/bin/guest", "show"])).await.unwrap();
        assert!(finish(session).await.0.contains("env KEY=m4rker\n"));
        let mut search = std::process::Command::new("grep");
        let found = search.args(["-rlF", "--devices=skip", "m4rker"]).arg(world.path()).output().unwrap();
        assert_eq!(String::from_utf8_lossy(&found.stdout), "");
        world.runtime.signal_container(&spec.id, 9).await.unwrap();
        world.wait_for_exit(&spec.id).await;
    };
    world.start_spec(&spec).await;
    check_and_kill(&mut world).await;
    world.runtime.restart_container(&spec.id).await.unwrap();
    check_and_kill(&mut world).await;

    // The shim exits while no agent is connected, and the secrets are lost with it.
    let shim = world.shim_pid(&task);
    world.runtime = World::new().await.runtime.clone();
    wait::until_true("the shim has exited", async || !is_running(shim)).await;
    world.restart().await;
    let error = world.runtime.restart_container(&spec.id).await.unwrap_err();
    assert_eq!(error.kind, RuntimeErrorKind::SecretsRequired);
    world.runtime.restart_with_secrets(&spec.id, &secrets).await.unwrap();
    check_and_kill(&mut world).await;
}

pub(crate) async fn stopped_sandbox_has_no_processes() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let exited = container(&task, "exited", &["print", "0"]);
    world.start_spec(&exited).await;
    world.wait_for_exit(&exited.id).await;
    let waiting = container(&task, "waiting", &["trap"]);
    let mut failed = container(&task, "failed", &[]);
    failed.entry_point = vec!["/no/such".into()];
    for spec in [&waiting, &failed] {
        world.runtime.create_container(spec).await.unwrap();
    }
    world.runtime.start_container(&failed.id).await.unwrap_err();
    let empty = world.task(NetworkMode::None).await;
    for task in [&task, &empty] {
        let shim = world.shim_pid(task);
        world.runtime.stop_sandbox(task).await.unwrap();
        wait::until_true("the shim has exited", async || !is_running(shim)).await;
        world.runtime.stop_sandbox(task).await.unwrap();
    }

    world.restart().await;
    let state = world.observe(&exited.id).await.state;
    assert!(matches!(state, ContainerState::Exited { exit_code: 0, .. }), "{state:?}");
    assert_eq!(world.text(&exited.id).await, ["rest"]);
    assert_eq!(world.log(&failed.id).await, []);
    // A task that was pending when its agent stopped all sandboxes continues after the restart.
    world.start_spec(&waiting).await;
    world.wait_for_line(&waiting.id, "ready").await;
}

pub(crate) async fn stopping_sandbox_kills_running_container() {
    let mut world = World::new().await;
    let id = world.start(&["sleep", "1000"]).await;
    let pid = world.pid(&id).await;
    let shim = world.shim_pid(&id.task);
    world.runtime.stop_sandbox(&id.task).await.unwrap();
    assert_eq!(world.wait_for_exit(&id).await, (-1, false));
    wait::until_true("the container and the shim have exited", async || {
        !is_running(pid) && !is_running(shim)
    })
    .await;
}
