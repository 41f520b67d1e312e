//! Composite alarms.

use barque_model::AlarmState;
use barque_monitoring::{Alarm, Trigger, alarm};
use barque_scaling::alarm::{Rule, State};
use barque_service_kit::{Error, Transaction, View};
use serde_json::{Value, json};
use std::collections::BTreeSet;

use super::transition::{self, Cause};

const CHILDREN_MAX: usize = 100;
/// Maximum number of children that the reason of a transition names.
const CAUSES_MAX: usize = 3;

fn parse(rule: &str) -> Result<Rule, Error> {
    Rule::parse(rule).map_err(|error| Error::invalid(format!("AlarmRule is invalid: {error}.")))
}

/// Returns the name of the alarm that a rule refers to by name or ARN.
fn child_name<'a>(view: &View<'_>, reference: &'a str) -> &'a str {
    reference.strip_prefix(&alarm::arn(view.scope(), "")).unwrap_or(reference)
}

/// Returns the sorted names of the alarms in a rule.
pub(super) fn children(view: &View<'_>, rule: &str) -> Result<Vec<String>, Error> {
    let names: BTreeSet<_> =
        parse(rule)?.alarms().into_iter().map(|each| child_name(view, each).to_owned()).collect();
    if names.len() > CHILDREN_MAX {
        return Err(Error::invalid(format!("AlarmRule can refer to at most {CHILDREN_MAX} alarms.")));
    }
    Ok(names.into_iter().collect())
}

/// Checks that the children exist, and that none of them depends on `alarm`.
pub(super) fn check_children(view: &View<'_>, alarm: &Alarm) -> Result<(), Error> {
    let mut pending = alarm.children.clone();
    let mut seen = BTreeSet::new();
    while let Some(name) = pending.pop() {
        if name == alarm.name {
            return Err(Error::invalid(
                "AlarmRule must not refer to the alarm itself, directly or through other alarms.",
            ));
        }
        if !seen.insert(name.clone()) {
            continue;
        }
        match view.get::<Alarm>(&name)? {
            Some(child) => pending.extend(child.value.children),
            None if alarm.children.contains(&name) => {
                return Err(Error::invalid(format!("The alarm '{name}' in AlarmRule does not exist.")));
            }
            None => {}
        }
    }
    Ok(())
}

/// Returns the states of an alarm's children, in the form of `Alarm::child_states`.
pub(crate) fn child_states(view: &View<'_>, alarm: &Alarm) -> Result<Vec<String>, Error> {
    let state = |name: &String| {
        let state = view.get::<Alarm>(name)?.map_or(AlarmState::InsufficientData, |child| child.state());
        Ok(state.as_str().to_owned())
    };
    alarm.children.iter().map(state).collect()
}

/// Sets the state of a composite alarm from the current states of its children.
pub(crate) fn evaluate(tx: &mut Transaction<'_>, name: &str) -> Result<(), Error> {
    let Some(old) = tx.get::<Alarm>(name)?.filter(|alarm| !alarm.rule.is_empty()) else { return Ok(()) };
    let alarm = Alarm { child_states: child_states(tx, &old)?, ..old.value.clone() };
    let children = || alarm.children.iter().zip(&alarm.child_states);
    let state_of = |reference: &str| {
        let name = child_name(tx, reference);
        match children().find(|(child, _)| *child == name).and_then(|(_, state)| AlarmState::parse(state)) {
            Some(AlarmState::Ok) => State::Ok,
            Some(AlarmState::Alarm) => State::Alarm,
            Some(AlarmState::InsufficientData) | None => State::InsufficientData,
        }
    };
    let state = if parse(&alarm.rule)?.evaluate(&state_of) { AlarmState::Alarm } else { AlarmState::Ok };
    if state == alarm.state() {
        return Ok(tx.put(&alarm)?);
    }
    let changed =
        children().enumerate().filter(|(index, (_, state))| old.child_states.get(*index) != Some(state));
    let (words, causes): (Vec<String>, Vec<Value>) = changed
        .take(CAUSES_MAX)
        .map(|(_, (name, state))| {
            (
                format!("{name} is {state}"),
                json!({"arn": alarm::arn(tx.scope(), name), "state": {"value": state}}),
            )
        })
        .unzip();
    let reason = format!("The rule is {}: [{}].", state == AlarmState::Alarm, words.join(", "));
    let reason_data = json!({"triggeringAlarms": causes}).to_string();
    transition::apply(tx, alarm, Cause { state, reason, reason_data, trigger: Trigger::default() })
}
