//! Turns two readings of a load balancer into the points of one minute, with AWS's names and dimensions.

use std::collections::BTreeMap;

use barque_monitoring::{Metric, Point, Statistics};
use barque_proxy_api::{NodeKind, NodeStatus};

use super::{NodeReading, Reading};

/// Counters by the proxy's name for them.
type Counters = BTreeMap<String, u64>;

/// Pairs of a counter and its metric. The first is published even if it is zero.
type Names = &'static [(&'static str, &'static str)];

/// The increase of the connections that were opened, plus those that were open before.
const ACTIVE: &str = "ActiveConnections";

const APPLICATION_TARGETS: Names = &[
    ("RequestCount", "RequestCount"),
    ("HTTPCode_Target_2XX_Count", "HTTPCode_Target_2XX_Count"),
    ("HTTPCode_Target_3XX_Count", "HTTPCode_Target_3XX_Count"),
    ("HTTPCode_Target_4XX_Count", "HTTPCode_Target_4XX_Count"),
    ("HTTPCode_Target_5XX_Count", "HTTPCode_Target_5XX_Count"),
    ("TargetConnectionErrorCount", "TargetConnectionErrorCount"),
];
const APPLICATION: Names = &[
    (ACTIVE, "ActiveConnectionCount"),
    ("NewConnectionCount", "NewConnectionCount"),
    ("RejectedConnectionCount", "RejectedConnectionCount"),
    ("ClientTLSNegotiationErrorCount", "ClientTLSNegotiationErrorCount"),
    ("ProcessedBytes", "ProcessedBytes"),
    ("HTTPCode_ELB_3XX_Count", "HTTPCode_ELB_3XX_Count"),
    ("HTTPCode_ELB_4XX_Count", "HTTPCode_ELB_4XX_Count"),
    ("HTTPCode_ELB_5XX_Count", "HTTPCode_ELB_5XX_Count"),
];
const NETWORK: Names = &[
    ("NewFlowCount", "NewFlowCount"),
    (ACTIVE, "ActiveFlowCount"),
    ("RejectedConnectionCount", "RejectedFlowCount"),
    ("ClientTLSNegotiationErrorCount", "ClientTLSNegotiationErrorCount"),
    ("ProcessedBytes", "ProcessedBytes"),
];
const CLASSIC: Names = &[
    ("RequestCount", "RequestCount"),
    // A TCP listener counts connections as requests.
    ("NewFlowCount", "RequestCount"),
    ("HTTPCode_Target_2XX_Count", "HTTPCode_Backend_2XX"),
    ("HTTPCode_Target_3XX_Count", "HTTPCode_Backend_3XX"),
    ("HTTPCode_Target_4XX_Count", "HTTPCode_Backend_4XX"),
    ("HTTPCode_Target_5XX_Count", "HTTPCode_Backend_5XX"),
    ("HTTPCode_ELB_4XX_Count", "HTTPCode_ELB_4XX"),
    ("HTTPCode_ELB_5XX_Count", "HTTPCode_ELB_5XX"),
    ("TargetConnectionErrorCount", "BackendConnectionErrors"),
];

/// The increase of the counters of all nodes.
#[derive(Default)]
struct Increase {
    total: Counters,
    groups: BTreeMap<String, Counters>,
}

impl Increase {
    /// Returns `None` if a node that may have served requests lacks a status, or if its proxy has restarted.
    fn between(before: &Reading, now: &Reading) -> Option<Self> {
        let mut increase = Self::default();
        let new = NodeStatus::default();
        for instance in before.nodes.keys().filter(|id| !now.nodes.contains_key(id)).chain(now.nodes.keys()) {
            let (old, status) = match (before.nodes.get(instance), now.nodes.get(instance)) {
                (Some(NodeReading::Reported(old)), Some(NodeReading::Reported(status))) => (old, status),
                (None, Some(NodeReading::Reported(status))) => (&new, status),
                (None | Some(NodeReading::Down), None | Some(NodeReading::Down)) => continue,
                _ => return None,
            };
            add_difference(&mut increase.total, &old.counters, &status.counters)?;
            let active = get(&status.counters, "OpenedConnections")
                .saturating_sub(get(&old.counters, "ClosedConnections"));
            add(&mut increase.total, ACTIVE, active);
            for (id, group) in status.target_groups.iter().filter(|(id, _)| now.groups.contains_key(*id)) {
                let old = old.target_groups.get(id).map_or(&new.counters, |group| &group.counters);
                add_difference(increase.groups.entry(id.clone()).or_default(), old, &group.counters)?;
            }
        }
        now.nodes.values().any(|node| matches!(node, NodeReading::Reported(_))).then_some(increase)
    }
}

fn get(counters: &Counters, name: &str) -> u64 {
    counters.get(name).copied().unwrap_or(0)
}

fn add(counters: &mut Counters, name: &str, amount: u64) {
    counters.insert(name.to_owned(), get(counters, name).saturating_add(amount));
}

fn add_difference(sum: &mut Counters, old: &Counters, new: &Counters) -> Option<()> {
    for name in old.keys().filter(|name| !new.contains_key(*name)).chain(new.keys()) {
        add(sum, name, get(new, name).checked_sub(get(old, name))?);
    }
    Some(())
}

/// Returns the distribution of response times in seconds. Its sum is exact, and each value is within about 10 %.
fn response_times(counters: &Counters) -> Statistics {
    let buckets = counters.iter().filter(|(_, count)| **count > 0).filter_map(|(name, count)| {
        let index: u8 = name.strip_prefix("Time/")?.parse().ok()?;
        Some(((f64::from(index) / 4.0).exp2(), *count as f64))
    });
    let estimate: f64 = buckets.clone().map(|(value, count)| value * count).sum();
    let scale = get(counters, "TargetResponseTimeMicroseconds") as f64 / 1e6 / estimate;
    let mut statistics = Statistics::default();
    buckets.for_each(|(value, count)| statistics.add(value * scale, count));
    statistics
}

struct Output {
    namespace: &'static str,
    at_ms: u64,
    points: Vec<Point>,
}

impl Output {
    fn push(&mut self, name: &str, dimensions: &[(&str, &str)], statistics: Statistics, unit: &str) {
        let metric = Metric::new(self.namespace, name, dimensions.iter().copied());
        self.points.extend(
            (!statistics.is_empty())
                .then(|| Point::with_statistics(metric, self.at_ms, statistics).unit(unit)),
        );
    }

    fn count(&mut self, name: &str, dimensions: &[(&str, &str)], value: f64) {
        let unit = if name.ends_with("Bytes") { "Bytes" } else { "Count" };
        self.push(name, dimensions, Statistics::summary(1.0, value, value, value), unit);
    }

    fn counters(&mut self, names: Names, dimensions: &[(&str, &str)], counters: &Counters) {
        for (index, (counter, name)) in names.iter().enumerate() {
            if index == 0 || get(counters, counter) > 0 {
                self.count(name, dimensions, get(counters, counter) as f64);
            }
        }
    }
}

/// Returns the points of the load balancer `id` for the minute that starts at `at_ms`. `before` is the reading of
/// the previous minute, if there is one. A load balancer with neither targets nor traffic has no points.
#[must_use]
pub fn points(id: &str, before: Option<&Reading>, now: &Reading, at_ms: u64) -> Vec<Point> {
    let increase = before.and_then(|before| Increase::between(before, now));
    let has_targets =
        |reading: &Reading| reading.groups.values().any(|hosts| hosts.healthy + hosts.unhealthy > 0);
    let has_traffic = increase.iter().flat_map(|increase| increase.total.values()).any(|count| *count > 0);
    if !has_traffic && !has_targets(now) && !before.is_some_and(has_targets) {
        return Vec::new();
    }
    let (namespace, dimension, tables, time_name): (_, _, &[Names], _) = match now.kind {
        NodeKind::Application => {
            ("AWS/ApplicationELB", "LoadBalancer", &[APPLICATION, APPLICATION_TARGETS], "TargetResponseTime")
        }
        NodeKind::Network => ("AWS/NetworkELB", "LoadBalancer", &[NETWORK], "TargetResponseTime"),
        NodeKind::Classic => ("AWS/ELB", "LoadBalancerName", &[CLASSIC], "Latency"),
        NodeKind::ServiceConnect | NodeKind::Unspecified => return Vec::new(),
    };
    let mut output = Output { namespace, at_ms, points: Vec::new() };
    let own = (dimension, id);
    let none = Counters::new();
    if let Some(increase) = &increase {
        tables.iter().for_each(|names| output.counters(names, &[own], &increase.total));
        let mut times = Statistics::default();
        increase.groups.values().for_each(|counters| times.merge(&response_times(counters)));
        output.push(time_name, &[own], times, "Seconds");
    }
    // Each listener of a Classic Load Balancer has a group, and all of them have the same instances.
    let is_classic = now.kind == NodeKind::Classic;
    for (group, hosts) in now.groups.iter().take(if is_classic { 1 } else { usize::MAX }) {
        let name = format!("targetgroup/{group}");
        let both = [own, ("TargetGroup", name.as_str())];
        let dimensions = if is_classic { &both[..1] } else { &both[..] };
        output.count("HealthyHostCount", dimensions, hosts.healthy.into());
        output.count("UnHealthyHostCount", dimensions, hosts.unhealthy.into());
        if let Some(increase) = increase.as_ref().filter(|_| now.kind == NodeKind::Application) {
            let counters = increase.groups.get(group).unwrap_or(&none);
            output.counters(APPLICATION_TARGETS, &both, counters);
            output.push(time_name, &both, response_times(counters), "Seconds");
            // A group without healthy targets fails open.
            let targets = if hosts.healthy > 0 { hosts.healthy } else { hosts.unhealthy.max(1) };
            let per_target = get(counters, "RequestCount") as f64 / f64::from(targets);
            output.count("RequestCountPerTarget", &both, per_target);
            output.count("RequestCountPerTarget", &both[1..], per_target);
        }
    }
    output.points
}
