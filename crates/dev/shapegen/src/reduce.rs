//! Reduces a published service model to the committed table.

use std::collections::BTreeMap;

use serde::Deserialize;

use crate::Error;
use crate::services::Service;
use crate::table::{Kind, Operation, Shape, Table};

/// The relevant part of `service-2.json`. Other fields, notably the documentation, are dropped during
/// parsing.
#[derive(Deserialize)]
pub struct Model {
    metadata: Metadata,
    operations: BTreeMap<String, ModelOperation>,
    shapes: BTreeMap<String, ModelShape>,
}

#[derive(Deserialize)]
#[serde(rename_all = "camelCase")]
struct Metadata {
    api_version: String,
    #[serde(default)]
    target_prefix: String,
}

#[derive(Deserialize)]
struct ModelOperation {
    input: Option<Reference>,
    output: Option<Reference>,
    #[serde(default)]
    errors: Vec<Reference>,
}

#[derive(Deserialize)]
struct Reference {
    shape: String,
}

#[derive(Deserialize)]
struct ModelShape {
    #[serde(rename = "type")]
    kind: Kind,
    #[serde(default)]
    members: BTreeMap<String, Reference>,
    #[serde(default)]
    required: Vec<String>,
    member: Option<Reference>,
    key: Option<Reference>,
    value: Option<Reference>,
    min: Option<serde_json::Number>,
    max: Option<serde_json::Number>,
    pattern: Option<String>,
    #[serde(default, rename = "enum")]
    values: Vec<String>,
    #[serde(default)]
    sensitive: bool,
    #[serde(default)]
    union: bool,
    #[serde(default)]
    document: bool,
    #[serde(default)]
    exception: bool,
    #[serde(default)]
    fault: bool,
}

/// Keeps the served operations with all shapes reachable from them, and only the names and errors of the
/// others.
///
/// # Errors
///
/// Returns [`Error::Missing`] if a served operation or a referenced shape is not in the model.
pub fn reduce(service: &'static Service, model: &Model) -> Result<Table, Error> {
    let missing = |what: String| Error::Missing { service: service.name, what };
    if let Some(name) = service.served.iter().find(|name| !model.operations.contains_key(**name)) {
        return Err(missing(format!("operation {name}")));
    }
    let mut operations = BTreeMap::new();
    let mut pending: Vec<&str> = Vec::new();
    for (name, operation) in &model.operations {
        let served = service.served.contains(&name.as_str());
        let keep = |reference: &Option<Reference>| {
            reference.as_ref().filter(|_| served).map(|reference| reference.shape.clone())
        };
        let mut errors: Vec<String> = operation.errors.iter().map(|e| e.shape.clone()).collect();
        errors.sort();
        pending.extend(operation.errors.iter().map(|e| e.shape.as_str()));
        if served {
            pending.extend(operation.input.iter().chain(&operation.output).map(|r| r.shape.as_str()));
        }
        let operation = Operation { input: keep(&operation.input), output: keep(&operation.output), errors };
        operations.insert(name.clone(), operation);
    }
    let mut shapes = BTreeMap::new();
    while let Some(name) = pending.pop() {
        if shapes.contains_key(name) {
            continue;
        }
        let shape = model.shapes.get(name).ok_or_else(|| missing(format!("shape {name}")))?;
        pending.extend(shape.members.values().map(|r| r.shape.as_str()));
        pending.extend(
            [&shape.member, &shape.key, &shape.value].into_iter().flatten().map(|r| r.shape.as_str()),
        );
        shapes.insert(name.to_owned(), reduce_shape(shape));
    }
    Ok(Table {
        version: model.metadata.api_version.clone(),
        target_prefix: model.metadata.target_prefix.clone(),
        operations,
        shapes,
    })
}

fn reduce_shape(shape: &ModelShape) -> Shape {
    let name = |reference: &Option<Reference>| reference.as_ref().map(|r| r.shape.clone());
    Shape {
        kind: shape.kind,
        members: shape.members.iter().map(|(wire, r)| (wire.clone(), r.shape.clone())).collect(),
        required: shape.required.clone(),
        member: name(&shape.member),
        key: name(&shape.key),
        value: name(&shape.value),
        min: shape.min.clone(),
        max: shape.max.clone(),
        pattern: shape.pattern.clone(),
        values: shape.values.clone(),
        sensitive: shape.sensitive,
        union: shape.union,
        document: shape.document,
        error: shape.exception,
        fault: shape.fault,
    }
}
