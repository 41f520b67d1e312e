//! Measures single placement decisions on a full fleet. After each decision the task starts and an older one
//! stops. The time covers updating the view and placing.

use crate::fleet::{Fleet, Service};
use crate::measure::Measure;
use barque_model::placement::{BinpackField, PlacementConstraint, PlacementStrategy, SpreadField};
use barque_model::{InstanceId, TaskId, TaskStatus, attribute};
use barque_placement::{Request, service_strategies};
use barque_reconcile::ViewCache;
use barque_state::Event;
use cpu_time::ThreadTime;
use std::collections::VecDeque;
use std::time::Duration;

/// Number of tasks added before the oldest ones start being stopped.
const BACKLOG: usize = 500;

/// Decisions per clock reading, which itself takes about a microsecond. Their tasks start together, like
/// those of concurrent callers.
const BATCH_SIZE: usize = 16;

pub(crate) fn measure(quick: bool) -> Vec<Measure> {
    let decisions = if quick { 3200 } else { 32_000 };
    let memory = PlacementStrategy::Binpack(BinpackField::Memory);
    let zones = PlacementStrategy::Spread(SpreadField::Attribute(attribute::AVAILABILITY_ZONE.into()));
    let chains = [
        ("binpack(memory)", vec![memory.clone()], Some(20_000.0)),
        ("binpack(cpu)", vec![PlacementStrategy::Binpack(BinpackField::Cpu)], Some(20_000.0)),
        ("spread over zones, then instances", service_strategies(&[]), Some(20_000.0)),
        ("spread over instances", vec![PlacementStrategy::Spread(SpreadField::Instance)], Some(20_000.0)),
        ("spread over zones, then binpack", vec![zones, memory], None),
        ("random", vec![PlacementStrategy::Random], None),
    ];
    let mut measures = Vec::new();
    let sizes: &[usize] = if quick { &[5000] } else { &[5000, 20_000] };
    for &instances in sizes {
        let mut fleet = Fleet::new(instances, instances / 10, 100);
        let title = |label: &str| format!("{instances} instances, {} tasks: {label}", instances * 10);
        for (name, strategies, target) in &chains {
            let configure = |request: Request| request.with_strategies(strategies.clone());
            let measure = Measure::new(title(name), rate(&mut fleet, decisions, configure), "decisions/s");
            measures.push(Measure { target: *target, ..measure });
        }
        let constraint =
            PlacementConstraint::MemberOf("attribute:ecs.availability-zone == us-east-1a".into());
        let configure = |request: Request| {
            request.with_constraints(std::slice::from_ref(&constraint)).expect("the expression should parse")
        };
        let value = rate(&mut fleet, decisions / 4, configure);
        measures.push(Measure::new(title("spread, with a memberOf constraint"), value, "decisions/s"));
    }
    measures
}

/// Returns decisions per second, placing one task of each service in rotation.
fn rate(fleet: &mut Fleet, decisions: usize, configure: impl Fn(Request) -> Request) -> f64 {
    let services: Vec<Service> = fleet.services.clone();
    let requests: Vec<Request> =
        services.iter().map(|service| configure(Request { count: 1, ..service.request.clone() })).collect();
    let mut views = ViewCache::default();
    let mut events: Vec<Event> = Vec::new();
    let mut running: VecDeque<(TaskId, InstanceId)> = VecDeque::new();
    let mut spent = Duration::ZERO;
    let rounds = decisions / BATCH_SIZE;
    // The first rounds build the views and are not measured.
    for round in 0..rounds + 10 {
        let now = fleet.builder.now();
        let chosen: Vec<(usize, u64)> = (0..BATCH_SIZE)
            .map(|offset| ((round * BATCH_SIZE + offset) % services.len(), fleet.rng.next()))
            .collect();
        let state = fleet.builder.state();
        let started = ThreadTime::now();
        views.apply_events(state, &events);
        let placements: Vec<_> = chosen
            .iter()
            .map(|(index, seed)| {
                views.place(state, &services[*index].key.cluster, &requests[*index], (now, *seed))
            })
            .collect();
        if round >= 10 {
            spent += started.elapsed();
        }
        events.clear();
        for ((index, _), placement) in chosen.iter().zip(placements) {
            let placed = placement.placed.first().expect("the fleet should have capacity");
            let (task, applied) = fleet.start(&services[*index], placed.instance);
            events.extend(applied.events);
            running.push_back((task, placed.instance));
        }
        while running.len() > BACKLOG
            && let Some((task, instance)) = running.pop_front()
        {
            events.extend(fleet.report(task, instance, TaskStatus::Stopped).events);
        }
        fleet.builder.wait_ms(1);
    }
    for (task, instance) in running {
        fleet.report(task, instance, TaskStatus::Stopped);
    }
    (rounds * BATCH_SIZE) as f64 / spent.as_secs_f64()
}
