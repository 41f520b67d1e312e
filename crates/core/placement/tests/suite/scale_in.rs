//! Scale-in order.

use crate::fixture;

use barque_model::{Resources, TaskId};
use barque_placement::{Stoppable, scale_in};
use expect_test::{Expect, expect};

/// Tasks are written `T@N` (rank 0), `T@N/RANK` or `T@N/-` (no rank). Each reserves 500 MiB on instance `iN`.
fn check(cluster: &str, tasks: &str, request: &str, expected: Expect) {
    let request = fixture::request(request);
    let task = |word: &str| {
        let (task, rest) = word.split_once('@').unwrap();
        let (instance, rank) = rest.split_once('/').unwrap_or((rest, "0"));
        Stoppable {
            task: TaskId(task.parse().unwrap()),
            instance: barque_model::InstanceId(instance.parse().unwrap()),
            reserved: Resources { cpu_units: 0, memory_mib: 500 },
            rank: rank.parse().ok(),
        }
    };
    let tasks: Vec<Stoppable> = tasks.split_whitespace().map(task).collect();
    let stopped = scale_in(&fixture::view(cluster), &tasks, &request.strategies, request.count, 7);
    let stopped: Vec<String> = stopped.iter().map(|task| task.0.to_string()).collect();
    expected.assert_eq(&stopped.join(" "));
}

const ZONES: &str = "i1 zone=a
                     i2 zone=b
                     i3 zone=b
                     i4 zone=c
                     i5 zone=c";

#[test]
fn default_strategy_stops_in_fullest_zone_then_instance() {
    // ECS's worked example: with one task in zone a and two each in b and c, the next to stop is in b or c.
    check(ZONES, "1@1 2@2 3@3 4@4 5@5", "count=3 service", expect!["4 2 5"]);
    check(ZONES, "1@1 2@2 3@3 4@3 5@4", "count=2 service", expect!["3 2"]);
}

#[test]
fn binpack_stops_on_emptiest_instance() {
    check(
        "i1 mem=100\ni2 mem=900\ni3 mem=500",
        "1@1 2@2 3@3 4@3",
        "count=3 by=binpack:memory",
        expect!["2 3 4"],
    );
}

#[test]
fn lower_ranks_stop_first_and_unranked_tasks_only_count() {
    check(ZONES, "1@1/1 2@2/2 3@3/0 4@2/-", "count=9 service", expect!["3 1 2"]);
    check(ZONES, "1@1 2@2/- 3@3/- 4@4 5@5", "count=1 service", expect!["4"]);
}

#[test]
fn equal_ranks_stop_in_input_order() {
    check("i1", "3@1 2@1 1@1", "count=2", expect!["3 2"]);
}
