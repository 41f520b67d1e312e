//! A service's reduced table, resolved for walking: what [`crate::validate`] checks requests and responses against.
//!
//! The tables are in `model/`, made by `barque-shapegen`; they are part of the binary, so that a table that does not
//! load is a defect of the build (a test loads them all) and not of a machine.

use std::collections::{BTreeMap, HashMap};

use regex::Regex;
use serde::Deserialize;

/// Index of a shape in its schema.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) struct ShapeId(usize);

/// What a service's operations accept.
pub(crate) struct Schema {
    target_prefix: String,
    operations: BTreeMap<String, OperationSchema>,
    shapes: Vec<Shape>,
}

/// One operation of the service, served or not.
pub(crate) struct OperationSchema {
    /// The input, when the operation is served.
    pub(crate) input: Option<ShapeId>,
    /// The output, when the operation is served.
    pub(crate) output: Option<ShapeId>,
    /// The errors it declares.
    pub(crate) errors: Vec<String>,
}

/// One shape.
pub(crate) struct Shape {
    /// `Cluster`.
    pub(crate) name: String,
    pub(crate) kind: Kind,
    /// The value must not appear in a message.
    pub(crate) sensitive: bool,
}

/// What a value must be.
pub(crate) enum Kind {
    Structure { members: BTreeMap<String, Member> },
    Document,
    List { member: ShapeId, length: Bounds<u64> },
    Map { value: ShapeId, length: Bounds<u64> },
    String { length: Bounds<u64>, pattern: Option<Pattern>, values: Vec<String> },
    Integer { range: Bounds<i64> },
    Long { range: Bounds<i64> },
    Double { range: Bounds<f64> },
    Boolean,
    Timestamp,
}

/// One member of a structure.
pub(crate) struct Member {
    pub(crate) shape: ShapeId,
    pub(crate) required: bool,
}

/// Inclusive bounds; none on a side means no bound there.
#[derive(Debug, Clone, Copy)]
pub(crate) struct Bounds<T> {
    pub(crate) min: Option<T>,
    pub(crate) max: Option<T>,
}

/// An expression that a whole string must match.
pub(crate) struct Pattern {
    /// As the model writes it, for messages.
    pub(crate) text: String,
    /// The same, anchored.
    pub(crate) whole: Regex,
}

/// Why a table does not load.
#[derive(Debug, thiserror::Error)]
pub(crate) enum SchemaError {
    #[error("not a reduced table: {0}")]
    Json(#[from] serde_json::Error),
    #[error("shape {0} is not in the table")]
    UnknownShape(String),
    #[error("shape {shape} lacks its {part}")]
    Incomplete { shape: String, part: &'static str },
    #[error("pattern of shape {shape}: {source}")]
    Pattern { shape: String, source: Box<regex::Error> },
}

impl Schema {
    /// Resolves a reduced table.
    pub(crate) fn from_table(text: &str) -> Result<Self, SchemaError> {
        let table: Table = serde_json::from_str(text)?;
        let ids: HashMap<&str, ShapeId> =
            table.shapes.keys().enumerate().map(|(at, name)| (name.as_str(), ShapeId(at))).collect();
        let shapes =
            table.shapes.iter().map(|(name, shape)| resolve(name, shape, &ids)).collect::<Result<_, _>>()?;
        let mut operations = BTreeMap::new();
        for (name, operation) in table.operations {
            let input = operation.input.as_deref().map(|input| find(&ids, input)).transpose()?;
            let output = operation.output.as_deref().map(|output| find(&ids, output)).transpose()?;
            operations.insert(name, OperationSchema { input, output, errors: operation.errors });
        }
        Ok(Self { target_prefix: table.target_prefix, operations, shapes })
    }

    /// What comes before the dot in `X-Amz-Target`.
    pub(crate) fn target_prefix(&self) -> &str {
        &self.target_prefix
    }

    /// The operation of this name, if the service has it.
    pub(crate) fn operation(&self, name: &str) -> Option<&OperationSchema> {
        self.operations.get(name)
    }

    /// The names of every operation, served or not.
    #[cfg(test)]
    pub(crate) fn operation_names(&self) -> impl Iterator<Item = &str> {
        self.operations.keys().map(String::as_str)
    }

    pub(crate) fn shape(&self, id: ShapeId) -> &Shape {
        &self.shapes[id.0]
    }
}

#[derive(Deserialize)]
struct Table {
    #[serde(rename = "targetPrefix")]
    target_prefix: String,
    operations: BTreeMap<String, TableOperation>,
    shapes: BTreeMap<String, TableShape>,
}

#[derive(Deserialize)]
struct TableOperation {
    input: Option<String>,
    output: Option<String>,
    errors: Vec<String>,
}

#[derive(Deserialize)]
struct TableShape {
    #[serde(rename = "type")]
    kind: TableKind,
    #[serde(default)]
    members: BTreeMap<String, String>,
    #[serde(default)]
    required: Vec<String>,
    member: Option<String>,
    value: Option<String>,
    min: Option<serde_json::Number>,
    max: Option<serde_json::Number>,
    pattern: Option<String>,
    #[serde(default, rename = "enum")]
    values: Vec<String>,
    #[serde(default)]
    sensitive: bool,
    #[serde(default)]
    document: bool,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum TableKind {
    Structure,
    List,
    Map,
    String,
    Integer,
    Long,
    Double,
    Boolean,
    Timestamp,
}

fn find(ids: &HashMap<&str, ShapeId>, name: &str) -> Result<ShapeId, SchemaError> {
    ids.get(name).copied().ok_or_else(|| SchemaError::UnknownShape(name.to_owned()))
}

fn resolve(name: &str, shape: &TableShape, ids: &HashMap<&str, ShapeId>) -> Result<Shape, SchemaError> {
    let part = |target: &Option<String>, part| {
        let target = target.as_deref();
        find(ids, target.ok_or_else(|| SchemaError::Incomplete { shape: name.to_owned(), part })?)
    };
    let length = Bounds {
        min: shape.min.as_ref().and_then(serde_json::Number::as_u64),
        max: shape.max.as_ref().and_then(serde_json::Number::as_u64),
    };
    let range = Bounds {
        min: shape.min.as_ref().and_then(serde_json::Number::as_i64),
        max: shape.max.as_ref().and_then(serde_json::Number::as_i64),
    };
    let kind = match shape.kind {
        TableKind::Structure if shape.document => Kind::Document,
        TableKind::Structure => Kind::Structure { members: members(shape, ids)? },
        TableKind::List => Kind::List { member: part(&shape.member, "member")?, length },
        TableKind::Map => Kind::Map { value: part(&shape.value, "value")?, length },
        TableKind::String => Kind::String {
            length,
            pattern: shape.pattern.as_deref().map(|text| pattern(name, text)).transpose()?,
            values: shape.values.clone(),
        },
        TableKind::Integer => Kind::Integer { range },
        TableKind::Long => Kind::Long { range },
        TableKind::Double => Kind::Double {
            range: Bounds {
                min: shape.min.as_ref().and_then(serde_json::Number::as_f64),
                max: shape.max.as_ref().and_then(serde_json::Number::as_f64),
            },
        },
        TableKind::Boolean => Kind::Boolean,
        TableKind::Timestamp => Kind::Timestamp,
    };
    Ok(Shape { name: name.to_owned(), kind, sensitive: shape.sensitive })
}

fn members(
    shape: &TableShape,
    ids: &HashMap<&str, ShapeId>,
) -> Result<BTreeMap<String, Member>, SchemaError> {
    let member = |(wire, target): (&String, &String)| {
        Ok((wire.clone(), Member { shape: find(ids, target)?, required: shape.required.contains(wire) }))
    };
    shape.members.iter().map(member).collect()
}

fn pattern(shape: &str, text: &str) -> Result<Pattern, SchemaError> {
    let failed = |source| SchemaError::Pattern { shape: shape.to_owned(), source: Box::new(source) };
    let whole = Regex::new(&format!("^(?:{text})$")).map_err(failed)?;
    Ok(Pattern { text: text.to_owned(), whole })
}
