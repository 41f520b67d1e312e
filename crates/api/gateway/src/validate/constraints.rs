//! Does every value keep the limits of its shape? Assumes that [`super::types`] passed.

use std::fmt::Display;

use serde_json::Value;

use super::path::{Path, clip};
use crate::schema::{Bounds, Kind, Schema, ShapeId};

/// A message names at most this many violations: more help nobody, and the request decides how many there are.
const VIOLATIONS_SHOWN_MAX: usize = 10;
/// A value in a message is cut after this many bytes.
const VALUE_BYTES_MAX: usize = 256;

/// Checks `document` against `shape`, deeply. Returns AWS's text that names what is wrong, or nothing.
pub(crate) fn check(schema: &Schema, shape: ShapeId, document: &Value) -> Option<String> {
    let mut walk = Walk { schema, shown: Vec::new(), count: 0 };
    walk.value(shape, document, &Path::ROOT);
    let (count, plural) = (walk.count, if walk.count == 1 { "" } else { "s" });
    (count > 0).then(|| format!("{count} validation error{plural} detected: {}", walk.shown.join("; ")))
}

struct Walk<'a> {
    schema: &'a Schema,
    shown: Vec<String>,
    count: usize,
}

impl Walk<'_> {
    fn value(&mut self, shape: ShapeId, value: &Value, path: &Path<'_>) {
        let schema = self.schema;
        let sensitive = schema.shape(shape).sensitive;
        match (&schema.shape(shape).kind, value) {
            (Kind::Structure { members }, Value::Object(object)) => {
                for (name, member) in members {
                    let path = path.name(name);
                    match object.get(name).filter(|value| !value.is_null()) {
                        Some(value) => self.value(member.shape, value, &path),
                        None if member.required => self.null(&path),
                        None => {}
                    }
                }
            }
            (Kind::List { member, length }, Value::Array(elements)) => {
                self.length(elements.len(), *length, value, path, sensitive);
                for (index, element) in elements.iter().enumerate() {
                    let path = path.element(index);
                    if element.is_null() {
                        self.null(&path);
                    } else {
                        self.value(*member, element, &path);
                    }
                }
            }
            (Kind::Map { value: inner, length }, Value::Object(object)) => {
                self.length(object.len(), *length, value, path, sensitive);
                for (key, value) in object.iter().filter(|(_, value)| !value.is_null()) {
                    self.value(*inner, value, &path.name(key));
                }
            }
            (Kind::String { length, pattern, values }, Value::String(text)) => {
                self.length(text.chars().count(), *length, value, path, sensitive);
                if let Some(pattern) = pattern.as_ref().filter(|pattern| !pattern.whole.is_match(text)) {
                    let constraint = format!("satisfy regular expression pattern: {}", pattern.text);
                    self.violation(value, path, sensitive, &constraint);
                }
                if !values.is_empty() && !values.contains(text) {
                    let constraint = format!("satisfy enum value set: [{}]", values.join(", "));
                    self.violation(value, path, sensitive, &constraint);
                }
            }
            (Kind::Integer { range } | Kind::Long { range }, Value::Number(number)) => {
                if let Some(number) = number.as_i64() {
                    self.range(number, *range, value, path, sensitive);
                }
            }
            (Kind::Double { range }, Value::Number(number)) => {
                if let Some(number) = number.as_f64() {
                    self.range(number, *range, value, path, sensitive);
                }
            }
            _ => {}
        }
    }

    fn length(
        &mut self,
        length: usize,
        bounds: Bounds<u64>,
        value: &Value,
        path: &Path<'_>,
        sensitive: bool,
    ) {
        let length = length as u64;
        if let Some(min) = bounds.min.filter(|min| length < *min) {
            let constraint = format!("have length greater than or equal to {min}");
            self.violation(value, path, sensitive, &constraint);
        }
        if let Some(max) = bounds.max.filter(|max| length > *max) {
            self.violation(value, path, sensitive, &format!("have length less than or equal to {max}"));
        }
    }

    fn range<T>(&mut self, number: T, bounds: Bounds<T>, value: &Value, path: &Path<'_>, sensitive: bool)
    where
        T: PartialOrd + Copy + Display,
    {
        if let Some(min) = bounds.min.filter(|min| number < *min) {
            self.violation(value, path, sensitive, &format!("have value greater than or equal to {min}"));
        }
        if let Some(max) = bounds.max.filter(|max| number > *max) {
            self.violation(value, path, sensitive, &format!("have value less than or equal to {max}"));
        }
    }

    fn null(&mut self, path: &Path<'_>) {
        self.add(|| format!("Value null at '{path}' failed to satisfy constraint: Member must not be null"));
    }

    fn violation(&mut self, value: &Value, path: &Path<'_>, sensitive: bool, constraint: &str) {
        self.add(|| {
            let value = if sensitive { String::new() } else { format!(" '{}'", shown(value)) };
            format!("Value{value} at '{path}' failed to satisfy constraint: Member must {constraint}")
        });
    }

    fn add(&mut self, text: impl FnOnce() -> String) {
        self.count += 1;
        if self.shown.len() < VIOLATIONS_SHOWN_MAX {
            self.shown.push(text());
        }
    }
}

/// Scalars as they are; of lists and maps only that they are such, because their elements may be sensitive.
fn shown(value: &Value) -> String {
    match value {
        Value::String(text) => clip(text, VALUE_BYTES_MAX).to_owned(),
        Value::Array(elements) if elements.is_empty() => "[]".to_owned(),
        Value::Array(_) => "[...]".to_owned(),
        Value::Object(_) => "{...}".to_owned(),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
