//! Placement results and failure reasons on small clusters.

use crate::fixture;

use barque_placement::{Request, Workload, place};
use expect_test::{Expect, expect};
use std::sync::Arc;

/// Places a request and prints the selected instances, followed by the summary and per-instance reasons if
/// any task is unplaced.
fn check(cluster: &str, request: &str, expected: Expect) {
    let mut view = fixture::view(cluster);
    let placement = place(&fixture::request(request), &mut view, 7);
    let instances: Vec<String> =
        placement.placed.iter().map(|placed| fixture::name(placed.instance)).collect();
    let mut text = instances.join(" ");
    if let Some(failure) = &placement.unplaced {
        text += &format!("\n{} unplaced: {failure}", failure.count);
        for (id, reason) in &failure.reasons {
            text += &format!("\n{}: {reason} [{}]", fixture::name(*id), reason.reason());
        }
        if let Some((id, _)) = failure.closest() {
            text += &format!("\nclosest: {}", fixture::name(*id));
        }
    }
    expected.assert_eq(text.trim());
}

#[test]
fn reports_first_failed_filter_per_instance() {
    check(
        "i1 draining mem=1
         i2 disconnected
         i3 cpu=100 mem=1
         i4 mem=512
         i5 port=80
         i6 reserved=80
         i7
         i8 gpu=1 task=web
         i9 gpu=1 stack=test",
        "cpu=256 mem=2048 port=80 needs=gpu distinct where=attribute:stack_==_prod",
        expect![[r#"
            1 unplaced: 9 instances: 1 CPU, 1 DRAINING, 1 attribute gpu missing, 1 disconnected, 1 distinctInstance, 1 memberOf, 1 memory, 1 port 80/tcp reserved, 1 port 80/tcp taken
            i1: status: DRAINING [INACTIVE]
            i2: its agent is not connected [AGENT]
            i3: CPU: 100 free of 256 required [RESOURCE:CPU]
            i4: memory: 512 free of 2048 required [RESOURCE:MEMORY]
            i5: port 80/tcp is taken [RESOURCE:PORTS]
            i6: port 80/tcp is reserved [RESOURCE:PORTS]
            i7: attribute gpu is missing [ATTRIBUTE]
            i8: a task of group web is already on this instance [DistinctInstance placement constraint unsatisfied.]
            i9: not a member of: attribute:stack == prod [MemberOf placement constraint unsatisfied.]
            closest: i9"#]],
    );
}

#[test]
fn skips_instance_with_full_disk() {
    check(
        "i1 barque.full-disk=/var mem=2048 task=web
         i2 mem=512",
        "count=2 mem=512",
        expect![[r#"
            i2
            1 unplaced: 2 instances: 1 full disk, 1 memory
            i1: a disk on the instance is nearly full [RESOURCE:DISK]
            i2: memory: 0 free of 512 required [RESOURCE:MEMORY]
            closest: i2"#]],
    );
}

#[test]
fn batch_stops_when_cluster_is_full() {
    check(
        "i1 mem=1024
         i2 mem=512
         i3 mem=100",
        "count=4 mem=512",
        expect![[r#"
            i1 i2 i1
            1 unplaced: 3 instances: 3 memory
            i1: memory: 0 free of 512 required [RESOURCE:MEMORY]
            i2: memory: 0 free of 512 required [RESOURCE:MEMORY]
            i3: memory: 100 free of 512 required [RESOURCE:MEMORY]
            closest: i3"#]],
    );
}

#[test]
fn gpu_is_not_assembled_from_fractions() {
    check(
        "i1
         i2 gpus=400
         i3 gpus=600,600
         i4 gpus=1000,300",
        "count=2 gpus=1000",
        expect![[r#"
            i4
            1 unplaced: 4 instances: 4 GPU
            i1: GPU: 0 free of 1 required [RESOURCE:GPU]
            i2: GPU: 0.4 free of 1 required [RESOURCE:GPU]
            i3: GPU: 1.2 free of 1 required, but fragmented across devices [RESOURCE:GPU]
            i4: GPU: 0.3 free of 1 required [RESOURCE:GPU]
            closest: i3"#]],
    );
}

#[test]
fn workload_preserves_whole_gpus() {
    let mut view = fixture::view("i1 gpus=1000\ni2 gpus=500\ni3 cpu=100 gpus=1000");
    let half = fixture::request("count=3 cpu=100 gpus=500");
    let whole = fixture::request("cpu=500 gpus=1000");
    let workload =
        Workload::default().with(half.resources, &half.devices, 1).with(whole.resources, &whole.devices, 1);
    let placement = place(&Request { workload: Some(Arc::new(workload)), ..half }, &mut view, 7);
    let instances: Vec<String> =
        placement.placed.iter().map(|placed| fixture::name(placed.instance)).collect();
    // First the half-used GPU, then the instance that lacks the CPU for a whole-GPU task.
    assert_eq!(instances, ["i2", "i3", "i1"]);
}

#[test]
fn reports_empty_cluster() {
    check("", "", expect!["1 unplaced: no instances"]);
}

#[test]
fn awsvpc_task_needs_free_interface_in_its_subnets() {
    check(
        "i1 zone=a
         i2 zone=b interfaces=1
         i3 zone=b interfaces=0",
        "count=2 interface subnet-of=b",
        expect![[r#"
            i2
            1 unplaced: 3 instances: 2 network interfaces, 1 other subnet
            i1: its zone has none of the subnets [LOCATION]
            i2: it has reached its network interface limit [RESOURCE:ENI]
            i3: it has reached its network interface limit [RESOURCE:ENI]
            closest: i1"#]],
    );
}

#[test]
fn static_port_is_used_once_per_instance() {
    check(
        "i1
         i2 port=80",
        "count=2 port=80",
        expect![[r#"
            i1
            1 unplaced: 2 instances: 2 port 80/tcp taken
            i1: port 80/tcp is taken [RESOURCE:PORTS]
            i2: port 80/tcp is taken [RESOURCE:PORTS]
            closest: i1"#]],
    );
}

#[test]
fn default_service_strategy_spreads_by_zone_then_instance() {
    // ECS's worked example: with one task in zone a and none in b and c, the next tasks go to b and c.
    check(
        "i1 zone=a task=web
         i2 zone=b
         i3 zone=c
         i4 zone=a",
        "count=3 service",
        expect!["i2 i3 i4"],
    );
}

#[test]
fn binpack_selects_fullest_fitting_instance() {
    check(
        "i1 mem=2048
         i2 mem=700
         i3 mem=1024
         i4 mem=100",
        "count=4 mem=500 by=binpack:memory",
        expect!["i2 i3 i3 i1"],
    );
}

#[test]
fn binpack_uses_specified_field() {
    check(
        "i1 mem=100 cpu=1000
         i2 mem=2000 cpu=200",
        "cpu=100 mem=100 by=binpack:cpu",
        expect!["i2"],
    );
}

#[test]
fn strategies_apply_in_order() {
    let cluster = "i1 zone=a mem=2000
                   i2 zone=a mem=1000
                   i3 zone=b mem=1800
                   i4 zone=b mem=1500";
    check(
        cluster,
        "count=4 mem=500 by=spread:attribute:ecs.availability-zone by=binpack:memory",
        expect!["i2 i4 i2 i4"],
    );
    check(
        cluster,
        "count=4 mem=500 by=binpack:memory by=spread:attribute:ecs.availability-zone",
        expect!["i2 i2 i4 i4"],
    );
}

#[test]
fn spread_counts_own_group_and_buckets_absent_attributes() {
    check(
        "i1 rack=x task=other:9
         i2 rack=y task=web
         i3 task=web:2
         i4",
        "count=3 by=spread:attribute:rack",
        expect!["i1 i2 i1"],
    );
}

#[test]
fn expressions_see_earlier_tasks_of_batch() {
    check(
        "i1 task=db
         i2
         i3 task=cache",
        "count=5 where=runningTasksCount_<_2 where=not(task:group_==_db)",
        expect![[r#"
            i2 i3 i2
            2 unplaced: 3 instances: 3 memberOf
            i1: not a member of: not(task:group == db) [MemberOf placement constraint unsatisfied.]
            i2: not a member of: runningTasksCount < 2 [MemberOf placement constraint unsatisfied.]
            i3: not a member of: runningTasksCount < 2 [MemberOf placement constraint unsatisfied.]
            closest: i2"#]],
    );
}

#[test]
fn batch_is_round_robin_without_strategies() {
    check("i1\ni2\ni3", "count=6", expect!["i1 i2 i3 i1 i2 i3"]);
}

#[test]
fn subnets_apply_only_to_awsvpc_tasks() {
    let zones_for = |text: &str| fixture::request(text).with_zones(Some(vec!["b".into()])).zones;
    assert_eq!(zones_for("interface"), Some(vec!["b".into()]));
    assert_eq!(zones_for(""), None);
}
