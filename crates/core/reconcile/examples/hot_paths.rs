//! Goes so many times along one hot path of the pure crates, for somebody who counts what that takes: `cargo xtask counts`.
//!
//! `hot_paths life|place|plan TIMES`, on a small fleet that is the same in every run.

/// The same fleet that `barque-bench` measures on. That one needs all crates; counting is to be cheap.
#[path = "../../../dev/bench/src/fleet.rs"]
mod fleet;

use barque_model::TaskStatus;
use barque_placement::Request;
use barque_reconcile::{KeptViews, plan};
use fleet::Fleet;
use std::hint::black_box;
use std::process::ExitCode;

fn main() -> ExitCode {
    let mut arguments = std::env::args().skip(1);
    let path = arguments.next();
    let Some(times) = arguments.next().and_then(|times| times.parse().ok()) else {
        eprintln!("hot_paths life|place|plan TIMES");
        return ExitCode::FAILURE;
    };
    let mut fleet = Fleet::new(100, 10, 50);
    match path.as_deref() {
        Some("life") => live(&mut fleet, times),
        Some("place") => place(&fleet, times),
        Some("plan") => plan_nothing(&mut fleet, times),
        _ => return ExitCode::FAILURE,
    }
    ExitCode::SUCCESS
}

/// Tasks start, run and stop: three entries each.
fn live(fleet: &mut Fleet, times: u32) {
    let service = fleet.services[0].clone();
    let instances: Vec<_> = fleet.builder.state().instances().map(|instance| instance.id).collect();
    for instance in instances.iter().cycle().take(times as usize) {
        let (task, _) = fleet.start(&service, *instance);
        fleet.report(task, *instance, TaskStatus::Running);
        fleet.report(task, *instance, TaskStatus::Stopped);
    }
}

/// A place for one task, among instances that are known already.
fn place(fleet: &Fleet, times: u32) {
    let (state, now, service) = (fleet.builder.state(), fleet.builder.now(), &fleet.services[0]);
    let request = Request { count: 1, ..service.request.clone() };
    let mut views = KeptViews::default();
    for seed in 0..u64::from(times) {
        black_box(views.place(state, &service.key.cluster, &request, (now, seed)));
    }
}

/// Plans for a service that is as it should be.
fn plan_nothing(fleet: &mut Fleet, times: u32) {
    let key = fleet.services[0].key.clone();
    // Past every time after which a task counts as healthy.
    fleet.builder.wait_ms(120_000);
    loop {
        let commands = plan(fleet.builder.state(), &key, fleet.builder.now(), 0).commands;
        if commands.is_empty() {
            break;
        }
        commands.into_iter().for_each(|command| drop(fleet.builder.accept(command)));
    }
    for seed in 0..u64::from(times) {
        black_box(plan(fleet.builder.state(), &key, fleet.builder.now(), seed));
    }
}
