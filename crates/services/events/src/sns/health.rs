//! Announces the start and the end of Barque's own health alarms on the topics that have the tag [`TAG`].
//!
//! An announcement and the row that records it are one transaction, so a leader change loses none.

use std::collections::{BTreeMap, BTreeSet};

use barque_context::{Consistency, MasterContext};
use barque_outbox::format_time;
use barque_replica::{AlarmKind, HealthAlarm};
use barque_service_kit::control::{Leader, Periodic, ProviderError, decodable};
use barque_service_kit::{Resource, StoreError, Transaction, View, read};
use serde_json::json;

use super::message::{Attribute, DEFAULT, Message};
use super::{publish, subscription};
use crate::stored::{AnnouncedAlarm, Topic};
use crate::worker::commit;

/// The key of the tag. Its value is ignored.
pub(super) const TAG: &str = "barque:health-alarms";
/// How long an alarm lasts before it is announced. A planned restart of a master is shorter.
const START_AFTER_MS: u64 = 10_000;
/// How long an alarm has been absent before its end is announced. A new leader detects alarms within this time.
const END_AFTER_MS: u64 = 25_000;
const REMINDER_INTERVAL_MS: u64 = 24 * 3_600_000;
/// The kinds whose messages change only with the affected instances. Such a change is announced.
const INSTANCE_KINDS: [AlarmKind; 4] = [
    AlarmKind::AgentsDisconnected,
    AlarmKind::InstanceDiskFull,
    AlarmKind::InstanceResourcesLow,
    AlarmKind::WireGuardMissing,
];
/// The least time between an announcement and that of such a change.
const UPDATE_INTERVAL_MS: u64 = 60_000;
const REASON_BYTES_MAX: usize = 2000;

pub(super) struct Announcer(pub(super) MasterContext);

/// What the leader has observed in its term.
#[derive(Default)]
pub(super) struct Observations {
    /// When each active alarm was first seen, by its kind and master.
    active_since_ms: BTreeMap<(AlarmKind, String), u64>,
    /// The messages of each active kind of alarm, and when they were first seen.
    reasons: BTreeMap<AlarmKind, (String, u64)>,
    /// When each announced kind of alarm was first missing.
    absent_since_ms: BTreeMap<String, u64>,
}

impl Periodic for Announcer {
    type Memory = Observations;

    const INTERVAL_MS: u64 = 1000;
    const KINDS: &'static [&'static str] = &[Topic::KIND];

    fn name(&self) -> &'static str {
        "health-notifications"
    }

    async fn is_needed(&self, _: &Leader) -> bool {
        let is_needed =
            read(&self.0, Consistency::Stale, |view| Ok::<_, StoreError>(!topics(view).is_empty()));
        is_needed.await.unwrap_or(true)
    }

    async fn run(&self, leader: &Leader, observations: &mut Observations) -> Result<(), ProviderError> {
        let alarms = self.0.health().alarms;
        let now_ms = leader.now().0;
        let (topics, announced) = read(&self.0, Consistency::Stale, |view| {
            let announced = view.list::<AnnouncedAlarm>("", None).filter_map(decodable).map(|row| row.value);
            Ok::<_, StoreError>((topics(view), announced.collect::<Vec<_>>()))
        })
        .await?;
        observations.update(&alarms, &announced, now_ms);

        for kind in observations.lasting_kinds(now_ms) {
            for topic in &topics {
                let old = announced.iter().find(|old| old.topic == *topic && old.kind == kind.as_str());
                let Some(new) = observations.announcement(topic, kind, old, now_ms) else {
                    continue;
                };
                self.announce(old, &new, "ALARM").await?;
            }
        }

        for old in announced.iter().filter(|old| observations.has_ended(old, now_ms)) {
            self.announce(Some(old), old, "OK").await?;
        }
        Ok(())
    }
}

impl Announcer {
    async fn announce(
        &self,
        old: Option<&AnnouncedAlarm>,
        alarm: &AnnouncedAlarm,
        state: &str,
    ) -> Result<(), StoreError> {
        let full_queues = commit(&self.0, |tx| replace(tx, old, alarm, state)).await?;
        publish::report_dropped(&self.0, &full_queues);
        Ok(())
    }
}

impl Observations {
    fn update(&mut self, alarms: &[HealthAlarm], announced: &[AnnouncedAlarm], now_ms: u64) {
        let active = alarms.iter().map(|alarm| (alarm.kind, alarm.master.clone()));
        let since = |key| (self.active_since_ms.get(&key).copied().unwrap_or(now_ms), key);
        self.active_since_ms = active.map(since).map(|(since_ms, key)| (key, since_ms)).collect();

        let observe = |kind| {
            let reason = describe(kind, alarms);
            let unchanged = self.reasons.get(&kind).filter(|(old, _)| *old == reason);
            (kind, unchanged.cloned().unwrap_or((reason, now_ms)))
        };
        self.reasons = alarms.iter().map(|alarm| alarm.kind).map(observe).collect();

        // An unreachable master does not report its alarms, which does not mean that they have ended.
        let is_possible = |old: &AnnouncedAlarm, alarm: &HealthAlarm| {
            alarm.kind.as_str() == old.kind
                || alarm.kind == AlarmKind::MasterUnreachable && old.masters.contains(&alarm.master)
        };
        let absent = announced.iter().filter(|old| !alarms.iter().any(|alarm| is_possible(old, alarm)));
        let since =
            |old: &AnnouncedAlarm| (old.id(), self.absent_since_ms.get(&old.id()).copied().unwrap_or(now_ms));
        self.absent_since_ms = absent.map(since).collect();
    }

    fn lasting(&self, now_ms: u64) -> impl Iterator<Item = &(AlarmKind, String)> {
        self.active_since_ms
            .iter()
            .filter(move |(_, since_ms)| now_ms >= *since_ms + START_AFTER_MS)
            .map(|(key, _)| key)
    }

    fn lasting_kinds(&self, now_ms: u64) -> BTreeSet<AlarmKind> {
        self.lasting(now_ms).map(|(kind, _)| *kind).collect()
    }

    /// Returns the announcement that is due, if the alarm is new, affects another master or other instances, or has lasted another day.
    fn announcement(
        &self,
        topic: &str,
        kind: AlarmKind,
        old: Option<&AnnouncedAlarm>,
        now_ms: u64,
    ) -> Option<AnnouncedAlarm> {
        let lasting = self.lasting(now_ms).filter(|(other, _)| *other == kind);
        let masters: Vec<String> = lasting.map(|(_, master)| master.clone()).collect();
        let (reason, reason_since_ms) = self.reasons.get(&kind)?.clone();

        let is_due = |old: &AnnouncedAlarm| {
            let age_ms = now_ms.saturating_sub(old.announced_at_ms);
            let has_other_master = masters.iter().any(|master| !old.masters.contains(master));
            let has_other_instances = INSTANCE_KINDS.contains(&kind)
                && reason != old.reason
                && now_ms >= reason_since_ms + START_AFTER_MS;

            has_other_master
                || has_other_instances && age_ms >= UPDATE_INTERVAL_MS
                || age_ms >= REMINDER_INTERVAL_MS
        };
        if !old.is_none_or(is_due) {
            return None;
        }

        let kind = kind.as_str().to_owned();
        Some(AnnouncedAlarm { topic: topic.to_owned(), kind, masters, reason, announced_at_ms: now_ms })
    }

    fn has_ended(&self, old: &AnnouncedAlarm, now_ms: u64) -> bool {
        self.absent_since_ms.get(&old.id()).is_some_and(|since_ms| now_ms >= since_ms + END_AFTER_MS)
    }
}

/// Joins the messages of the alarms of one kind.
fn describe(kind: AlarmKind, alarms: &[HealthAlarm]) -> String {
    let messages = alarms.iter().filter(|alarm| alarm.kind == kind).map(|alarm| alarm.message.as_str());
    let mut reason = messages.collect::<Vec<_>>().join("\n");

    reason.truncate(reason.floor_char_boundary(REASON_BYTES_MAX));
    reason
}

/// Returns the names of the topics that receive health alarms.
fn topics(view: &View<'_>) -> Vec<String> {
    let topics = view.list::<Topic>("", None).filter_map(decodable);
    topics.filter(|topic| topic.tags.iter().any(|tag| tag.key == TAG)).map(|topic| topic.value.name).collect()
}

/// Announces that `alarm` is in the state `ALARM` or `OK`, unless its row is no longer `old`. Returns the full queues.
fn replace(
    tx: &mut Transaction<'_>,
    old: Option<&AnnouncedAlarm>,
    alarm: &AnnouncedAlarm,
    state: &str,
) -> Result<Vec<String>, StoreError> {
    if tx.get::<AnnouncedAlarm>(&alarm.id())?.as_deref() != old {
        return Ok(Vec::new());
    }

    if state == "OK" {
        tx.delete::<AnnouncedAlarm>(&alarm.id())?;
    } else {
        tx.put(alarm)?;
    }

    let message = to_message(tx, alarm, state, if old.is_some() { "ALARM" } else { "OK" });
    let subscriptions = subscription::of_topic(tx, &alarm.topic);
    let recipients = subscriptions.iter().map(|stored| &stored.value).filter(|it| message.is_for(it));
    publish::queue_inline(tx, recipients, &message)
}

/// Returns a message with the members of a CloudWatch alarm's, so that the same receivers understand it.
fn to_message(tx: &mut Transaction<'_>, alarm: &AnnouncedAlarm, state: &str, old_state: &str) -> Message {
    let AnnouncedAlarm { kind, reason, .. } = alarm;
    let reason = if state == "OK" { format!("This has ended: {reason}") } else { reason.clone() };
    let time = format_time(tx.now().0);
    let address = tx.registry_address();

    let document = json!({
        "AlarmName": kind,
        "AlarmDescription": format!("A health alarm of the Barque installation at {address}"),
        "AWSAccountId": tx.scope().account,
        "NewStateValue": state,
        "NewStateReason": reason,
        "OldStateValue": old_state,
        "Region": tx.scope().region,
        "StateChangeTime": time,
    });
    let text = format!(
        "{reason}\n\nAlarm: {kind}\nState: {state}\nTime: {time}\nInstallation: {address}\n\n\
         `barque status` lists the active alarms."
    );
    let attribute = |value: &str| Attribute { r#type: "String".to_owned(), value: value.to_owned() };

    Message {
        id: tx.uuid(),
        published_at_ms: tx.now().0,
        subject: Some(format!("{state}: Barque {kind}")),
        is_confirmation: false,
        texts: BTreeMap::from([(DEFAULT.to_owned(), document.to_string()), ("email".to_owned(), text)]),
        attributes: BTreeMap::from([
            ("alarm".to_owned(), attribute(kind)),
            ("state".to_owned(), attribute(state)),
        ]),
    }
}
