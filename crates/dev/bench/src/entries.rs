//! Measures applying task lifecycle commands, one at a time, to the state of a full fleet.

use crate::fleet::Fleet;
use crate::measure::Measure;
use barque_model::{InstanceId, TaskId, TaskStatus};
use barque_placement::Request;
use barque_reconcile::view::{Placer, UncachedPlacer};
use cpu_time::ThreadTime;
use std::time::Duration;

/// Tasks started and stopped per round, within the surge that a service of 100 tasks allows.
const TASKS_PER_ROUND: usize = 90;
/// Number of snapshot captures measured.
const CAPTURES: usize = 21;

pub(crate) fn measure(quick: bool) -> Vec<Measure> {
    let rounds = if quick { 50 } else { 500 };
    let mut fleet = Fleet::new(5000, 500, 100);
    let mut spent = [Duration::ZERO; 3];
    for _ in 0..rounds {
        let service = fleet.rng.pick(&fleet.services).clone();
        let request = Request { count: TASKS_PER_ROUND as u32, ..service.request.clone() };
        let seed = fleet.rng.next();
        let placements =
            UncachedPlacer.place(fleet.builder.state(), &service.key.cluster, &request, seed).placed;
        let started = ThreadTime::now();
        let tasks: Vec<(TaskId, InstanceId)> = placements
            .iter()
            .map(|placed| (fleet.start(&service, placed.instance).0, placed.instance))
            .collect();
        spent[0] += started.elapsed();
        for (status, spent) in [TaskStatus::Running, TaskStatus::Stopped].into_iter().zip(&mut spent[1..]) {
            let started = ThreadTime::now();
            for (task, instance) in &tasks {
                fleet.report(*task, *instance, status);
            }
            *spent += started.elapsed();
        }
        fleet.builder.wait_ms(1000);
    }
    let rate = |spent: Duration, entries: usize| (rounds * entries) as f64 / spent.as_secs_f64();
    let names = ["tasks started", "RUNNING reports", "STOPPED reports"];
    let by_kind = names.iter().zip(spent).map(|(name, spent)| {
        Measure::new(format!("entries applied: {name}"), rate(spent, TASKS_PER_ROUND), "entries/s")
    });
    let total =
        Measure::new("entries applied: total", rate(spent.iter().sum(), 3 * TASKS_PER_ROUND), "entries/s");
    by_kind.chain([total.with_target(100_000.0), capture()]).collect()
}

/// Measures how long a snapshot blocks apply. Only the capture blocks; the snapshot is written in the
/// background.
fn capture() -> Measure {
    let fleet = Fleet::new(10_000, 1000, 100);
    let mut samples_ms: Vec<f64> = (0..CAPTURES)
        .map(|_| {
            let started = ThreadTime::now();
            let captured = fleet.builder.state().capture();
            let elapsed = started.elapsed();
            drop(captured);
            elapsed.as_secs_f64() * 1e3
        })
        .collect();
    samples_ms.sort_by(f64::total_cmp);
    Measure::new("apply blocked by a snapshot of 100 000 tasks", samples_ms[CAPTURES / 2], "ms")
        .with_target(10.0)
}
