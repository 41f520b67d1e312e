//! The merged and interpolated YAML document of a project, in which every value knows its file and line.

mod deserialize;
pub(crate) mod dotenv;
pub(crate) mod file;
mod interpolate;
pub(crate) mod load;
mod merge;
mod yaml;

use crate::diagnostic::{Location, Report};
use std::collections::BTreeMap;

/// Environment variables by name.
pub(crate) type Variables = BTreeMap<String, String>;

/// A YAML value. Translations remove the keys that they handle, so the remaining keys are the unsupported ones.
#[derive(Debug, Clone)]
pub(crate) struct Node {
    pub(crate) value: Value,
    /// The line of the value's key, if it has one.
    pub(crate) location: Location,
    /// The path of the value's key, such as `services.web.image`.
    pub(crate) key: String,
    tag: Option<Tag>,
}

#[derive(Debug, Clone)]
pub(crate) enum Value {
    Null,
    /// Numbers and booleans keep their text, because interpolation can produce any of them from a string.
    Scalar(String),
    List(Vec<Node>),
    Map(Vec<(String, Node)>),
}

/// The YAML tags that control merging.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Tag {
    Reset,
    Override,
}

impl Node {
    /// Returns a node at the same location.
    pub(crate) fn with(&self, value: Value) -> Self {
        Self { value, location: self.location.clone(), key: self.key.clone(), tag: None }
    }

    pub(crate) fn as_str(&self) -> Option<&str> {
        if let Value::Scalar(text) = &self.value { Some(text) } else { None }
    }

    pub(crate) const fn is_map(&self) -> bool {
        matches!(self.value, Value::Map(_))
    }

    pub(crate) const fn is_null(&self) -> bool {
        matches!(self.value, Value::Null)
    }

    pub(crate) fn entries(&self) -> &[(String, Self)] {
        if let Value::Map(entries) = &self.value { entries } else { &[] }
    }

    fn entries_mut(&mut self) -> &mut [(String, Self)] {
        if let Value::Map(entries) = &mut self.value { entries } else { &mut [] }
    }

    pub(crate) fn get(&self, key: &str) -> Option<&Self> {
        self.entries().iter().find(|(name, _)| name == key).map(|(_, child)| child)
    }

    fn get_mut(&mut self, key: &str) -> Option<&mut Self> {
        self.entries_mut().iter_mut().find(|(name, _)| name == key).map(|(_, child)| child)
    }

    /// Returns the child to blame for a problem with `key`, or else this node.
    pub(crate) fn at(&self, key: &str) -> &Self {
        self.get(key).unwrap_or(self)
    }

    /// Removes a key, and returns its value unless that is null.
    pub(crate) fn take(&mut self, key: &str) -> Option<Self> {
        let Value::Map(entries) = &mut self.value else { return None };
        let (_, child) = entries.remove(entries.iter().position(|(name, _)| name == key)?);
        (!child.is_null()).then_some(child)
    }

    /// Removes a key, and returns its value or else an empty mapping.
    pub(crate) fn take_map(&mut self, key: &str) -> Self {
        self.take(key).unwrap_or_else(|| self.with(Value::Map(Vec::new())))
    }

    /// Removes a key, and returns the items of its list. A single value counts as a list of one.
    pub(crate) fn take_list(&mut self, key: &str) -> Vec<Self> {
        match self.take(key) {
            Some(Self { value: Value::List(items), .. }) => items,
            other => other.into_iter().collect(),
        }
    }

    pub(crate) fn into_entries(self, report: &mut Report) -> Vec<(String, Self)> {
        match self.value {
            Value::Map(entries) => entries,
            Value::Null => Vec::new(),
            Value::Scalar(_) | Value::List(_) => report.fail(&self, "expected a mapping").unwrap_or_default(),
        }
    }

    /// Returns the entries of a mapping of scalars. A null value becomes an empty string.
    pub(crate) fn into_strings(self, report: &mut Report) -> BTreeMap<String, String> {
        let entries = self.into_entries(report).into_iter();
        entries
            .filter_map(|(name, it)| Some((name, it.parse::<Option<_>>(report)?.unwrap_or_default())))
            .collect()
    }

    /// Sets the key paths of this node and its descendants.
    fn set_keys(&mut self, key: &str) {
        key.clone_into(&mut self.key);
        match &mut self.value {
            Value::List(items) => items.iter_mut().for_each(|item| item.set_keys(key)),
            Value::Map(entries) => {
                let separator = if key.is_empty() { "" } else { "." };
                for (name, child) in entries {
                    child.set_keys(&format!("{key}{separator}{name:.100}"));
                }
            }
            Value::Null | Value::Scalar(_) => {}
        }
    }
}
