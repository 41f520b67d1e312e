//! Changes of an alarm's state, with their history, event and actions.

use barque_model::AlarmState;
use barque_monitoring::alarm::history::{self, ItemType};
use barque_monitoring::alarm::{self, ActionKind, action_kind, configuration};
use barque_monitoring::{Alarm, AlarmStatus, Trigger};
use barque_outbox::{Authority, Event, Payload, Target};
use barque_service_kit::{Error, Transaction};
use serde_json::{Value, json};

/// The principal that a function's resource policy must allow.
const FUNCTION_PRINCIPAL: &str = "lambda.alarms.cloudwatch.amazonaws.com";

/// A state and the evidence for it.
#[derive(Debug, Clone)]
pub(crate) struct Cause {
    pub(crate) state: AlarmState,
    pub(crate) reason: String,
    pub(crate) reason_data: String,
    /// What scaling policies receive. Its sequence number, time and period are filled in.
    pub(crate) trigger: Trigger,
}

/// Returns whether a scaling policy is among the actions of the current state.
pub(crate) fn scales(alarm: &Alarm) -> bool {
    alarm.current_actions().iter().any(|arn| action_kind(arn) == Some(ActionKind::ScalingPolicy))
}

/// Stores `alarm` in the given state and invokes its scaling policies. If the state is new, also adds the history
/// item, publishes the event and invokes the other actions.
pub(crate) fn apply(tx: &mut Transaction<'_>, mut alarm: Alarm, cause: Cause) -> Result<(), Error> {
    let Cause { state, reason, reason_data, trigger } = cause;
    let now_ms = tx.now().0;
    let status = AlarmStatus { value: state.as_str().to_owned(), reason, reason_data, changed_at_ms: now_ms };
    let previous = (state != alarm.state()).then(|| alarm.status.replace(status.clone()).unwrap_or_default());
    let sequence = alarm.trigger.as_ref().map_or(0, |last| last.sequence + 1).max(now_ms);
    let trigger = Trigger { sequence, at_ms: now_ms, period_s: alarm.period_s(), ..trigger };
    alarm.trigger = scales(&alarm).then_some(trigger);
    tx.put(&alarm)?;
    let Some(previous) = previous else { return Ok(()) };

    let summary = format!("Alarm updated from {} to {}", previous.value, status.value);
    let data =
        json!({"version": "1.0", "oldState": history_state(&previous), "newState": history_state(&status)});
    history::add(tx, &alarm, ItemType::StateUpdate, summary, &data)?;
    let detail = json!({
        "alarmName": alarm.name,
        "state": event_state(&status),
        "previousState": event_state(&previous),
        "configuration": configuration(&alarm),
    });
    for action in alarm.current_actions() {
        let is_queued = match action_kind(action) {
            Some(ActionKind::Function) => invoke(tx, &alarm, action, &detail)?,
            Some(ActionKind::Topic) => super::notification::publish(tx, &alarm, action, &previous.value)?,
            // A policy needs only the trigger.
            Some(ActionKind::ScalingPolicy) | None => true,
        };
        let (outcome, summary) = match is_queued {
            true => ("Succeeded", format!("Successfully executed action {action}")),
            false => ("Failed", format!("Failed to execute action {action}: its queue is full")),
        };
        let data =
            json!({"actionState": outcome, "stateUpdateTimestamp": now_ms, "notificationResource": action});
        history::add(tx, &alarm, ItemType::Action, summary, &data)?;
    }
    let resources = vec![alarm::arn(tx.scope(), &alarm.name)];
    let event =
        Event { source: "aws.cloudwatch", detail_type: "CloudWatch Alarm State Change", resources, detail };
    Ok(barque_outbox::publish(tx, event)?)
}

/// Queues the invocation of a function, and returns whether its queue had room.
fn invoke(tx: &mut Transaction<'_>, alarm: &Alarm, action: &str, detail: &Value) -> Result<bool, Error> {
    let scope = tx.scope();
    let source_arn = alarm::arn(tx.scope(), &alarm.name);
    let mut document = json!({
        "source": "aws.cloudwatch",
        "alarmArn": source_arn,
        "accountId": scope.account,
        "region": scope.region,
        "time": format_time(tx.now().0),
        "alarmData": detail,
    });
    // A transaction can store only a small payload. The function can call DescribeAlarms for the rest.
    let payload = Payload::inline(document.to_string()).or_else(|| {
        let data = &mut document["alarmData"];
        data["configuration"] = json!({});
        for member in ["state", "previousState"] {
            data[member].as_object_mut()?.remove("reasonData");
        }
        Payload::inline(document.to_string())
    });
    let target = Target::function(action, Authority::Service { name: FUNCTION_PRINCIPAL, source_arn });
    Ok(payload.map_or(Ok(false), |payload| barque_outbox::deliver(tx, &target, &payload))?)
}

fn history_state(status: &AlarmStatus) -> Value {
    let mut state = json!({"stateValue": status.value, "stateReason": status.reason});
    if let Ok(data) = serde_json::from_str(&status.reason_data) {
        state["stateReasonData"] = data;
    }
    state
}

fn event_state(status: &AlarmStatus) -> Value {
    let timestamp = format_time(status.changed_at_ms);
    let mut state = json!({"value": status.value, "reason": status.reason, "timestamp": timestamp});
    if !status.reason_data.is_empty() {
        state["reasonData"] = status.reason_data.as_str().into();
    }
    state
}

/// Formats a time as CloudWatch does in its JSON documents, such as `2019-10-02T17:04:40.985+0000`.
pub(crate) fn format_time(at_ms: u64) -> String {
    let time = jiff::Timestamp::from_millisecond(at_ms.cast_signed()).unwrap_or_default();
    time.strftime("%Y-%m-%dT%H:%M:%S%.3f+0000").to_string()
}
