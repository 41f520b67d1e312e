//! Describes what a control plane waits for, or what is wrong with it. The texts contain no durations, so that
//! they are stored only when something changes.

use super::{HostState, Input, ServiceState, ZoneState};
use crate::control_plane::definitions::{API_RESERVATION, ETCD_RESERVATION};
use crate::driver::{Failure, image_issue};
use crate::stored::{Issue, Member, RestoreStatus, Stage, Status};

impl Input<'_> {
    pub(super) fn issues(&self) -> Vec<Issue> {
        let mut issues = Vec::new();
        if let Some(restore) = self.row.restore.as_ref()
            && matches!(restore.status(), RestoreStatus::Copying | RestoreStatus::Starting)
        {
            issues.push(Issue::new("Other", format!("The snapshot {} is being restored.", restore.snapshot)));
        }
        if self.seen.peers.is_none() && self.row.members_in(Stage::Active).next().is_some() {
            let message = "etcd has no quorum, or Barque cannot reach its members. Bring their instances back. If two \
                           members have lost their data, restore a snapshot with `barque kubernetes restore`.";
            issues.push(Issue::new("ClusterUnreachable", message));
        }
        let waits_for_restore_host = self.restore_status() == RestoreStatus::Copying
            && self.row.members_in(Stage::Restoring).next().is_none();
        for (index, zone) in self.seen.zones.iter().enumerate() {
            let members =
                self.row.members.iter().filter(|it| it.zone_index() == index && it.stage() <= Stage::Active);
            let members = Vec::from_iter(members);
            let needs_host = waits_for_restore_host
                || members.last().is_none_or(|it| {
                    self.is_lost(it) || self.is_outdated(it) || self.state(it).host != HostState::Active
                });
            issues.extend(members.iter().filter_map(|member| self.member_issue(member)));
            if needs_host && zone.hosts.is_empty() {
                issues.push(self.capacity_issue(index));
            } else if members.is_empty() {
                let message = format!("The zone {} waits for its etcd member.", self.row.zone_name(index));
                issues.push(Issue::new("Other", message));
            }
            issues.extend(self.api_server_issue(index, zone));
        }
        if !self.row.snapshot_error.is_empty() {
            let message =
                format!("Failed to take a snapshot of etcd; retrying. Cause: {}", self.row.snapshot_error);
            issues.push(Issue::new("InternalFailure", message));
        }

        if let Some(issue) = image_issue("ResourceNotFound", &self.seen.missing_images) {
            // Each part of a new control plane would only say that it waits.
            issues.retain(|it| self.cluster.status() != Status::Creating || it.code != "Other");
            issues.insert(0, issue);
        }
        issues
    }

    fn capacity_issue(&self, zone: usize) -> Issue {
        let message = format!(
            "No container instance of the ECS cluster '{}' in the zone {} can take an etcd member. Add an instance \
             there, or free some capacity. Its agent must run as root, and a zone needs {} CPU units and {} MiB.",
            self.row.ecs_cluster,
            self.row.zone_name(zone),
            ETCD_RESERVATION.cpu_units + API_RESERVATION.cpu_units,
            ETCD_RESERVATION.memory_mib + API_RESERVATION.memory_mib,
        );
        Issue::new("ResourceLimitExceeded", message)
    }

    fn member_issue(&self, member: &Member) -> Option<Issue> {
        let state = self.state(member);
        let instance = &member.instance_name;
        let subject =
            format!("The etcd member {} in {}", member.number, self.row.zone_name(member.zone_index()));
        let condition = match (state.host, member.stage()) {
            (HostState::Disconnected, _) => format!("is on the disconnected instance {instance}."),
            (HostState::Deregistered, _) => format!("was on the deregistered instance {instance}."),
            (HostState::Draining, _) => format!("has yet to be moved off the draining instance {instance}."),
            (HostState::Active, Stage::Active) if state.is_healthy => return None,
            (HostState::Active, Stage::Active) => "is unhealthy.".to_owned(),
            (HostState::Active, _) => "is starting.".to_owned(),
        };
        let service = state.service.as_ref().filter(|_| state.host == HostState::Active);
        Some(explain(&subject, &condition, service, self.row.member_name(member)))
    }

    fn api_server_issue(&self, index: usize, zone: &ZoneState) -> Option<Issue> {
        self.row.serving_member(index)?;
        let subject = format!("The API server in {}", self.row.zone_name(index));
        let condition = match &zone.service {
            None => "has not been started yet.",
            Some(service) if zone.is_ready() && service.failure.is_none() => return None,
            Some(_) => "is not ready.",
        };
        Some(explain(&subject, condition, zone.service.as_ref(), self.row.api_service(index)))
    }
}

/// Reports the failure of a service's tasks, or else `condition`.
fn explain(subject: &str, condition: &str, service: Option<&ServiceState>, service_name: String) -> Issue {
    let issue = match service.and_then(|service| service.failure.as_ref()) {
        Some(failure) => {
            let code = match failure {
                Failure::Image { .. } => "ResourceNotFound",
                Failure::Capacity(_) => "ResourceLimitExceeded",
                Failure::Stopped(_) => "InternalFailure",
            };
            Issue::new(code, format!("{subject} cannot start. {failure}"))
        }
        None => Issue::new("Other", format!("{subject} {condition}")),
    };
    Issue { resource_ids: vec![service_name], ..issue }
}
