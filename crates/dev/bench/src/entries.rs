//! Entries applied to the state of a full fleet: the life of tasks, one command at a time.

use crate::fleet::Fleet;
use crate::measure::Measure;
use barque_model::{InstanceId, TaskId, TaskStatus};
use barque_placement::Request;
use barque_reconcile::view::{Fresh, Placer};
use cpu_time::ThreadTime;
use std::time::Duration;

/// Tasks that a round starts and ends: as many as a service of a hundred may have beside them.
const ROUND: usize = 90;
/// Snapshots taken.
const CAPTURES: usize = 21;

pub(crate) fn measure(quick: bool) -> Vec<Measure> {
    let rounds = if quick { 50 } else { 500 };
    let mut fleet = Fleet::new(5000, 500, 100);
    let mut spent = [Duration::ZERO; 3];
    for _ in 0..rounds {
        let service = fleet.numbers.pick(&fleet.services).clone();
        let request = Request { count: ROUND as u32, ..service.request.clone() };
        let seed = fleet.numbers.next();
        let places = Fresh.place(fleet.builder.state(), &service.key.cluster, &request, seed).placed;
        let begun = ThreadTime::now();
        let tasks: Vec<(TaskId, InstanceId)> =
            places.iter().map(|placed| (fleet.start(&service, placed.instance).0, placed.instance)).collect();
        spent[0] += begun.elapsed();
        for (status, spent) in [TaskStatus::Running, TaskStatus::Stopped].into_iter().zip(&mut spent[1..]) {
            let begun = ThreadTime::now();
            for (task, instance) in &tasks {
                fleet.report(*task, *instance, status);
            }
            *spent += begun.elapsed();
        }
        fleet.builder.wait_ms(1000);
    }
    let rate = |spent: Duration, entries: usize| (rounds * entries) as f64 / spent.as_secs_f64();
    let names = ["tasks started", "reports of RUNNING", "reports of STOPPED"];
    let each = names.iter().zip(spent).map(|(name, spent)| {
        Measure::new(format!("entries applied: {name}"), rate(spent, ROUND), "entries/s")
    });
    let all = Measure::new("entries applied: all of these", rate(spent.iter().sum(), 3 * ROUND), "entries/s");
    each.chain([all.aiming_at(100_000.0), capture()]).collect()
}

/// How long nothing is applied for the sake of a snapshot: it is written beside, of values that were taken at once.
fn capture() -> Measure {
    let fleet = Fleet::new(10_000, 1000, 100);
    let mut took_ms: Vec<f64> = (0..CAPTURES)
        .map(|_| {
            let begun = ThreadTime::now();
            let captured = fleet.builder.state().capture();
            let took = begun.elapsed();
            drop(captured);
            took.as_secs_f64() * 1e3
        })
        .collect();
    took_ms.sort_by(f64::total_cmp);
    Measure::new("apply held up by a snapshot of 100 000 tasks", took_ms[CAPTURES / 2], "ms").aiming_at(10.0)
}
