//! Single decisions on a full fleet, each followed by what it causes: the task starts, and an older one ends. Timed is all
//! that a decision needs: bringing the view up to date, and placing.

use crate::fleet::{Fleet, Service};
use crate::measure::Measure;
use barque_model::placement::{BinpackField, PlacementConstraint, PlacementStrategy, SpreadField};
use barque_model::{InstanceId, TaskId, TaskStatus, attribute};
use barque_placement::{Request, service_strategies};
use barque_reconcile::KeptViews;
use barque_state::Event;
use cpu_time::ThreadTime;
use std::collections::VecDeque;
use std::time::Duration;

/// Tasks that a measurement adds to the fleet before it begins to end the oldest of them.
const AHEAD: usize = 500;

/// Decisions between two looks at the clock, which itself takes about a microsecond. Their tasks start together, as those
/// of callers at the same time do.
const TOGETHER: usize = 16;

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
        let title = |what: &str| format!("{instances} instances, {} tasks: {what}", instances * 10);
        for (name, strategies, aim) in &chains {
            let with = |request: Request| request.with_strategies(strategies.clone());
            let measure = Measure::new(title(name), rate(&mut fleet, decisions, with), "decisions/s");
            measures.push(Measure { aim: *aim, ..measure });
        }
        let some = PlacementConstraint::MemberOf("attribute:ecs.availability-zone == us-east-1a".into());
        let with = |request: Request| {
            request.with_constraints(std::slice::from_ref(&some)).expect("the expression can be read")
        };
        let value = rate(&mut fleet, decisions / 4, with);
        measures.push(Measure::new(title("spread, with a memberOf"), value, "decisions/s"));
    }
    measures
}

/// Decisions per second for single tasks of all services in turn.
fn rate(fleet: &mut Fleet, decisions: usize, with: impl Fn(Request) -> Request) -> f64 {
    let services: Vec<Service> = fleet.services.clone();
    let requests: Vec<Request> =
        services.iter().map(|service| with(Request { count: 1, ..service.request.clone() })).collect();
    let mut views = KeptViews::default();
    let mut events: Vec<Event> = Vec::new();
    let mut running: VecDeque<(TaskId, InstanceId)> = VecDeque::new();
    let mut spent = Duration::ZERO;
    let rounds = decisions / TOGETHER;
    // The first rounds make the views and are not counted.
    for round in 0..rounds + 10 {
        let now = fleet.builder.now();
        let chosen: Vec<(usize, u64)> = (0..TOGETHER)
            .map(|each| ((round * TOGETHER + each) % services.len(), fleet.numbers.next()))
            .collect();
        let state = fleet.builder.state();
        let begun = ThreadTime::now();
        views.follow(state, &events);
        let placements: Vec<_> = chosen
            .iter()
            .map(|(at, seed)| views.place(state, &services[*at].key.cluster, &requests[*at], (now, *seed)))
            .collect();
        if round >= 10 {
            spent += begun.elapsed();
        }
        events.clear();
        for ((at, _), placement) in chosen.iter().zip(placements) {
            let placed = placement.placed.first().expect("the fleet has room");
            let (task, applied) = fleet.start(&services[*at], placed.instance);
            events.extend(applied.events);
            running.push_back((task, placed.instance));
        }
        while running.len() > AHEAD
            && let Some((task, instance)) = running.pop_front()
        {
            events.extend(fleet.report(task, instance, TaskStatus::Stopped).events);
        }
        fleet.builder.wait_ms(1);
    }
    for (task, instance) in running {
        fleet.report(task, instance, TaskStatus::Stopped);
    }
    (rounds * TOGETHER) as f64 / spent.as_secs_f64()
}
