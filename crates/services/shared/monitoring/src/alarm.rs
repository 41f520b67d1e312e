//! Alarm rows. Other services create and delete the alarms that they manage inside their own transactions.

mod definition;
pub mod history;

pub use definition::{ActionKind, Definition, action_kind, configuration};

use barque_model::{AlarmState, Scope};
use barque_service_kit::{Error, IndexEntry, Resource, Stored, Transaction, View};
use serde_json::json;
use std::collections::BTreeSet;

use crate::stored::{Alarm, AlarmStatus, Trigger};
use history::ItemType;

/// The index of alarms by [`Class`].
pub const CLASS_INDEX: &str = "class";
/// The index of composite alarms by the names of their children.
pub const CHILD_INDEX: &str = "child";
/// The index of alarms by the ARNs of their actions.
pub const ACTION_INDEX: &str = "action";

/// When an alarm is evaluated.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Class {
    /// Every 10 seconds, because its period is shorter than a minute.
    HighResolution,
    /// Every minute.
    Standard,
    /// When one of its children changes.
    Composite,
}

impl Class {
    /// Returns the value in [`CLASS_INDEX`].
    #[must_use]
    pub const fn as_str(self) -> &'static str {
        match self {
            Self::HighResolution => "high-resolution",
            Self::Standard => "standard",
            Self::Composite => "composite",
        }
    }
}

impl Resource for Alarm {
    const KIND: &'static str = "cloudwatch:alarm";
    const QUOTA: u32 = 5000;

    fn id(&self) -> String {
        self.name.clone()
    }

    fn indexes(&self) -> Vec<IndexEntry> {
        let actions = self.all_actions().collect::<BTreeSet<_>>().into_iter();
        let children = self.children.iter().map(|name| IndexEntry::new(CHILD_INDEX, name));
        let class = IndexEntry::new(CLASS_INDEX, self.class().as_str());
        actions.map(|arn| IndexEntry::new(ACTION_INDEX, arn)).chain(children).chain([class]).collect()
    }
}

impl Alarm {
    /// Returns the current state.
    #[must_use]
    pub fn state(&self) -> AlarmState {
        let value = self.status.as_ref().and_then(|status| AlarmState::parse(&status.value));
        value.unwrap_or(AlarmState::InsufficientData)
    }

    /// Returns when the alarm is evaluated.
    #[must_use]
    pub fn class(&self) -> Class {
        match self.period_s() {
            _ if !self.rule.is_empty() => Class::Composite,
            ..60 => Class::HighResolution,
            60.. => Class::Standard,
        }
    }

    /// Returns `MetricAlarm` or `CompositeAlarm`.
    #[must_use]
    pub fn type_name(&self) -> &'static str {
        if self.rule.is_empty() { "MetricAlarm" } else { "CompositeAlarm" }
    }

    /// Returns the period that all metrics of the alarm share, or 0 if it has none.
    #[must_use]
    pub fn period_s(&self) -> u32 {
        let mut stats = self.metric.iter().chain(self.metrics.iter().flat_map(|query| &query.metric_stat));
        stats.next().map_or(0, |stat| stat.period_s)
    }

    /// Returns the ARNs of the actions of all states.
    pub fn all_actions(&self) -> impl Iterator<Item = &String> {
        self.ok_actions.iter().chain(&self.alarm_actions).chain(&self.insufficient_data_actions)
    }

    /// Returns the ARNs of the actions of the current state, or none if actions are disabled.
    #[must_use]
    pub fn current_actions(&self) -> &[String] {
        match self.state() {
            _ if !self.actions_enabled => &[],
            AlarmState::Ok => &self.ok_actions,
            AlarmState::Alarm => &self.alarm_actions,
            AlarmState::InsufficientData => &self.insufficient_data_actions,
        }
    }

    /// Returns the latest invocation of a scaling policy, if the policy is an action of the current state.
    #[must_use]
    pub fn trigger_for(&self, policy_arn: &str) -> Option<&Trigger> {
        self.trigger.as_ref().filter(|_| self.current_actions().iter().any(|arn| arn == policy_arn))
    }
}

impl Trigger {
    /// The age at which a trigger is ignored. The evaluator renews a trigger every minute while it can read the metric.
    const AGE_MS_MAX: u64 = 150_000;
    /// The age at which a data point no longer justifies scaling. An alarm keeps firing on old data points for several
    /// periods after its metric has stopped.
    const VALUE_AGE_MS_MAX: u64 = 180_000;

    /// Returns whether the trigger, or its newest data point, is too old for a scaling policy to act on.
    #[must_use]
    pub const fn is_stale(&self, now_ms: u64) -> bool {
        let has_old_values =
            !self.values.is_empty() && now_ms >= self.newest_period_end_ms + Self::VALUE_AGE_MS_MAX;
        has_old_values || now_ms >= self.at_ms + Self::AGE_MS_MAX
    }
}

/// Returns the ARN of an alarm.
#[must_use]
pub fn arn(scope: &Scope, name: &str) -> String {
    scope.arn("cloudwatch", format_args!("alarm:{name}"))
}

/// Creates an alarm in the state `INSUFFICIENT_DATA`, or replaces its configuration and keeps its state and tags.
/// The members that describe the state are ignored.
///
/// # Errors
///
/// Returns a validation error for an invalid configuration, and an error if the quota of 5,000 alarms is exceeded.
pub fn put(tx: &mut Transaction<'_>, alarm: Alarm) -> Result<(), Error> {
    definition::validate(&alarm)?;
    let now_ms = tx.now().0;
    let old = tx.get::<Alarm>(&alarm.name)?.map(|old| old.value);
    if old.as_ref().is_some_and(|old| old.type_name() != alarm.type_name()) {
        return Err(Error::invalid(format!("An alarm of another type is already named '{}'.", alarm.name)));
    }
    let (change, verb, member) = if old.is_some() {
        ("Update", "updated", "updatedAlarm")
    } else {
        ("Create", "created", "createdAlarm")
    };
    let old = old.unwrap_or_default();
    let status = old.status.unwrap_or_else(|| AlarmStatus {
        value: AlarmState::InsufficientData.as_str().to_owned(),
        reason: "Unchecked: Initial alarm creation".to_owned(),
        reason_data: String::new(),
        changed_at_ms: now_ms,
    });
    // The old trigger was computed from another metric or threshold, and may not have named the new actions.
    let status = Some(status);
    let trigger = None;
    let evaluated_until_ms = old.evaluated_until_ms;
    let alarm = Alarm { configured_at_ms: now_ms, status, trigger, evaluated_until_ms, ..alarm };
    tx.put(&alarm)?;
    let data = json!({"version": "1.0", "type": change, member: configuration(&alarm)});
    Ok(history::add(
        tx,
        &alarm,
        ItemType::ConfigurationUpdate,
        format!("Alarm \"{}\" {verb}", alarm.name),
        &data,
    )?)
}

/// Deletes an alarm and returns whether it existed. Composite alarms treat it as `INSUFFICIENT_DATA` afterwards.
///
/// # Errors
///
/// Returns an error if the alarm cannot be decoded.
pub fn delete(tx: &mut Transaction<'_>, name: &str) -> Result<bool, Error> {
    let Some(alarm) = tx.get::<Alarm>(name)? else { return Ok(false) };
    let data = json!({"version": "1.0", "type": "Delete", "deletedAlarm": configuration(&alarm)});
    history::add(tx, &alarm, ItemType::ConfigurationUpdate, format!("Alarm \"{name}\" deleted"), &data)?;
    Ok(tx.delete::<Alarm>(name)?)
}

/// Returns the alarms that have this ARN among the actions of any state, sorted by name.
///
/// # Errors
///
/// Returns an error if an alarm cannot be decoded.
pub fn with_action(view: &View<'_>, arn: &str) -> Result<Vec<Stored<Alarm>>, Error> {
    Ok(view.find::<Alarm>(ACTION_INDEX, arn, None).collect::<Result<_, _>>()?)
}
