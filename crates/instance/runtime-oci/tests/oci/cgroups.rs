//! Tests for resource limits and usage statistics, on whichever cgroup version the host uses.

use std::fs::read_to_string;
use std::path::Path;

use barque_runtime::{ContainerSpec, NetworkMode, ResourceLimits, Runtime};
use barque_test_support::wait;

use crate::world::*;

const MIB: u64 = 1 << 20;

tests! {
    applies_container_and_task_limits, cpu_quotas_throttle, task_memory_limit_is_reported_as_oom_kill,
    task_process_limit_covers_all_containers, oom_kill_of_exec_session_is_not_attributed_to_container,
    stats_report_usage,
}

/// Tests that need the guest of `cargo xtask cgroup-v2`, with its swap, its disk and cgroup v2.
pub(crate) mod guest {
    use super::*;

    tests! { swap_is_limited_to_the_requested_size, stats_report_disk_io, container_can_have_nested_cgroups }
}

fn is_version_2() -> bool {
    Path::new("/sys/fs/cgroup/cgroup.controllers").exists()
}

/// Reads a file, such as `cpu.stat`, of a cgroup below Barque's.
fn read(group: &str, file: &str) -> String {
    let hierarchy = if is_version_2() { "" } else { file.split('.').next().unwrap() };
    let path = format!("/sys/fs/cgroup/{hierarchy}/barque/{group}/{file}");
    read_to_string(&path).unwrap_or_else(|error| panic!("{path}: {error}")).trim().to_owned()
}

/// Starts a container and returns its cgroup.
async fn start(world: &World, spec: &ContainerSpec) -> String {
    format!("{}/{}", spec.id.task.0, world.start_spec(spec).await.runtime_id)
}

async fn applies_container_and_task_limits() {
    let mut world = World::new().await;
    let limits = |factor: u32| ResourceLimits {
        cpu_units: 512 * factor,
        cpu_quota_millis: 500 * factor,
        memory_mib: 32 * factor,
        memory_reservation_mib: 16,
        pids_max: 20 * factor,
        ..ResourceLimits::default()
    };
    let task = world.task_with(NetworkMode::None, limits(2)).await;
    let group =
        start(&world, &ContainerSpec { limits: limits(1), ..container(&task, "main", &["trap"]) }).await;
    let files = if is_version_2() {
        // Recent kernels ignore the equivalent of `memory.low` on cgroup v1.
        assert_eq!(read(&group, "memory.low"), "16777216");
        [
            ("cpu.weight", "20", "39"),
            ("cpu.max", "50000 100000", "100000 100000"),
            ("memory.max", "33554432", "67108864"),
        ]
    } else {
        [
            ("cpu.shares", "512", "1024"),
            ("cpu.cfs_quota_us", "50000", "100000"),
            ("memory.limit_in_bytes", "33554432", "67108864"),
        ]
    };
    for (file, container_value, task_value) in files.into_iter().chain([("pids.max", "20", "40")]) {
        assert_eq!([read(&group, file), read(&task.0, file)], [container_value, task_value], "{file}");
    }
}

async fn cpu_quotas_throttle() {
    let mut world = World::new().await;
    let quota = ResourceLimits { cpu_quota_millis: 50, ..ResourceLimits::default() };
    let unlimited = ResourceLimits::default();
    for (task_limits, limits) in [(unlimited, quota), (quota, unlimited)] {
        let task = world.task_with(NetworkMode::None, task_limits).await;
        let group = start(&world, &ContainerSpec { limits, ..container(&task, "main", &["spin"]) }).await;
        let limited = if task_limits == quota { &task.0 } else { &group };
        let is_throttled = |line: &str| line.strip_prefix("nr_throttled ").is_some_and(|count| count != "0");
        wait::until_true("the cgroup is throttled", async || {
            read(limited, "cpu.stat").lines().any(is_throttled)
        })
        .await;
        world.runtime.remove_sandbox(&task).await.unwrap();
    }
}

async fn task_memory_limit_is_reported_as_oom_kill() {
    let mut world = World::new().await;
    let limits = ResourceLimits { memory_mib: 32, ..ResourceLimits::default() };
    let task = world.task_with(NetworkMode::None, limits).await;
    // The container's own limit is never reached.
    let mut spec = container(&task, "main", &["eat", "4096"]);
    spec.limits.memory_mib = 64;
    world.start_spec(&spec).await;
    assert_eq!(world.wait_for_exit(&spec.id).await, (137, true));
}

async fn task_process_limit_covers_all_containers() {
    let mut world = World::new().await;
    let limits = ResourceLimits { pids_max: 10, ..ResourceLimits::default() };
    let task = world.task_with(NetworkMode::None, limits).await;
    let idle = container(&task, "idle", &["trap"]);
    world.start_spec(&idle).await;
    world.wait_for_line(&idle.id, "ready").await;
    let forking = container(&task, "forking", &["fork", "100"]);
    world.start_spec(&forking).await;
    assert_eq!(world.text(&forking.id).await, ["made 8"]);
}

async fn oom_kill_of_exec_session_is_not_attributed_to_container() {
    let mut world = World::new().await;
    let mut spec = container(&world.task(NetworkMode::None).await, "main", &["trap"]);
    spec.limits.memory_mib = 32;
    world.start_spec(&spec).await;
    world.wait_for_line(&spec.id, "ready").await;
    let session = world.runtime.exec(&spec.id, command(&["/bin/guest", "eat", "100"])).await.unwrap();
    assert_eq!(finish(session).await.2, 137);
    world.runtime.signal_container(&spec.id, 15).await.unwrap();
    assert_eq!(world.wait_for_exit(&spec.id).await, (55, false));
    world.runtime.restart_container(&spec.id).await.unwrap();
    world.runtime.signal_container(&spec.id, 9).await.unwrap();
    assert_eq!(world.wait_for_exit(&spec.id).await, (137, false));
}

async fn stats_report_usage() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::Bridge).await;
    let mut spec = container(&task, "main", &["hold", "16"]);
    spec.limits.memory_mib = 64;
    world.start_spec(&spec).await;
    world.wait_for_line(&spec.id, "ready").await;
    let before = world.runtime.stats(&spec.id).await.unwrap();
    assert!((16 * MIB..64 * MIB).contains(&before.memory_usage_bytes), "{before:?}");
    assert_eq!((before.memory_limit_bytes, before.pids), (64 * MIB, 1));
    assert!(before.online_cpus > 0 && before.system_cpu_ns > 0, "{before:?}");
    assert_eq!(before.networks.keys().collect::<Vec<_>>(), ["eth0"]);
    let session = world.runtime.exec(&spec.id, command(&["/bin/guest", "spin", "50"])).await.unwrap();
    assert_eq!(finish(session).await.2, 0);
    let after = world.runtime.stats(&spec.id).await.unwrap();
    // The session used 50 ms of CPU time, of which its start may have been outside the cgroup.
    assert!(after.cpu_usage_ns - before.cpu_usage_ns >= 40_000_000, "{before:?} {after:?}");
    assert!(after.cpu_usage_ns < after.system_cpu_ns, "{after:?}");
}

async fn swap_is_limited_to_the_requested_size() {
    let mut world = World::new().await;
    let limits = ResourceLimits { memory_mib: 24, ..ResourceLimits::default() };
    let task = world.task_with(NetworkMode::None, limits).await;
    for (name, memory_mib, swap_mib, expected) in [
        ("task-limit", 0, None, (137, true)),
        ("default", 16, None, (137, true)),
        ("disabled", 16, Some(0), (137, true)),
        ("too-little", 16, Some(8), (137, true)),
        ("enough", 16, Some(128), (0, false)),
    ] {
        let mut spec = container(&task, name, &["eat", "40"]);
        spec.limits = ResourceLimits { memory_mib, swap_mib, ..ResourceLimits::default() };
        world.start_spec(&spec).await;
        assert_eq!(world.wait_for_exit(&spec.id).await, expected, "{name}");
    }
}

async fn stats_report_disk_io() {
    let mut world = World::new().await;
    let id = world.start(&["disk", "4"]).await;
    world.wait_for_line(&id, "ready").await;
    let stats = world.runtime.stats(&id).await.unwrap();
    assert!(stats.block_read_bytes >= 4 * MIB && stats.block_write_bytes >= 4 * MIB, "{stats:?}");
    assert_eq!(stats.memory_limit_bytes, 0, "the container is unlimited");
}

/// systemd and Docker move their own process into a child cgroup when they run in a privileged container.
async fn container_can_have_nested_cgroups() {
    let mut world = World::new().await;
    let mut spec = container(&world.task(NetworkMode::None).await, "main", &["nest"]);
    spec.privileged = true;
    spec.limits.memory_mib = 64;
    let group = start(&world, &spec).await;
    world.wait_for_line(&spec.id, "ready").await;
    let session = world.runtime.exec(&spec.id, command(&["/bin/guest", "cat", "/proc/self/cgroup"])).await;
    assert_eq!(finish(session.unwrap()).await.0, "0::/nested\n");
    assert_eq!(world.runtime.stats(&spec.id).await.unwrap().memory_limit_bytes, 64 * MIB);
    world.runtime.remove_sandbox(&spec.id.task).await.unwrap();
    assert!(!Path::new("/sys/fs/cgroup/barque").join(group).exists());
}
