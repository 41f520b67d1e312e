//! Does a response fit its shape? A typed client refuses one that does not, and takes a missing list for another thing than
//! an empty one.

use std::fmt;

use serde_json::Value;

use super::path::Path;
use crate::schema::{Kind, Schema, ShapeId};

/// The first thing in a response that a client would stumble over.
#[derive(Debug, Clone, PartialEq, Eq)]
pub(crate) struct Misfit {
    at: String,
    what: String,
}

impl fmt::Display for Misfit {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "The response does not fit its model: '{}' {}.", self.at, self.what)
    }
}

/// Whether the service always sends a member of a structure, by the names of both.
pub(crate) type AlwaysSent = fn(shape: &str, member: &str) -> bool;

/// Checks `document` against `shape`, deeply: no key that the model does not know, no value of another type, no word that is
/// not in its enumeration, and every key that the service always sends.
pub(crate) fn check(
    schema: &Schema,
    always: AlwaysSent,
    shape: ShapeId,
    document: &Value,
) -> Result<(), Misfit> {
    Walk { schema, always }.value(shape, document, &Path::ROOT)
}

struct Walk<'a> {
    schema: &'a Schema,
    always: AlwaysSent,
}

impl Walk<'_> {
    fn value(&self, shape: ShapeId, value: &Value, path: &Path<'_>) -> Result<(), Misfit> {
        let shape = self.schema.shape(shape);
        let misfit = |what: String| Err(Misfit { at: path.to_string(), what });
        let fits = |fits: bool| if fits { Ok(()) } else { misfit(format!("is no {}: {value}", shape.name)) };
        match (&shape.kind, value) {
            (Kind::Document, _) => Ok(()),
            (Kind::Structure { members }, Value::Object(object)) => {
                for (name, value) in object {
                    let Some(member) = members.get(name) else {
                        return misfit(format!("has '{name}', which {} has not", shape.name));
                    };
                    self.value(member.shape, value, &path.name(name))?;
                }
                let is_missing = |name: &&String| !object.contains_key(*name);
                let always = |name: &&String| members[*name].required || (self.always)(&shape.name, name);
                match members.keys().filter(is_missing).find(always) {
                    Some(name) => misfit(format!("lacks '{name}', which {} always has", shape.name)),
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
