//! Rejects requests that set a field that this server does not support.
//!
//! Each operation lists its supported fields as dotted paths in which lists and maps are transparent, such as
//! `containerDefinitions.image`. A listed path covers everything below it. A path that ends in `=VALUE`
//! accepts only that value, as in `deploymentController.type=ECS`.
//!
//! Any other schema field that is set is rejected by name, because ignoring it would mislead the caller.
//! `null`, `false`, and empty lists, maps and structures count as unset, because clients send them for fields
//! that the user omitted.

use serde_json::Value;

use super::path::Path;
use crate::schema::{Kind, Schema, ShapeId};

/// A field that is set but not supported by the operation.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum UnsupportedField {
    /// No value of the field at this path is supported.
    #[error("The field '{0}' is not supported by this server yet. Omit it.")]
    Field(String),
    /// The field is supported only with the `accepted` values.
    #[error("The field '{path}' does not support the value {value}. Specify {}.", alternatives(.accepted))]
    Value { path: String, value: String, accepted: Vec<String> },
}

fn alternatives(values: &[String]) -> String {
    let names = values.iter().map(|value| if value.is_empty() { "an empty string" } else { value });
    names.collect::<Vec<_>>().join(" or ")
}

/// Checks the input `document` against the paths in `supported`.
///
/// # Errors
///
/// Returns the first field that is set but not supported.
pub fn check(
    schema: &Schema,
    shape: ShapeId,
    document: &Value,
    supported: &[&str],
) -> Result<(), UnsupportedField> {
    walk(schema, shape, document, &Path::ROOT, supported.to_vec())
}

/// Checks `value` recursively. `supported` holds the remaining suffixes of the supported paths.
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
                let Some(value) = object.get(name).filter(|value| is_set(value)) else { continue };
                let below: Vec<&str> = supported.iter().filter_map(|path| step(path, name)).collect();
                if below.iter().any(|rest| {
                    rest.is_empty() || rest.strip_prefix('=').is_some_and(|v| equals_literal(value, v))
                }) {
                    continue;
                }
                let path = path.name(name);
                if below.is_empty() {
                    return Err(UnsupportedField::Field(path.to_string()));
                }
                let accepted = below.iter().map(|rest| rest.strip_prefix('=').map(str::to_owned));
                if let Some(accepted) = accepted.collect() {
                    let value = value.as_str().map_or_else(|| value.to_string(), |text| format!("'{text}'"));
                    return Err(UnsupportedField::Value { path: path.to_string(), value, accepted });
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

/// Strips the leading component `name` from `path`. The result is empty if the path ends there, or `=VALUE`
/// if it ends in a single accepted value.
fn step<'a>(path: &'a str, name: &str) -> Option<&'a str> {
    let rest = path.strip_prefix(name)?;
    if rest.is_empty() || rest.starts_with('=') { Some(rest) } else { rest.strip_prefix('.') }
}

fn equals_literal(value: &Value, expected: &str) -> bool {
    match value {
        Value::String(text) => text == expected,
        Value::Number(number) => number.as_i64().is_some_and(|number| expected.parse() == Ok(number)),
        Value::Null | Value::Bool(_) | Value::Array(_) | Value::Object(_) => false,
    }
}

fn is_set(value: &Value) -> bool {
    match value {
        Value::Null | Value::Bool(false) => false,
        Value::Array(elements) => !elements.is_empty(),
        Value::Object(object) => object.values().any(is_set),
        Value::Bool(true) | Value::Number(_) | Value::String(_) => true,
    }
}

/// Returns the paths of the members of `document` that are not in the schema, such as those of a newer model.
pub fn unknown_members(schema: &Schema, shape: ShapeId, document: &Value) -> Vec<String> {
    let mut found = Vec::new();
    collect_unknown(schema, shape, document, &Path::ROOT, &mut found);
    found
}

fn collect_unknown(schema: &Schema, shape: ShapeId, value: &Value, path: &Path<'_>, found: &mut Vec<String>) {
    match (&schema.shape(shape).kind, value) {
        (Kind::Structure { members }, Value::Object(object)) => {
            for (name, value) in object.iter().filter(|(_, value)| !value.is_null()) {
                match members.get(name) {
                    Some(member) => collect_unknown(schema, member.shape, value, &path.name(name), found),
                    None => found.push(path.name(name).to_string()),
                }
            }
        }
        (Kind::List { member, .. }, Value::Array(elements)) => {
            for (index, element) in elements.iter().enumerate() {
                collect_unknown(schema, *member, element, &path.element(index), found);
            }
        }
        (Kind::Map { value: inner, .. }, Value::Object(object)) => {
            object
                .iter()
                .for_each(|(key, value)| collect_unknown(schema, *inner, value, &path.name(key), found));
        }
        _ => {}
    }
}

/// Returns the paths in `supported` that do not exist in the schema, which tests treat as mistakes.
pub fn unknown_paths(schema: &Schema, shape: ShapeId, supported: &[&str]) -> Vec<String> {
    let known = |path: &str| {
        let names = path.split_once('=').map_or(path, |(names, _)| names);
        names.split('.').try_fold(shape, |mut current, name| {
            loop {
                match &schema.shape(current).kind {
                    Kind::List { member, .. } => current = *member,
                    Kind::Map { value, .. } => current = *value,
                    Kind::Structure { members } => return members.get(name).map(|member| member.shape),
                    Kind::Document
                    | Kind::String { .. }
                    | Kind::Blob { .. }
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

/// Returns the outermost fields below `shape` that `supported` does not cover, for the table of operations.
/// Fields restricted to certain values are shown as `NAME=VALUE` or `NAME=VALUE/OTHER`.
pub fn missing_paths(schema: &Schema, shape: ShapeId, supported: &[&str]) -> Vec<String> {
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
        | Kind::Blob { .. }
        | Kind::Integer { .. }
        | Kind::Long { .. }
        | Kind::Double { .. }
        | Kind::Boolean
        | Kind::Timestamp => Vec::new(),
    }
}
