//! Dead letters: the events that a rule's target did not receive, which go to an SNS topic instead.

use barque_monitoring::alarm::history::{self, ItemType};
use barque_monitoring::{Alarm, alarm};
use barque_outbox::stored::Delivery;
use barque_outbox::{Authority, Payload, Target};
use barque_service_kit::{Resource, StoreError, Transaction};
use serde_json::json;

use crate::resource::{is_withdrawn, parse_key};
use crate::target::definition::Definition;
use crate::{rule, stored};

const CAUSE_BYTES_MAX: usize = 1024;

/// Returns the receiver of a target's dead letters, with the message attributes that AWS sets.
pub(crate) fn target(
    definition: &Definition,
    rule_arn: &str,
    cause: &str,
    retries: u32,
) -> Option<Target<'static>> {
    let attribute = |value: &str| json!({"DataType": "String", "StringValue": value});
    let attributes = json!({
        "RULE_ARN": attribute(rule_arn),
        "TARGET_ARN": attribute(definition.text("Arn")),
        "ERROR_MESSAGE": attribute(&cause[..cause.floor_char_boundary(CAUSE_BYTES_MAX)]),
        "RETRY_ATTEMPTS": attribute(&retries.to_string()),
    });

    let authority = Authority::Service { name: rule::SERVICE, source_arn: rule_arn.to_owned() };
    let parameters = json!({"Subject": "An event was not delivered", "MessageAttributes": attributes});
    Some(Target::topic(definition.dead_letter_arn()?, authority, &parameters))
}

/// Reports a delivery that has been given up: in the history of the alarm that caused it, or else on its target's topic
/// for dead letters.
pub(crate) fn forward(tx: &mut Transaction<'_>, delivery: &Delivery, cause: &str) -> Result<(), StoreError> {
    if let Some(name) = delivery.source_arn.strip_prefix(&alarm::arn(tx.scope(), ""))
        && let Some(alarm) = tx.get::<Alarm>(name)?
    {
        let action = &delivery.target_arn;
        let error = &cause[..cause.floor_char_boundary(CAUSE_BYTES_MAX)];
        let data = json!({"actionState": "Failed", "notificationResource": action, "error": error});
        return history::add(
            tx,
            &alarm,
            ItemType::Action,
            format!("Failed to execute action {action}"),
            &data,
        );
    }

    let owner = parse_key(&delivery.queue);
    if owner.kind != stored::Target::KIND || is_withdrawn(tx, delivery)? {
        return Ok(());
    }

    let Some(stored) = tx.get::<stored::Target>(&owner.id)? else { return Ok(()) };
    let retries = delivery.failure_count + delivery.function_error_count;
    if let Some(target) = target(&Definition::parse(&stored.definition), &delivery.source_arn, cause, retries)
    {
        barque_outbox::deliver(tx, &target, &Payload::of(delivery))?;
    }
    Ok(())
}
