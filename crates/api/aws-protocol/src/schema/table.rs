//! Parses a reduced table, whose format `barque-shapegen` defines.

use std::collections::{BTreeMap, HashMap};
use std::sync::OnceLock;

use serde::Deserialize;

use super::{
    Bounds, Definitions, Kind, Location, Member, OperationSchema, Pattern, Route, Schema, SchemaError, Shape,
    ShapeId,
};

/// Returns a schema without its definitions.
pub(super) fn parse_head(text: &str) -> Result<Schema, SchemaError> {
    let Head { signing_name, version, protocols, target_prefix, xml_namespace } = serde_json::from_str(text)?;
    let table = "";
    let definitions = OnceLock::new();
    Ok(Schema { signing_name, version, protocols, target_prefix, xml_namespace, table, definitions })
}

pub(super) fn parse_definitions(text: &str) -> Result<Definitions, SchemaError> {
    let table: Table = serde_json::from_str(text)?;
    let ids: HashMap<&str, ShapeId> =
        table.shapes.keys().enumerate().map(|(index, name)| (name.as_str(), ShapeId(index))).collect();
    let shapes =
        table.shapes.iter().map(|(name, shape)| resolve(name, shape, &ids)).collect::<Result<_, _>>()?;
    let mut operations = BTreeMap::new();
    for (name, operation) in table.operations {
        let input = operation.input.as_deref().map(|input| find(&ids, input)).transpose()?;
        let output = operation.output.as_deref().map(|output| find(&ids, output)).transpose()?;
        operations
            .insert(name, OperationSchema { input, output, errors: operation.errors, route: operation.http });
    }
    let error_codes =
        table.shapes.iter().filter_map(|(name, shape)| Some((name.clone(), shape.code.clone()?))).collect();
    Ok(Definitions { operations, shapes, error_codes })
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Head {
    signing_name: String,
    version: String,
    protocols: Vec<String>,
    #[serde(default)]
    target_prefix: String,
    #[serde(default)]
    xml_namespace: String,
}

#[derive(Deserialize)]
struct Table {
    operations: BTreeMap<String, TableOperation>,
    shapes: BTreeMap<String, TableShape>,
}

#[derive(Deserialize)]
struct TableOperation {
    input: Option<String>,
    output: Option<String>,
    #[serde(default)]
    errors: Vec<String>,
    http: Option<Route>,
}

#[derive(Deserialize)]
struct TableShape {
    #[serde(rename = "type")]
    kind: TableKind,
    #[serde(default)]
    members: BTreeMap<String, String>,
    #[serde(default)]
    required: Vec<String>,
    #[serde(default, rename = "xmlNames")]
    xml_names: BTreeMap<String, String>,
    #[serde(default, rename = "queryNames")]
    query_names: BTreeMap<String, String>,
    #[serde(default)]
    flattened: Vec<String>,
    member: Option<String>,
    key: Option<String>,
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
    #[serde(default)]
    union: bool,
    #[serde(default)]
    locations: BTreeMap<String, Location>,
    payload: Option<String>,
    code: Option<String>,
}

#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum TableKind {
    Structure,
    List,
    Map,
    String,
    Blob,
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
    let xml_name = |part: &str| shape.xml_names.get(part).map_or(part, String::as_str).to_owned();
    let kind = match shape.kind {
        TableKind::Structure if shape.document => Kind::Document,
        TableKind::Structure => Kind::Structure { members: members(shape, ids)? },
        TableKind::List => Kind::List {
            member: part(&shape.member, "member")?,
            length,
            xml_name: shape.xml_names.get("member").cloned(),
        },
        TableKind::Map => Kind::Map {
            key: part(&shape.key, "key")?,
            value: part(&shape.value, "value")?,
            length,
            xml_names: (xml_name("key"), xml_name("value")),
        },
        TableKind::String => Kind::String {
            length,
            pattern: shape.pattern.clone().map(|text| Pattern { text, compiled: OnceLock::new() }),
            values: shape.values.clone(),
        },
        TableKind::Blob => Kind::Blob { length },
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
    Ok(Shape { name: name.to_owned(), kind, sensitive: shape.sensitive, is_union: shape.union })
}

fn members(
    shape: &TableShape,
    ids: &HashMap<&str, ShapeId>,
) -> Result<BTreeMap<String, Member>, SchemaError> {
    let member = |(wire, target): (&String, &String)| {
        let in_body = if shape.payload.as_ref() == Some(wire) { Location::Payload } else { Location::Body };
        Ok((
            wire.clone(),
            Member {
                shape: find(ids, target)?,
                required: shape.required.contains(wire),
                location: shape.locations.get(wire).copied().unwrap_or(in_body),
                xml_name: shape.xml_names.get(wire).cloned(),
                query_name: shape.query_names.get(wire).cloned(),
                is_flattened: shape.flattened.contains(wire),
            },
        ))
    };
    shape.members.iter().map(member).collect()
}
