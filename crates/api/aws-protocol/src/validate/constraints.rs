//! Checks values against the constraints of their shapes. Assumes that [`super::types`] has passed.

use std::fmt::Display;

use serde_json::Value;

use super::path::{Path, truncate};
use crate::schema::{Bounds, Kind, Schema, ShapeId};
use crate::shape::Blob;

/// Maximum violations listed in a message. The request controls how many there are.
const VIOLATIONS_SHOWN_MAX: usize = 10;
/// Values in a message are truncated to this many bytes.
const VALUE_BYTES_MAX: usize = 256;
/// Enums for which ECS accepts any string. Published task definitions contain protocols such as `TCP`.
const OPEN_ENUMS: [&str; 1] = ["TransportProtocol"];

/// Recursively checks `document` against `shape`. Returns AWS's validation message if there are violations.
pub fn check(schema: &Schema, shape: ShapeId, document: &Value) -> Option<String> {
    let mut walk = Walk { schema, messages: Vec::new(), count: 0 };
    walk.value(shape, document, &Path::ROOT, false);
    let count = walk.count;
    let plural = if walk.count == 1 { "" } else { "s" };
    (count > 0).then(|| format!("{count} validation error{plural} detected: {}", walk.messages.join("; ")))
}

struct Walk<'a> {
    schema: &'a Schema,
    messages: Vec<String>,
    count: usize,
}

impl Walk<'_> {
    /// Checks a value. Everything inside a sensitive value is `sensitive` too, including the keys of a map.
    fn value(&mut self, shape: ShapeId, value: &Value, path: &Path<'_>, sensitive: bool) {
        let schema = self.schema;
        let sensitive = sensitive || schema.shape(shape).sensitive;
        match (&schema.shape(shape).kind, value) {
            (Kind::Structure { members }, Value::Object(object)) => {
                if schema.shape(shape).is_union && object.values().filter(|v| !v.is_null()).count() > 1 {
                    self.violation(value, path, sensitive, "set exactly one member of the union");
                }
                for (name, member) in members {
                    let path = path.name(name);
                    match object.get(name).filter(|value| !value.is_null()) {
                        Some(value) => self.value(member.shape, value, &path, sensitive),
                        None if member.required => self.null(&path),
                        None => {}
                    }
                }
            }
            (Kind::List { member, length, .. }, Value::Array(elements)) => {
                self.length(elements.len(), *length, value, path, sensitive);
                for (index, element) in elements.iter().enumerate() {
                    let path = path.element(index);
                    if element.is_null() {
                        self.null(&path);
                    } else {
                        self.value(*member, element, &path, sensitive);
                    }
                }
            }
            (Kind::Map { key: key_shape, value: inner, length, .. }, Value::Object(object)) => {
                self.length(object.len(), *length, value, path, sensitive);
                for (key, value) in object.iter().filter(|(_, value)| !value.is_null()) {
                    self.value(*key_shape, &key.as_str().into(), path, sensitive);
                    self.value(*inner, value, &path.name(if sensitive { "value" } else { key }), sensitive);
                }
            }
            (Kind::String { length, pattern, values }, Value::String(text)) => {
                self.length(text.chars().count(), *length, value, path, sensitive);
                if let Some(pattern) = pattern.as_ref().filter(|pattern| !pattern.is_match(text)) {
                    let constraint = format!("satisfy regular expression pattern: {}", pattern.text);
                    self.violation(value, path, sensitive, &constraint);
                }
                let is_open = OPEN_ENUMS.contains(&schema.shape(shape).name.as_str());
                if !values.is_empty() && !values.contains(text) && !is_open {
                    let constraint = format!("satisfy enum value set: [{}]", values.join(", "));
                    self.violation(value, path, sensitive, &constraint);
                }
            }
            (Kind::Blob { length }, Value::String(text)) => {
                let size = Blob::from_base64(text).map_or(0, |blob| blob.0.len());
                self.length(size, *length, value, path, true);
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
            let value = if sensitive { String::new() } else { format!(" '{}'", display_value(value)) };
            format!("Value{value} at '{path}' failed to satisfy constraint: Member must {constraint}")
        });
    }

    fn add(&mut self, text: impl FnOnce() -> String) {
        self.count += 1;
        if self.messages.len() < VIOLATIONS_SHOWN_MAX {
            self.messages.push(text());
        }
    }
}

/// Formats a value for a message. The contents of lists and maps are elided because they may be sensitive.
fn display_value(value: &Value) -> String {
    match value {
        Value::String(text) => truncate(text, VALUE_BYTES_MAX).to_owned(),
        Value::Array(elements) if elements.is_empty() => "[]".to_owned(),
        Value::Array(_) => "[...]".to_owned(),
        Value::Object(_) => "{...}".to_owned(),
        Value::Null | Value::Bool(_) | Value::Number(_) => value.to_string(),
    }
}
