//! Bounds of a container.

use crate::backend::Kind;
use crate::bench::{Bench, Ended, ended, told_end};
use crate::case::cases;

cases! {
    "beyond its memory a container is killed, and the reason is told" => Life, memory;
    "within its memory a container lives" => Process, memory_enough;
    "a limit of processes holds" => Process, pids;
    "a container with a share and a quota of CPU runs" => Process, cpu;
}

async fn memory(bench: Bench) {
    bench.prepare().await;
    let mut events = bench.runtime.events();
    // A busy Engine hears of the kernel's reason after the end, or, if the container's control group is gone by then, never.
    let tries = if bench.runtime.name() == "docker" { 3 } else { 1 };
    let killed = Ended { exit_code: 137, oom_killed: true };
    for attempt in 1..=tries {
        let mut spec = bench.spec(&format!("app-{attempt}"), &["alloc", "200"]);
        spec.limits.memory_mib = 32;
        bench.run(&spec).await;
        let told = told_end(&mut events, &spec.id).await;
        assert_eq!(told.exit_code, killed.exit_code);
        if told == killed || attempt == tries {
            assert_eq!(told, killed);
            assert_eq!(bench.ended(&spec.id).await, killed);
            return;
        }
    }
}

async fn memory_enough(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["alloc", "8"]);
    spec.limits.memory_mib = 64;
    spec.limits.memory_reservation_mib = 16;
    bench.run(&spec).await;
    assert_eq!(bench.ended(&spec.id).await, ended(0));
}

async fn pids(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["children", "50"]);
    spec.limits.pids_max = 10;
    let (_, started) = bench.output_of(&spec).await;
    let started: u32 = started.parse().expect("a number");
    assert!((1..10).contains(&started), "{started} children beside their parent");
}

async fn cpu(bench: Bench) {
    bench.prepare().await;
    let mut spec = bench.spec("app", &["trap", "0"]);
    spec.limits.cpu_units = 0;
    spec.limits.cpu_quota_millis = 500;
    let started = bench.run(&spec).await;
    // Control groups are root's.
    if bench.backend.kind() != Kind::Rootless {
        assert_eq!(quota(started.pid), Some("50000".to_owned()), "microseconds of 100 000");
    }
}

/// How long a process may run in each tenth of a second, as its control group has it (version 1 or 2).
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
