//! Does this server act on every field that the request sets?
//!
//! Each operation lists the fields it acts on as dotted paths, lists and maps being transparent:
//! `containerDefinitions.image`. A listed path covers all that is below it. Any other field of the schema that is set is
//! refused by name: a server that drops a wish in silence lies to its caller. Values that wish for nothing pass: `null`,
//! `false`, and empty lists, maps and structures, because clients send those for what the user never wrote. A path that
//! ends in `=VALUE` accepts this one value, the one that is so anyway: `deploymentController.type=ECS`.

use serde_json::Value;

use super::path::Path;
use crate::schema::{Kind, Schema, ShapeId};

/// A field that is set and that the operation does not act on, as a path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("The field '{0}' is not supported by this server yet. Leave it out.")]
pub(crate) struct UnsupportedField(String);

/// Checks the input `document` against the paths in `supported`.
pub(crate) fn check(
    schema: &Schema,
    shape: ShapeId,
    document: &Value,
    supported: &[&str],
) -> Result<(), UnsupportedField> {
    walk(schema, shape, document, &Path::ROOT, supported.to_vec())
}

/// `supported` holds what remains of the paths from here on.
fn walk(
    schema: &Schema,
    shape: ShapeId,
    value: &Value,
    path: &Path<'_>,
    supported: Vec<&str>,
) -> Result<(), UnsupportedField> {
    match (&schema.shape(shape).kind, value) {
        (Kind::Structure { members }, Value::Object(object)) => {
            for (name, member) in members {
                let Some(value) = object.get(name).filter(|value| wishes(value)) else { continue };
                let below: Vec<&str> = supported.iter().filter_map(|path| step(path, name)).collect();
                if below
                    .iter()
                    .any(|rest| rest.is_empty() || rest.strip_prefix('=').is_some_and(|v| is(value, v)))
                {
                    continue;
                }
                let path = path.name(name);
                if below.iter().all(|rest| rest.starts_with('=')) {
                    return Err(UnsupportedField(path.to_string()));
                }
                walk(schema, member.shape, value, &path, below)?;
            }
            Ok(())
        }
        (Kind::List { member, .. }, Value::Array(elements)) => {
            let mut elements = elements.iter().enumerate();
            elements.try_for_each(|(index, element)| {
                walk(schema, *member, element, &path.element(index), supported.clone())
            })
        }
        (Kind::Map { value: inner, .. }, Value::Object(object)) => object
            .iter()
            .try_for_each(|(key, value)| walk(schema, *inner, value, &path.name(key), supported.clone())),
        _ => Ok(()),
    }
}

/// What is left of `path` after the step `name`: nothing when that was its end, `=VALUE` when it ends in one value.
fn step<'a>(path: &'a str, name: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(name)?;
    if rest.is_empty() || rest.starts_with('=') { Some(rest) } else { rest.strip_prefix('.') }
}

fn is(value: &Value, expected: &str) -> bool {
    match value {
        Value::String(text) => text == expected,
        Value::Number(number) => number.as_i64().is_some_and(|number| expected.parse() == Ok(number)),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => false,
    }
}

fn wishes(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Array(elements) => !elements.is_empty(),
        Value::Object(object) => object.values().any(wishes),
        Value::Bool(true) | Value::Number(_) | Value::String(_) => true,
    }
}

/// Every path in `supported` that leads nowhere in the schema: a listing mistake, for tests.
#[cfg(test)]
pub(crate) fn unknown_paths(schema: &Schema, shape: ShapeId, supported: &[&str]) -> Vec<String> {
    let known = |path: &str| {
        let names = path.split_once('=').map_or(path, |(names, _)| names);
        names.split('.').try_fold(shape, |mut at, name| {
            loop {
                match &schema.shape(at).kind {
                    Kind::List { member, .. } => at = *member,
                    Kind::Map { value, .. } => at = *value,
                    Kind::Structure { members } => return members.get(name).map(|member| member.shape),
                    Kind::Document
                    | Kind::String { .. }
                    | Kind::Integer { .. }
                    | Kind::Long { .. }
                    | Kind::Double { .. }
                    | Kind::Boolean
                    | Kind::Timestamp => return None,
                }
            }
        })
    };
    supported.iter().filter(|path| known(path).is_none()).map(|path| (*path).to_owned()).collect()
}

/// Every field below `shape` that no path in `supported` covers, the outermost only; `NAME=VALUE` where one value is accepted, or
/// `NAME=VALUE/OTHER`: for the table of what works.
#[cfg(test)]
pub(crate) fn missing_paths(schema: &Schema, shape: ShapeId, supported: &[&str]) -> Vec<String> {
    match &schema.shape(shape).kind {
        Kind::List { member, .. } => missing_paths(schema, *member, supported),
        Kind::Map { value, .. } => missing_paths(schema, *value, supported),
        Kind::Structure { members } => members
            .iter()
            .flat_map(|(name, member)| {
                let below: Vec<&str> = supported.iter().filter_map(|path| step(path, name)).collect();
                if below.contains(&"") {
                    return Vec::new();
                }
                if below.iter().all(|rest| rest.starts_with('=')) {
                    let accepted: Vec<&str> =
                        below.iter().filter_map(|rest| rest.strip_prefix('=')).collect();
                    let equals = if accepted.is_empty() { "" } else { "=" };
                    return vec![format!("{name}{equals}{}", accepted.join("/"))];
                }
                let inner = missing_paths(schema, member.shape, &below);
                inner.into_iter().map(|path| format!("{name}.{path}")).collect()
            })
            .collect(),
        Kind::Document
        | Kind::String { .. }
        | Kind::Integer { .. }
        | Kind::Long { .. }
        | Kind::Double { .. }
        | Kind::Boolean
        | Kind::Timestamp => Vec::new(),
    }
}
