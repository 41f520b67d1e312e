//! Where shims come from, and what they leave.

use std::fs::read_to_string;

use barque_runtime::{NetworkMode, ResourceLimits, Runtime};

use crate::world::*;

fn parent_of(pid: u32) -> u32 {
    let status = read_to_string(format!("/proc/{pid}/status")).unwrap();
    status.lines().find_map(|line| line.strip_prefix("PPid:")).unwrap().trim().parse().unwrap()
}

fn command_line(pid: u32) -> String {
    read_to_string(format!("/proc/{pid}/cmdline")).unwrap().replace('\0', " ")
}

pub(crate) async fn shims_come_from_a_zygote_and_need_none() {
    let mut world = World::new().await;
    let (kept, removed) = (world.start(&["trap"]).await, world.start(&["trap"]).await);
    let shim = world.shim_pid(&kept.task);
    let zygote = parent_of(shim);
    assert!(command_line(zygote).contains("--zygote"));
    assert_eq!(parent_of(world.shim_pid(&removed.task)), zygote);
    let tasks = world.path().join("tasks");
    assert_eq!(command_line(shim), format!("/proc/self/exe oci-shim --zygote {} ", tasks.display()));
    let name: String = format!("shim-{}", kept.task.0).chars().take(15).collect();
    assert_eq!(read_to_string(format!("/proc/{shim}/comm")).unwrap().trim_end(), name);
    world.runtime.remove_sandbox(&removed.task).await.unwrap();
    eventually("no zombie is left", || children_of(zygote) == [shim]).await;

    kill(zygote);
    eventually("it is dead", || !runs(zygote)).await;
    world.start(&["trap"]).await;
    let later = world.start(&["trap"]).await;
    let next = parent_of(world.shim_pid(&later.task));
    assert!(command_line(next).contains("--zygote"));
    world.restart().await;
    eventually("it ends with its agent", || !runs(next)).await;
    for id in [kept, later] {
        world.wait_for_line(&id, "ready").await;
        world.runtime.signal_container(&id, 15).await.unwrap();
        assert_eq!(world.end(&id).await, (55, false));
    }
}

pub(crate) async fn control_groups_go_with_one_shim_and_come_with_the_next() {
    let mut world = World::new().await;
    let limits = ResourceLimits { pids_max: 77, ..ResourceLimits::default() };
    let task = world.task_with(NetworkMode::None, limits).await;
    let read = |controller: &str, file: &str| {
        let below =
            |hierarchy| read_to_string(format!("/sys/fs/cgroup/{hierarchy}/barque/{}/{file}", task.0));
        below(controller).or_else(|_| below("")).ok()
    };
    let bounds = || [read("pids", "pids.max"), read("cpu", "cpu.shares").or(read("cpu", "cpu.weight"))];
    let mut first = container(&task, "first", &["sleep", "1000"]);
    first.limits.cpu_units = 768;
    world.start_spec(&first).await;
    let before = bounds();
    assert_eq!(before[0].as_deref(), Some("77\n"));
    world.runtime.signal_container(&first.id, 9).await.unwrap();
    world.end(&first.id).await;
    let shim = world.shim_pid(&task);
    // A runtime that knows nothing of the task stands for an agent that is gone.
    world.runtime = World::new().await.runtime.clone();
    eventually("the shim has gone", || !runs(shim)).await;
    assert_eq!(bounds(), [None, None]);

    world.restart().await;
    world.runtime.restart_container(&first.id).await.unwrap();
    assert_eq!(bounds(), before);
}
