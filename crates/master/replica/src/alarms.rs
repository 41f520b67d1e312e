//! Conditions that need an operator's attention.
//!
//! Most alarms follow from the Raft status or the replicated state (see `health`). [`Alarms`] holds those that
//! only one master can detect. They travel to the other masters in the liveness reports instead of the log,
//! because they describe a running process and must end with it.

use crate::disk::Disks;
use barque_proto::peer::v1 as wire;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// How long another master's alarms stay active without a new report. Longer than an election.
const REMOTE_TTL: Duration = Duration::from_secs(10);
/// How long the alarm about an incident lasts, so that alert rules and periodic checks see it.
const INCIDENT_TTL: Duration = Duration::from_secs(15 * 60);
/// Maximum number of objects that the message of an alarm names.
pub(crate) const NAMES_MAX: usize = 5;
/// Maximum number of objects that an alarm lists.
const OBJECTS_MAX: usize = 100;

/// The kind of an alarm.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum AlarmKind {
    /// The responding master is not in contact with a leader that has a quorum.
    NoQuorum,
    /// A master does not respond.
    MasterUnreachable,
    /// A master is far behind the leader, or is rebuilding its data.
    MasterLagging,
    /// A master's disk is nearly full.
    DiskFull,
    /// Blobs have too few intact copies, or this master cannot use the blob store.
    BlobsDegraded,
    /// The latest backup attempt failed.
    BackupFailed,
    /// A scheduled backup is long past due.
    BackupOverdue,
    /// The scheduled backup of a persistent volume is long past due.
    VolumeBackupOverdue,
    /// The CA's root certificate expires soon or has expired.
    CaExpiring,
    /// The certificate for AWS clients expires soon or has expired.
    CertificateExpiring,
    /// The agents of ACTIVE instances are disconnected.
    AgentsDisconnected,
    /// Two agents use the same instance ID.
    DuplicateAgent,
    /// Lost tasks are not replaced, because many instances disconnected at once.
    ReplacementsHeld,
    /// The disks of ACTIVE instances are nearly full.
    InstanceDiskFull,
    /// A master's disk does not complete writes.
    DiskStalled,
    /// A master's clock differs from the majority's.
    ClockSkew,
    /// Log events were evicted before they expired.
    LogsEvicted,
    /// Metric points were evicted before they expired.
    MetricsEvicted,
    /// The queue of an event target or a function has refused deliveries.
    QueueFull,
    /// A master does not use some of the installation's settings.
    SettingsDiffer,
    /// A master has nearly exhausted a resource other than disk space.
    MasterResourcesLow,
    /// An instance has nearly exhausted a resource other than disk space.
    InstanceResourcesLow,
    /// Task traffic must be encrypted, and an instance cannot do that.
    WireGuardMissing,
    /// A service has had fewer healthy tasks than desired for minutes.
    ServiceLacksTasks,
    /// A node of a load balancer has failed to apply its configuration.
    LoadBalancerImpaired,
    /// A certificate in ACM expires soon or has expired.
    AcmCertificateExpiring,
    /// An operator has used a certificate that expires soon.
    OperatorCertificateExpiring,
    /// A control loop keeps failing for a resource, or has panicked on it.
    ControlLoopFailing,
    /// A kind that a later release has reported.
    Other,
}

impl AlarmKind {
    /// All kinds.
    pub const ALL: [Self; 29] = [
        Self::NoQuorum,
        Self::MasterUnreachable,
        Self::MasterLagging,
        Self::DiskFull,
        Self::BlobsDegraded,
        Self::BackupFailed,
        Self::BackupOverdue,
        Self::VolumeBackupOverdue,
        Self::CaExpiring,
        Self::CertificateExpiring,
        Self::AgentsDisconnected,
        Self::DuplicateAgent,
        Self::ReplacementsHeld,
        Self::InstanceDiskFull,
        Self::DiskStalled,
        Self::ClockSkew,
        Self::LogsEvicted,
        Self::MetricsEvicted,
        Self::QueueFull,
        Self::SettingsDiffer,
        Self::MasterResourcesLow,
        Self::InstanceResourcesLow,
        Self::WireGuardMissing,
        Self::ServiceLacksTasks,
        Self::LoadBalancerImpaired,
        Self::AcmCertificateExpiring,
        Self::OperatorCertificateExpiring,
        Self::ControlLoopFailing,
        Self::Other,
    ];

    /// Returns the stable name of the kind.
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::NoQuorum => "no_quorum",
            Self::MasterUnreachable => "master_unreachable",
            Self::MasterLagging => "master_lagging",
            Self::DiskFull => "disk_full",
            Self::BlobsDegraded => "blobs_degraded",
            Self::BackupFailed => "backup_failed",
            Self::BackupOverdue => "backup_overdue",
            Self::VolumeBackupOverdue => "volume_backup_overdue",
            Self::CaExpiring => "ca_expiring",
            Self::CertificateExpiring => "certificate_expiring",
            Self::AgentsDisconnected => "agents_disconnected",
            Self::DuplicateAgent => "duplicate_agent",
            Self::ReplacementsHeld => "replacements_held",
            Self::InstanceDiskFull => "instance_disk_full",
            Self::DiskStalled => "disk_stalled",
            Self::ClockSkew => "clock_skew",
            Self::LogsEvicted => "logs_evicted",
            Self::MetricsEvicted => "metrics_evicted",
            Self::QueueFull => "queue_full",
            Self::SettingsDiffer => "settings_differ",
            Self::MasterResourcesLow => "master_resources_low",
            Self::InstanceResourcesLow => "instance_resources_low",
            Self::WireGuardMissing => "wireguard_missing",
            Self::ServiceLacksTasks => "service_lacks_tasks",
            Self::LoadBalancerImpaired => "load_balancer_impaired",
            Self::AcmCertificateExpiring => "acm_certificate_expiring",
            Self::OperatorCertificateExpiring => "operator_certificate_expiring",
            Self::ControlLoopFailing => "control_loop_failing",
            Self::Other => "other",
        }
    }
}

/// An active alarm.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
pub struct HealthAlarm {
    /// The kind of condition.
    pub kind: AlarmKind,
    /// Name of the affected master; empty if the condition concerns no single master.
    pub master: String,
    /// Human-readable description.
    pub message: String,
    /// The names of at most 100 affected instances, services or other resources. Only the master that has detected the
    /// alarm knows them.
    pub objects: Vec<String>,
}

impl HealthAlarm {
    /// Returns an alarm without objects.
    #[must_use]
    pub fn new(kind: AlarmKind, master: &str, message: String) -> Self {
        Self { kind, master: master.to_owned(), message, objects: Vec::new() }
    }

    /// Sets the affected objects.
    #[must_use]
    pub fn with_objects(self, names: impl IntoIterator<Item = impl ToString>) -> Self {
        Self { objects: names.into_iter().take(OBJECTS_MAX).map(|name| name.to_string()).collect(), ..self }
    }
}

impl From<HealthAlarm> for wire::HealthAlarm {
    fn from(HealthAlarm { kind, master, message, .. }: HealthAlarm) -> Self {
        Self { kind: kind.as_str().to_owned(), master, message }
    }
}

impl From<wire::HealthAlarm> for HealthAlarm {
    fn from(wire::HealthAlarm { kind, master, message }: wire::HealthAlarm) -> Self {
        let kind = AlarmKind::ALL.into_iter().find(|known| known.as_str() == kind);
        Self::new(kind.unwrap_or(AlarmKind::Other), &master, message)
    }
}

/// The alarms that this master has raised, and those that the other masters have reported.
#[derive(Debug)]
pub struct Alarms {
    master: String,
    disks: Arc<Disks>,
    /// Each alarm, with the time at which it ends by itself.
    local: Mutex<BTreeMap<AlarmKind, (HealthAlarm, Option<Instant>)>>,
    /// By the node ID of the sender.
    remote: Mutex<BTreeMap<u64, (Instant, Vec<HealthAlarm>)>>,
}

impl Alarms {
    pub(crate) fn new(master: String, disks: Arc<Disks>) -> Self {
        Self { master, disks, local: Mutex::default(), remote: Mutex::default() }
    }

    /// Raises this master's alarm of a kind, or clears it if `message` is `None`.
    pub fn set(&self, kind: AlarmKind, message: Option<String>) {
        let mut local = self.local.lock();
        match message {
            Some(message) => drop(local.insert(kind, (HealthAlarm::new(kind, &self.master, message), None))),
            None => drop(local.remove(&kind)),
        }
    }

    /// Like [`Self::set`], for the name and the message of each affected object, the most urgent first. The alarm
    /// has the first five messages.
    pub fn set_for_objects(&self, kind: AlarmKind, affected: &[(String, String)]) {
        if affected.is_empty() {
            return self.set(kind, None);
        }

        let mut messages: Vec<_> =
            affected.iter().take(NAMES_MAX).map(|(_, message)| message.clone()).collect();
        messages.extend(
            (affected.len() > NAMES_MAX)
                .then(|| format!("the alarm affects {} objects in total", affected.len())),
        );

        let alarm = HealthAlarm::new(kind, &self.master, messages.join("; "));
        self.local.lock().insert(kind, (alarm.with_objects(affected.iter().map(|(name, _)| name)), None));
    }

    /// Raises this master's alarm about an incident, such as an eviction. It ends 15 minutes after the last call.
    pub fn record_incident(&self, kind: AlarmKind, message: String) {
        let alarm = HealthAlarm::new(kind, &self.master, message);
        self.local.lock().insert(kind, (alarm, Some(Instant::now() + INCIDENT_TTL)));
    }

    /// Returns the alarms that this master has raised.
    #[must_use]
    pub fn local(&self) -> Vec<HealthAlarm> {
        // The thread that checks the disk cannot report that it is blocked.
        let stalled =
            self.disks.is_stalled().then(|| format!("the disk of {} does not respond", self.master));
        self.set(AlarmKind::DiskStalled, stalled);

        let mut local = self.local.lock();
        local.retain(|_, (_, ends_at)| ends_at.is_none_or(|at| Instant::now() < at));
        local.values().map(|(alarm, _)| alarm.clone()).collect()
    }

    /// Returns the alarms of all masters, one per kind and master.
    #[must_use]
    pub fn all(&self) -> Vec<HealthAlarm> {
        let mut alarms = self.local();
        let mut remote = self.remote.lock();
        remote.retain(|_, (at, _)| at.elapsed() < REMOTE_TTL);
        let reported = remote.values().flat_map(|(_, alarms)| alarms);
        alarms.extend(reported.filter(|alarm| alarm.master != self.master).cloned());
        alarms.sort();
        alarms.dedup_by(|a, b| (a.kind, &a.master) == (b.kind, &b.master));
        alarms
    }

    /// Replaces the alarms that the master `node_id` has reported.
    pub fn record_remote(&self, node_id: u64, alarms: Vec<wire::HealthAlarm>) {
        self.remote.lock().insert(node_id, (Instant::now(), alarms.into_iter().map(Into::into).collect()));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn relayed_alarm_ends_when_its_origin_clears_it() {
        let leader = Alarms::new("one".into(), Arc::new(Disks::new(1, 10)));
        let follower = Alarms::new("two".into(), Arc::new(Disks::new(1, 10)));
        let exchange = || {
            leader.record_remote(2, follower.local().into_iter().map(Into::into).collect());
            follower.record_remote(1, leader.all().into_iter().map(Into::into).collect());
        };
        follower.set(AlarmKind::BackupFailed, Some("failed".into()));
        exchange();
        assert_eq!((leader.all(), follower.all()), (follower.local(), follower.local()));
        follower.set(AlarmKind::BackupFailed, None);
        assert_eq!(follower.all(), [], "the leader's copy must not keep the alarm active");
        exchange();
        assert_eq!(leader.all(), []);
    }
}
