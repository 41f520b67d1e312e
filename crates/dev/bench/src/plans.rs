//! Measures reconciliation of a thousand steady services, which a new leader does first and which bounds the
//! cost of each change.

use crate::fleet::Fleet;
use crate::measure::Measure;
use barque_reconcile::plan;
use barque_state::Command;
use cpu_time::ThreadTime;

pub(crate) fn measure(quick: bool) -> Vec<Measure> {
    let services = 1000;
    let mut fleet = Fleet::new(5000, services, 50);
    // Advance past every health grace period.
    fleet.builder.wait_ms(120_000);
    let mut seed = 0;
    let mut plan_all = |fleet: &Fleet| -> Vec<Command> {
        seed += 1;
        let state = fleet.builder.state();
        let now = fleet.builder.now();
        fleet.services.iter().flat_map(|service| plan(state, &service.key, now, seed).commands).collect()
    };
    // Reconcile until all deployments are complete and the services are steady.
    for round in 0.. {
        let commands = plan_all(&fleet);
        if commands.is_empty() {
            break;
        }
        assert!(round < 10, "the services must converge");
        for command in commands {
            fleet.builder.accept(command);
        }
    }
    let rounds = if quick { 5 } else { 50 };
    let started = ThreadTime::now();
    for _ in 0..rounds {
        assert_eq!(plan_all(&fleet), [], "a steady service needs no commands");
    }
    let value = started.elapsed().as_secs_f64() * 1000.0 / f64::from(rounds);
    vec![
        Measure::new(format!("plans for {services} services of 50 tasks, nothing to do"), value, "ms")
            .with_target(50.0),
    ]
}
