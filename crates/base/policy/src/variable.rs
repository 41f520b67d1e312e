//! Policy variables: `${aws:username}`, `${aws:PrincipalTag/team, 'none'}`.
//!
//! A variable names a single-valued condition key.

use crate::key::KeyError;
use serde_json::Value;

/// Maximum length of a variable's value.
pub(crate) const VALUE_BYTES_MAX: usize = 1024;

/// A policy variable is invalid.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(crate) enum VariableError {
    #[error("a variable is missing its closing brace")]
    Unterminated,
    #[error("the default value in ${{{0}}} must be in single quotes")]
    UnquotedDefault(String),
    #[error("a default value cannot contain *, ? or $")]
    InvalidDefault,
    #[error(transparent)]
    Key(#[from] KeyError),
}

/// A segment of a string: literal text or a variable.
#[derive(Debug, PartialEq, Eq)]
pub(crate) enum Part<'t> {
    Text(&'t str),
    Variable { name: &'t str, default: Option<&'t str> },
}

/// Splits a string into literal text and variables.
///
/// # Errors
///
/// Returns an error if a variable is malformed.
pub(crate) fn parts(mut text: &str) -> Result<Vec<Part<'_>>, VariableError> {
    let mut parts = Vec::new();
    while let Some((before, rest)) = text.split_once("${") {
        let (inner, after) = rest.split_once('}').ok_or(VariableError::Unterminated)?;
        parts.push(Part::Text(before));
        parts.push(variable(inner)?);
        text = after;
    }
    parts.push(Part::Text(text));
    Ok(parts)
}

fn variable(inner: &str) -> Result<Part<'_>, VariableError> {
    let Some((name, default)) = inner.split_once(',') else {
        return Ok(Part::Variable { name: inner.trim(), default: None });
    };
    let quoted = default.trim().strip_prefix('\'').and_then(|rest| rest.strip_suffix('\''));
    match quoted {
        Some(default) => Ok(Part::Variable { name: name.trim(), default: Some(default) }),
        None => Err(VariableError::UnquotedDefault(inner.to_owned())),
    }
}

/// Substitutes the variables in all strings of `value`. `values` receives each variable's name and default.
/// Returns `false` if it has no value for a variable.
pub(crate) fn resolve(value: &mut Value, values: &impl Fn(&str, Option<&str>) -> Option<String>) -> bool {
    match value {
        Value::String(text) => {
            let resolved = resolved(text, values);
            let is_resolved = resolved.is_some();
            *text = resolved.unwrap_or_default();
            is_resolved
        }
        Value::Array(elements) => resolve_all(elements, values),
        Value::Object(members) => resolve_all(members.values_mut(), values),
        Value::Null | Value::Bool(_) | Value::Number(_) => true,
    }
}

/// Resolves every part, even after a failure, so that no variable is left for `iam-rs` to interpret.
fn resolve_all<'v>(
    parts: impl IntoIterator<Item = &'v mut Value>,
    values: &impl Fn(&str, Option<&str>) -> Option<String>,
) -> bool {
    let mut is_resolved = true;
    for part in parts {
        is_resolved &= resolve(part, values);
    }
    is_resolved
}

fn resolved(text: &str, values: &impl Fn(&str, Option<&str>) -> Option<String>) -> Option<String> {
    let parts = parts(text).ok()?;
    let part = |part: &Part<'_>| match part {
        Part::Text(text) => Some((*text).to_owned()),
        Part::Variable { name, default } => values(name, *default),
    };
    parts.iter().map(part).collect()
}
