//! The metrics of clusters, services and load balancers.

use std::collections::BTreeMap;

use barque_model::{InstanceId, TaskId, TaskStatus};
use barque_monitoring::ecs::{Aggregator, Reading, Sampler};
use barque_monitoring::{Metric, Point, Statistic};
use barque_proto::agent::v1::{ContainerUsage, TaskUsage};
use barque_proxy_api::{GroupStatus, NodeKind, NodeStatus};
use barque_state::builder::Builder;
use barque_streams::UsageReports;
use barque_traffic::metrics::{self as balancer, Hosts, NodeReading};

/// Two instances with one task each of 512 CPU units and 1024 MiB, which have run for a minute.
fn fleet() -> Builder {
    let mut builder = Builder::new("default");
    let definition = builder.definition("web", 512, 1024, &[]);
    builder.service("web", &definition, 2);
    for number in [1, 2] {
        let instance = builder.instance(number, "a", 2048, 4096);
        let task = builder.service_task(number, "web", instance);
        builder.report(task, TaskStatus::Running);
    }
    builder.wait_ms(60_000);
    builder
}

/// Samples reports of a task number, thousandths of a CPU and MiB.
fn sample(builder: &Builder, reports: &[(u128, u32, u64)], is_complete: bool) -> Vec<(Metric, Reading)> {
    let report = |&(task, cpu_thousandths, mib): &(u128, u32, u64)| TaskUsage {
        task: task.to_be_bytes().to_vec().into(),
        containers: vec![ContainerUsage { cpu_thousandths, memory_bytes: mib << 20, ..Default::default() }],
    };
    let mut sampler = Sampler::new(
        &UsageReports { tasks: reports.iter().map(report).collect(), is_complete },
        builder.now(),
    );
    builder.state().instances().for_each(|instance| sampler.add_instance(builder.state(), instance.id));
    sampler.finish(builder.state())
}

/// Returns the value of a metric of the cluster and of the service.
fn values(sample: &[(Metric, Reading)], name: &str) -> [Option<f64>; 2] {
    [1, 2].map(|count| {
        sample.iter().find(|(it, _)| it.name == name && it.dimensions.len() == count).map(|(_, it)| it.value)
    })
}

fn statistic(points: &[Point], name: &str, dimensions: usize, statistic: &str) -> Option<f64> {
    let point =
        points.iter().find(|it| it.metric.name == name && it.metric.dimensions.len() == dimensions)?;
    point.statistics.value(Statistic::parse(statistic).unwrap())
}

/// The figures are from the Amazon ECS Developer Guide.
#[test]
fn ecs_metrics_match_aws_examples() {
    let mut builder = Builder::new("default");
    let large = builder.instance(1, "a", 16384, 30158);
    let definition = builder.definition("web", 1024, 2048, &[]);
    builder.instance(2, "a", 2048, 3768);
    (1..=10).for_each(|number| _ = builder.task(number, &definition, large));
    let reserved =
        ["CPUReservation", "MemoryReservation"].map(|name| values(&sample(&builder, &[], true), name)[0]);
    assert_eq!(reserved.map(|percent| percent.map(f64::floor)), [Some(55.0), Some(60.0)]);

    let both = sample(&fleet(), &[(1, 2000, 512), (2, 2000, 512), (2, 2000, 512)], true);
    assert_eq!(values(&both, "CPUUtilization"), [Some(100.0), Some(400.0)]);
    assert_eq!(values(&both, "MemoryUtilization"), [Some(12.5), Some(50.0)]);
    assert_eq!(values(&both, "LiveTaskCount"), [None, Some(2.0)]);
}

#[test]
fn tasks_without_a_reservation_have_absolute_usage() {
    let mut builder = Builder::new("default");
    let definition = builder.definition("web", 0, 1024, &[]);
    builder.service("web", &definition, 1);
    let instance = builder.instance(1, "a", 2048, 4096);
    let task = builder.service_task(1, "web", instance);
    builder.report(task, TaskStatus::Running);
    builder.wait_ms(60_000);

    let measured = sample(&builder, &[(1, 250, 512)], true);
    assert_eq!(values(&measured, "CpuUtilized")[1], Some(256.0));
    assert_eq!(values(&measured, "CPUUtilization")[1], None);
    assert_eq!(values(&measured, "MemoryUtilized")[1], None, "the task reserves memory");
    assert_eq!(values(&sample(&builder, &[], true), "CpuUtilized")[1], None, "the agent reports no usage");
}

#[test]
fn missing_report_never_lowers_the_load() {
    let mut builder = fleet();
    let one = [(1, 500, 512)];
    assert_eq!(
        values(&sample(&builder, &one, false), "CPUUtilization"),
        [None, None],
        "a master is unreachable"
    );
    assert_eq!(
        values(&sample(&builder, &one, true), "CPUUtilization"),
        [Some(25.0), Some(100.0)],
        "an agent reports no usage"
    );
    assert_eq!(values(&sample(&builder, &[], true), "CPUUtilization"), [None, None]);
    let all = [(1, 500, 512), (2, 0, 512)];
    assert_eq!(
        values(&sample(&builder, &all, false), "CPUUtilization")[1],
        Some(50.0),
        "its agents have moved"
    );
    let new = builder.service_task(3, "web", InstanceId(1));
    builder.report(new, TaskStatus::Running);
    let with_new = sample(&builder, &[all[0], all[1], (3, 9000, 1)], true);
    assert_eq!(values(&with_new, "CPUUtilization")[1], Some(50.0), "a task has just started");
    builder.stop(TaskId(2));
    assert_eq!(values(&sample(&builder, &all, true), "CPUUtilization")[1], Some(100.0), "a task is stopping");
}

#[test]
fn lost_instance_is_not_spare_capacity() {
    let mut builder = fleet();
    let reserved = |builder: &Builder| values(&sample(builder, &[], true), "CPUReservation")[0];
    builder.stop(TaskId(2)).report(TaskId(2), TaskStatus::Stopped);
    assert_eq!(reserved(&builder), Some(12.5));
    builder.set_connected(InstanceId(2), false);
    assert_eq!(reserved(&builder), Some(25.0));
    builder.set_connected(InstanceId(1), false);
    assert_eq!(reserved(&builder), Some(25.0), "its task may still run");
}

#[test]
fn minute_is_stored_with_its_last_sample() {
    let builder = fleet();
    let mut aggregator = Aggregator::default();
    let mut stored = Vec::new();
    for step in 0..6 {
        assert_eq!(stored, []);
        let cpu = if step < 3 { 250 } else { 500 };
        stored = aggregator.add(68_000 + step * 10_000, sample(&builder, &[(1, cpu, 1), (2, 0, 1)], true));
    }
    assert!(stored.iter().all(|point| point.at_ms == 60_000));
    let found = ["Average", "SampleCount", "Minimum", "Maximum"]
        .map(|name| statistic(&stored, "CPUUtilization", 2, name));
    assert_eq!(found.map(|value| (value.unwrap() * 100.0).round() / 100.0), [37.5, 2.0, 0.0, 100.0]);
}

/// A node that has forwarded `requests`, of which every hundredth took about 1 s and the others about 1 ms.
fn node(requests: u64) -> NodeReading {
    let slow = requests / 100;
    let counters = [
        ("RequestCount", requests),
        ("Time/40", requests - slow),
        ("Time/80", slow),
        ("TargetResponseTimeMicroseconds", (requests - slow) * 1000 + slow * 1_000_000),
    ];
    let counters: BTreeMap<_, _> = counters.map(|(name, count)| (name.to_owned(), count)).into();
    let group = GroupStatus { counters: counters.clone(), ..GroupStatus::default() };
    NodeReading::Reported(NodeStatus {
        counters,
        target_groups: [("web/2".to_owned(), group)].into(),
        ..Default::default()
    })
}

fn balancer_points(kind: NodeKind, before: &[NodeReading], now: &[NodeReading]) -> Vec<Point> {
    let reading = |nodes: &[NodeReading]| balancer::Reading {
        kind,
        nodes: (1..).map(InstanceId).zip(nodes.iter().cloned()).collect(),
        groups: [("web/2".to_owned(), Hosts { healthy: 4, unhealthy: 1 })].into(),
    };
    balancer::points("app/web/1", Some(&reading(before)), &reading(now), 0)
}

#[test]
fn load_balancer_metrics_are_the_increase_on_all_nodes() {
    let points = balancer_points(NodeKind::Application, &[node(100), node(500)], &[node(400), node(600)]);
    let sums =
        [("RequestCount", 1), ("RequestCount", 2), ("RequestCountPerTarget", 2), ("UnHealthyHostCount", 2)];
    assert_eq!(
        sums.map(|(name, dimensions)| statistic(&points, name, dimensions, "Sum")),
        [400.0, 400.0, 100.0, 1.0].map(Some)
    );
    let per_target = points.iter().find(|point| point.metric.name == "RequestCountPerTarget").unwrap();
    assert_eq!(
        per_target.metric.id(),
        "AWS/ApplicationELB\nRequestCountPerTarget\nLoadBalancer\napp/web/1\nTargetGroup\ntargetgroup/web/2\n"
    );
    for (name, expected) in [("Average", 0.01099), ("p50", 0.001), ("p99.9", 1.0)] {
        let seconds = statistic(&points, "TargetResponseTime", 1, name).unwrap();
        assert!((seconds / expected - 1.0).abs() < 0.1, "{name}: {seconds}");
    }
    let classic = balancer_points(NodeKind::Classic, &[node(0)], &[node(100)]);
    assert_eq!(
        ["Latency", "HealthyHostCount"].map(|name| statistic(&classic, name, 1, "SampleCount")),
        [Some(100.0), Some(1.0)]
    );
}

#[test]
fn unknown_requests_are_not_published_as_fewer() {
    let requests = |before: &[NodeReading], now: &[NodeReading]| {
        statistic(&balancer_points(NodeKind::Application, before, now), "RequestCountPerTarget", 2, "Sum")
    };
    assert_eq!(requests(&[node(8), node(8)], &[node(8), node(8)]), Some(0.0));
    assert_eq!(requests(&[node(8), node(8)], &[node(12), NodeReading::Silent]), None);
    assert_eq!(requests(&[node(8), node(8)], &[node(12), NodeReading::Down]), None);
    assert_eq!(requests(&[node(8), node(8)], &[node(12), node(1)]), None, "a proxy has restarted");
    assert_eq!(requests(&[node(8), NodeReading::Down], &[node(12), NodeReading::Down]), Some(1.0));
    assert_eq!(requests(&[NodeReading::Down], &[NodeReading::Down]), None);
    assert_eq!(requests(&[node(8)], &[node(12), node(4)]), Some(2.0), "a node was added");
}
