//! Decodes awsQuery and ec2Query requests: forms whose parameter names are dotted paths, such as
//! `Tags.member.1.Key`. In ec2Query, names are capitalized and every list is flattened: `Tag.1.Key`.

use std::borrow::Cow;
use std::collections::BTreeMap;

use percent_encoding::percent_decode_str;
use serde_json::{Map, Number, Value};

use super::{Call, Encoded, Input, shorten};
use crate::error::{Code, Error};
use crate::schema::{Kind, Member, Schema, ShapeId};
use crate::validate::path::Path;

/// Maximum components of a parameter name, which bounds the recursion.
const DEPTH_MAX: usize = 32;
/// Maximum distinct name prefixes in a form, which bounds its memory. The largest valid requests, such as
/// 1,000 metric values with their dimensions, have fewer.
const NODES_MAX: usize = 50_000;
/// Maximum number of prefixes that have further components. Each takes about 800 bytes.
const PARENTS_MAX: usize = 14_000;

/// The parameters whose names share a prefix.
#[derive(Default)]
pub(super) struct Node {
    /// The value of the parameter whose name is exactly the prefix.
    value: Option<String>,
    /// The other parameters, by the next component of their names.
    children: BTreeMap<String, Node>,
}

pub(super) fn malformed(message: impl Into<String>) -> Error {
    Error::new(Code::Serialization, message)
}

pub(super) fn decode(body: &[u8]) -> Result<Call, Error> {
    let text = std::str::from_utf8(body).map_err(|_| malformed("The form is not valid UTF-8."))?;
    let mut root = Node::default();
    let mut nodes = 0;
    let mut parents = 0;
    for pair in text.trim_end().split('&').filter(|pair| !pair.is_empty()) {
        let (name, value) = pair.split_once('=').unwrap_or((pair, ""));
        let name = unescape(name)?;
        let value = unescape(value)?;
        let mut node = &mut root;
        for (depth, component) in name.split('.').enumerate() {
            nodes += usize::from(!node.children.contains_key(component));
            parents += usize::from(node.children.is_empty());
            if depth >= DEPTH_MAX || nodes > NODES_MAX || parents > PARENTS_MAX {
                return Err(malformed("The form has too many parameters, or nests them too deeply."));
            }
            node = node.children.entry(component.to_owned()).or_default();
        }
        if node.value.replace(value).is_some() {
            return Err(malformed(format!("The parameter '{}' occurs more than once.", shorten(&name))));
        }
    }
    let mut take = |name: &str| root.children.remove(name).and_then(|node| node.value);
    let operation =
        take("Action").ok_or_else(|| Error::new(Code::UnknownOperation, "The form has no Action."))?;
    let api = take("Version");
    Ok(Call { api, operation, input: Input(Encoded::Form(root)) })
}

/// Decodes form escapes: `+` is a space and `%41` is `A`.
pub(super) fn unescape(text: &str) -> Result<String, Error> {
    let invalid = || malformed("The form has a malformed escape.");
    // The decoder passes malformed escapes through unchanged, so they are rejected first.
    let is_escape = |rest: &str| rest.bytes().take(2).filter(u8::is_ascii_hexdigit).count() == 2;
    if !text.split('%').skip(1).all(is_escape) {
        return Err(invalid());
    }
    percent_decode_str(&text.replace('+', " ")).decode_utf8().map(String::from).map_err(|_| invalid())
}

/// Converts a form to a document of `shape`, which is `None` if the operation has no input.
pub(super) fn document(schema: &Schema, shape: Option<ShapeId>, form: Node) -> Result<Value, Error> {
    match shape {
        Some(shape) => value(schema, shape, false, form, &Path::ROOT),
        None => structure(schema, &BTreeMap::new(), form, &Path::ROOT),
    }
}

fn value(
    schema: &Schema,
    shape: ShapeId,
    is_flattened: bool,
    node: Node,
    path: &Path<'_>,
) -> Result<Value, Error> {
    let kind = &schema.shape(shape).kind;
    let is_aggregate = matches!(kind, Kind::Structure { .. } | Kind::List { .. } | Kind::Map { .. });
    // An empty list is sent as a parameter with an empty value.
    let is_well_formed =
        if is_aggregate { node.value.as_deref().is_none_or(str::is_empty) } else { node.children.is_empty() };
    let invalid = |expected: &str| malformed(format!("The value at '{path}' is not a valid {expected}."));
    if !is_well_formed {
        return Err(invalid(&schema.shape(shape).name));
    }
    let text = node.value.as_deref().unwrap_or_default();
    match kind {
        Kind::Structure { members } => structure(schema, members, node, path),
        Kind::List { member, xml_name, .. } => {
            let wrapper = (!is_flattened).then(|| xml_name.as_deref().unwrap_or("member"));
            let elements = numbered(node, wrapper).ok_or_else(|| invalid("list"))?.enumerate();
            elements.map(|(index, node)| value(schema, *member, false, node, &path.element(index))).collect()
        }
        Kind::Map { value: inner, xml_names: (key_name, value_name), .. } => {
            let mut map = Map::new();
            for mut entry in
                numbered(node, (!is_flattened).then_some("entry")).ok_or_else(|| invalid("map"))?
            {
                let key = entry.children.remove(key_name).and_then(|key| key.value);
                let node = entry.children.remove(value_name).unwrap_or_default();
                let key = key.filter(|key| entry.children.is_empty() && !map.contains_key(key));
                let key = key.ok_or_else(|| invalid("map"))?;
                let decoded = value(schema, *inner, false, node, &path.name(&key))?;
                map.insert(key, decoded);
            }
            Ok(Value::Object(map))
        }
        Kind::String { .. }
        | Kind::Blob { .. }
        | Kind::Integer { .. }
        | Kind::Long { .. }
        | Kind::Double { .. }
        | Kind::Boolean
        | Kind::Timestamp
        | Kind::Document => scalar(kind, text, path),
    }
}

/// Converts the text of a form parameter, a path label or a header.
pub(super) fn scalar(kind: &Kind, text: &str, path: &Path<'_>) -> Result<Value, Error> {
    let invalid = |expected: &str| malformed(format!("The value at '{path}' is not a valid {expected}."));
    match kind {
        Kind::String { .. } | Kind::Blob { .. } => Ok(text.into()),
        Kind::Integer { .. } | Kind::Long { .. } => {
            text.parse::<i64>().map(Value::from).map_err(|_| invalid("integer"))
        }
        Kind::Double { .. } => {
            text.parse().ok().and_then(Number::from_f64).map(Value::Number).ok_or_else(|| invalid("number"))
        }
        Kind::Boolean => text.to_ascii_lowercase().parse().map(Value::Bool).map_err(|_| invalid("boolean")),
        Kind::Timestamp => {
            let at: jiff::Timestamp = text.parse().map_err(|_| invalid("ISO 8601 timestamp"))?;
            Ok((at.as_millisecond() as f64 / 1000.0).into())
        }
        Kind::Document | Kind::Structure { .. } | Kind::List { .. } | Kind::Map { .. } => {
            Err(invalid("value in this protocol"))
        }
    }
}

fn structure(
    schema: &Schema,
    members: &BTreeMap<String, Member>,
    mut node: Node,
    path: &Path<'_>,
) -> Result<Value, Error> {
    let mut object = Map::new();
    for (name, member) in members {
        let wire = parameter_name(schema, name, member, &node);
        if let Some(child) = node.children.remove(wire.as_ref()) {
            let is_flattened = member.is_flattened || schema.is_ec2_query();
            object.insert(name.clone(), value(schema, member.shape, is_flattened, child, &path.name(name))?);
        }
    }
    for unknown in node.children.into_keys() {
        if members.contains_key(&unknown) {
            return Err(malformed(format!(
                "The member '{}' has another name in a form.",
                path.name(&unknown)
            )));
        }
        object.insert(unknown, Value::String(String::new()));
    }
    Ok(Value::Object(object))
}

/// Returns the name under which `parent` holds the member `name`.
fn parameter_name<'a>(schema: &'a Schema, name: &'a str, member: &'a Member, parent: &Node) -> Cow<'a, str> {
    let own = member.xml_name.as_deref().unwrap_or(name);
    if schema.is_ec2_query() {
        let (first, rest) = own.split_at_checked(1).unwrap_or(("", own));
        return member.query_name.as_deref().map_or_else(|| (first.to_uppercase() + rest).into(), Cow::from);
    }
    // An empty flattened list is sent under the name of the member instead of that of its elements.
    let is_empty = |child: &Node| member.is_flattened && child.children.is_empty();
    if parent.children.get(name).is_some_and(is_empty) { own } else { schema.xml_name(name, member) }.into()
}

/// Returns the children `WRAPPER.1`, `WRAPPER.2` and so on in numerical order, or `None` if the node has any
/// other child.
fn numbered(mut node: Node, wrapper: Option<&str>) -> Option<impl Iterator<Item = Node> + use<>> {
    if let Some(wrapper) = wrapper {
        let inner = node.children.remove(wrapper).unwrap_or_default();
        if !node.children.is_empty() || inner.value.is_some() {
            return None;
        }
        node = inner;
    }
    let mut elements = BTreeMap::new();
    for (number, child) in node.children {
        if elements.insert(number.parse::<std::num::NonZeroU32>().ok()?, child).is_some() {
            return None;
        }
    }
    Some(elements.into_values())
}
