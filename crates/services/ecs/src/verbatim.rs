//! Returns request members that the model does not represent, as they were given. See
//! [`barque_model::verbatim`].
//!
//! [`capture`] records the members of a request that have no effect, and [`restore`] adds them to the encoded
//! resource. Both work on JSON, so a new member needs no code here.
//!
//! **Invariant:** restoring never changes the meaning of a response. It adds only members that have no
//! effect, and only where the encoder produced none. A record that a rollback or the native API has outdated
//! is therefore harmless.

use barque_model::Verbatim;
use serde::Serialize;
use serde::de::DeserializeOwned;
use serde_json::{Map, Value};

/// The structure whose members an update replaces one by one. All others are replaced as a whole.
const MERGED: &str = "/deploymentConfiguration";

/// The `role` of CreateService, which is returned as `roleArn`.
pub(super) const ROLE: &str = "/role";

/// Longer than the path of any member of the service model. Only the keys of maps and documents exceed it, and
/// each member below such a key would store another copy of it.
const PATH_BYTES_MAX: usize = 256;

/// Records the members of a request that creates a resource.
pub(super) fn capture(request: &impl Serialize) -> Verbatim {
    let mut verbatim = capture_update(request);
    verbatim.0.retain(|_, json| !json.is_empty());
    verbatim
}

/// Records the members of a request that updates a resource, for [`Verbatim::update`].
pub(super) fn capture_update(request: &impl Serialize) -> Verbatim {
    let mut verbatim = Verbatim::default();
    if let Ok(Value::Object(mut members)) = serde_json::to_value(request) {
        // Tags have their own operations, and are returned only on request.
        members.remove("tags");
        record_replaced(&mut verbatim, "", &members);
    }
    verbatim
}

/// Records members that each replace their previous value.
fn record_replaced(verbatim: &mut Verbatim, parent: &str, members: &Map<String, Value>) {
    for (name, value) in members {
        let path = format!("{parent}/{name}");
        if let Some(members) = value.as_object().filter(|_| path == MERGED) {
            record_replaced(verbatim, &path, members);
        } else {
            verbatim.0.insert(path.clone(), String::new());
            record(verbatim, path, value);
        }
    }
}

/// Records `value` if it has no effect, or else the outermost members below it that have none.
fn record(verbatim: &mut Verbatim, path: String, value: &Value) {
    if path.len() > PATH_BYTES_MAX {
        return;
    }
    if has_no_effect(&path, value) {
        verbatim.0.insert(path, value.to_string());
    } else if let Some(members) = value.as_object() {
        // Member names are alphanumeric. Other keys belong to maps, whose entries the model keeps.
        for (name, value) in members.iter().filter(|(name, _)| name.chars().all(char::is_alphanumeric)) {
            record(verbatim, format!("{path}/{name}"), value);
        }
    } else if let Some(elements) = value.as_array() {
        for (index, element) in elements.iter().enumerate().filter(|(_, element)| element.is_object()) {
            record(verbatim, format!("{path}/{index}"), element);
        }
    }
}

fn has_no_effect(path: &str, value: &Value) -> bool {
    match path {
        // All accepted platform versions name the same platform, and the agent's hash is informational.
        "/platformVersion" | "/versionInfo/agentHash" => true,
        "/serviceConnectConfiguration" => {
            let mut members = value.as_object().into_iter().flatten();
            members.all(|(name, value)| is_empty(value) || name == "accessLogConfiguration")
        }
        "/serviceConnectConfiguration/accessLogConfiguration" => true,
        // Masters register targets without assuming a role.
        ROLE => true,
        "/deploymentConfiguration/earlySuccessCriteria" => value["enable"] != true,
        "/networkConfiguration" => {
            let mut members = value["awsvpcConfiguration"].as_object().into_iter().flatten();
            members.all(|(_, value)| is_empty(value) || value == "DISABLED")
        }
        _ => is_empty(value),
    }
}

/// Returns whether `value` is false, zero or empty, or is a structure of such values.
pub(super) fn is_empty(value: &Value) -> bool {
    match value {
        Value::Null => true,
        Value::Bool(flag) => !flag,
        Value::Number(number) => number.as_f64() == Some(0.0),
        Value::String(text) => text.is_empty(),
        Value::Array(elements) => elements.is_empty(),
        Value::Object(members) => members.values().all(is_empty),
    }
}

/// Adds the recorded members that `shape` lacks. Those that are not members of its type are skipped.
pub(super) fn restore<T: Serialize + DeserializeOwned>(shape: T, verbatim: &Verbatim) -> T {
    if verbatim.is_empty() {
        return shape;
    }
    let Ok(mut document) = serde_json::to_value(&shape) else { return shape };
    // The native API accepts arbitrary records, so entries are checked again and may not fit the type.
    for (path, json) in &verbatim.0 {
        if let Some(value) = serde_json::from_str(json).ok().filter(|value| has_no_effect(path, value))
            && let Some((parent, name)) = path.rsplit_once('/')
            && let Some(parent) = document.pointer_mut(parent)
        {
            add_missing(parent, name, value);
        }
    }
    serde_json::from_value(document).unwrap_or(shape)
}

fn add_missing(parent: &mut Value, name: &str, value: Value) {
    let present = if parent.is_array() {
        name.parse::<usize>().ok().and_then(|index| parent.get_mut(index))
    } else {
        parent.as_object_mut().map(|members| members.entry(name).or_insert_with(|| value.clone()))
    };
    if let (Some(present), Value::Object(members)) = (present, value) {
        for (name, value) in members {
            add_missing(present, &name, value);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn ignores_members_below_long_keys() {
        let request = json!({"details": {"k".repeat(1000): {"a": 0, "b": 1}, "short": 0}});
        assert_eq!(capture(&request).0.into_keys().collect::<Vec<_>>(), ["/details/short"]);
    }

    #[test]
    fn update_replaces_only_the_paths_below_its_members() {
        let mut stored = capture(&json!({"a": {"x": 0, "y": 1}, "a0": [], "ab": []}));
        stored.update(&capture_update(&json!({"a": {"x": 1, "y": 0}})));
        assert_eq!(stored.0.into_keys().collect::<Vec<_>>(), ["/a/y", "/a0", "/ab"]);
    }
}
