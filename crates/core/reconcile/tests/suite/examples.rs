//! Numeric examples from the AWS documentation that span several components. Examples for a single function
//! (deployment bounds, the circuit breaker, capacity provider weights) are tested next to it.

use crate::world::world;
use barque_model::InstanceId;
use barque_reconcile::{Reservation, reservation};
use barque_state::builder::Builder;
use std::collections::BTreeMap;

#[test]
fn ten_tasks_reserve_55_percent_of_cpu_and_60_of_memory() {
    let mut builder = Builder::new("default");
    let large = builder.instance(1, "a", 16_384, 30_158);
    let small = builder.instance(2, "b", 2048, 3768);
    let web = builder.definition("web", 1024, 2048, &[]);
    for number in 0..10 {
        builder.task(number + 10, &web, if number == 0 { small } else { large });
    }
    let cluster = builder.key("web").cluster;
    let expected = Reservation { cpu_percent: 55, memory_percent: 60 };
    assert_eq!(reservation(builder.state(), &cluster), expected);
}

/// Starts a service with the given task counts in three zones, scales it, and returns the new counts.
fn scaled(tasks: [u32; 3], desired: u32) -> [u32; 3] {
    let mut world = world(&["a", "b", "c"], tasks.iter().sum());
    let mut number = 100;
    for (index, count) in tasks.iter().enumerate() {
        for _ in 0..*count {
            number += 1;
            world.builder.service_task(number, "web", InstanceId(index as u128 + 1));
        }
    }
    world.settle().scale(desired).settle();
    let mut counts: BTreeMap<u128, u32> = BTreeMap::new();
    for task in world.tasks() {
        *counts.entry(task.instance.unwrap().0).or_default() += 1;
    }
    [1, 2, 3].map(|index| counts.get(&index).copied().unwrap_or_default())
}

#[test]
fn scale_out_prefers_empty_zone() {
    // Zone A has one task, B and C have none: the next goes to B or C.
    let after = scaled([1, 0, 0], 2);
    assert!(after == [1, 1, 0] || after == [1, 0, 1], "{after:?}");
}

#[test]
fn scale_in_prefers_fullest_zone() {
    // Zone A has one task, B and C have two: one in B or C stops.
    let after = scaled([1, 2, 2], 4);
    assert!(after == [1, 1, 2] || after == [1, 2, 1], "{after:?}");
}
