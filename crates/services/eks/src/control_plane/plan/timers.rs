//! Measures for how long parts of a control plane have been failing through their own fault.

use super::{MemberState, Observation};
use crate::driver::Failure;
use crate::stored::{ControlPlane, Stage};
use barque_model::Timestamp;
use std::collections::BTreeMap;

#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Part {
    Member(u32),
    ApiServer(usize),
}

/// The time since which each part has been failing.
#[derive(Debug)]
pub(in crate::control_plane) struct Timers {
    /// When this master began to observe the control plane.
    pub(super) started_at: Timestamp,
    failing_since: BTreeMap<Part, Timestamp>,
}

impl Timers {
    pub(in crate::control_plane) const fn new(now: Timestamp) -> Self {
        Self { started_at: now, failing_since: BTreeMap::new() }
    }

    /// Starts and resets timers. No voter is at fault while there is no quorum, and no API server while its member is
    /// unhealthy.
    pub(in crate::control_plane) fn update(&mut self, row: &ControlPlane, seen: &Observation) {
        let members = row.members.iter().filter(|member| {
            let could_be_healthy = seen.peers.is_some() || member.stage() <= Stage::Founding;
            could_be_healthy && seen.members.get(&member.number).is_some_and(is_failing)
        });
        let zones = seen.zones.iter().enumerate().filter(|(index, zone)| {
            let etcd = row.serving_member(*index).and_then(|member| seen.members.get(&member.number));
            let is_unready =
                |server: &super::ApiServer| server.is_current && server.is_running && !server.is_ready;
            seen.is_endpoint_ready
                && etcd.is_some_and(|etcd| etcd.is_healthy)
                && zone.servers.iter().any(is_unready)
        });
        let failing =
            members.map(|member| Part::Member(member.number)).chain(zones.map(|(it, _)| Part::ApiServer(it)));
        self.failing_since =
            failing.map(|part| (part, self.failing_since.get(&part).copied().unwrap_or(seen.now))).collect();
    }

    pub(super) fn failing_for_ms(&self, part: Part, now: Timestamp) -> u64 {
        self.failing_since.get(&part).map_or(0, |since| now.since_ms(*since))
    }
}

/// Another member would have to pull the same image, so a slow or failed pull does not count.
fn is_failing(member: &MemberState) -> bool {
    let is_pulling = member.service.as_ref().is_some_and(|service| match service.failure {
        Some(Failure::Image { .. }) => true,
        Some(Failure::Capacity(_) | Failure::Stopped(_)) => false,
        None => service.is_starting,
    });
    !(member.is_healthy || is_pulling && member.host == super::HostState::Active)
}
