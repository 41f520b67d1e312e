//! Plans a version update: a snapshot, and then one zone at a time while all zones are ready.

use super::{Input, Step};
use crate::stored::{Issue, SnapshotReason, Status};
use barque_model::Timestamp;

impl Input<'_> {
    /// `issues` are those of the control plane, which explain a failure.
    pub(super) fn upgrade_step(&self, issues: &[Issue]) -> Option<Step> {
        if self.cluster.status() != Status::Updating {
            return None;
        }
        let Some(upgrade) = self.row.upgrade.as_ref().filter(|it| it.update_id == self.cluster.update_id)
        else {
            return Some(Step::BeginUpgrade);
        };
        let has_snapshot = self.row.requested_snapshot() != SnapshotReason::Upgrade;
        if has_snapshot && self.is_whole() {
            let next = self.row.zones.iter().position(|zone| zone.version != self.cluster.target_version);
            return Some(
                next.map_or(Step::FinishUpgrade { errors: Vec::new(), failed_zone: None }, Step::UpgradeZone),
            );
        }
        // The time without a leader does not count.
        let started_at = Timestamp(upgrade.step_started_at_ms).max(self.timers.started_at);
        let timeout_s = self.settings.upgrade_timeout_s;
        if self.seen.now.since_ms(started_at) <= u64::from(timeout_s) * 1000 {
            return None;
        }
        let has_failed = |zone: &usize| {
            let is_upgraded = |zone: &super::ZoneState| {
                !zone.is_outdated && zone.servers.iter().any(|server| server.is_current && server.is_ready)
            };
            !self.seen.zones.get(*zone).is_some_and(is_upgraded)
        };
        let failed_zone = upgrade.zone.map(|zone| zone as usize).filter(has_failed);
        let cause = match failed_zone {
            Some(zone) => format!("the zone {} did not become ready", self.row.zone_name(zone)),
            None if has_snapshot => "not all zones were ready".to_owned(),
            None => "no snapshot could be taken".to_owned(),
        };
        let message = format!(
            "The update stopped, because {cause} within {timeout_s} seconds. Remove the cause, and request the \
             update again."
        );
        let errors =
            [Issue::new("ClusterUnreachable", message)].into_iter().chain(issues.iter().cloned()).collect();
        Some(Step::FinishUpgrade { errors, failed_zone })
    }
}
