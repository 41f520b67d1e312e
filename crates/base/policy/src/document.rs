//! A policy document, checked: nothing in it is passed over when it is judged.

use crate::json::Unique;
use crate::key::{self, ConditionError};
use crate::variable::{self, Part, VariableError};
use barque_model::user::validate_document_size;
use iam_rs::{IAMOperator, IAMPolicy, Validate};
use serde_json::{Map, Value};

/// Since when variables are more than text.
const VERSION: &str = "2012-10-17";
const VERSION_WITHOUT_VARIABLES: &str = "2008-10-17";

/// Why a text is no policy that can be honoured here.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("Malformed policy document: {0}.")]
pub struct Malformed(pub(crate) String);

/// A policy document.
#[derive(Debug, Clone, PartialEq)]
pub struct Document {
    /// Statements as `iam-rs` reads them, with variables in them.
    pub(crate) statements: Vec<Value>,
}

impl Document {
    /// Reads one.
    ///
    /// # Errors
    /// If it is too large, no policy of a user, or names what is not known here.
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
            return Err(Malformed(format!("variables need the Version {VERSION}")));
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

    /// These statements, ready to be judged.
    pub(crate) fn policy(&self, statements: Vec<Value>) -> Result<IAMPolicy, Malformed> {
        let document = serde_json::json!({"Version": VERSION, "Statement": statements});
        serde_json::from_value(document).map_err(|error| Malformed(error.to_string()))
    }
}

/// An object that has no other members than these.
fn object(value: Value, what: &str, known: &[&str]) -> Result<Map<String, Value>, Malformed> {
    let Value::Object(members) = value else { return Err(Malformed(format!("{what} must be an object"))) };
    match members.keys().find(|name| !known.contains(&name.as_str())) {
        None => Ok(members),
        Some(name) => Err(Malformed(format!("{what} cannot have '{name}'"))),
    }
}

fn statement(value: Value) -> Result<Value, Malformed> {
    const KNOWN: [&str; 7] = ["Sid", "Effect", "Action", "NotAction", "Resource", "NotResource", "Condition"];
    let mut statement = object(value, "a statement of a user's policy", &KNOWN)?;
    for name in ["Resource", "NotResource"] {
        for resource in statement.get(name).into_iter().flat_map(texts) {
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

/// The conditions of a statement with operators that mean here what those written mean on AWS.
fn conditions(value: Value) -> Result<Value, Malformed> {
    let Value::Object(blocks) = value else { return Err(Malformed("Condition must be an object".into())) };
    let mut conditions: Map<String, Value> = Map::new();
    for (operator, keys) in blocks {
        let given: IAMOperator =
            operator.parse().map_err(|_| Malformed(format!("the operator {operator} is not known here")))?;
        let Value::Object(keys) = keys else {
            return Err(Malformed(format!("{operator} must be an object")));
        };
        for (name, value) in keys {
            let refused = |why: ConditionError| Malformed(format!("condition {operator} of {name}: {why}"));
            let key = key::find(&name).ok_or_else(|| {
                Malformed(format!(
                    "the condition key {name} is not known here, so the policy cannot be honoured"
                ))
            })?;
            let meant = key.operator(&given).map_err(refused)?;
            let value = condition_value(key, &given, value).map_err(refused)?;
            let same = conditions.entry(meant.as_str()).or_insert_with(|| Map::new().into());
            let same = same.as_object_mut().ok_or_else(|| refused(ConditionError::NotAnObject))?;
            if same.insert(name.clone(), value).is_some() {
                return Err(refused(ConditionError::DuplicateOperator));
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
        } else if !key.admits(value) {
            return Err(ConditionError::InvalidValue(value.clone()));
        }
    }
    // One value is written as one: some operators take no list.
    Ok(match <[String; 1]>::try_from(values) {
        Ok([value]) => value.into(),
        Err(values) => values.into(),
    })
}

/// Whether the text has only variables that have a value before a call comes.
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

/// The texts of a text or a list of texts.
fn texts(value: &Value) -> Vec<&str> {
    let values = value.as_array().map_or(std::slice::from_ref(value), Vec::as_slice);
    values.iter().filter_map(Value::as_str).collect()
}
