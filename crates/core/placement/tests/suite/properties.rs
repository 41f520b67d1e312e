//! Properties of placement that hold for any cluster.

use crate::fixture;

use barque_model::InstanceId;
use barque_model::placement::{BinpackField, PlacementStrategy, SpreadField};
use barque_placement::{Candidate, Request, View, Workload, check, place};
use proptest::prelude::*;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

fn instance_line() -> impl Strategy<Value = String> {
    let zone = prop_oneof![Just("a"), Just("b"), Just("c")];
    (zone, 0..2000_u32, 0..4000_u32, 0..10_u8, 0..4_u32).prop_map(|(zone, cpu, mem, flags, tasks)| {
        let flags = match flags {
            0 => "draining",
            1 => "disconnected",
            2 => "port=80",
            _ => "",
        };
        format!("zone={zone} cpu={cpu} mem={mem} task=web:{tasks} {flags}")
    })
}

fn cluster() -> impl Strategy<Value = View> {
    prop::collection::vec(instance_line(), 0..25).prop_map(|lines| {
        let lines = lines.iter().enumerate().map(|(number, line)| format!("i{} {line}", number + 1));
        fixture::view(&lines.collect::<Vec<_>>().join("\n"))
    })
}

/// Generates a fleet large enough to exercise the index, with many identical instances.
fn fleet() -> impl Strategy<Value = View> {
    let identical = Just("zone=a cpu=500 mem=900".to_owned());
    let line = prop_oneof![3 => identical, 2 => Just("zone=b".to_owned()), 2 => instance_line()];
    prop::collection::vec(line, 0..130).prop_map(|lines| {
        let lines = lines.iter().enumerate().map(|(number, line)| format!("i{} {line}", number + 1));
        fixture::view(&lines.collect::<Vec<_>>().join("\n"))
    })
}

/// Generates strategy chains that the index supports: at most one attribute, in first place.
fn indexed_chain() -> impl Strategy<Value = Vec<PlacementStrategy>> {
    let own = strategy().prop_filter("per-instance strategies only", |item| {
        !matches!(item, PlacementStrategy::Spread(SpreadField::Attribute(_)))
    });
    (any::<bool>(), prop::collection::vec(own, 0..3)).prop_map(|(by_zone, own)| {
        let zones = PlacementStrategy::Spread(SpreadField::Attribute("ecs.availability-zone".into()));
        by_zone.then_some(zones).into_iter().chain(own).collect()
    })
}

fn strategy() -> impl Strategy<Value = PlacementStrategy> {
    prop_oneof![
        Just(PlacementStrategy::Random),
        Just(PlacementStrategy::Binpack(BinpackField::Cpu)),
        Just(PlacementStrategy::Binpack(BinpackField::Memory)),
        Just(PlacementStrategy::Spread(SpreadField::Instance)),
        Just(PlacementStrategy::Spread(SpreadField::Attribute("ecs.availability-zone".into()))),
    ]
}

fn any_request() -> impl Strategy<Value = Request> {
    let chain = prop::collection::vec(strategy(), 0..7);
    (1..30_u32, 0..600_u32, 0..1200_u32, any::<bool>(), any::<bool>(), chain).prop_map(
        |(count, cpu, mem, distinct, port, chain)| {
            let distinct = if distinct { "distinct" } else { "" };
            let port = if port { "port=80" } else { "" };
            fixture::request(&format!("count={count} cpu={cpu} mem={mem} {distinct} {port}"))
                .with_strategies(chain)
        },
    )
}

/// Charges one task of the request to a candidate, independently of the view.
fn charge(candidate: &mut Candidate, request: &Request) {
    candidate.free = candidate.free.checked_sub(request.resources).expect("placed task should fit");
    candidate.used_ports.extend(request.ports.iter().copied());
    candidate.task_count += 1;
    let count = candidate.groups.entry(request.group.clone()).or_default();
    count.present += 1;
    count.staying += 1;
}

proptest! {
    #[test]
    fn placements_fit_and_failures_are_exhaustive(
        view in cluster(), request in any_request(), seed: u64,
    ) {
        let placement = place(&request, &mut view.clone(), seed);
        let mut replay = view;
        for placed in &placement.placed {
            let mut candidate = replay.get(placed.instance).expect("instance should be in the view").clone();
            prop_assert_eq!(check(&request, &candidate), Ok(()));
            charge(&mut candidate, &request);
            replay.put(candidate);
        }
        let unplaced = placement.unplaced.as_ref().map_or(0, |failure| failure.count);
        prop_assert_eq!(placement.placed.len() as u32 + unplaced, request.count);
        if let Some(failure) = &placement.unplaced {
            prop_assert_eq!(failure.reasons.len(), replay.candidates().len());
            prop_assert!(replay.candidates().iter().all(|candidate| check(&request, candidate).is_err()));
        }
    }

    #[test]
    fn distinct_instance_is_enforced(view in cluster(), request in any_request(), seed: u64) {
        let request = Request { distinct_instance: true, ..request };
        let placement = place(&request, &mut view.clone(), seed);
        let distinct: BTreeSet<_> = placement.placed.iter().map(|placed| placed.instance).collect();
        prop_assert_eq!(distinct.len(), placement.placed.len());
        for id in distinct {
            prop_assert_eq!(view.get(id).expect("instance should be in the view").group("web").present, 0);
        }
    }

    #[test]
    fn placement_is_deterministic_for_seed(view in cluster(), request in any_request(), seed: u64) {
        prop_assert_eq!(place(&request, &mut view.clone(), seed), place(&request, &mut view.clone(), seed));
    }

    #[test]
    fn each_pick_is_best_by_full_scan(view in cluster(), request in any_request(), seed: u64) {
        let mut replay = view.clone();
        for placed in place(&request, &mut view.clone(), seed).placed {
            let chosen = keys(&request, &replay, replay.get(placed.instance).expect("instance should be in the view"));
            for candidate in replay.candidates().iter().filter(|candidate| check(&request, candidate).is_ok()) {
                prop_assert!(chosen <= keys(&request, &replay, candidate));
            }
            let mut candidate = replay.get(placed.instance).expect("instance should be in the view").clone();
            charge(&mut candidate, &request);
            replay.put(candidate);
        }
    }

    #[test]
    fn indexed_view_matches_full_scan(
        view in fleet(), request in any_request(), chain in indexed_chain(), count in 1..12_u32, seed: u64,
    ) {
        let request = Request { count, ..request }.with_strategies(chain);
        let expected = place(&request, &mut view.clone(), seed);
        prop_assert_eq!(place(&request, &mut view.indexed(), seed), expected);
    }

    #[test]
    fn shortlist_matches_full_scan(
        view in fleet(), request in any_request(), chain in indexed_chain(), seed: u64,
        count in prop_oneof![3 => 1..6_u32, 1 => 60..80_u32],
        outgoing in prop::collection::btree_map((1..60_u128).prop_map(InstanceId), 1..3_u32, 1..10),
        penalties in prop::collection::btree_map((1..60_u128).prop_map(InstanceId), 0..2_u8, 0..4),
    ) {
        let request = Request { count, outgoing, penalties, ..request }.with_strategies(chain);
        let expected = place(&request, &mut view.clone(), seed);
        prop_assert_eq!(place(&request, &mut view.indexed(), seed), expected);
    }

    #[test]
    fn fragmentation_ranking_matches_with_and_without_index(
        machines in prop::collection::vec((0..2000_u32, 1..=1000_u32), 1..40),
        tasks in prop::collection::vec((0..500_u32, 1..=10_u32), 1..20), seed: u64,
    ) {
        let line = |(number, (cpu, part)): (usize, &(u32, u32))| format!("i{} cpu={cpu} gpus=1000,{part}", number + 1);
        let mut view = fixture::view(&machines.iter().enumerate().map(line).collect::<Vec<_>>().join("\n"));
        let mut indexed = view.clone().indexed();
        let requests = tasks.iter().map(|(cpu, tenths)| fixture::request(&format!("cpu={cpu} gpus={}", tenths * 100)));
        let requests: Vec<Request> = requests.collect();
        let workload = requests.iter().fold(Workload::default(), |workload, request| {
            workload.with(request.resources, &request.devices, 1)
        });
        let workload = Arc::new(workload);
        for request in requests {
            let request = Request { workload: Some(Arc::clone(&workload)), ..request };
            prop_assert_eq!(place(&request, &mut indexed, seed), place(&request, &mut view, seed));
        }
    }

    #[test]
    fn index_tracks_incremental_changes(
        view in fleet(), changes in prop::collection::vec((1..130_u128, instance_line(), 0..4_u8), 0..30),
        request in any_request(), chain in indexed_chain(), seed: u64,
    ) {
        let request = Request { count: 1, ..request }.with_strategies(chain);
        let mut view = view.indexed();
        for (id, line, change) in changes {
            match change {
                0 => view.remove(InstanceId(id)),
                1 => drop(place(&request, &mut view, seed)),
                _ => view.put(fixture::candidate(&format!("i{id} {line}"))),
            }
        }
        // Re-indexing rebuilds the index from the current instances.
        let expected = place(&request, &mut view.clone().indexed(), seed);
        prop_assert_eq!(place(&request, &mut view, seed), expected);
    }

    #[test]
    fn spread_over_equal_empty_instances_differs_by_one_at_most(instances in 1..20_u32, count in 1..60_u32, seed: u64) {
        let lines: Vec<String> = (1..=instances).map(|number| format!("i{number}")).collect();
        let mut view = fixture::view(&lines.join("\n"));
        let _ = place(&fixture::request(&format!("count={count} by=spread:instanceId")), &mut view, seed);
        let counts: Vec<u32> = view.candidates().iter().map(|candidate| candidate.group("web").staying).collect();
        prop_assert!(counts.iter().max().unwrap() - counts.iter().min().unwrap() <= 1);
    }

    #[test]
    fn binpack_leaves_at_most_one_equal_instance_partly_filled(instances in 1..10_u32, count in 1..60_u32, seed: u64) {
        let lines: Vec<String> = (1..=instances).map(|number| format!("i{number} mem=2000")).collect();
        let mut view = fixture::view(&lines.join("\n"));
        let _ = place(&fixture::request(&format!("count={count} mem=500 by=binpack:memory")), &mut view, seed);
        let partly = view.candidates().iter().filter(|item| !matches!(item.free.memory_mib, 0 | 2000)).count();
        prop_assert!(partly <= 1);
    }
}

#[test]
fn instances_ranked_for_a_batch_do_not_grow_with_the_fleet() {
    let lines = (1..=1200).map(|number| format!("i{number} zone={}", number % 3)).collect::<Vec<_>>();
    let fleet = fixture::view(&lines.join("\n")).indexed();
    let zones = PlacementStrategy::Spread(SpreadField::Attribute("ecs.availability-zone".into()));
    for own in
        [PlacementStrategy::Spread(SpreadField::Instance), PlacementStrategy::Binpack(BinpackField::Cpu)]
    {
        for (count, replaced) in [(5, 5), (70, 0)] {
            let outgoing = (1..=replaced).map(|number| (InstanceId(number.into()), 1)).collect();
            let request = Request { count, outgoing, ..fixture::request("cpu=1 mem=1") };
            let mut view = fleet.clone();
            let placement = place(&request.with_strategies(vec![zones.clone(), own.clone()]), &mut view, 7);
            assert_eq!(placement.unplaced, None);
            assert_eq!(view.ranked_count(), (3 * count + replaced) as usize, "{own:?}");
        }
    }
}

/// Computes by scanning the keys of the strategies before the first random one.
fn keys(request: &Request, view: &View, candidate: &Candidate) -> Vec<u64> {
    let mut keys = Vec::new();
    for strategy in request.strategies.iter().take(5) {
        keys.push(match strategy {
            PlacementStrategy::Random => break,
            PlacementStrategy::Binpack(BinpackField::Cpu | BinpackField::Gpu) => {
                candidate.free.cpu_units.into()
            }
            PlacementStrategy::Binpack(BinpackField::Memory) => candidate.free.memory_mib.into(),
            PlacementStrategy::Spread(SpreadField::Instance) => candidate.group("web").staying.into(),
            PlacementStrategy::Spread(SpreadField::Attribute(_)) => {
                let mut zones: BTreeMap<&str, u64> = BTreeMap::new();
                for item in view.candidates() {
                    *zones.entry(item.instance.zone()).or_default() += u64::from(item.group("web").staying);
                }
                zones[candidate.instance.zone()]
            }
        });
    }
    keys
}
