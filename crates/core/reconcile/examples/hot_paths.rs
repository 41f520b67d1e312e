//! Runs one hot path of the pure crates repeatedly, so that `cargo xtask counts` can measure its cost.
//!
//! Usage: `hot_paths life|place|plan TIMES`. The fleet is small and identical in every run.

/// The fleet that `barque-bench` uses. It is included by path because that crate depends on all others and
/// would be slow to build.
#[path = "../../../dev/bench/src/fleet.rs"]
mod fleet;

use barque_model::TaskStatus;
use barque_placement::Request;
use barque_reconcile::{ViewCache, plan};
use fleet::Fleet;
use std::hint::black_box;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let path = arguments.next();
    let Some(iterations) = arguments.next().and_then(|iterations| iterations.parse().ok()) else {
        eprintln!("hot_paths life|place|plan TIMES");
        return ExitCode::FAILURE;
    };
    let mut fleet = Fleet::new(100, 10, 50);
    match path.as_deref() {
        Some("life") => task_lifecycle(&mut fleet, iterations),
        Some("place") => place(&fleet, iterations),
        Some("plan") => plan_steady_state(&mut fleet, iterations),
        _ => return ExitCode::FAILURE,
    }
    ExitCode::SUCCESS
}

/// Starts, runs and stops tasks, which takes three log entries per task.
fn task_lifecycle(fleet: &mut Fleet, iterations: u32) {
    let service = fleet.services[0].clone();
    let instances: Vec<_> = fleet.builder.state().instances().map(|instance| instance.id).collect();
    for instance in instances.iter().cycle().take(iterations as usize) {
        let (task, _) = fleet.start(&service, *instance);
        fleet.report(task, *instance, TaskStatus::Running);
        fleet.report(task, *instance, TaskStatus::Stopped);
    }
}

/// Places one task using a cached view.
fn place(fleet: &Fleet, iterations: u32) {
    let state = fleet.builder.state();
    let now = fleet.builder.now();
    let service = &fleet.services[0];
    let request = Request { count: 1, ..service.request.clone() };
    let mut views = ViewCache::default();
    for seed in 0..u64::from(iterations) {
        black_box(views.place(state, &service.key.cluster, &request, (now, seed)));
    }
}

/// Plans a service that is in a steady state.
fn plan_steady_state(fleet: &mut Fleet, iterations: u32) {
    let key = fleet.services[0].key.clone();
    // Wait until all tasks count as healthy.
    fleet.builder.wait_ms(120_000);
    loop {
        let commands = plan(fleet.builder.state(), &key, fleet.builder.now(), 0).commands;
        if commands.is_empty() {
            break;
        }
        commands.into_iter().for_each(|command| drop(fleet.builder.accept(command)));
    }
    for seed in 0..u64::from(iterations) {
        black_box(plan(fleet.builder.state(), &key, fleet.builder.now(), seed));
    }
}
