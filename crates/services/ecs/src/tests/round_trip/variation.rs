//! Derives requests from an example and the service model, by changing one member at a time.

use std::collections::BTreeSet;
use std::fmt;

use barque_aws_protocol::schema::{Kind, Schema, ShapeId};
use serde_json::{Value, json};

use super::Call;
use super::compare::{child, is_empty};

/// A change to one member of an example.
pub(super) struct Variation {
    /// JSON Pointer to the structure that has the member.
    parent: String,
    name: String,
    /// The new value, or `None` to omit the member.
    pub(super) value: Option<Value>,
    /// Whether the value stands in for a member that no example sets.
    pub(super) is_sample: bool,
}

impl Variation {
    /// Returns the member's dotted path, without list indexes.
    pub(super) fn member(&self) -> String {
        let names = self.parent.split('/').skip(1).filter(|name| name.parse::<usize>().is_err());
        names.chain([self.name.as_str()]).collect::<Vec<_>>().join(".")
    }

    /// Changes the member, unless an earlier variation has removed its structure.
    pub(super) fn apply(&self, mut request: Value) -> Value {
        if let Some(parent) = request.pointer_mut(&self.parent).and_then(Value::as_object_mut) {
            match &self.value {
                Some(value) => parent.insert(self.name.clone(), value.clone()),
                None => parent.remove(&self.name),
            };
        }
        request
    }
}

impl fmt::Display for Variation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match &self.value {
            Some(value) => write!(f, "{} = {value}", self.member()),
            None => write!(f, "omitting {}", self.member()),
        }
    }
}

/// Returns the variations of the members of every structure in `example`. A member is varied once where it is
/// set and once where it is absent; `seen` records that.
pub(super) fn of(
    schema: &Schema,
    input: ShapeId,
    example: &Value,
    call: &Call,
    seen: &mut BTreeSet<(String, bool)>,
) -> Vec<Variation> {
    let mut in_examples = BTreeSet::new();
    for example in &call.examples {
        visit(schema, input, example, "", &mut |variation, _| {
            if variation.value.as_ref().is_some_and(|value| !is_empty(value)) {
                in_examples.insert(variation.member());
            }
        });
    }
    let mut variations = Vec::new();
    visit(schema, input, example, "", &mut |current, shape| {
        let member = current.member();
        let outermost = member.split('.').next().unwrap();
        if call.arguments.iter().any(|name| name == outermost)
            || !seen.insert((member.clone(), current.value.is_some()))
        {
            return;
        }
        let sample = (!in_examples.contains(&member)).then(|| (Some(sample(schema, shape)), true));
        let values = boundary_values(schema, shape).into_iter().map(Some).chain([None]);
        for (value, is_sample) in values.map(|value| (value, false)).chain(sample) {
            if value != current.value {
                let parent = current.parent.clone();
                let name = current.name.clone();
                variations.push(Variation { parent, name, value, is_sample });
            }
        }
    });
    variations
}

/// Calls `found` with the current value and the shape of each member of each structure in `value`.
fn visit(
    schema: &Schema,
    shape: ShapeId,
    value: &Value,
    pointer: &str,
    found: &mut impl FnMut(Variation, ShapeId),
) {
    if let Kind::Structure { members } = &schema.shape(shape).kind {
        for (name, member) in members {
            let parent = pointer.to_owned();
            let value = value.get(name);
            let current = Variation { parent, name: name.clone(), value: value.cloned(), is_sample: false };
            found(current, member.shape);
            if let Some(value) = value {
                visit(schema, member.shape, value, &format!("{pointer}/{name}"), found);
            }
        }
    } else if let Kind::List { member, .. } = &schema.shape(shape).kind {
        for (index, element) in value.as_array().unwrap().iter().enumerate() {
            visit(schema, *member, element, &format!("{pointer}/{index}"), found);
        }
    }
}

/// Returns the empty value of a shape, the bounds of a number and every value of an enum or a Boolean.
fn boundary_values(schema: &Schema, shape: ShapeId) -> Vec<Value> {
    match &schema.shape(shape).kind {
        Kind::Structure { members } => {
            let empty = |required_only: bool| {
                let chosen = members.iter().filter(|(_, member)| member.required || !required_only);
                let values = chosen.map(|(name, member)| (name, boundary_values(schema, member.shape)));
                Value::Object(values.map(|(name, values)| (name.clone(), values[0].clone())).collect())
            };
            vec![empty(true), empty(false)]
        }
        Kind::Document => vec![json!({})],
        Kind::Map { .. } => vec![json!({}), json!({"empty": ""})],
        Kind::List { member, .. } => {
            let is_structure = matches!(schema.shape(*member).kind, Kind::Structure { .. });
            let elements = if is_structure { Vec::new() } else { boundary_values(schema, *member) };
            [json!([])].into_iter().chain(elements.into_iter().map(|element| json!([element]))).collect()
        }
        Kind::String { values, .. } if values.is_empty() => vec![json!("")],
        Kind::String { values, .. } => values.iter().map(|value| json!(value)).collect(),
        Kind::Integer { range } | Kind::Long { range } => {
            [Some(0), range.min.filter(|min| *min != 0), range.max]
                .into_iter()
                .flatten()
                .map(Value::from)
                .collect()
        }
        Kind::Double { .. } | Kind::Timestamp => vec![json!(0.0), json!(33.3), json!(33.33333)],
        Kind::Blob { .. } => vec![json!("")],
        Kind::Boolean => vec![json!(false), json!(true)],
    }
}

/// Returns a value that is not empty and satisfies the constraints of the model.
fn sample(schema: &Schema, shape: ShapeId) -> Value {
    match &schema.shape(shape).kind {
        Kind::Structure { members } => {
            let has_required = members.values().any(|member| member.required);
            let chosen = members.iter().filter(|(_, member)| member.required || !has_required);
            Value::Object(chosen.map(|(name, member)| (name.clone(), sample(schema, member.shape))).collect())
        }
        Kind::Document => json!({"key": "value"}),
        Kind::Map { value, .. } => json!({"key": sample(schema, *value)}),
        Kind::List { member, .. } => json!([sample(schema, *member)]),
        Kind::String { values, .. } => json!(values.first().map_or("sample", String::as_str)),
        Kind::Integer { range } | Kind::Long { range } => json!(range.max.unwrap_or(10)),
        Kind::Double { .. } | Kind::Timestamp => json!(12.5),
        Kind::Blob { .. } => json!("AAAA"),
        Kind::Boolean => json!(true),
    }
}

/// Returns the dotted paths of all members below `shape` that are not structures.
pub(super) fn leaves(schema: &Schema, shape: ShapeId, path: &str) -> Vec<String> {
    if let Kind::Structure { members } = &schema.shape(shape).kind {
        members.iter().flat_map(|(name, member)| leaves(schema, member.shape, &child(path, name))).collect()
    } else if let Kind::List { member, .. } = &schema.shape(shape).kind {
        leaves(schema, *member, path)
    } else {
        vec![path.to_owned()]
    }
}

/// Returns the member names of the structure at `pointer` in a document of `shape`.
pub(super) fn member_names(schema: &Schema, shape: ShapeId, pointer: &str) -> BTreeSet<String> {
    let names = pointer.split('/').skip(1).filter(|name| name.parse::<usize>().is_err());
    let prefix: String = names.flat_map(|name| [name, "."]).collect();
    let name = |leaf: &String| Some(leaf.strip_prefix(&prefix)?.split('.').next()?.to_owned());
    leaves(schema, shape, "").iter().filter_map(name).collect()
}
