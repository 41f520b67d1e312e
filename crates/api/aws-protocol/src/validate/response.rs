//! Checks a response against its shape. Typed clients reject a mismatch, and distinguish a missing list from
//! an empty one.

use std::fmt;

use serde_json::Value;

use super::path::Path;
use crate::schema::{Kind, Schema, ShapeId};

/// The first mismatch between a response and its shape.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct ResponseMismatch {
    path: String,
    problem: String,
}

impl fmt::Display for ResponseMismatch {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "The response does not match its model: '{}' {}.", self.path, self.problem)
    }
}

/// Returns whether the service always sends a given member of a given structure.
pub type AlwaysSent = fn(shape: &str, member: &str) -> bool;

/// Recursively checks that `document` has no unknown keys, wrong types or invalid enum values, and has every
/// member that the service always sends.
///
/// # Errors
///
/// Returns the first mismatch.
pub fn check(
    schema: &Schema,
    is_always_sent: AlwaysSent,
    shape: ShapeId,
    document: &Value,
) -> Result<(), ResponseMismatch> {
    Walk { schema, is_always_sent }.value(shape, document, &Path::ROOT)
}

struct Walk<'a> {
    schema: &'a Schema,
    is_always_sent: AlwaysSent,
}

impl Walk<'_> {
    fn value(&self, shape: ShapeId, value: &Value, path: &Path<'_>) -> Result<(), ResponseMismatch> {
        let shape = self.schema.shape(shape);
        let mismatch = |problem: String| Err(ResponseMismatch { path: path.to_string(), problem });
        let fits = |fits: bool| {
            if fits { Ok(()) } else { mismatch(format!("is not a valid {}", shape.name)) }
        };
        match (&shape.kind, value) {
            (Kind::Document, _) => Ok(()),
            (Kind::Structure { members }, Value::Object(object)) => {
                for (name, value) in object {
                    let Some(member) = members.get(name) else {
                        return mismatch(format!("has '{name}', which is not a member of {}", shape.name));
                    };
                    self.value(member.shape, value, &path.name(name))?;
                }
                let is_missing = |name: &&String| !object.contains_key(*name);
                let is_always_sent =
                    |name: &&String| members[*name].required || (self.is_always_sent)(&shape.name, name);
                match members.keys().filter(is_missing).find(is_always_sent) {
                    Some(name) => mismatch(format!("lacks '{name}', which {} always has", shape.name)),
                    None => Ok(()),
                }
            }
            (Kind::List { member, .. }, Value::Array(elements)) => {
                let mut elements = elements.iter().enumerate();
                elements.try_for_each(|(index, element)| self.value(*member, element, &path.element(index)))
            }
            (Kind::Map { value: inner, .. }, Value::Object(object)) => {
                object.iter().try_for_each(|(key, value)| self.value(*inner, value, &path.name(key)))
            }
            (Kind::String { values, .. }, Value::String(text)) => {
                fits(values.is_empty() || values.contains(text))
            }
            (Kind::Integer { .. }, value) => fits(value.as_i64().is_some_and(|n| i32::try_from(n).is_ok())),
            (Kind::Long { .. }, value) => fits(value.as_i64().is_some()),
            (Kind::Double { .. } | Kind::Timestamp, value) => fits(value.is_number()),
            (Kind::Blob { .. }, value) => fits(value.is_string()),
            (Kind::Boolean, value) => fits(value.is_boolean()),
            (
                Kind::Structure { .. } | Kind::List { .. } | Kind::Map { .. } | Kind::String { .. },
                Value::Null
                | Value::Bool(_)
                | Value::Number(_)
                | Value::String(_)
                | Value::Array(_)
                | Value::Object(_),
            ) => fits(false),
        }
    }
}
