//! Publishes the CloudWatch metrics of load balancers.
//!
//! Once a minute, the leader reads the counters that the proxies have accumulated since they started, and stores the
//! increase. A minute for which it lacks a node's counters has no datapoints of them, rather than lower ones.

mod points;

pub use points::points;

use std::collections::BTreeMap;

use barque_model::InstanceId;
use barque_monitoring::MINUTE_MS;
use barque_proxy_api::{NodeKind, NodeStatus};
use barque_routing::elb::LoadBalancer;
use barque_service_kit::Resource;
use barque_service_kit::control::{Leader, Periodic, ProviderError};

use crate::Traffic;

/// The state of a load balancer at the end of a minute.
#[derive(Debug, Clone, Default)]
pub struct Reading {
    /// The type of the load balancer.
    pub kind: NodeKind,
    /// Its nodes.
    pub nodes: BTreeMap<InstanceId, NodeReading>,
    /// The targets that are not draining, by the ID of their group.
    pub groups: BTreeMap<String, Hosts>,
}

/// What the leader knows about a node.
#[derive(Debug, Clone)]
pub enum NodeReading {
    /// The node's recent status.
    Reported(NodeStatus),
    /// Its instance is connected, but no status has reached the leader.
    Silent,
    /// Its instance is disconnected.
    Down,
}

/// The number of a group's targets by their health. A target without a result is in neither count.
#[derive(Debug, Clone, Copy, Default)]
pub struct Hosts {
    /// `HealthyHostCount`.
    pub healthy: u32,
    /// `UnHealthyHostCount`.
    pub unhealthy: u32,
}

pub(crate) struct Publisher(pub(crate) Traffic);

impl Periodic for Publisher {
    /// The start of the previous minute, and its readings by load balancer.
    type Memory = (u64, BTreeMap<String, Reading>);

    const INTERVAL_MS: u64 = MINUTE_MS;
    /// A reading is stored before alarms evaluate its minute.
    const PHASE_MS: u64 = 59_000;
    const KINDS: &'static [&'static str] = &[LoadBalancer::KIND];

    fn name(&self) -> &'static str {
        "load-balancer-metrics"
    }

    async fn run(&self, leader: &Leader, latest: &mut Self::Memory) -> Result<(), ProviderError> {
        let minute_ms = Self::slot(leader.now()).0.saturating_sub(Self::PHASE_MS);
        let (previous_ms, before) = std::mem::replace(latest, (minute_ms, self.0.read_balancers()));

        let before = |id: &str| before.get(id).filter(|_| previous_ms + MINUTE_MS == minute_ms);
        let all: Vec<_> =
            latest.1.iter().flat_map(|(id, now)| points(id, before(id), now, minute_ms)).collect();
        if !all.is_empty() {
            barque_monitoring::put(&self.0.master, all).await?;
        }
        Ok(())
    }
}

impl Traffic {
    fn read_balancers(&self) -> BTreeMap<String, Reading> {
        let model = self.model.borrow().clone();
        let statuses = self.reports.statuses();
        let mut readings = BTreeMap::new();
        for (id, balancer) in &model.balancers {
            let node = |instance: InstanceId| match statuses
                .get(&instance)
                .and_then(|status| status.nodes.get(id))
            {
                Some(status) => NodeReading::Reported(status.clone()),
                None if model.is_connected(instance) => NodeReading::Silent,
                None => NodeReading::Down,
            };
            let nodes = balancer.nodes.keys().map(|instance| (*instance, node(*instance))).collect();
            readings.insert(
                id.clone(),
                Reading { kind: balancer.template.kind(), nodes, groups: BTreeMap::new() },
            );
        }
        for (id, group) in &model.groups {
            let Some(reading) = group.balancer.as_ref().and_then(|id| readings.get_mut(id)) else { continue };
            let hosts = reading.groups.entry(id.clone()).or_default();
            for health in group.members.iter().filter(|it| !it.member.is_draining).flat_map(|it| &it.health) {
                hosts.healthy += u32::from(health.is_healthy);
                hosts.unhealthy += u32::from(!health.is_healthy);
            }
        }
        readings
    }
}
