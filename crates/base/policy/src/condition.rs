//! Validates the `Condition` element.

use crate::document::{Malformed, mask_asterisks};
use crate::key::{self, ConditionError};
use crate::variable::{self, Part, VariableError};
use iam_rs::IAMOperator;
use serde_json::{Map, Value};

/// Validates a statement's conditions and rewrites their operators so that `iam-rs` evaluates them as AWS
/// does.
pub(crate) fn conditions(value: Value) -> Result<Value, Malformed> {
    let Value::Object(blocks) = value else { return Err(Malformed::new("Condition must be an object")) };
    let mut conditions: Map<String, Value> = Map::new();
    for (operator, keys) in blocks {
        let parsed: IAMOperator = operator
            .parse()
            .map_err(|_| Malformed::new(format!("the operator {operator} is not supported")))?;
        let Value::Object(keys) = keys else {
            return Err(Malformed::new(format!("{operator} must be an object")));
        };
        for (name, value) in keys {
            let invalid =
                |reason: ConditionError| Malformed::new(format!("condition {operator} on {name}: {reason}"));
            let key = key::find(&name)
                .ok_or_else(|| Malformed::new(format!("the condition key {name} is not supported")))?;
            let normalized = key.operator(&parsed).map_err(invalid)?;
            let value = condition_value(key, &parsed, value).map_err(invalid)?;
            let block = conditions.entry(normalized.as_str()).or_insert_with(|| Map::new().into());
            let block = block.as_object_mut().ok_or_else(|| invalid(ConditionError::NotAnObject))?;
            if block.insert(name.clone(), value).is_some() {
                return Err(invalid(ConditionError::DuplicateOperator));
            }
        }
    }
    Ok(conditions.into())
}

fn condition_value(key: key::Key, operator: &IAMOperator, value: Value) -> Result<Value, ConditionError> {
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
            check_variables(value)
                .map_err(|source| ConditionError::Variable { text: value.clone(), source })?;
        } else if !key.accepts(value) {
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

/// Checks that `text` uses only variables whose values are known before a call is made.
pub(crate) fn check_variables(text: &str) -> Result<(), VariableError> {
    for part in variable::parts(text)? {
        let Part::Variable { name, default } = part else { continue };
        if !variable::is_known(name) {
            return Err(VariableError::Unknown(name.to_owned()));
        }
        if default.is_some_and(|default| default.contains(['*', '?', '$'])) {
            return Err(VariableError::InvalidDefault);
        }
    }
    Ok(())
}
