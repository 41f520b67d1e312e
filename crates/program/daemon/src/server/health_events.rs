//! Records new leaders, and alarms that are raised or cleared, as events.
//!
//! Every master tracks the alarms, but only the leader records them. A new leader therefore knows which alarms
//! its predecessor has announced, and can record their end.

use barque_replica::{AlarmKind, HealthAlarm, Replica};
use std::collections::{BTreeMap, BTreeSet};
use std::convert::Infallible;
use std::time::Duration;
use tokio::time::Instant;

/// The principal of these events.
const PRINCIPAL: &str = "barque:masters";
/// Interval between checks.
const CHECK_INTERVAL: Duration = Duration::from_millis(500);
/// A change is recorded once it has lasted this long, so that a flapping link does not flood the events.
const DEBOUNCE: Duration = Duration::from_secs(1);
/// A shorter loss of quorum is not recorded, because an ordinary election takes about this long.
const OUTAGE_MIN: Duration = Duration::from_secs(3);

/// Records events while this master is the leader. Never returns.
pub(super) async fn run(replica: &Replica, name: &str) -> Infallible {
    let mut leadership = replica.consensus().watch_leader();
    let mut tracker = Tracker::default();
    let mut announced_term = None;
    let mut unready_since = None;
    let mut had_quorum = false;
    loop {
        // A separate statement releases the channel's read lock, which `health` takes too. Taking it twice
        // deadlocks if the leader changes in between.
        let current = *leadership.borrow_and_update();
        let health = replica.health();
        let now = Instant::now();
        if health.has_quorum {
            let mut events = Vec::new();
            if current.is_local && announced_term.replace(current.term) != Some(current.term) {
                let message = format!("master {name} is the new leader (term {})", current.term);
                events.push((name.to_owned(), message));
                tracker.repeat_active(&health.alarms);
            }
            let outage = unready_since.take().map(|since| now.duration_since(since));
            if let Some(outage) = outage.filter(|outage| *outage >= OUTAGE_MIN) {
                let message = format!("master {name} has regained a quorum after {} s", outage.as_secs());
                events.push((name.to_owned(), message));
            }
            // A removed master has not recovered.
            let members = replica.consensus().status().members;
            let is_member =
                |(master, _): &(String, String)| members.values().any(|node| node.name == *master);
            events.extend(tracker.update(&health.alarms, now).into_iter().filter(is_member));
            for (master, message) in events.iter().filter(|_| current.is_local) {
                replica.record_master_event(PRINCIPAL, master, message).await;
            }
            had_quorum = true;
        } else if had_quorum {
            unready_since.get_or_insert(now);
        }
        // A new leader is announced as soon as it has a quorum.
        let is_unannounced = current.is_local && announced_term != Some(current.term);
        tokio::select! {
            () = tokio::time::sleep(if is_unannounced { CHECK_INTERVAL / 5 } else { CHECK_INTERVAL }) => {}
            Ok(()) = leadership.changed() => {}
        }
    }
}

/// Identifies an alarm: its kind and its master.
type Key = (AlarmKind, String);

/// Turns successive sets of active alarms into events.
#[derive(Debug, Default)]
struct Tracker {
    announced: BTreeSet<Key>,
    /// When each alarm began to differ from what was announced.
    changed_at: BTreeMap<Key, Instant>,
}

impl Tracker {
    /// Announces the active alarms again, because the previous leader may have failed before it recorded them.
    fn repeat_active(&mut self, alarms: &[HealthAlarm]) {
        for alarm in alarms {
            self.announced.remove(&(alarm.kind, alarm.master.clone()));
        }
    }

    /// Returns the master and the message of each event that is due.
    fn update(&mut self, alarms: &[HealthAlarm], now: Instant) -> Vec<(String, String)> {
        let with_events = alarms.iter().filter(|alarm| cleared_message(alarm.kind, "").is_some());
        let messages: BTreeMap<Key, &String> =
            with_events.map(|alarm| ((alarm.kind, alarm.master.clone()), &alarm.message)).collect();
        let active: BTreeSet<Key> = messages.keys().cloned().collect();
        let changed = active.symmetric_difference(&self.announced);
        self.changed_at =
            changed.map(|key| (key.clone(), self.changed_at.get(key).copied().unwrap_or(now))).collect();
        let mut events = Vec::new();
        let due = self.changed_at.iter().filter(|(_, since)| now.duration_since(**since) >= DEBOUNCE);
        for key in due.map(|(key, _)| key.clone()).collect::<Vec<_>>() {
            self.changed_at.remove(&key);
            let message = if self.announced.remove(&key) {
                cleared_message(key.0, &key.1)
            } else {
                self.announced.insert(key.clone());
                messages.get(&key).map(|message| format!("ALARM: {message}"))
            };
            events.extend(message.map(|message| (key.1, message)));
        }
        events
    }
}

/// Returns the event for the end of an alarm, or `None` for kinds that are recorded elsewhere or not at all.
fn cleared_message(kind: AlarmKind, master: &str) -> Option<String> {
    let description = match kind {
        AlarmKind::MasterUnreachable => return Some(format!("master {master} is reachable again")),
        AlarmKind::MasterLagging => "replication lag",
        AlarmKind::DiskFull => "disk space",
        AlarmKind::BlobsDegraded => "blobs",
        AlarmKind::BackupFailed => "failed backup",
        AlarmKind::BackupOverdue => "overdue backup",
        AlarmKind::VolumeBackupOverdue => "overdue volume backup",
        AlarmKind::CaExpiring => "CA expiry",
        AlarmKind::CertificateExpiring => "certificate expiry",
        AlarmKind::DiskStalled => "stalled disk",
        AlarmKind::ClockSkew => "clock",
        AlarmKind::LogsEvicted => "log budget",
        AlarmKind::MetricsEvicted => "metric budget",
        AlarmKind::ControlLoopFailing => "failing control loop",
        AlarmKind::QueueFull => "full queue",
        AlarmKind::MasterResourcesLow => "resource",
        AlarmKind::NoQuorum
        | AlarmKind::AgentsDisconnected
        | AlarmKind::DuplicateAgent
        | AlarmKind::ReplacementsHeld
        | AlarmKind::InstanceDiskFull
        | AlarmKind::SettingsDiffer
        | AlarmKind::InstanceResourcesLow
        | AlarmKind::WireGuardMissing
        | AlarmKind::ServiceLacksTasks
        | AlarmKind::LoadBalancerImpaired
        | AlarmKind::AcmCertificateExpiring
        | AlarmKind::OperatorCertificateExpiring
        | AlarmKind::Other => {
            return None;
        }
    };
    Some(format!("the {description} alarm of master {master} has ended"))
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Takes one letter per second, `x` while the master is unreachable. Returns `!` for an alarm event and
    /// `+` for a recovery event.
    fn events(timeline: &str) -> String {
        let mut tracker = Tracker::default();
        let start = Instant::now();
        let alarm = HealthAlarm::new(AlarmKind::MasterUnreachable, "m", "x".into());
        let step = |(second, letter)| {
            let alarms = Vec::from_iter((letter == 'x').then(|| alarm.clone()));
            match tracker.update(&alarms, start + Duration::from_secs(second)).as_slice() {
                [] => '.',
                [(_, message)] if message == "master m is reachable again" => '+',
                _ => '!',
            }
        };
        (0..).zip(timeline.chars()).map(step).collect()
    }

    #[test]
    fn records_each_lasting_change_once() {
        assert_eq!(events(".xxxx...."), "..!...+..");
        assert_eq!(events("x.x.x.xx.x.xx"), ".......!.....");
    }
}
