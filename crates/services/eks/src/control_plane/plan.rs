//! Decides the next steps for a control plane. It is pure: it has no clock and performs no I/O.

mod api_servers;
mod health;
mod members;
#[cfg(test)]
mod tests;
mod timers;
mod upgrade;

pub(super) use timers::Timers;

use super::ZONES;
use super::etcd::Peer;
use crate::driver::Failure;
use crate::settings::Settings;
use crate::stored::{Cluster, ControlPlane, Issue, RestoreStatus, Stage, Status};
use barque_model::{Task, Timestamp};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

/// How often a service whose tasks fail is deployed again. That resets ECS's backoff, which grows to 15 minutes.
const PULL_RETRY_MS: u64 = 20_000;
const START_RETRY_MS: u64 = 60_000;

/// The state of a control plane at one time.
#[derive(Debug, Clone)]
pub(super) struct Observation {
    pub(super) now: Timestamp,
    pub(super) is_endpoint_ready: bool,
    /// The image that members should run.
    pub(super) etcd_image: String,
    /// The images of etcd and of the zones that are known not to exist.
    pub(super) missing_images: BTreeSet<String>,
    /// The members of the row, by number.
    pub(super) members: BTreeMap<u32, MemberState>,
    /// The members that etcd reports; `None` without a quorum.
    pub(super) peers: Option<Vec<Peer>>,
    pub(super) zones: Vec<ZoneState>,
}

#[derive(Debug, Clone, Default)]
pub(super) struct MemberState {
    pub(super) host: HostState,
    pub(super) service: Option<ServiceState>,
    /// The running task, for the steps that connect to it.
    pub(super) task: Option<Arc<Task>>,
    /// When the running task received its certificates; `None` if no task runs.
    pub(super) started_at: Option<Timestamp>,
    /// Whether it has served a linearizable read.
    pub(super) is_healthy: bool,
}

#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(super) enum HostState {
    #[default]
    Active,
    Draining,
    Disconnected,
    Deregistered,
}

#[derive(Debug, Clone)]
pub(super) struct ServiceState {
    pub(super) failure: Option<Failure>,
    /// Whether a task is pulling its images or starting.
    pub(super) is_starting: bool,
    pub(super) deployed_at: Timestamp,
}

/// An instance that can take a new member.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) struct Host {
    pub(super) id: String,
    pub(super) name: String,
    /// Whether it could also take an API server.
    pub(super) is_roomy: bool,
}

#[derive(Debug, Clone, Default)]
pub(super) struct ZoneState {
    pub(super) hosts: Vec<Host>,
    /// The image that the API server should run.
    pub(super) image: String,
    /// The service of the API server.
    pub(super) service: Option<ServiceState>,
    /// Whether the service's definition differs from the one that the row implies.
    pub(super) is_outdated: bool,
    /// The tasks that have not stopped, on connected instances.
    pub(super) servers: Vec<ApiServer>,
}

#[derive(Debug, Clone)]
pub(super) struct ApiServer {
    /// Whether it belongs to the latest deployment, and is not stopping.
    pub(super) is_current: bool,
    pub(super) is_running: bool,
    pub(super) is_ready: bool,
    /// Whether neither the controller manager nor the scheduler has stopped for good.
    pub(super) is_complete: bool,
    /// When it received its certificates.
    pub(super) started_at: Timestamp,
}

impl ZoneState {
    fn is_ready(&self) -> bool {
        self.servers.iter().any(|server| server.is_ready)
    }

    /// Returns whether the service does not yet consist of one ready task of its latest deployment.
    fn is_deploying(&self) -> bool {
        !matches!(self.servers.as_slice(), [only] if only.is_current && only.is_ready)
    }

    fn is_settled(&self) -> bool {
        !self.is_outdated && !self.is_deploying()
    }
}

/// A change. Each one is idempotent, or applies only if the members are still as the plan saw them.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(super) enum Step {
    /// Records a new member, and lets an unhealthy predecessor leave.
    AddMember {
        zone: usize,
        host: Host,
        stage: Stage,
        predecessor: Option<u32>,
    },
    SetStage(u32, Stage),
    /// Creates the service of a member, or makes it try again.
    StartMember(u32),
    AddLearner(u32),
    Promote(u64),
    RemovePeer(u64),
    /// Deletes a member's service and volume, and then forgets it.
    Dispose(u32),
    /// Copies the snapshot into a member's volume, and then discards all other members.
    Restore(u32),
    FinishRestore,
    /// Creates the service of a zone's API server, or replaces its task.
    Deploy(usize),
    Activate,
    /// Records the update in progress, and requests a snapshot.
    BeginUpgrade,
    UpgradeZone(usize),
    /// Ends the update: with success if there are no errors. A zone that failed returns to the cluster's version.
    FinishUpgrade {
        errors: Vec<Issue>,
        failed_zone: Option<usize>,
    },
}

/// The result of planning.
#[derive(Debug, Default)]
pub(super) struct Plan {
    pub(super) steps: Vec<Step>,
    /// What the control plane waits for, or what is wrong with it.
    pub(super) issues: Vec<Issue>,
    /// Whether further steps are expected soon.
    pub(super) is_converging: bool,
}

/// Everything that a plan depends on.
pub(super) struct Input<'a> {
    pub(super) cluster: &'a Cluster,
    pub(super) row: &'a ControlPlane,
    pub(super) seen: &'a Observation,
    pub(super) timers: &'a Timers,
    pub(super) settings: &'a Settings,
}

impl Input<'_> {
    pub(super) fn plan(&self) -> Plan {
        let mut steps = self.member_steps();
        let issues = self.issues();
        // The zones were observed with the members that these steps change.
        if !steps
            .iter()
            .any(|step| matches!(step, Step::AddMember { .. } | Step::SetStage(..) | Step::Restore(_)))
        {
            steps.extend(self.api_server_steps());
            steps.extend(self.upgrade_step(&issues));
        }
        steps.retain(|step| !self.lacks_image(step));

        if self.is_whole() {
            if self.cluster.status() == Status::Creating {
                steps.push(Step::Activate);
            }
            if self.restore_status() == RestoreStatus::Starting {
                steps.push(Step::FinishRestore);
            }
        }
        let is_in_flux = |zone: &ZoneState| zone.is_deploying() && !zone.servers.is_empty();
        // A disposal can wait for an instance for any length of time.
        let is_converging = steps.iter().any(|step| !matches!(step, Step::Dispose(_)))
            || self.seen.zones.iter().any(is_in_flux)
            || self.row.members.iter().any(|member| member.stage() < Stage::Active);
        Plan { steps, issues, is_converging }
    }

    /// Returns whether a step would start a task whose image does not exist.
    fn lacks_image(&self, step: &Step) -> bool {
        let missing = &self.seen.missing_images;
        if let Step::Deploy(zone) = step {
            return self.seen.zones.get(*zone).is_some_and(|zone| missing.contains(&zone.image));
        }
        matches!(step, Step::AddMember { .. } | Step::StartMember(_))
            && missing.contains(&self.seen.etcd_image)
    }

    /// Returns whether the endpoint is ready, and each zone has one healthy member and one ready API server.
    fn is_whole(&self) -> bool {
        let is_healthy =
            |zone| self.row.serving_member(zone).is_some_and(|member| self.state(member).is_healthy);
        self.seen.is_endpoint_ready
            && self.row.members.iter().filter(|member| member.stage() != Stage::Removed).count() == ZONES
            && (0..ZONES).all(is_healthy)
            && self.seen.zones.iter().all(ZoneState::is_settled)
    }

    fn state(&self, member: &crate::stored::Member) -> &MemberState {
        static UNKNOWN: MemberState = MemberState {
            host: HostState::Active,
            service: None,
            task: None,
            started_at: None,
            is_healthy: false,
        };
        self.seen.members.get(&member.number).unwrap_or(&UNKNOWN)
    }

    fn restore_status(&self) -> RestoreStatus {
        self.row.restore.as_ref().map_or(RestoreStatus::Unspecified, |restore| restore.status())
    }

    /// Returns whether certificates that were issued at a time are due for renewal.
    fn is_expiring(&self, issued_at: Timestamp) -> bool {
        self.seen.now.since_ms(issued_at) > u64::from(self.settings.certificate_lifetime_s) * 1000 * 2 / 3
    }

    fn should_retry(&self, service: &ServiceState) -> bool {
        let interval_ms = match service.failure {
            Some(Failure::Image { .. }) => PULL_RETRY_MS,
            Some(Failure::Stopped(_)) => START_RETRY_MS,
            Some(Failure::Capacity(_)) | None => return false,
        };
        !service.is_starting && self.seen.now.since_ms(service.deployed_at) > interval_ms
    }
}
