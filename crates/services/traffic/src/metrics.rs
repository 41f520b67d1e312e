//! Publishes the CloudWatch metrics of load balancers.
//!
//! Once a minute, the leader reads the counters that the proxies have accumulated since they started, and stores the
//! increase. A minute for which it lacks a node's counters has no datapoints of them, rather than lower ones.

mod points;

pub use points::points;

use std::collections::BTreeMap;
use std::convert::Infallible;
use std::time::Duration;

use barque_model::InstanceId;
use barque_monitoring::MINUTE_MS;
use barque_proxy_api::{NodeKind, NodeStatus};

use crate::Traffic;

/// The time of a reading within its minute. It is stored before alarms evaluate that minute.
const PHASE_MS: u64 = 59_000;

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

impl Traffic {
    pub(crate) async fn publish_metrics(&self) -> Infallible {
        let replica = self.operations.replica();
        let mut models = self.model.subscribe();
        let mut previous: (u64, BTreeMap<String, Reading>) = Default::default();
        loop {
            // The sender is a part of `self`.
            let _ = models.wait_for(|model| !model.balancers.is_empty()).await.map(drop);
            // The margin keeps a timer that fires early from causing a second reading.
            let now_ms = replica.now().0;
            let minute_ms = (now_ms + 1000).saturating_sub(PHASE_MS).next_multiple_of(MINUTE_MS);
            tokio::time::sleep(Duration::from_millis((minute_ms + PHASE_MS).saturating_sub(now_ms))).await;
            if replica.consensus().leader_token().is_none() {
                continue;
            }
            let (previous_ms, before) = std::mem::replace(&mut previous, (minute_ms, self.read_balancers()));
            let before = |id: &str| before.get(id).filter(|_| previous_ms + MINUTE_MS == minute_ms);
            let all: Vec<_> =
                previous.1.iter().flat_map(|(id, now)| points(id, before(id), now, minute_ms)).collect();
            if !all.is_empty()
                && let Err(error) = barque_monitoring::put(&self.operations, all).await
            {
                tracing::warn!(%error, "failed to store the metrics of load balancers");
            }
        }
    }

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
