//! Validates the `Condition` element.

use crate::action::Actions;
use crate::document::{Malformed, mask_asterisks};
use crate::key::{self, ConditionError};
use crate::variable::{self, Part, VariableError};
use iam_rs::IAMOperator;
use serde_json::{Map, Value};

/// Validates a statement's conditions and rewrites their operators so that `iam-rs` evaluates them as AWS
/// does. `denied` are the statement's actions, if it is a `Deny`.
pub(crate) fn conditions(value: Value, denied: Option<&Actions>) -> Result<Value, Malformed> {
    let Value::Object(blocks) = value else { return Err(Malformed::new("Condition must be an object")) };
    let mut conditions: Map<String, Value> = Map::new();
    for (operator, keys) in blocks {
        let supported = without_set_if_exists(&operator);
        let needs_set = denied.is_some() && supported == operator;
        let parsed: IAMOperator = supported
            .parse()
            .map_err(|_| Malformed::new(format!("the operator {operator} is not supported")))?;
        let Value::Object(keys) = keys else {
            return Err(Malformed::new(format!("{operator} must be an object")));
        };
        for (name, value) in keys {
            let invalid =
                |reason: ConditionError| Malformed::new(format!("condition {operator} on {name}: {reason}"));
            let key = key::require(&name, denied).map_err(|error| Malformed::new(error.to_string()))?;
            let normalized = key.operator(&parsed, needs_set).map_err(invalid)?;
            let value = condition_value(key, &parsed, value, denied).map_err(invalid)?;
            let block = conditions.entry(normalized.as_str()).or_insert_with(|| Map::new().into());
            let block = block.as_object_mut().ok_or_else(|| invalid(ConditionError::NotAnObject))?;
            if block.insert(name.clone(), value).is_some() {
                return Err(invalid(ConditionError::DuplicateOperator));
            }
        }
    }
    Ok(conditions.into())
}

/// Returns an equivalent of a set operator with `IfExists`, which `iam-rs` lacks, or else `operator` itself.
fn without_set_if_exists(operator: &str) -> &str {
    let Some(set_operator) = operator.strip_suffix("IfExists") else { return operator };
    match operator.strip_prefix("ForAnyValue:") {
        // A plain operator also matches a list if it matches any value, but a negated one combines values differently.
        Some(plain) if !plain.contains("Not") => plain,
        // `ForAllValues` already matches an absent key.
        None if operator.starts_with("ForAllValues:") => set_operator,
        Some(_) | None => operator,
    }
}

fn condition_value(
    key: key::Key,
    operator: &IAMOperator,
    value: Value,
    denied: Option<&Actions>,
) -> Result<Value, ConditionError> {
    let text = |value: Value| match value {
        Value::String(text) => Ok(text),
        Value::Bool(flag) => Ok(flag.to_string()),
        Value::Number(number) => Ok(number.to_string()),
        Value::Null | Value::Array(_) | Value::Object(_) => Err(ConditionError::NotAString),
    };
    let values = if let Value::Array(values) = value { values } else { vec![value] };
    let mut values: Vec<String> = values.into_iter().map(text).collect::<Result<_, _>>()?;
    for value in &values {
        if *operator == IAMOperator::Null {
            if !matches!(value.as_str(), "true" | "false") {
                return Err(ConditionError::NullValue);
            }
        } else if value.contains("${") && key.takes_variables() {
            check_variables(value, denied)
                .map_err(|source| ConditionError::Variable { text: value.clone(), source })?;
        } else if !key.accepts(operator, value) {
            return Err(ConditionError::InvalidValue(value.clone()));
        }
    }
    // These operators compare literally, and requests are masked.
    if ["StringEquals", "StringNotEquals"].iter().any(|name| operator.as_str().contains(name)) {
        values = values.iter().map(|value| mask_asterisks(value)).collect();
    }
    // Unwrap a single value, because some operators do not accept a list.
    Ok(match <[String; 1]>::try_from(values) {
        Ok([value]) => value.into(),
        Err(values) => values.into(),
    })
}

/// Checks that `text` uses only variables that its statement may use as condition keys.
pub(crate) fn check_variables(text: &str, denied: Option<&Actions>) -> Result<(), VariableError> {
    for part in variable::parts(text)? {
        let Part::Variable { name, default } = part else { continue };
        key::require(name, denied)?;
        if default.is_some_and(|default| default.contains(['*', '?', '$'])) {
            return Err(VariableError::InvalidDefault);
        }
    }
    Ok(())
}
