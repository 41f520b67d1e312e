//! Compares HTTP responses with the table in `endpoints.json`, which describes its own notation.

use serde::Deserialize;
use serde_json::Value;
use std::collections::BTreeMap;
use std::net::IpAddr;

#[derive(Deserialize)]
pub(super) struct Table {
    pub(super) routes: Vec<Route>,
    pub(super) introspection: Vec<Route>,
    documents: BTreeMap<String, BTreeMap<String, String>>,
}

/// A request and its expected response.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub(super) struct Route {
    pub(super) get: String,
    /// The body of a PUT request, which is sent instead of GET.
    pub(super) put: Option<String>,
    /// The conditions under which the route is checked.
    #[serde(default, rename = "if")]
    conditions: String,
    /// Further conditions that hold for the response's fields.
    #[serde(default)]
    with: String,
    status: Option<u16>,
    /// The kind of the JSON body.
    is: Option<String>,
    /// The exact JSON body.
    body: Option<Value>,
    /// Text that the headers or the body contain.
    text: Option<String>,
}

/// Returns whether all `conditions` hold, given the `facts` that are true.
fn holds<'a>(mut conditions: impl Iterator<Item = &'a str>, facts: &[&str]) -> bool {
    conditions.all(|condition| match condition.strip_prefix('!') {
        Some(negated) => !facts.contains(&negated),
        None => facts.contains(&condition) || ["?", "barque"].contains(&condition),
    })
}

impl Route {
    pub(super) fn applies(&self, facts: &[&str]) -> bool {
        holds(self.conditions.split_whitespace(), facts)
    }
}

impl Table {
    /// Reads the table and replaces its placeholders.
    pub(super) fn read(placeholders: &[(&str, &str)]) -> Self {
        let text = include_str!("../../../endpoints.json").to_owned();
        let text = placeholders.iter().fold(text, |text, (name, value)| text.replace(name, value));
        serde_json::from_str(&text).unwrap()
    }

    /// Returns how a complete HTTP response differs from the route's.
    pub(super) fn check(&self, route: &Route, response: &str, facts: &[&str]) -> Vec<String> {
        let (head, body) = response.split_once("\r\n\r\n").unwrap_or_default();
        let json =
            serde_json::from_str(body).ok().filter(|_| head.contains("content-type: application/json"));
        let is_expected = head.split(' ').nth(1) == Some(&route.status.unwrap_or(200).to_string())
            && route.text.as_ref().is_none_or(|text| response.contains(text))
            && (route.body.is_none() || route.body == json);
        if !is_expected {
            return vec![format!("{facts:?} {}: unexpected response {response:?}", route.get)];
        }
        let facts = [facts, &route.with.split_whitespace().collect::<Vec<_>>()].concat();
        let compare = |kind: &String| self.compare(&route.get, kind, &json.unwrap_or_default(), &facts);
        route.is.as_ref().map(compare).unwrap_or_default()
    }

    /// Returns how the value at `path` differs from `kind`.
    pub(super) fn compare(&self, path: &str, kind: &str, value: &Value, facts: &[&str]) -> Vec<String> {
        let inner = |open, close| kind.strip_prefix(open)?.strip_suffix(close);
        let items: Option<(&str, Vec<&Value>)> = match value {
            Value::Array(items) => inner('[', ']').map(|kind| (kind, items.iter().collect())),
            Value::Object(items) => inner('{', '}').map(|kind| (kind, items.values().collect())),
            Value::Null | Value::Bool(_) | Value::Number(_) | Value::String(_) => None,
        };
        if let Some((kind, items)) = items.filter(|(_, items)| !items.is_empty()) {
            return items.iter().flat_map(|item| self.compare(path, kind, item, facts)).collect();
        }
        let Some((fields, members)) = self.documents.get(kind).zip(value.as_object()) else {
            let mismatch = format!("{facts:?} {path}: {value} is not {kind}");
            return if is_scalar(kind, value, facts) { Vec::new() } else { vec![mismatch] };
        };
        let unknown = members.keys().filter(|name| !fields.contains_key(*name));
        let mut mismatches: Vec<_> =
            unknown.map(|name| format!("{facts:?} {path}: unknown {name}")).collect();
        for (name, field) in fields {
            let (kind, conditions) = field.split_once(' ').unwrap_or((field, ""));
            let path = format!("{path} {name}");
            match (members.get(name), holds(conditions.split_whitespace(), facts)) {
                (Some(member), true) => mismatches.extend(self.compare(&path, kind, member, facts)),
                (Some(_), false) => mismatches.push(format!("{facts:?} {path}: present")),
                (None, true) if !conditions.ends_with('?') => {
                    mismatches.push(format!("{facts:?} {path}: missing"))
                }
                (None, _) => {}
            }
        }
        mismatches
    }
}

fn is_scalar(kind: &str, value: &Value, facts: &[&str]) -> bool {
    let text = value.as_str().unwrap_or_default();
    match kind {
        "any" => true,
        "text" => !text.is_empty(),
        "arn" => text.starts_with("arn:aws:"),
        "digest" => text.starts_with("sha256:"),
        "time" => text.starts_with("20") && text.ends_with('Z') && text.get(10..11) == Some("T"),
        "number" => value.is_number(),
        "positive" => value.as_u64().is_some_and(|number| number > 0),
        "switch" => value.is_boolean(),
        "mode" => facts.first() == Some(&text),
        // Docker lists one empty address for a container that has none of its own.
        "address" if !holds(["!host", "!none"].into_iter(), facts) => value == "",
        "address" | "ip" => text.parse::<IpAddr>().is_ok(),
        _ => kind.strip_prefix('=') == Some(text),
    }
}
