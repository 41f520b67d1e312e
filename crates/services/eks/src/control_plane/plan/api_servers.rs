//! Plans the deployments of API servers.

use super::timers::Part;
use super::{Input, Step, ZoneState};

/// How long a running API server with a healthy etcd member may be unready before it is replaced.
const UNREADY_MS_MAX: u64 = 300_000;

impl Input<'_> {
    /// Starts the missing API servers, or replaces one.
    pub(super) fn api_server_steps(&self) -> Vec<Step> {
        let zones = self.seen.zones.iter().enumerate();
        let due = zones.filter(|(index, zone)| self.needs_deployment(*index, zone) && self.may_deploy(zone));
        let is_initialized = self.seen.zones.iter().any(ZoneState::is_ready);
        let allowed = due
            .enumerate()
            .filter(|(rank, (_, zone))| *rank == 0 || is_initialized && zone.service.is_none());
        allowed.map(|(_, (index, _))| Step::Deploy(index)).collect()
    }

    fn needs_deployment(&self, index: usize, zone: &ZoneState) -> bool {
        let has_etcd = self.row.serving_member(index).is_some_and(|member| self.state(member).is_healthy);
        let Some(service) = &zone.service else { return has_etcd && self.seen.is_endpoint_ready };
        let mut current = zone.servers.iter().filter(|server| server.is_current && server.is_running);
        has_etcd
            && !self.row.target_group_arn.is_empty()
            && (zone.is_outdated
                || self.should_retry(service)
                || current.any(|server| !server.is_complete || self.is_expiring(server.started_at))
                || self.timers.failing_for_ms(Part::ApiServer(index), self.seen.now) > UNREADY_MS_MAX)
    }

    fn may_deploy(&self, zone: &ZoneState) -> bool {
        let mut zones = self.seen.zones.iter();
        if zone.service.is_none() {
            // API servers that initialize an empty etcd at the same time conflict, and exit.
            return zones.clone().all(|it| it.service.is_none()) || zones.any(ZoneState::is_ready);
        }
        // A zone that is down has nothing to lose, and holds up no other.
        zone.is_deploying() || !zones.any(|other| other.is_ready() && other.is_deploying())
    }
}
