//! Parses and validates policy documents, so that evaluation ignores no part of them.

use crate::json::Unique;
use crate::key::{self, ConditionError};
use crate::variable::{self, Part, VariableError};
use barque_model::user::validate_document_size;
use iam_rs::{IAMOperator, IAMPolicy, Validate};
use serde_json::{Map, Value};

/// The policy language version that introduced variables.
const VERSION: &str = "2012-10-17";
const VERSION_WITHOUT_VARIABLES: &str = "2008-10-17";

/// The reason a policy document is invalid or unsupported.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Malformed policy document: {0}.")]
pub struct Malformed(pub(crate) String);

/// A validated policy document.
#[derive(Debug, Clone, PartialEq)]
pub struct Document {
    /// Statements in the form that `iam-rs` reads, with variables not yet substituted.
    pub(crate) statements: Vec<Value>,
}

impl Document {
    /// Parses and validates a policy document.
    ///
    /// # Errors
    ///
    /// Returns an error if the text is too large, is not a valid user policy, or uses an unsupported element.
    pub fn parse(text: &str) -> Result<Self, Malformed> {
        validate_document_size(text).map_err(|invalid| Malformed(invalid.to_string()))?;
        let Unique(value) = serde_json::from_str(text).map_err(|error| Malformed(error.to_string()))?;
        let mut document = object(value, "the document", &["Version", "Id", "Statement"])?;
        let version = document.remove("Version");
        let version = version.as_ref().map_or(Some(VERSION_WITHOUT_VARIABLES), Value::as_str);
        if !matches!(version, Some(VERSION | VERSION_WITHOUT_VARIABLES)) {
            return Err(Malformed(format!("Version must be {VERSION}")));
        }
        if version == Some(VERSION_WITHOUT_VARIABLES) && text.contains("${") {
            return Err(Malformed(format!("variables require Version {VERSION}")));
        }
        let statements = match document.remove("Statement") {
            Some(Value::Array(statements)) => statements,
            Some(statement) => vec![statement],
            None => Vec::new(),
        };
        let statements = statements.into_iter().map(statement).collect::<Result<_, _>>()?;
        let document = Self { statements };
        let policy = document.policy(document.statements.clone())?;
        policy.validate_result().map_err(|error| Malformed(error.to_string().trim().to_owned()))?;
        Ok(document)
    }

    /// Builds an `iam-rs` policy from `statements`.
    pub(crate) fn policy(&self, statements: Vec<Value>) -> Result<IAMPolicy, Malformed> {
        let document = serde_json::json!({"Version": VERSION, "Statement": statements});
        serde_json::from_value(document).map_err(|error| Malformed(error.to_string()))
    }

    /// Returns the names of the condition keys that the statements test.
    pub fn condition_keys(&self) -> impl Iterator<Item = &str> {
        let conditions =
            self.statements.iter().filter_map(|statement| statement.get("Condition")?.as_object());
        conditions.flat_map(Map::values).filter_map(Value::as_object).flat_map(Map::keys).map(String::as_str)
    }
}

/// Returns the members of a JSON object, rejecting any that are not in `known`.
fn object(value: Value, element: &str, known: &[&str]) -> Result<Map<String, Value>, Malformed> {
    let Value::Object(members) = value else { return Err(Malformed(format!("{element} must be an object"))) };
    match members.keys().find(|name| !known.contains(&name.as_str())) {
        None => Ok(members),
        Some(name) => Err(Malformed(format!("{element} cannot contain '{name}'"))),
    }
}

fn statement(value: Value) -> Result<Value, Malformed> {
    const KNOWN: [&str; 7] = ["Sid", "Effect", "Action", "NotAction", "Resource", "NotResource", "Condition"];
    let mut statement = object(value, "a user policy statement", &KNOWN)?;
    for name in ["Resource", "NotResource"] {
        for resource in statement.get(name).into_iter().flat_map(strings) {
            check_variables(resource).map_err(|error| Malformed(format!("{resource}: {error}")))?;
            if resource.split(':').nth(2).is_some_and(|service| service.contains(['*', '?'])) {
                return Err(Malformed(format!("{resource}: the service of an ARN cannot have wildcards")));
            }
        }
    }
    if let Some(condition) = statement.remove("Condition") {
        statement.insert("Condition".to_owned(), conditions(condition)?);
    }
    Ok(statement.into())
}

/// Validates a statement's conditions and rewrites their operators so that `iam-rs` evaluates them as AWS
/// does.
fn conditions(value: Value) -> Result<Value, Malformed> {
    let Value::Object(blocks) = value else { return Err(Malformed("Condition must be an object".into())) };
    let mut conditions: Map<String, Value> = Map::new();
    for (operator, keys) in blocks {
        let parsed: IAMOperator =
            operator.parse().map_err(|_| Malformed(format!("the operator {operator} is not supported")))?;
        let Value::Object(keys) = keys else {
            return Err(Malformed(format!("{operator} must be an object")));
        };
        for (name, value) in keys {
            let invalid =
                |reason: ConditionError| Malformed(format!("condition {operator} on {name}: {reason}"));
            let key = key::find(&name)
                .ok_or_else(|| Malformed(format!("the condition key {name} is not supported")))?;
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
    let values: Vec<String> = values.into_iter().map(text).collect::<Result<_, _>>()?;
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
    // Unwrap a single value, because some operators do not accept a list.
    Ok(match <[String; 1]>::try_from(values) {
        Ok([value]) => value.into(),
        Err(values) => values.into(),
    })
}

/// Checks that `text` uses only variables whose values are known before a call is made.
fn check_variables(text: &str) -> Result<(), VariableError> {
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

/// Returns the strings in a value that is a string or a list of strings.
fn strings(value: &Value) -> Vec<&str> {
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    values.iter().filter_map(Value::as_str).collect()
}
