//! Checks that every value has the JSON type that its shape requires.

use serde_json::Value;

use super::path::Path;
use crate::schema::{Kind, Schema, ShapeId};
use crate::shape::Blob;

/// The first value with a wrong type. The message is ECS's, plus the path.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
#[error("{found} cannot be converted to {expected} (at '{path}')")]
pub struct TypeMismatch {
    /// The JSON token in AWS's notation, such as `STRING_VALUE`.
    found: &'static str,
    /// The expected type in AWS's notation, such as `Integer`.
    expected: &'static str,
    path: String,
}

/// Recursively checks `document` against `shape`.
///
/// # Errors
///
/// Returns the first value that has a wrong type.
pub fn check(schema: &Schema, shape: ShapeId, document: &Value) -> Result<(), TypeMismatch> {
    walk(schema, shape, document, &Path::ROOT)
}

fn walk(schema: &Schema, shape: ShapeId, value: &Value, path: &Path<'_>) -> Result<(), TypeMismatch> {
    if value.is_null() {
        return Ok(());
    }
    let mismatch = |expected| Err(TypeMismatch { found: token(value), expected, path: path.to_string() });
    let fits = |fits: bool, expected| if fits { Ok(()) } else { mismatch(expected) };
    match &schema.shape(shape).kind {
        Kind::Document => Ok(()),
        Kind::Structure { members } => {
            let Value::Object(object) = value else { return mismatch("Structure") };
            for (name, member) in members {
                if let Some(value) = object.get(name) {
                    walk(schema, member.shape, value, &path.name(name))?;
                }
            }
            Ok(())
        }
        Kind::List { member, .. } => {
            let Value::Array(elements) = value else { return mismatch("List") };
            let mut elements = elements.iter().enumerate();
            elements.try_for_each(|(index, element)| walk(schema, *member, element, &path.element(index)))
        }
        Kind::Map { value: inner, .. } => {
            let Value::Object(object) = value else { return mismatch("Map") };
            object.iter().try_for_each(|(key, value)| walk(schema, *inner, value, &path.name(key)))
        }
        Kind::String { .. } => fits(value.is_string(), "String"),
        Kind::Blob { .. } => fits(value.as_str().and_then(Blob::from_base64).is_some(), "Blob"),
        Kind::Integer { .. } => fits(value.as_i64().is_some_and(|n| i32::try_from(n).is_ok()), "Integer"),
        Kind::Long { .. } => fits(value.as_i64().is_some(), "Long"),
        Kind::Double { .. } => fits(value.is_number(), "Double"),
        Kind::Boolean => fits(value.is_boolean(), "Boolean"),
        Kind::Timestamp => fits(value.is_number(), "Date"),
    }
}

fn token(value: &Value) -> &'static str {
    match value {
        Value::Null => "VALUE_NULL",
        Value::Bool(true) => "TRUE_VALUE",
        Value::Bool(false) => "FALSE_VALUE",
        Value::Number(_) => "NUMBER_VALUE",
        Value::String(_) => "STRING_VALUE",
        Value::Array(_) => "START_ARRAY",
        Value::Object(_) => "START_OBJECT",
    }
}
