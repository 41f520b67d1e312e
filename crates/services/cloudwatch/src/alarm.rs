//! The operations on alarms.

pub(crate) mod composite;
mod describe;
mod history;
mod notification;
mod put;
mod tag;
pub(crate) mod transition;

use barque_aws_protocol::shape::Empty;
use barque_model::AlarmState;
use barque_monitoring::alarm::{self, CHILD_INDEX, history::ItemType};
use barque_monitoring::{Alarm, Trigger};
use barque_service_kit::{Access, Caller, Error, Mutation, Transaction, View, tags};
use serde_json::{Value, json};

use crate::shapes::{
    DeleteAlarmsInput, DisableAlarmActionsInput, EnableAlarmActionsInput, SetAlarmStateInput, code, op,
};
use transition::Cause;

/// Returns the operation's permission on an alarm, which need not exist.
fn access(view: &View<'_>, name: &str) -> Result<Access, Error> {
    Ok(Access::on(alarm::arn(view.scope(), name)).resource_tags(tags::of::<Alarm>(view, name)?))
}

fn access_all(view: &View<'_>, names: &[String]) -> Result<Vec<Access>, Error> {
    names.iter().map(|name| access(view, name)).collect()
}

impl Mutation for op::DeleteAlarms {
    const FIELDS: &'static [&'static str] = &["AlarmNames"];

    fn access(view: &View<'_>, input: &DeleteAlarmsInput) -> Result<Vec<Access>, Error> {
        access_all(view, &input.alarm_names)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &DeleteAlarmsInput) -> Result<Empty, Error> {
        for name in &input.alarm_names {
            alarm::delete(tx, name)?;
        }
        if let Some(name) =
            input.alarm_names.iter().find(|name| tx.find::<Alarm>(CHILD_INDEX, name, None).next().is_some())
        {
            return Err(Error::invalid(format!(
                "Cannot delete {name} as there are composite alarm(s) depending on it."
            )));
        }
        Ok(Empty {})
    }
}

impl Mutation for op::SetAlarmState {
    const FIELDS: &'static [&'static str] = &["AlarmName", "StateValue", "StateReason", "StateReasonData"];

    fn access(view: &View<'_>, input: &SetAlarmStateInput) -> Result<Vec<Access>, Error> {
        Ok(vec![access(view, &input.alarm_name)?])
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &SetAlarmStateInput) -> Result<Empty, Error> {
        let reason_data = input.state_reason_data.clone().unwrap_or_default();
        let data: Value = serde_json::from_str(if reason_data.is_empty() { "null" } else { &reason_data })
            .map_err(|_| Error::new(code::INVALID_FORMAT_FAULT, "StateReasonData must be valid JSON."))?;
        let not_found =
            || Error::new(code::RESOURCE_NOT_FOUND, format!("Alarm '{}' does not exist.", input.alarm_name));
        let alarm = tx.get::<Alarm>(&input.alarm_name)?.ok_or_else(not_found)?.value;
        // As on AWS, scaling policies take the metric's value from the reason data.
        let trigger = Trigger {
            values: data["recentDatapoints"]
                .as_array()
                .into_iter()
                .flatten()
                .filter_map(Value::as_f64)
                .collect(),
            newest_period_end_ms: tx.now().0,
            threshold: data["threshold"].as_f64().unwrap_or(alarm.threshold),
            ..Trigger::default()
        };
        let state = AlarmState::parse(input.state_value.as_str()).unwrap_or(AlarmState::InsufficientData);
        if state != alarm.state() {
            transition::apply(
                tx,
                alarm,
                Cause { state, reason: input.state_reason.clone(), reason_data, trigger },
            )?;
        }
        Ok(Empty {})
    }
}

impl Mutation for op::EnableAlarmActions {
    const FIELDS: &'static [&'static str] = &["AlarmNames"];

    fn access(view: &View<'_>, input: &EnableAlarmActionsInput) -> Result<Vec<Access>, Error> {
        access_all(view, &input.alarm_names)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &EnableAlarmActionsInput) -> Result<Empty, Error> {
        enable_actions(tx, &input.alarm_names, true)
    }
}

impl Mutation for op::DisableAlarmActions {
    const FIELDS: &'static [&'static str] = &["AlarmNames"];

    fn access(view: &View<'_>, input: &DisableAlarmActionsInput) -> Result<Vec<Access>, Error> {
        access_all(view, &input.alarm_names)
    }

    fn run(tx: &mut Transaction<'_>, _: &Caller, input: &DisableAlarmActionsInput) -> Result<Empty, Error> {
        enable_actions(tx, &input.alarm_names, false)
    }
}

/// Skips the names that do not exist, as AWS does.
fn enable_actions(tx: &mut Transaction<'_>, names: &[String], actions_enabled: bool) -> Result<Empty, Error> {
    for name in names {
        if let Some(old) = tx.get::<Alarm>(name)?.filter(|old| old.actions_enabled != actions_enabled) {
            let alarm = Alarm { actions_enabled, configured_at_ms: tx.now().0, trigger: None, ..old.value };
            tx.put(&alarm)?;
            let data = json!({"version": "1.0", "type": "Update", "updatedAlarm": {"actionsEnabled": actions_enabled}});
            alarm::history::add(
                tx,
                &alarm,
                ItemType::ConfigurationUpdate,
                format!("Alarm \"{name}\" updated"),
                &data,
            )?;
        }
    }
    Ok(Empty {})
}
