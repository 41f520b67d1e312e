//! Cases for resource limits.

use crate::backend::Kind;
use crate::case::cases;
use crate::fixture::{ExitStatus, Fixture, exited, wait_for_exit_event};

cases! {
    "exceeding the memory limit is reported as an OOM kill" => Life, memory;
    "a container within its memory limit is not killed" => Process, memory_within_limit;
    "the process limit is enforced" => Process, pids;
    "CPU shares and quota are applied" => Process, cpu;
}

async fn memory(fixture: Fixture) {
    fixture.prepare().await;
    let mut events = fixture.runtime.events();
    // A busy Docker Engine learns of an OOM kill after the exit, or never if the container's cgroup is
    // already gone.
    let attempts = if fixture.runtime.name() == "docker" { 3 } else { 1 };
    let killed = ExitStatus { exit_code: 137, oom_killed: true };
    for attempt in 1..=attempts {
        let mut spec = fixture.spec(&format!("app-{attempt}"), &["alloc", "200"]);
        spec.limits.memory_mib = 32;
        fixture.run(&spec).await;
        let reported = wait_for_exit_event(&mut events, &spec.id).await;
        assert_eq!(reported.exit_code, killed.exit_code);
        if reported == killed || attempt == attempts {
            assert_eq!(reported, killed);
            assert_eq!(fixture.wait_for_exit(&spec.id).await, killed);
            return;
        }
    }
}

async fn memory_within_limit(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["alloc", "8"]);
    spec.limits.memory_mib = 64;
    spec.limits.memory_reservation_mib = 16;
    fixture.run(&spec).await;
    assert_eq!(fixture.wait_for_exit(&spec.id).await, exited(0));
}

async fn pids(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["children", "50"]);
    spec.limits.pids_max = 10;
    let (_, started) = fixture.output_of(&spec).await;
    let started: u32 = started.parse().expect("the output is a number");
    assert!((1..10).contains(&started), "{started} children were started");
}

async fn cpu(fixture: Fixture) {
    fixture.prepare().await;
    let mut spec = fixture.spec("app", &["trap", "0"]);
    spec.limits.cpu_units = 0;
    spec.limits.cpu_quota_millis = 500;
    let started = fixture.run(&spec).await;
    // cgroups require root.
    if fixture.backend.kind() != Kind::Rootless {
        assert_eq!(quota(started.pid), Some("50000".to_owned()), "quota in microseconds per 100 ms");
    }
}

/// Returns a process's CPU quota per 100 ms period from its cgroup (v1 or v2).
fn quota(pid: u32) -> Option<String> {
    let groups = std::fs::read_to_string(format!("/proc/{pid}/cgroup")).ok()?;
    let read =
        |file: String| std::fs::read_to_string(file).ok()?.split_whitespace().next().map(str::to_owned);
    groups.lines().find_map(|line| {
        let (controllers, path) = line.split_once(':')?.1.split_once(':')?;
        match controllers {
            "" => read(format!("/sys/fs/cgroup{path}/cpu.max")),
            _ if controllers.split(',').any(|name| name == "cpu") => {
                read(format!("/sys/fs/cgroup/cpu{path}/cpu.cfs_quota_us"))
            }
            _ => None,
        }
    })
}
