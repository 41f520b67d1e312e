//! Announces the start and the end of Barque's own health alarms on the topics that have the tag [`TAG`].
//!
//! An announcement and the row that records it are one transaction, so a leader change loses none.

use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;

use barque_context::{Consistency, MasterContext};
use barque_outbox::format_time;
use barque_replica::{AlarmKind, HealthAlarm};
use barque_service_kit::control::{Leader, Periodic, ProviderError, decodable};
use barque_service_kit::{Resource, StoreError, Transaction, View, read};
use serde_json::json;

use super::message::{Attribute, DEFAULT, Message};
use super::publish::{self, FullQueues};
use super::subscription;
use crate::stored::{AnnouncedAlarm, Topic};
use crate::worker::commit;

/// The key of the tag. Its value is ignored.
pub(super) const TAG: &str = "barque:health-alarms";
/// How long an alarm lasts before it is announced. A planned restart of a master is shorter.
const START_AFTER_MS: u64 = 10_000;
/// How long an alarm has been absent before its end is announced. A new leader detects alarms within this time.
const END_AFTER_MS: u64 = 25_000;
const REMINDER_INTERVAL_MS: u64 = 24 * 3_600_000;
/// The least time between an announcement and the next one about further objects.
const UPDATE_INTERVAL_MS: u64 = 60_000;
const REASON_BYTES_MAX: usize = 2000;

pub(super) struct Announcer(pub(super) MasterContext);

#[derive(Clone, Copy, PartialEq, Eq)]
enum AlarmState {
    Alarm,
    Ok,
}

impl AlarmState {
    const fn as_str(self) -> &'static str {
        match self {
            Self::Alarm => "ALARM",
            Self::Ok => "OK",
        }
    }
}

/// What the leader has observed in its term.
#[derive(Default)]
pub(super) struct Observations {
    /// When each active alarm was first seen, by its kind and master.
    active_since_ms: BTreeMap<(AlarmKind, String), u64>,
    /// When each affected object was first and last seen, by the kind of its alarm and its name.
    affected_ms: BTreeMap<(AlarmKind, String), Range<u64>>,
    /// The time of the first observation.
    started_at_ms: Option<u64>,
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
                let Some(new) = observations.announcement(topic, kind, &alarms, old, now_ms) else {
                    continue;
                };
                self.announce(old, &new, AlarmState::Alarm).await?;
            }
        }

        for old in announced.iter().filter(|old| observations.has_ended(old, now_ms)) {
            self.announce(Some(old), old, AlarmState::Ok).await?;
        }

        for old in &announced {
            if let Some(new) = observations.without_recovered(old, now_ms) {
                commit(&self.0, |tx| amend(tx, old, &new)).await?;
            }
        }
        Ok(())
    }
}

impl Announcer {
    async fn announce(
        &self,
        old: Option<&AnnouncedAlarm>,
        alarm: &AnnouncedAlarm,
        state: AlarmState,
    ) -> Result<(), StoreError> {
        let full_queues = commit(&self.0, |tx| replace(tx, old, alarm, state)).await?;
        publish::report_dropped(&self.0, &full_queues);
        Ok(())
    }
}

impl Observations {
    fn update(&mut self, alarms: &[HealthAlarm], announced: &[AnnouncedAlarm], now_ms: u64) {
        self.started_at_ms.get_or_insert(now_ms);

        let active = alarms.iter().map(|alarm| (alarm.kind, alarm.master.clone()));
        self.active_since_ms = first_seen(&self.active_since_ms, active, now_ms);

        // An object that recovers only briefly stays affected, so that it is announced once.
        self.affected_ms.retain(|_, seen_ms| now_ms < seen_ms.end + END_AFTER_MS);
        for alarm in alarms {
            for name in &alarm.objects {
                self.affected_ms.entry((alarm.kind, name.clone())).or_insert(now_ms..now_ms).end = now_ms;
            }
        }

        // An unreachable master does not report its alarms, which does not mean that they have ended.
        let is_possible = |old: &AnnouncedAlarm, alarm: &HealthAlarm| {
            alarm.kind.as_str() == old.kind
                || alarm.kind == AlarmKind::MasterUnreachable && old.masters.contains(&alarm.master)
        };
        let absent = announced.iter().filter(|old| !alarms.iter().any(|alarm| is_possible(old, alarm)));
        self.absent_since_ms = first_seen(&self.absent_since_ms, absent.map(Resource::id), now_ms);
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

    /// Returns the announcement that is due: for a new alarm, a further master or object, or after another day.
    fn announcement(
        &self,
        topic: &str,
        kind: AlarmKind,
        alarms: &[HealthAlarm],
        old: Option<&AnnouncedAlarm>,
        now_ms: u64,
    ) -> Option<AnnouncedAlarm> {
        let lasting = self.lasting(now_ms).filter(|(other, _)| *other == kind);
        let masters: Vec<String> = lasting.map(|(_, master)| master.clone()).collect();

        let is_due = |old: &AnnouncedAlarm| {
            let age_ms = now_ms.saturating_sub(old.announced_at_ms);

            masters.iter().any(|master| !old.masters.contains(master))
                || age_ms >= UPDATE_INTERVAL_MS && self.has_further_object(old, now_ms)
                || age_ms >= REMINDER_INTERVAL_MS
        };
        // The reason names only the objects that are affected now.
        let is_announced = |(name, seen_ms): &(&String, &Range<u64>)| {
            seen_ms.end == now_ms || old.is_some_and(|old| old.objects.contains(name))
        };
        old.is_none_or(is_due).then(|| AnnouncedAlarm {
            topic: topic.to_owned(),
            kind: kind.as_str().to_owned(),
            masters,
            objects: self.objects(kind.as_str()).filter(is_announced).map(|(name, _)| name.clone()).collect(),
            reason: describe(kind, alarms),
            announced_at_ms: now_ms,
        })
    }

    /// Returns the objects that a kind of alarm affects, each with the times at which it was first and last seen.
    fn objects(&self, kind: &str) -> impl Iterator<Item = (&String, &Range<u64>)> {
        let of_kind = self.affected_ms.iter().filter(move |((other, _), _)| other.as_str() == kind);
        of_kind.map(|((_, name), seen_ms)| (name, seen_ms))
    }

    /// Returns whether an object that `old` does not cover is affected, and has been for long enough.
    fn has_further_object(&self, old: &AnnouncedAlarm, now_ms: u64) -> bool {
        let is_lasting =
            |seen_ms: &Range<u64>| seen_ms.end == now_ms && now_ms >= seen_ms.start + START_AFTER_MS;
        self.objects(&old.kind).any(|(name, seen_ms)| is_lasting(seen_ms) && !old.objects.contains(name))
    }

    /// Returns `old` without the objects that have recovered, if there are any, so that any leader announces their next
    /// outage.
    fn without_recovered(&self, old: &AnnouncedAlarm, now_ms: u64) -> Option<AnnouncedAlarm> {
        // A new leader has not detected every affected object yet.
        if now_ms < self.started_at_ms? + END_AFTER_MS {
            return None;
        }

        let affected: BTreeSet<&String> = self.objects(&old.kind).map(|(name, _)| name).collect();
        let mut new = old.clone();
        new.objects.retain(|name| affected.contains(name));
        (new != *old).then_some(new)
    }

    fn has_ended(&self, old: &AnnouncedAlarm, now_ms: u64) -> bool {
        self.absent_since_ms.get(&old.id()).is_some_and(|since_ms| now_ms >= since_ms + END_AFTER_MS)
    }
}

/// Returns when each of the `current` keys was first seen, given the result for the previous keys.
fn first_seen<K: Ord>(
    previous: &BTreeMap<K, u64>,
    current: impl Iterator<Item = K>,
    now_ms: u64,
) -> BTreeMap<K, u64> {
    let with_time = current.map(|key| {
        let since_ms = previous.get(&key).copied().unwrap_or(now_ms);
        (key, since_ms)
    });
    with_time.collect()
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

/// Stores `new` without an announcement, unless its row is no longer `old`.
fn amend(tx: &mut Transaction<'_>, old: &AnnouncedAlarm, new: &AnnouncedAlarm) -> Result<(), StoreError> {
    if tx.get::<AnnouncedAlarm>(&old.id())?.as_deref() == Some(old) {
        tx.put(new)?;
    }
    Ok(())
}

/// Announces that `alarm` is in `state`, unless its row is no longer `old`.
fn replace(
    tx: &mut Transaction<'_>,
    old: Option<&AnnouncedAlarm>,
    alarm: &AnnouncedAlarm,
    state: AlarmState,
) -> Result<FullQueues, StoreError> {
    if tx.get::<AnnouncedAlarm>(&alarm.id())?.as_deref() != old {
        return Ok(Vec::new());
    }

    if state == AlarmState::Ok {
        tx.delete::<AnnouncedAlarm>(&alarm.id())?;
    } else {
        tx.put(alarm)?;
    }

    let message =
        to_message(tx, alarm, state, if old.is_some() { AlarmState::Alarm } else { AlarmState::Ok });
    let subscriptions = subscription::of_topic(tx, &alarm.topic);
    let recipients = subscriptions.iter().map(|stored| &stored.value).filter(|it| message.is_for(it));
    publish::queue_inline(tx, recipients, &message)
}

/// Returns a message with the members of a CloudWatch alarm's, so that the same receivers understand it.
fn to_message(
    tx: &mut Transaction<'_>,
    alarm: &AnnouncedAlarm,
    state: AlarmState,
    old_state: AlarmState,
) -> Message {
    let AnnouncedAlarm { kind, reason, .. } = alarm;
    let reason = if state == AlarmState::Ok { format!("This has ended: {reason}") } else { reason.clone() };
    let state = state.as_str();
    let time = format_time(tx.now().0);
    let address = tx.registry_address();

    let document = json!({
        "AlarmName": kind,
        "AlarmDescription": format!("A health alarm of the Barque installation at {address}"),
        "AWSAccountId": tx.scope().account,
        "NewStateValue": state,
        "NewStateReason": reason,
        "OldStateValue": old_state.as_str(),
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

#[cfg(test)]
mod tests {
    use super::*;

    const FIRST: &str = "first";
    const BOTH: &str = "first second";

    /// Takes one letter per five seconds: `x` while a second instance is disconnected, and `L` for a new leader that
    /// finds it so. Returns the instances that each announcement names.
    fn announcements(timeline: &str) -> Vec<String> {
        let kind = AlarmKind::AgentsDisconnected;
        let mut observations = Observations::default();
        let mut row = None;
        let mut reasons = Vec::new();

        for (now_ms, letter) in (0..).step_by(5000).zip(timeline.chars()) {
            if letter == 'L' {
                observations = Observations::default();
            }
            let message = if letter == '.' { FIRST } else { BOTH };
            let alarms = [HealthAlarm::new(kind, "", message.to_owned()).with_objects(message.split(' '))];
            observations.update(&alarms, &[], now_ms);

            if observations.lasting_kinds(now_ms).contains(&kind)
                && let Some(new) = observations.announcement("topic", kind, &alarms, row.as_ref(), now_ms)
            {
                reasons.push(new.reason.clone());
                row = Some(new);
            }
            row = row.map(|old| observations.without_recovered(&old, now_ms).unwrap_or(old));
        }
        reasons
    }

    #[test]
    fn object_is_announced_once_for_each_outage() {
        let [up, down] = [".", "x"].map(|letter| letter.repeat(20));

        assert_eq!(announcements(&format!("{up}{down}")), [FIRST, BOTH]);
        assert_eq!(announcements(&format!("{down}{up}{down}")), [BOTH, BOTH]);
        assert_eq!(announcements(&format!("{up}x{up}")), [FIRST]);
        assert_eq!(announcements(&format!("{down}L{down}")), [BOTH]);
        assert_eq!(announcements(&"xxxx.".repeat(20)), [BOTH]);
    }

    #[test]
    fn object_that_has_recovered_briefly_does_not_count_as_announced() {
        let down = "x".repeat(20);

        assert_eq!(announcements(&format!("........xxxx...{down}")), [FIRST, BOTH]);
        assert_eq!(announcements(&format!("x..{down}")), [FIRST, BOTH]);
    }

    #[test]
    fn new_leader_announces_the_second_outage_of_an_object() {
        let [up, down] = [".", "x"].map(|letter| letter.repeat(20));

        assert_eq!(announcements(&format!("{down}{up}L{down}")), [BOTH, BOTH]);
    }
}
