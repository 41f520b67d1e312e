//! Performance measurements. They are printed, not asserted.

use std::time::{Duration, Instant};

use barque_runtime::{ContainerId, NetworkMode, Runtime, RuntimeEvent};

use crate::world::*;

pub(crate) fn all() -> Vec<(&'static str, Test)> {
    vec![
        ("starts_per_second", || {
            Box::pin(async {
                starts_per_second().await;
                Ok(())
            })
        }),
        ("start_to_exit_event", || {
            Box::pin(async {
                start_to_exit_event().await;
                Ok(())
            })
        }),
    ]
}

const CONTAINERS: u32 = 50;

async fn starts_per_second() {
    let mut world = World::new().await;
    for mode in [NetworkMode::None, NetworkMode::Bridge] {
        let start = Instant::now();
        let mut ids: Vec<ContainerId> = Vec::new();
        let mut phases = [Duration::ZERO; 3];
        for _ in 0..CONTAINERS {
            let begin = Instant::now();
            let task = world.task(mode).await;
            let spec = container(&task, "main", &["sleep", "1000"]);
            let sandboxed = Instant::now();
            world.runtime.create_container(&spec).await.unwrap();
            let created = Instant::now();
            world.runtime.start_container(&spec.id).await.unwrap();
            for (phase, elapsed) in
                phases.iter_mut().zip([sandboxed - begin, created - sandboxed, created.elapsed()])
            {
                *phase += elapsed / CONTAINERS;
            }
            ids.push(spec.id);
        }
        let elapsed = start.elapsed();
        println!("sandbox, create, start on average: {phases:.1?}");
        println!(
            "{CONTAINERS} tasks of one container, {mode:?}: {:.1} starts/s",
            f64::from(CONTAINERS) / elapsed.as_secs_f64()
        );
        let rollup =
            std::fs::read_to_string(format!("/proc/{}/smaps_rollup", world.shim_pid(&ids[0].task))).unwrap();
        let memory = rollup.lines().filter(|line| line.starts_with("Rss:") || line.starts_with("Pss:"));
        println!("memory of one shim: {:?}", memory.collect::<Vec<_>>());
        let start = Instant::now();
        for id in ids {
            world.runtime.remove_sandbox(&id.task).await.unwrap();
        }
        println!("{CONTAINERS} removals: {:.1}/s", f64::from(CONTAINERS) / start.elapsed().as_secs_f64());
    }
}

async fn start_to_exit_event() {
    let mut world = World::new().await;
    let task = world.task(NetworkMode::None).await;
    let (mut start_to_exit, mut kill_to_exit): (Vec<Duration>, Vec<Duration>) = (Vec::new(), Vec::new());
    for number in 0..20 {
        let spec = container(&task, &format!("c{number}"), &["exit", "0"]);
        world.runtime.create_container(&spec).await.unwrap();
        let start = Instant::now();
        world.runtime.start_container(&spec.id).await.unwrap();
        world.wait_for_exit(&spec.id).await;
        start_to_exit.push(start.elapsed());
        let spec = container(&task, &format!("k{number}"), &["sleep", "1000"]);
        world.start_spec(&spec).await;
        let pid = world.pid(&spec.id).await;
        let start = Instant::now();
        kill(pid);
        while !matches!(world.events.recv().await, Some(RuntimeEvent::Exited { id, .. }) if id == spec.id) {}
        kill_to_exit.push(start.elapsed());
    }
    for (label, mut times) in
        [("start_container to exit event", start_to_exit), ("kill -9 to exit event", kill_to_exit)]
    {
        times.sort();
        println!("{label}: p50 {:.1?}, max {:.1?}", times[times.len() / 2], times[times.len() - 1]);
    }
}
