//! Reports duplicate agents as an event, in the audit trail, and as an alarm in the status of every master.

mod report;

pub(crate) use report::{report_conflict, report_rejected};

use barque_model::InstanceId;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::time::{Duration, Instant};

/// An alarm lasts this long after the duplicate was last detected.
const ALARM_TTL: Duration = Duration::from_secs(300);
/// An alarm from another master lasts this long after it was last relayed. Masters relay alarms with every
/// liveness report.
const RELAYED_TTL: Duration = Duration::from_secs(30);
/// Maximum alarms of each kind, because they are sent with every liveness report.
const ALARMS_MAX: usize = 16;

/// Current alarms about duplicate agents.
#[derive(Debug, Default)]
pub(crate) struct Duplicates {
    detected: Mutex<BTreeMap<InstanceId, (String, Instant)>>,
    relayed: Mutex<BTreeMap<String, Instant>>,
}

impl Duplicates {
    /// Raises or renews an alarm. Returns whether it is new.
    fn raise(&self, instance: InstanceId, message: &str, now: Instant) -> bool {
        let mut detected = self.detected.lock();
        detected.retain(|_, (_, at)| now.saturating_duration_since(*at) < ALARM_TTL);
        let has_capacity = detected.len() < ALARMS_MAX || detected.contains_key(&instance);
        has_capacity && detected.insert(instance, (message.to_owned(), now)).is_none()
    }

    /// Returns the current alarms that this master raised itself.
    pub(crate) fn detected(&self, now: Instant) -> Vec<String> {
        let detected = self.detected.lock();
        let current = detected.values().filter(|(_, at)| now.saturating_duration_since(*at) < ALARM_TTL);
        current.map(|(message, _)| message.clone()).collect()
    }

    /// Records alarms of other masters.
    pub(crate) fn relay(&self, messages: &[String], now: Instant) {
        let mut relayed = self.relayed.lock();
        relayed.retain(|_, at| now.saturating_duration_since(*at) < RELAYED_TTL);
        for message in messages {
            if relayed.len() < ALARMS_MAX || relayed.contains_key(message) {
                relayed.insert(message.clone(), now);
            }
        }
    }

    /// Returns all current alarms, without duplicates.
    pub(crate) fn alarms(&self, now: Instant) -> Vec<String> {
        let mut alarms = BTreeSet::from_iter(self.detected(now));
        let relayed = self.relayed.lock();
        let current = relayed.iter().filter(|(_, at)| now.saturating_duration_since(**at) < RELAYED_TTL);
        alarms.extend(current.map(|(message, _)| message.clone()));
        alarms.into_iter().collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn alarm_is_raised_once_and_expires_after_last_detection() {
        let duplicates = Duplicates::default();
        let start = Instant::now();
        assert!(duplicates.raise(InstanceId(1), "own", start));
        assert!(!duplicates.raise(InstanceId(1), "own", start + RELAYED_TTL));
        duplicates.relay(&["own".to_owned(), "relayed".to_owned()], start);
        assert_eq!(duplicates.alarms(start), ["own", "relayed"]);
        assert_eq!(duplicates.alarms(start + ALARM_TTL), ["own"]);
        assert!(duplicates.alarms(start + ALARM_TTL + RELAYED_TTL).is_empty());
    }
}
